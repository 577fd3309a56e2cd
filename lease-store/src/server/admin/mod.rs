//! The admin address: health, readiness, metrics, the cluster and a page that shows it all, over HTTP.
//!
//! What changes something asks for a [`permission`]. The one folder of this crate that knows the HTTP framework. A peer that
//! sends nothing, or never reads, costs one of few connections for a bounded time, and holds up no shutdown.

mod backup;
mod cluster;
mod dashboard;
mod health;
mod leases;
mod live;
mod members;
mod permission;
mod problem;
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
use tokio::sync::watch;

pub(crate) use self::permission::Permission;
pub(crate) use self::starting::serve_during;
use crate::api::store::LeaseStore;
use crate::runtime::{AsyncRuntime as _, Rt as _, Tokio};

/// Connections at once: people, probes and a scraper or two. A further one replaces the oldest, so a health check
/// always gets through.
const CONNECTIONS_MAX: usize = 64;
/// How long a peer may take to send the head of a request, and how long it may be idle before one.
const HEAD_WITHIN: Duration = Duration::from_secs(5);
/// How long a connection lasts at the most while nothing long is sent over it: its last answer must have been read by then.
const CONNECTION_WITHIN: Duration = Duration::from_secs(120);
/// How long what has begun may take to end once the server stops.
const END_WITHIN: Duration = Duration::from_secs(1);
/// Bytes of the head of a request at the most: every route is short.
const HEAD_BYTES_MAX: usize = 16 * 1_024;
/// How long accepting pauses after it failed: descriptors may be short.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_millis(100);

/// What the routes show.
#[derive(Debug, Clone)]
pub(crate) struct AdminState {
    /// The store.
    pub(crate) store: LeaseStore,
    /// Clients that are connected.
    pub(crate) connections: Arc<AtomicUsize>,
    /// The effective limit on client connections.
    pub(crate) connections_max: usize,
    /// The expiries that startup replayed from the log, which the metric leaves out.
    pub(crate) expiries_replayed: u64,
    /// What is asked of whoever changes something.
    pub(crate) permission: Permission,
    /// `None` serves plain HTTP.
    pub(crate) tls: Option<Server>,
}

/// Whether something long goes on being sent over a connection. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Progress(Arc<AtomicU64>);

impl Progress {
    /// Another piece was taken.
    pub(crate) fn moved(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    /// Waits until nothing has moved for as long as a connection lasts.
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

/// Serves until `stop` is closed or set, and then ends what it has begun, within a second.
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
            // A change or a closed channel: the server stops.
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

/// Makes the handshake, if there is one to be made; `None` if it does not come about in time.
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

/// Serves one connection, once it is there, for a bounded time.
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
