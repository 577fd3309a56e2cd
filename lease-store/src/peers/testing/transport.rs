//! The transport of one process on the in-memory network.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::oneshot;

use super::process::NodeProcess;
use super::{MemoryNet, WIRES};
use crate::peers::transport::{Kind, Lane, NotSent, PeerError, PeerTransport, Sighting, Source};
use crate::runtime::Rt;

/// The transport of one node on a [`MemoryNet`].
pub struct MemoryTransport<R: Rt> {
    pub(super) net: MemoryNet<R>,
    pub(super) process: Arc<NodeProcess>,
}

impl<R: Rt> MemoryTransport<R> {
    /// Takes this process off the network, on whichever host it runs by now.
    pub(crate) fn detach(&self) {
        self.net.detach(self.process.host());
    }
}

impl<R: Rt> PeerTransport for MemoryTransport<R> {
    async fn call(
        &self,
        to: u64,
        lane: Lane,
        kind: Kind,
        body: Bytes,
        within: Duration,
    ) -> Result<Bytes, PeerError> {
        let (bytes, max) = (body.len(), lane.call_bytes_max());
        if bytes > max {
            return Err(PeerError::not_sent(to, NotSent::TooLong { bytes, max }));
        }
        let carried = self
            .net
            .clone()
            .carry(Arc::clone(&self.process), to, lane, (kind, body));
        let (tell, told) = oneshot::channel();
        drop(R::spawn_on(WIRES, async move {
            let mut tell = tell;
            match carried.await {
                // The caller may have stopped waiting.
                Some(answer) => drop(tell.send(answer)),
                // A loss is silent, so the caller must time out.
                None => tell.closed().await,
            }
        }));
        match R::timeout(within, told).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(_)) => Err(PeerError::Broken { to }),
            Err(_) => Err(PeerError::NoAnswer { to, within }),
        }
    }

    fn sighting(&self, peer: u64) -> Sighting {
        self.process.sighting(peer)
    }

    fn adopt(&self, peer: u64, sighting: Sighting) {
        self.process.adopt(peer, sighting);
    }

    fn record_incarnation(&self, member: u64, incarnation: u64, source: Source) {
        self.process
            .with_callers(member, |callers| callers.record_incarnation(incarnation, source));
    }

    fn open_reverse(&self, peer: u64) {
        self.net.open_reverse(&self.process, peer);
    }

    fn introduce(&self, peer: u64, address: &str) {
        self.process.record_address(peer, address);
    }
}

impl<R: Rt> Clone for MemoryTransport<R> {
    fn clone(&self) -> Self {
        Self {
            net: self.net.clone(),
            process: Arc::clone(&self.process),
        }
    }
}

impl<R: Rt> fmt::Debug for MemoryTransport<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemoryTransport")
            .field("node", &self.process.identity.node())
            .finish_non_exhaustive()
    }
}
