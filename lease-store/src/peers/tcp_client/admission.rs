//! A member is the process that answers at the member's address.
//!
//! A copy of a data directory has the node's id, cluster id and often its certificate. So before a node serves a new
//! process, it calls the member's address and asks which process is there.

use std::net::SocketAddr;
use std::sync::Arc;

use lease_tls::Stream;

use super::TcpPeers;
use super::endpoint::{Endpoint, dial};
use super::lane::HANDSHAKE_WITHIN;
use crate::peers::handshake::{self, Caller, HandshakeError};
use crate::peers::identity::address_sum;
use crate::peers::transport::Lane;
use crate::runtime::{AsyncRuntime as _, Tokio};

/// All processes of releases before 0.4.0 look alike.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct ProcessId(Option<u64>);

/// The processes that have called as one member.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Callers {
    /// Last found at the member's address.
    confirmed: Option<ProcessId>,
    /// Its membership has another address for it, and nobody answers at ours. This node may have missed the move, and
    /// can learn of it only through Raft.
    moved: Option<ProcessId>,
    /// Last reported in the log.
    refused: Option<ProcessId>,
}

impl Callers {
    /// A leader knows every address, so only a confirmed process may send it requests, such as to register its start.
    fn admits(self, process: ProcessId, lane: Lane) -> bool {
        self.confirmed == Some(process) || (self.moved == Some(process) && lane != Lane::Request)
    }
}

impl TcpPeers {
    /// Whether to serve a caller. One without a recorded address may have joined while this node was away.
    pub(in crate::peers) async fn admits(&self, caller: Caller) -> bool {
        let process = ProcessId(caller.process.map(|process| process.id));
        let is_admitted = self.with_callers(caller.from, |callers| callers.admits(process, caller.lane));
        if caller.lane == Lane::Formation || is_admitted == Some(true) {
            return true;
        }
        let endpoints = self.endpoints(caller.from);
        let Some(recorded) = endpoints.first() else {
            return true;
        };
        let has_moved = caller
            .process
            .is_none_or(|process| process.address_sum != address_sum(&recorded.address));
        let found = Box::pin(self.find(caller.from, &endpoints)).await;
        let verdict = self.with_callers(caller.from, |callers| {
            match found {
                Some(_) => (callers.confirmed, callers.moved) = (found, None),
                None if has_moved => callers.moved = Some(process),
                None => {}
            }
            let is_admitted = callers.admits(process, caller.lane);
            if !is_admitted && callers.refused.replace(process) != Some(process) {
                tracing::warn!(
                    peer = caller.from,
                    address = recorded.address,
                    "refusing a caller that does not answer at the member's address; stop it if it runs on a copy of \
                     the data directory, or run lease-store cluster update if the member has moved"
                );
            }
            is_admitted
        });
        verdict == Some(true)
    }

    /// Returns this node's address in the membership, if another process serves as this node there.
    pub(crate) async fn find_original(&self) -> Option<String> {
        let identity = &self.shared.identity;
        let endpoints = self.endpoints(identity.node());
        let found = Box::pin(self.find(identity.node(), &endpoints)).await?;
        let address = endpoints.first()?.address.clone();
        (found != ProcessId(Some(identity.process().id))).then_some(address)
    }

    fn with_callers<T>(&self, node: u64, access: impl FnOnce(&mut Callers) -> T) -> Option<T> {
        Some(access(&mut self.peers().as_mut()?.get_mut(&node)?.callers))
    }

    /// In the order in which lanes dial them; none unless the membership has an address.
    fn endpoints(&self, node: u64) -> Vec<Arc<Endpoint>> {
        let peers = self.peers();
        match peers.as_ref().and_then(|peers| peers.get(&node)) {
            Some(peer) if peer.member.is_some() => {
                peer.member.iter().chain(&peer.configured).cloned().collect()
            }
            _ => Vec::new(),
        }
    }

    async fn find(&self, node: u64, endpoints: &[Arc<Endpoint>]) -> Option<ProcessId> {
        for endpoint in endpoints {
            for address in endpoint.candidates().await {
                if let Some(process) = self.identify(node, address).await {
                    return Some(process);
                }
            }
        }
        None
    }

    async fn identify(&self, node: u64, address: SocketAddr) -> Option<ProcessId> {
        let (identity, stream) = (&self.shared.identity, dial(address).await.ok()?);
        let attempt = async {
            let mut stream = match identity.tls() {
                Some(tls) => tls.call(node, stream).await.map_err(HandshakeError::Io)?,
                None => Stream::Plain(stream),
            };
            handshake::identify(&mut stream, identity, node).await
        };
        Tokio::timeout(HANDSHAKE_WITHIN, attempt)
            .await
            .ok()?
            .ok()
            .map(ProcessId)
    }
}
