//! Accepts client connections up to the limit, and spawns a task for each.
//!
//! The listener ends when the server stops. Its connections finish the requests that they have begun.

use std::future::pending;
use std::io::{self, Read as _, Write as _};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::BytesMut;
use lease_core::wire::{ErrorWord, Protocol, Reply, RequestDecoder, RequestLimits};
use lease_process::{connections, panics};
use lease_tls::Stream;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use super::arrival;
use super::buffers::Buffers;
use super::connection::{Connection, Facts};
use super::pubsub::{Announcer, Pubsub};
use super::rates::Rates;
use super::registry::Registry;
use super::requests::Queue;
use super::scripts::Streaks;
use super::sentinel::{Mode, Monitor};
use super::session::Session;
use crate::api::store::LeaseStore;
use crate::cluster::directory::Addresses;
use crate::config::sentinel::{HostPort, SentinelConfig};
use crate::runtime::{AsyncRuntime, Rt, Tokio};
use crate::server::access::Accounts;

/// The delay after a failed accept. Without file descriptors or memory, an immediate retry would fail too.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_millis(100);

/// The configuration of the RESP listeners.
#[derive(Debug, Clone)]
pub(crate) struct RespConfig {
    /// `None` serves plaintext.
    pub(crate) tls: Option<lease_tls::Server>,
    /// The quotas on request rates.
    pub(crate) rates: Arc<Rates>,
    /// The users that clients can authenticate as.
    pub(crate) accounts: Accounts,
    /// The maximum number of open connections, which bounds the use of file descriptors and memory.
    pub(crate) connections_max: usize,
    /// How long a connection may stay unauthenticated; zero disables the timeout.
    pub(crate) auth_timeout: Duration,
    /// The maximum size of a key or value of `SET`, in bytes.
    pub(crate) max_value: usize,
    /// The number of databases that `SELECT` accepts.
    pub(crate) databases: u8,
    /// Whether `FLUSHDB` and `FLUSHALL` are served.
    pub(crate) flushing: Flushing,
    /// The service name, the address to announce and the second listener.
    pub(crate) sentinel: SentinelConfig,
    /// Determines how long clients stay connected without a quorum.
    pub(crate) election_timeout: Duration,
}

/// Whether `FLUSHDB` and `FLUSHALL` are enabled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flushing {
    /// Enabled, for test suites.
    Allowed,
    /// Disabled.
    Refused,
}

/// One listening socket, and the state that its connections share.
struct Port {
    socket: TcpListener,
    address: SocketAddr,
    facts: Facts,
}

/// The listening sockets and their clients, which share all limits.
pub(crate) struct Listener {
    client: Port,
    sentinel: Option<Port>,
    store: LeaseStore,
    config: RespConfig,
    buffers: Buffers,
    registry: Arc<Registry>,
    next_id: AtomicU64,
}

impl Listener {
    /// Binds the sockets, and returns the tasks that serve subscribers. An error names the address that failed.
    pub(crate) fn bind(
        address: SocketAddr,
        store: LeaseStore,
        config: RespConfig,
    ) -> Result<(Self, Announcer, Monitor), (SocketAddr, io::Error)> {
        let (feed, listened) = store.feed();
        let pubsub = Arc::new(Pubsub::new(Some(listened)));
        let sentinel_pubsub = Arc::new(Pubsub::new(None));
        let (name, subscribers) = (
            config.sentinel.name.clone(),
            [&pubsub, &sentinel_pubsub].map(Arc::clone),
        );
        let (monitor, sentinel) = Monitor::new(store.clone(), name, config.election_timeout, subscribers);
        let (connections, denials) = (Arc::default(), Arc::default());
        let open = |wanted, mode, pubsub| -> Result<Port, (SocketAddr, io::Error)> {
            let socket = connections::listen(wanted).map_err(|error| (wanted, error))?;
            let address = socket.local_addr().map_err(|error| (wanted, error))?;
            let facts = Facts {
                port: address.port(),
                mode,
                started_at: Tokio::now(),
                connections: Arc::clone(&connections),
                connections_max: config.connections_max,
                pubsub,
                sentinel: sentinel.clone(),
                flushing: config.flushing,
                denials: Arc::clone(&denials),
                rates: Arc::clone(&config.rates),
            };
            Ok(Port {
                socket,
                address,
                facts,
            })
        };
        let client = open(address, Mode::Standalone, Arc::clone(&pubsub))?;
        let second = config
            .sentinel
            .listen
            .map(|at| open(at, Mode::Sentinel, sentinel_pubsub));
        let listener = Self {
            client,
            sentinel: second.transpose()?,
            store,
            config,
            buffers: Buffers::new(),
            registry: Arc::default(),
            next_id: AtomicU64::new(1),
        };
        if let Some(port) = &listener.sentinel {
            tracing::info!(address = %port.address, "listening in Sentinel mode");
        }
        Ok((listener, Announcer { feed, pubsub }, monitor))
    }

    pub(crate) const fn local_addr(&self) -> SocketAddr {
        self.client.address
    }

