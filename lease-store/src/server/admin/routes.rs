//! The routes of the admin address.

use std::sync::atomic::Ordering;

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::middleware::from_fn_with_state;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};

use super::permission::required;
use super::{
    AdminState, backup, cluster, dashboard, health, history, init, leases, live, members, token_floor,
};
use crate::node::metrics::Gauges;
use crate::server::access::Group;

const NOT_READY: &str =
    "no leader: this node has no contact with a quorum, is too slow to serve, or its disk is stalled\n";

pub(super) fn routes(state: AdminState) -> Router {
    let requires = |group| from_fn_with_state((state.permission.clone(), group), required);
    let read = Router::new()
        .route("/v1/live", get(live::live))
        .route("/v1/history", get(history::history));
    let force = Router::new().route("/v1/force", post(leases::force));
    let admin = Router::new()
        .route("/v1/backup", post(backup::backup))
        .route(init::PATH, post(init::while_serving))
        .route("/v1/cluster/add", post(members::add))
        .route("/v1/cluster/update", post(members::update))
        .route("/v1/cluster/remove", post(members::remove))
        .route("/v1/cluster/token-floor", post(token_floor::raise))
        .route("/v1/cluster/transfer", post(members::transfer));
    Router::new()
        .route("/", get(dashboard::page))
        .route("/healthz", get(healthz))
        .route("/readyz", get(readyz))
        .route("/metrics", get(metrics))
        .route("/v1/cluster", get(cluster::cluster))
        .route("/v1/cluster/health", get(cluster::health))
        .merge(read.route_layer(requires(Group::Read)))
        .merge(force.route_layer(requires(Group::Force)))
        .merge(admin.route_layer(requires(Group::Admin)))
        .with_state(state)
}

/// Liveness: 200 until the node's storage fails.
async fn healthz(State(state): State<AdminState>) -> Response {
    match state.store.failure() {
        None => (StatusCode::OK, "ok\n").into_response(),
        Some(failure) => (StatusCode::SERVICE_UNAVAILABLE, format!("{failure}\n")).into_response(),
    }
}

/// Readiness: 200 while this node has recent contact with a quorum.
async fn readyz(State(state): State<AdminState>) -> Response {
    match (state.store.failure(), state.store.confirmed_leader()) {
        (None, Some(_)) => (StatusCode::OK, "ready\n").into_response(),
        (None, None) => (StatusCode::SERVICE_UNAVAILABLE, NOT_READY).into_response(),
        (Some(failure), _) => (StatusCode::SERVICE_UNAVAILABLE, format!("{failure}\n")).into_response(),
    }
}

async fn metrics(State(state): State<AdminState>) -> Response {
    let (store, status) = (&state.store, state.store.status());
    let expiry = lease_tls::expiry_metric(
        state.tls.as_ref().and_then(lease_tls::Server::expires_at),
        store.metrics().peer_tls.get(),
    );
    let gauges = Gauges {
        stats: store.stats(),
        parked: store.parked_callers() as u64,
        connections: state.connections.load(Ordering::Relaxed) as u64,
        applied_index: status.applied_index.unwrap_or(0),
        term: status.term,
        leading: u64::from(store.confirmed_leader() == Some(status.node)),
    };
    (
        [(header::CONTENT_TYPE, lease_process::metrics::CONTENT_TYPE)],
        store.metrics().render(&gauges) + &health::render(&state).await + &expiry,
    )
        .into_response()
}
