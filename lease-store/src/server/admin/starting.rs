//! The admin routes of a node that is still waiting for its cluster, or for `cluster init`.

use axum::Router;
use axum::extract::State;
use axum::http::{Method, StatusCode, Uri, header};
use axum::middleware::from_fn_with_state;
use axum::response::{Html, IntoResponse};
use axum::routing::{get, post};
use lease_process::metrics::CONTENT_TYPE;
use lease_tls::Server;
use tokio::net::TcpListener;
use tokio::sync::watch;

use super::backup::WITHOUT_QUORUM;
use super::health::{READY_HELP, of_process};
use super::permission::{Permission, required};
use super::problem::Problem;
use super::{accept, init};
use crate::api::members::regain_quorum;
use crate::cluster::formation::{NO_STORE, Phase, Startup};
use crate::server::access::Group;

const PAGE: &str = include_str!("dashboard/page/starting.html");

const NOT_ADDED: &str = "this node has --join and holds no store. If it should, check --data-dir and its mount. \
     Otherwise run `lease-store cluster add ID=HOST:PORT` against a node of the cluster";

/// Serves these routes until `started` completes.
pub(crate) async fn serve_during<T>(
    listener: &TcpListener,
    tls: Option<Server>,
    permission: Permission,
    startup: Startup,
    started: impl Future<Output = T>,
) -> T {
    let is_admin = from_fn_with_state((permission, Group::Admin), required);
    let routes = Router::new()
        .route("/healthz", get(async || "ok\n"))
        .route("/", get(page))
        .route("/readyz", get(readyz))
        .route("/metrics", get(metrics))
        .route(init::PATH, post(init::while_starting).route_layer(is_admin))
        .fallback(unavailable)
        .with_state(startup);
    // Dropping the sender closes the connections, whose clients then reach the full routes.
    let (_serving, stop) = watch::channel(());
    let mut started = std::pin::pin!(started);
    tokio::select! {
        biased;
        started = &mut started => started,
        () = accept(listener, routes, tls, stop) => started.await,
    }
}

/// Contains only fixed text and node ids, so it is safe in HTML.
fn waiting(startup: &Startup) -> String {
    if startup.phase() == Phase::Joining {
        return NOT_ADDED.to_owned();
    }
    let text = "this node is starting and has not reached a quorum yet, so it can grant nothing";
    let nodes: Vec<_> = startup
        .missing()
        .iter()
        .map(|node| format!("node {node}"))
        .collect();
    let nodes = nodes.join(", ");
    match (is_empty(startup), nodes.is_empty()) {
        (true, true) => NO_STORE.to_owned(),
        (true, false) => format!("{NO_STORE}, once this node can reach {nodes}"),
        (false, true) => format!("{text}; see its log"),
        (false, false) => {
            format!("{text}; it cannot reach {nodes}. Start the missing nodes, and check the network")
        }
    }
}

fn is_empty(startup: &Startup) -> bool {
    matches!(startup.phase(), Phase::Empty { .. })
}

async fn page(State(startup): State<Startup>) -> impl IntoResponse {
    (
        StatusCode::SERVICE_UNAVAILABLE,
        Html(PAGE.replace("{reason}", &waiting(&startup))),
    )
}

async fn readyz(State(startup): State<Startup>) -> impl IntoResponse {
    (
        StatusCode::SERVICE_UNAVAILABLE,
        format!("no leader: {}\n", waiting(&startup)),
    )
}

async fn unavailable(State(startup): State<Startup>, method: Method, uri: Uri) -> Problem {
    let waiting = waiting(&startup);
    let detail = match method {
        _ if is_empty(&startup) || startup.phase() == Phase::Joining => waiting,
        Method::POST if uri.path() == "/v1/backup" => format!("{waiting}. {WITHOUT_QUORUM}"),
        Method::POST => format!("{waiting}. {}", regain_quorum()),
        _ => waiting,
    };
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", detail)
}

async fn metrics() -> impl IntoResponse {
    let mut out = of_process();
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