    /// The addresses to announce. The second listener shares the host of `--advertise`.
    pub(crate) fn advertised(&self) -> Addresses {
        let advertise = self.config.sentinel.advertise.as_ref();
        let sentinel = self.sentinel.as_ref().map(|second| match advertise {
            Some(HostPort { host, .. }) => HostPort {
                host: host.clone(),
                port: second.address.port(),
            },
            None => second.address.into(),
        });
        Addresses {
            client: advertise.cloned().unwrap_or_else(|| self.client.address.into()),
            sentinel,
        }
    }

    /// The number of open connections. The counter stays current after the listener has stopped.
    pub(crate) fn connections(&self) -> Arc<AtomicUsize> {
        Arc::clone(&self.client.facts.connections)
    }

    /// Accepts connections until `stop` is set or closed. Each open connection then ends by itself.
    pub(crate) async fn run(self, mut stop: watch::Receiver<()>) {
        // Requests can wait in the accept queue too.
        let mut store = self.store.for_request();
        loop {
            let next = async {
                tokio::select! {
                    biased;
                    accepted = accept(self.sentinel.as_ref()) => accepted,
                    accepted = accept(Some(&self.client)) => accepted,
                }
            };
            let accepted = tokio::select! {
                biased;
                _ = stop.changed() => break,
                accepted = arrival::timed(&mut store, None, next) => accepted,
            };
            match accepted {
                Ok((socket, peer, facts)) => self.admit(socket, peer, facts, &store).await,
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection");
                    Tokio::sleep(PAUSE_AFTER_FAILURE).await;
                }
            }
        }
    }

    fn is_full(&self) -> bool {
        self.client.facts.connections.load(Ordering::Relaxed) >= self.config.connections_max
    }

    async fn admit(&self, socket: TcpStream, peer: SocketAddr, facts: &Facts, store: &LeaseStore) {
        // Lettuce asks only the first sentinel that accepts its connection.
        if facts.mode == Mode::Sentinel && !facts.sentinel.names_master() {
            return self.store.metrics().connection_refused();
        }
        // Each step of a client's handshake would wait through a pause, without reaching the client's timeout.
        if self.store.parts().health.borrow().keeps_pausing() {
            return self.store.metrics().connection_refused();
        }
        if self.is_full() {
            // Connections whose clients have already left get a chance to end.
            tokio::task::yield_now().await;
        }
        if self.is_full() {
            self.store.metrics().connection_refused();
            return refuse(socket);
        }
        let Ok(local) = socket.local_addr() else { return };
        facts.connections.fetch_add(1, Ordering::Relaxed);
        let open = Open(Arc::clone(&facts.connections));
        self.store.metrics().connection_accepted();
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        tracing::debug!(client = id, %peer, "connected");
        connections::configure(&socket);
        let mut own = store.for_request();
        own.received_at = store.received_at;
        let connection = self.connection(id, socket, (peer, local), (facts.clone(), own));
        let stop = facts.sentinel.disconnect();
        let tls = self.config.tls.clone();
        let served = async move {
            if let Some(connection) = Box::pin(connection.encrypted(tls, peer)).await {
                connection.run(stop).await;
            }
            drop(open);
            tracing::debug!(client = id, "disconnected");
        };
        drop(Tokio::spawn_on(0, panics::contained(served)));
    }

    fn connection(
        &self,
        id: u64,
        socket: TcpStream,
        (peer, local): (SocketAddr, SocketAddr),
        (facts, store): (Facts, LeaseStore),
    ) -> Connection {
        let max_value = self.config.max_value;
        let session = Session::new(id, self.config.databases, self.config.accounts.clone());
        Connection {
            store,
            max_value,
            socket: Stream::Plain(socket),
            decoder: RequestDecoder::new(RequestLimits::for_values(max_value), session.access)
                .skipping_oversized(),
            registration: self
                .registry
                .register(&session, peer, local, self.config.auth_timeout),
            session,
            facts,
            queue: Queue::default(),
            script_streaks: Streaks::default(),
            wall_ms: 0,
            out: BytesMut::new(),
            share: self.buffers.share(),
            unclaimed: Vec::new(),
            served: 0,
            failed: 0,
        }
    }
}

/// Accepts a connection; never completes without a port. Cancel safe.
async fn accept(port: Option<&Port>) -> io::Result<(TcpStream, SocketAddr, &Facts)> {
    let Some(port) = port else { return pending().await };
    let (socket, peer) = port.socket.accept().await?;
    Ok((socket, peer, &port.facts))
}

/// Decrements the count of open connections on drop.
struct Open(Arc<AtomicUsize>);

impl Drop for Open {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Sends Redis's error and closes the socket without waiting, so refused clients hold no descriptors.
fn refuse(socket: TcpStream) {
    let Ok(mut socket) = socket.into_std() else { return };
    let mut out = BytesMut::new();
    Reply::error(ErrorWord::Err, "max number of clients reached").encode(Protocol::Resp2, &mut out);
    let _ = socket.write(&out);
    // Closing with unread data resets the connection, which can discard the error.
    let _ = socket.read(&mut [0; 4_096]);
}
