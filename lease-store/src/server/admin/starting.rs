//! The admin routes of a node that is still waiting for its cluster.

use axum::Router;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::get;
use lease_process::metrics::{CONTENT_TYPE, Exposition};
use lease_tls::Server;
use tokio::net::TcpListener;
use tokio::sync::watch;

use super::accept;
use super::health::READY_HELP;
use super::problem::Problem;

const WAITING: &str = "this node is starting and has not reached a quorum yet; see its log";

/// Serves these routes until `startup` completes.
pub(crate) async fn serve_during<T>(
    listener: &TcpListener,
    tls: Option<Server>,
    startup: impl Future<Output = T>,
) -> T {
    let routes = Router::new()
        .route("/healthz", get(async || "ok\n"))
        .route(
            "/readyz",
            get(async || (StatusCode::SERVICE_UNAVAILABLE, format!("no leader: {WAITING}\n"))),
        )
        .route("/metrics", get(metrics))
        .fallback(async || Problem::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", WAITING));
    // Dropping the sender closes the connections, whose clients then reach the full routes.
    let (_serving, stop) = watch::channel(());
    let mut startup = std::pin::pin!(startup);
    tokio::select! {
        biased;
        started = &mut startup => started,
        () = accept(listener, routes, tls, stop) => startup.await,
    }
}

async fn metrics() -> impl IntoResponse {
    let mut out = Exposition::default();
    out.gauge("lease_ready", READY_HELP, 0);
    out.gauge(
        "lease_cluster_healthy",
        "1 if this node is ready and every member is up.",
        0,
    );
    out.gauge(
        "lease_raft_leading",
        "1 if this node is the leader and is ready.",
        0,
    );
    ([(header::CONTENT_TYPE, CONTENT_TYPE)], out.into_text())
}
