//! Both ends of a reverse connection, on which the node that was dialled makes the calls.

use std::sync::{Mutex, MutexGuard, PoisonError};

use lease_tls::Stream;
use tokio::net::TcpStream;
use tokio::sync::Notify;

use super::endpoint::dial;
use super::lane::{HANDSHAKE_WITHIN, secure};
use super::session::Connection;
use super::{Relation, TcpPeers};
use crate::peers::callers::Remote;
use crate::peers::handshake::{self, Caller};
use crate::peers::transport::Lane;
use crate::runtime::{AsyncRuntime as _, Tokio};

/// Holds a lane's newest reverse connection until the lane has no other.
#[derive(Debug, Default)]
pub(super) struct Spare {
    connection: Mutex<Option<Connection>>,
    arrived: Notify,
}

impl Spare {
    /// Waits for a connection and takes it. Cancel safe.
    pub(super) async fn take(&self) -> Connection {
        loop {
            let connection = self.lock().take();
            match connection {
                Some(connection) => return connection,
                None => self.arrived.notified().await,
            }
        }
    }

    fn put(&self, connection: Connection) {
        *self.lock() = Some(connection);
        self.arrived.notify_one();
    }

    fn lock(&self) -> MutexGuard<'_, Option<Connection>> {
        self.connection.lock().unwrap_or_else(PoisonError::into_inner)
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
    pub(in crate::peers) fn accept_reverse(&self, origin: &Caller, stream: Stream<TcpStream>) {
        let Ok(lane) = self.lane(origin.from, origin.lane) else {
            return;
        };
        self.with_peer(origin.from, |peer| {
            let process = Remote::of(origin.process);
            // The stricter check applies to the formation lane too, because any process can open such a
            // connection.
            if !peer.callers.may_answer(process, Lane::Heartbeat) {
                return;
            }
            lane.spare.put(Connection { stream, process });
            if peer.reversed_by.replace(process.id).is_some() {
                return;
            }
            // This node calls only members, which a removed or newly added node takes for a blocked link.
            match peer.relation {
                Relation::Member => tracing::warn!(
                    peer = origin.from,
                    "cannot call the peer, so using connections that it opens; check the firewall"
                ),
                Relation::Outsider => tracing::info!(
                    peer = origin.from,
                    "the peer has opened connections for this node; one of the two was removed or added recently"
                ),
            }
        });
    }
}
