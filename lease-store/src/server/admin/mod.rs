//! The admin HTTP listener: health, readiness, metrics, cluster management and the dashboard.
//!
//! Every change requires a [`permission`]. This is the only folder in the crate that uses the HTTP framework. A client
//! that sends or reads nothing occupies one of a few connections for a bounded time, and cannot delay a shutdown.

mod backup;
mod cluster;
mod dashboard;
mod health;
mod history;
mod init;
mod leases;
mod live;
mod members;
mod permission;
mod problem;
mod read_write_lock;
mod routes;
mod starting;
#[cfg(test)]
mod tests;
mod text;
mod token_floor;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use axum::{Extension, Router};
use futures_util::stream::FuturesUnordered;
use futures_util::{StreamExt as _, TryFutureExt as _};
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use lease_process::connections::{self, Slot, Slots};
use lease_process::{descriptors, panics};
use lease_tls::{Server, Stream};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, watch};

pub(crate) use self::permission::Permission;
pub(crate) use self::starting::serve_during;
use crate::api::store::LeaseStore;
use crate::runtime::{AsyncRuntime as _, Rt as _, Tokio};

/// The connection limit, which is enough for operators, probes and a few scrapers. A further connection replaces the
/// oldest, so a health check always gets through.
const CONNECTIONS_MAX: usize = 64;
/// The timeout for receiving a request's head, including idle time before it.
const HEAD_WITHIN: Duration = Duration::from_secs(5);
/// The maximum lifetime of a connection, unless a streamed response is making progress. Its last response must have
/// been read by then.
const CONNECTION_WITHIN: Duration = Duration::from_secs(120);
/// The grace period for requests in flight when the server stops.
const END_WITHIN: Duration = Duration::from_secs(1);
/// The maximum size of a request's head. Every route is short.
const HEAD_BYTES_MAX: usize = 16 * 1_024;
/// The pause after a failed accept, which may mean that file descriptors have run out.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_millis(100);

/// The state that the routes share.
#[derive(Debug, Clone)]
pub(crate) struct AdminState {
    /// The store.
    pub(crate) store: LeaseStore,
    /// The number of connected clients.
    pub(crate) connections: Arc<AtomicUsize>,
    /// The effective limit on client connections.
    pub(crate) connections_max: usize,
    /// The expiries that startup replayed from the log, which the metric leaves out.
    pub(crate) expiries_replayed: u64,
    /// Held while the data directory is measured, so that a hung disk occupies only one thread.
    pub(crate) measuring: Arc<Mutex<()>>,
    /// Authorizes requests.
    pub(crate) permission: Permission,
    /// `None` serves plain HTTP.
    pub(crate) tls: Option<Server>,
}

/// Counts the progress of a connection's streamed response. Clones share the count.
#[derive(Debug, Clone, Default)]
pub(crate) struct Progress(Arc<AtomicU64>);

impl Progress {
    /// Records that another chunk was sent.
    pub(crate) fn moved(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    /// Waits until there has been no progress for a connection's whole lifetime.
    async fn ends(&self) {
        let mut before = None;
        loop {
            let now = self.0.load(Ordering::Relaxed);
            if before == Some(now) {
                return;
            }
            before = Some(now);
            Tokio::sleep(CONNECTION_WITHIN).await;
        }
    }
}

/// Serves until `stop` is closed or set, and then gives requests in flight one second to finish.
pub(crate) async fn serve(listener: TcpListener, state: AdminState, stop: watch::Receiver<()>) {
    let tls = state.tls.clone();
    accept(&listener, routes::routes(state), tls, stop).await;
}

async fn accept(listener: &TcpListener, routes: Router, tls: Option<Server>, mut stop: watch::Receiver<()>) {
    let mut slots = Slots::new(descriptors::for_internal_listener(CONNECTIONS_MAX));
    let mut open = FuturesUnordered::new();
    loop {
        let accepted = tokio::select! {
            biased;
            // Either a new value or a closed channel stops the server.
            _ = stop.changed() => break,
            Some(_) = open.next() => continue,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok((socket, peer)) => {
                let Some(slot) = slots.admit().await else {
                    tracing::debug!(%peer, "refused: too many admin connections");
                    continue;
                };
                connections::configure(&socket);
                let socket = encrypted(socket, tls.clone(), peer);
                let served = Box::pin(serve_connection(
                    socket,
                    routes.clone(),
                    stop.clone(),
                    Arc::clone(&slot),
                ));
                open.push(Tokio::spawn_on(0, panics::contained(slot.run(served))));
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept an admin connection");
                Tokio::sleep(PAUSE_AFTER_FAILURE).await;
            }
        }
    }
    let ended = async { while open.next().await.is_some() {} };
    let _ = Tokio::timeout(2 * END_WITHIN, ended).await;
}

/// Performs the TLS handshake, if TLS is enabled. Returns `None` if it fails or times out.
async fn encrypted(socket: TcpStream, tls: Option<Server>, peer: SocketAddr) -> Option<Stream<TcpStream>> {
    let Some(tls) = tls else {
        return Some(Stream::Plain(socket));
    };
    match Tokio::timeout(HEAD_WITHIN, tls.accept(socket)).await {
        Ok(Ok(socket)) => Some(socket),
        Ok(Err(error)) => {
            tracing::warn!(%peer, %error, "admin connection refused: TLS handshake failed");
            None
        }
        Err(_) => None,
    }
}

/// Waits for a connection's handshake, and then serves it for a bounded time.
async fn serve_connection(
    socket: impl Future<Output = Option<Stream<TcpStream>>>,
    routes: Router,
    mut stop: watch::Receiver<()>,
    slot: Arc<Slot>,
) {
    let Some(socket) = socket.await else {
        return;
    };
    let progress = Progress::default();
    let routes = TowerToHyperService::new(routes.layer(Extension(progress.clone())));
    let service = service_fn(move |request: hyper::Request<hyper::body::Incoming>| {
        // A backup is the only long request that is expensive to repeat.
        let backup = (request.uri().path() == "/v1/backup").then(|| Arc::clone(&slot));
        routes.call(request).inspect_ok(move |response| {
            if let Some(slot) = backup.filter(|_| response.status().is_success()) {
                slot.protect();
            }
        })
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_WITHIN)
        .max_buf_size(HEAD_BYTES_MAX)
        .serve_connection(TokioIo::new(socket), service);
    let mut connection = std::pin::pin!(connection);
    tokio::select! {
        biased;
        served = connection.as_mut() => {
            if let Err(error) = served {
                tracing::debug!(%error, "admin connection failed");
            }
        }
        _ = stop.changed() => {
            connection.as_mut().graceful_shutdown();
            let _ = Tokio::timeout(END_WITHIN, connection).await;
        }
        () = progress.ends() => {}
    }
}
