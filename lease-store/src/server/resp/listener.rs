//! Accepts clients, up to a bound.
//!
//! Owns: the listening socket. Asks: nobody. Asked by: nobody. Stops: when the server stops; its connections finish
//! what they have begun.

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

use super::buffers::Buffers;
use super::connection::{Connection, Facts};
use super::pubsub::{Announcer, Pubsub};
use super::rates::Rates;
use super::registry::Registry;
use super::session::Session;
use crate::api::store::LeaseStore;
use crate::runtime::{AsyncRuntime, Rt, Tokio};
use crate::server::access::Accounts;

/// Pause after the system refused to accept: it is out of file descriptors or memory, and says so at once.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_millis(100);

/// How clients are served.
#[derive(Debug, Clone)]
pub(crate) struct RespConfig {
    /// What this end shows; `None` is plain text.
    pub(crate) tls: Option<lease_tls::Server>,
    /// How often names may be asked for.
    pub(crate) rates: Arc<Rates>,
    /// Who clients are.
    pub(crate) accounts: Accounts,
    /// Connections at once. Too low: clients are refused. Too high: file descriptors and memory.
    pub(crate) connections_max: usize,
    /// How long a connection may stay unauthenticated; zero disables the timeout.
    pub(crate) auth_timeout: Duration,
    /// Longest key or value of `SET`, in bytes.
    pub(crate) max_value: usize,
    /// Databases that `SELECT` reaches.
    pub(crate) databases: u8,
    /// Whether `FLUSHDB` and `FLUSHALL` are served.
    pub(crate) flushing: Flushing,
}

/// Whether `FLUSHDB` and `FLUSHALL` are enabled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flushing {
    /// Enabled, for test suites.
    Allowed,
    /// Disabled.
    Refused,
}

/// The listening socket and its clients.
pub(crate) struct Listener {
    socket: TcpListener,
    store: LeaseStore,
    config: RespConfig,
    facts: Facts,
    buffers: Buffers,
    registry: Arc<Registry>,
    next_id: AtomicU64,
}

impl Listener {
    /// Takes the address. Its subscribers are told by the announcer, once that runs.
    pub(crate) fn bind(
        address: SocketAddr,
        store: LeaseStore,
        config: RespConfig,
    ) -> io::Result<(Self, Announcer)> {
        let socket = connections::listen(address)?;
        let port = socket.local_addr()?.port();
        let (feed, listened) = store.feed();
        let pubsub = Arc::new(Pubsub::new(listened));
        let facts = Facts {
            port,
            started_at: Tokio::now(),
            connections: Arc::new(AtomicUsize::new(0)),
            connections_max: config.connections_max,
            pubsub: Arc::clone(&pubsub),
            flushing: config.flushing,
            denials: Arc::default(),
            rates: Arc::clone(&config.rates),
        };
        let listener = Self {
            socket,
            store,
            config,
            facts,
            buffers: Buffers::new(),
            registry: Arc::default(),
            next_id: AtomicU64::new(1),
        };
        Ok((listener, Announcer { feed, pubsub }))
    }

    pub(crate) fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// How many clients are connected; goes on counting after the listener has stopped.
    pub(crate) fn connections(&self) -> Arc<AtomicUsize> {
        Arc::clone(&self.facts.connections)
    }

    /// Accepts until `stop` is closed or set. Connections end by themselves then.
    pub(crate) async fn run(self, mut stop: watch::Receiver<()>) {
        loop {
            let accepted = tokio::select! {
                biased;
                // A change or a closed channel: the server stops.
                _ = stop.changed() => break,
                accepted = self.socket.accept() => accepted,
            };
            match accepted {
                Ok((socket, peer)) => self.admit(socket, peer, stop.clone()).await,
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection");
                    Tokio::sleep(PAUSE_AFTER_FAILURE).await;
                }
            }
        }
    }

    fn is_full(&self) -> bool {
        self.facts.connections.load(Ordering::Relaxed) >= self.config.connections_max
    }

    async fn admit(&self, socket: TcpStream, peer: SocketAddr, stop: watch::Receiver<()>) {
        if self.is_full() {
            // Connections whose clients have already left get a chance to end.
            tokio::task::yield_now().await;
        }
        if self.is_full() {
            self.store.metrics().connection_refused();
            return refuse(socket);
        }
        let Ok(local) = socket.local_addr() else { return };
        self.facts.connections.fetch_add(1, Ordering::Relaxed);
        let open = Open(Arc::clone(&self.facts.connections));
        self.store.metrics().connection_accepted();
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        tracing::debug!(client = id, %peer, "connected");
        connections::configure(&socket);
        let connection = self.connection(id, socket, peer, local);
        let tls = self.config.tls.clone();
        let served = async move {
            if let Some(connection) = connection.encrypted(tls, peer).await {
                connection.run(stop).await;
            }
            drop(open);
            tracing::debug!(client = id, "disconnected");
        };
        drop(Tokio::spawn_on(0, panics::contained(served)));
    }

    fn connection(&self, id: u64, socket: TcpStream, peer: SocketAddr, local: SocketAddr) -> Connection {
        let RespConfig {
            accounts,
            max_value,
            databases,
            ..
        } = self.config.clone();
        let session = Session::new(id, databases, accounts);
        Connection {
            store: self.store.clone(),
            max_value,
            socket: Stream::Plain(socket),
            decoder: RequestDecoder::new(RequestLimits::for_values(max_value), session.access),
            registration: self
                .registry
                .register(&session, peer, local, self.config.auth_timeout),
            session,
            facts: self.facts.clone(),
            out: BytesMut::new(),
            share: self.buffers.share(),
            unclaimed: Vec::new(),
            served: 0,
            failed: 0,
        }
    }
}

/// Counts a connection as long as it is open.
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
