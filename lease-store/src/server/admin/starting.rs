//! The admin routes of a node that is still waiting for its cluster.

use axum::Router;
use axum::extract::State;
use axum::http::{Method, StatusCode, Uri, header};
use axum::response::{Html, IntoResponse};
use axum::routing::get;
use lease_process::metrics::{CONTENT_TYPE, Exposition};
use lease_tls::Server;
use tokio::net::TcpListener;
use tokio::sync::watch;

use super::accept;
use super::backup::WITHOUT_QUORUM;
use super::health::READY_HELP;
use super::problem::Problem;
use crate::api::members::regain_quorum;
use crate::cluster::formation::MissingPeers;

const PAGE: &str = include_str!("dashboard/page/starting.html");

/// Serves these routes until `startup` completes.
pub(crate) async fn serve_during<T>(
    listener: &TcpListener,
    tls: Option<Server>,
    missing: MissingPeers,
    startup: impl Future<Output = T>,
) -> T {
    let routes = Router::new()
        .route("/healthz", get(async || "ok\n"))
        .route("/", get(page))
        .route("/readyz", get(readyz))
        .route("/metrics", get(metrics))
        .fallback(unavailable)
        .with_state(missing);
    // Dropping the sender closes the connections, whose clients then reach the full routes.
    let (_serving, stop) = watch::channel(());
    let mut startup = std::pin::pin!(startup);
    tokio::select! {
        biased;
        started = &mut startup => started,
        () = accept(listener, routes, tls, stop) => startup.await,
    }
}

/// Contains only fixed text and node ids, so it is safe in HTML.
fn waiting(missing: &MissingPeers) -> String {
    let text = "this node is starting and has not reached a quorum yet, so it can grant nothing";
    let nodes: Vec<_> = missing
        .borrow()
        .iter()
        .map(|node| format!("node {node}"))
        .collect();
    match nodes.is_empty() {
        true => format!("{text}; see its log"),
        false => format!("{text}; it cannot reach {}", nodes.join(", ")),
    }
}

async fn page(State(missing): State<MissingPeers>) -> impl IntoResponse {
    (
        StatusCode::SERVICE_UNAVAILABLE,
        Html(PAGE.replace("{reason}", &waiting(&missing))),
    )
}

async fn readyz(State(missing): State<MissingPeers>) -> impl IntoResponse {
    (
        StatusCode::SERVICE_UNAVAILABLE,
        format!("no leader: {}\n", waiting(&missing)),
    )
}

async fn unavailable(State(missing): State<MissingPeers>, method: Method, uri: Uri) -> Problem {
    let detail = match method {
        Method::POST if uri.path() == "/v1/backup" => format!("{}. {WITHOUT_QUORUM}", waiting(&missing)),
        Method::POST => format!("{}. {}", waiting(&missing), regain_quorum()),
        _ => waiting(&missing),
    };
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", detail)
}

async fn metrics() -> impl IntoResponse {
    let mut out = Exposition::default();
    out.gauge("lease_ready", READY_HELP, 0);
    out.gauge(
        "lease_cluster_healthy",
        "1 if this node reports the cluster as healthy.",
        0,
    );
    out.gauge(
        "lease_raft_leading",
        "1 if this node is the leader and is ready.",
        0,
    );
    ([(header::CONTENT_TYPE, CONTENT_TYPE)], out.into_text())
}
