//! Both ends of a reverse connection, on which the node that was dialled makes the calls.

use std::sync::{Mutex, MutexGuard, PoisonError};

use lease_tls::Stream;
use tokio::net::TcpStream;
use tokio::sync::Notify;

use super::TcpPeers;
use super::endpoint::dial;
use super::lane::{HANDSHAKE_WITHIN, secure};
use crate::peers::handshake::{self, Caller};
use crate::peers::transport::Lane;
use crate::runtime::{AsyncRuntime as _, Tokio};

/// Holds a lane's newest reverse connection until the lane has no other.
#[derive(Debug, Default)]
pub(super) struct Spare {
    stream: Mutex<Option<Stream<TcpStream>>>,
    arrived: Notify,
}

impl Spare {
    /// Cancel safe.
    pub(super) async fn take(&self) -> Stream<TcpStream> {
        loop {
            let stream = self.lock().take();
            match stream {
                Some(stream) => return stream,
                None => self.arrived.notified().await,
            }
        }
    }

    fn put(&self, stream: Stream<TcpStream>) {
        *self.lock() = Some(stream);
        self.arrived.notify_one();
    }

    fn lock(&self) -> MutexGuard<'_, Option<Stream<TcpStream>>> {
        self.stream.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl TcpPeers {
    /// Waits for a peer that needs reverse connections. Cancel safe.
    pub(in crate::peers) async fn next_blocked_peer(&self) -> u64 {
        loop {
            if let Some(peer) = self.take_blocked_peer() {
                return peer;
            }
            self.shared.peer_blocked.notified().await;
        }
    }

    fn take_blocked_peer(&self) -> Option<u64> {
        let mut peers = self.peers();
        let (id, peer) = peers.as_mut()?.iter_mut().find(|(_, peer)| peer.is_blocked)?;
        peer.is_blocked = false;
        Some(*id)
    }

    /// Dials the address at which `peer` last answered.
    pub(in crate::peers) async fn dial_reverse(
        &self,
        peer: u64,
        lane: Lane,
    ) -> Option<(Caller, Stream<TcpStream>)> {
        let endpoint = self.with_peer(peer, |peer| peer.member.clone())??;
        let (identity, stream) = (&self.shared.identity, dial(endpoint.last_good()?).await.ok()?);
        let attempt = async {
            let mut stream = secure(identity, peer, stream).await.ok()?;
            let caller = handshake::reverse(&mut stream, identity, peer, lane, &endpoint.address).await;
            Some((caller.ok()?, stream))
        };
        Tokio::timeout(HANDSHAKE_WITHIN, attempt).await.ok()?
    }

    /// Gives a lane the reverse connection that `origin` has opened, or closes it.
    pub(in crate::peers) fn accept_reverse(&self, origin: Caller, stream: Stream<TcpStream>) {
        let Ok(lane) = self.lane(origin.from, origin.lane) else {
            return;
        };
        self.with_peer(origin.from, |peer| {
            let process = origin.process.map(|process| process.id);
            let Some(process) = process.filter(|process| peer.callers.may_answer(*process)) else {
                return;
            };
            lane.spare.put(stream);
            if peer.reversed_by.replace(process).is_none() {
                tracing::warn!(
                    peer = origin.from,
                    "cannot call the peer, so using connections that it opens; check the firewall"
                );
            }
        });
    }
}
