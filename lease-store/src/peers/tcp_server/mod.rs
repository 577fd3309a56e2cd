//! Serves peers over TCP.
//!
//! The server owns the listening socket and its connections, and passes their calls to a handler. After a
//! stop signal, it returns only once every connection has ended. It must be stopped before Raft, because
//! Raft's own shutdown does not block calls from peers.

mod connection;
mod reverse;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use lease_process::connections::{self, Slots};
use lease_process::{descriptors, panics};
use tokio::net::TcpListener;
use tokio::sync::{oneshot, watch};

use self::connection::{Connection, Service};
use super::handshake::Room;
use super::identity::PeerIdentity;
use super::tcp_client::TcpPeers;
use super::transport::{Lane, PeerHandler};
use crate::runtime::{AsyncRuntime, Rt, Tokio};

/// The most open connections, including those in their handshake. It allows five lanes for about twenty
/// peers.
const CONNECTIONS_MAX: usize = 128;
/// This many connections beyond the limit are refused as busy. Further ones are closed without a reply.
const TURNED_AWAY_MAX: usize = 32;
/// The most connections in their handshake. A further one replaces the oldest.
const HANDSHAKES_MAX: usize = 64;
/// The pause after `accept` fails. Without file descriptors or memory, it would fail again immediately.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_millis(100);

/// The listener for calls from peers.
#[derive(Debug)]
pub struct TcpServer {
    socket: TcpListener,
    identity: PeerIdentity,
    members: TcpPeers,
}

impl TcpServer {
    /// Listens on `address`. Peers can connect from now on, and are served once [`TcpServer::run`] is called.
    ///
    /// # Errors
    /// The address cannot be bound.
    ///
    /// # Cancel safety
    /// Cancel safe: a socket that was not returned is closed.
    pub async fn bind(address: SocketAddr, identity: PeerIdentity) -> io::Result<Self> {
        let socket = connections::listen(address)?;
        let members = TcpPeers::new(identity.clone(), BTreeMap::new());
        Ok(Self {
            socket,
            identity,
            members,
        })
    }

    /// Refuses callers that do not answer at the address that `members` has for them.
    pub(crate) fn admitting(self, members: TcpPeers) -> Self {
        Self { members, ..self }
    }

    /// Returns the address on which the server listens.
    ///
    /// # Errors
    /// The operating system cannot report the address.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// Serves until `stop` is set or closed, and returns when every connection has ended.
    ///
    /// # Cancel safety
    /// Not cancel safe: connections continue until `stop` is set or closed.
    pub async fn run<H: PeerHandler>(self, handler: Arc<H>, mut stop: watch::Receiver<()>) {
        let known = Arc::new(Known::default());
        let mut handshakes = Slots::new(descriptors::for_internal_listener(HANDSHAKES_MAX));
        let service = || Service {
            handler: Arc::clone(&handler),
            members: self.members.clone(),
        };
        let node = self.identity.node();
        let reverse = Tokio::spawn_on(node, reverse::serve(node, service(), stop.clone()));
        let mut open = FuturesUnordered::new();
        loop {
            let accepted = tokio::select! {
                biased;
                _ = stop.changed() => break,
                Some(ended) = open.next(), if !open.is_empty() => {
                    log_panic(ended);
                    continue;
                }
                accepted = self.socket.accept() => accepted,
            };
            let (stream, address) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a peer connection");
                    Tokio::sleep(PAUSE_AFTER_FAILURE).await;
                    continue;
                }
            };
            let room = match open.len() {
                0..CONNECTIONS_MAX => Room::There,
                count if count < CONNECTIONS_MAX.saturating_add(TURNED_AWAY_MAX) => Room::None,
                _ => {
                    tracing::warn!(%address, "too many peer connections");
                    continue;
                }
            };
            let connection = Connection {
                identity: self.identity.clone(),
                service: service(),
                known: Arc::clone(&known),
                address,
            };
            let Some(slot) = handshakes.admit().await else {
                continue;
            };
            connections::configure(&stream);
            let served = panics::contained(connection.run(stream, room, slot, stop.clone()));
            open.push(Tokio::spawn_on(node, served));
        }
        drop(self.socket);
        log_panic(reverse.await);
        while let Some(ended) = open.next().await {
            log_panic(ended);
        }
    }
}

fn log_panic(ended: Result<(), <Tokio as AsyncRuntime>::JoinError>) {
    if let Err(error) = ended {
        tracing::error!(%error, "peer connection task panicked");
    }
}

/// A peer, a lane and, for a probe or a replaced process, the calling process.
type Route = (u64, Lane, Option<u64>);

/// The current connection of each route. A newer connection ends the older one, which the peer has abandoned
/// or lost in a restart.
#[derive(Debug, Default)]
struct Known(Mutex<BTreeMap<Route, oneshot::Sender<()>>>);

impl Known {
    /// Makes a connection the current one until the receiver is dropped. The receiver completes if it is replaced.
    fn enter(&self, route: Route) -> oneshot::Receiver<()> {
        let (replace, replaced) = oneshot::channel();
        let mut connections = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        connections.retain(|_, replace| !replace.is_closed());
        // Dropping the older connection's sender ends it.
        connections.insert(route, replace);
        replaced
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_newer_connection_ends_the_older_and_outlives_its_leaving() {
        let known = Known::default();
        let mut first_replaced = known.enter((2, Lane::Append, None));
        let mut other = known.enter((2, Lane::Heartbeat, None));
        assert!(
            first_replaced
                .try_recv()
                .is_err_and(|error| error == oneshot::error::TryRecvError::Empty)
        );
        let mut second_replaced = known.enter((2, Lane::Append, None));
        let closed = oneshot::error::TryRecvError::Closed;
        assert_eq!(first_replaced.try_recv(), Err(closed));
        drop(first_replaced);
        let _another = known.enter((4, Lane::Append, None));
        assert_eq!(
            second_replaced.try_recv(),
            Err(oneshot::error::TryRecvError::Empty)
        );
        drop(second_replaced);
        let _third = known.enter((3, Lane::Append, None));
        assert!(!known.0.lock().unwrap().contains_key(&(2, Lane::Append, None)));
        assert_eq!(other.try_recv(), Err(oneshot::error::TryRecvError::Empty));
    }
}
