//! The routes that change who is in the cluster, and who leads it.
//!
//! Any node may be asked. Each answers with the cluster as this node sees it then.

use std::time::Duration;

use axum::extract::State;
use axum::extract::rejection::JsonRejection;
use axum::http::StatusCode;
use axum::middleware::from_fn_with_state;
use axum::routing::post;
use axum::{Json, Router};
use serde::Deserialize;

use super::AdminState;
use super::permission::{Permission, required};
use super::problem::Problem;
use super::routes::{Cluster, cluster};
use crate::api::members::{MemberChange, MemberError};
use crate::server::access::Group;

/// How long a request may wait for a node that was added: less than its connection lasts.
const WAIT_MAX: Duration = Duration::from_secs(90);

pub(super) fn routes(permission: Permission) -> Router<AdminState> {
    Router::new()
        .route("/v1/cluster/add", post(add))
        .route("/v1/cluster/update", post(update))
        .route("/v1/cluster/remove", post(remove))
        .route("/v1/cluster/transfer", post(transfer))
        .route_layer(from_fn_with_state((permission, Group::Admin), required))
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Add {
    node: u64,
    address: String,
    /// How long to wait until it has its vote; it gets it in any case.
    #[serde(default)]
    wait_ms: u64,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Update {
    node: u64,
    address: String,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Remove {
    node: u64,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Transfer {
    to: u64,
}

type Body<T> = Result<Json<T>, JsonRejection>;
type Answer = Result<Json<Cluster>, Problem>;

async fn add(state: State<AdminState>, body: Body<Add>) -> Answer {
    let Json(Add {
        node,
        address,
        wait_ms,
    }) = body?;
    state
        .store
        .change_members(MemberChange::Add { node, address })
        .await?;
    let within = Duration::from_millis(wait_ms).min(WAIT_MAX);
    state.store.wait_for_vote(node, within).await;
    Ok(cluster(state).await)
}

async fn update(state: State<AdminState>, body: Body<Update>) -> Answer {
    let Json(Update { node, address }) = body?;
    state.store.update_member(node, &address).await?;
    Ok(cluster(state).await)
}

async fn remove(state: State<AdminState>, body: Body<Remove>) -> Answer {
    let Json(Remove { node }) = body?;
    change(state, MemberChange::Remove { node }).await
}

async fn transfer(state: State<AdminState>, body: Body<Transfer>) -> Answer {
    let Json(Transfer { to }) = body?;
    change(state, MemberChange::Transfer { to }).await
}

async fn change(state: State<AdminState>, change: MemberChange) -> Answer {
    state.store.change_members(change).await?;
    Ok(cluster(state).await)
}

impl From<MemberError> for Problem {
    fn from(error: MemberError) -> Self {
        let (status, kind) = match error {
            MemberError::Refused { .. } => (StatusCode::CONFLICT, "refused"),
            MemberError::NotInTime { .. } => (StatusCode::SERVICE_UNAVAILABLE, "not-in-time"),
        };
        Self::new(status, kind, error)
    }
}

impl From<JsonRejection> for Problem {
    fn from(rejection: JsonRejection) -> Self {
        Self::new(rejection.status(), "bad-request", rejection.body_text())
    }
}
