//! `POST /v1/cluster/token-floor`, which raises the token counter of a running cluster.

use axum::Json;
use axum::extract::State;
use axum::extract::rejection::JsonRejection;
use axum::http::StatusCode;
use lease_core::machine::Command;
use serde::{Deserialize, Serialize};

use super::AdminState;
use super::problem::Problem;
use crate::config::token_floor::CLOCK_FLOORS;

/// The request and its response.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Floor {
    /// Every later token is greater than this.
    above: u64,
}

pub(super) async fn raise(
    state: State<AdminState>,
    body: Result<Json<Floor>, JsonRejection>,
) -> Result<Json<Floor>, Problem> {
    let Json(Floor { above }) = body?;
    // The counter cannot be lowered again.
    if above >= CLOCK_FLOORS.end {
        let detail = format!(
            "the floor must be below {}, or too few tokens would remain; reset the resource's fence instead",
            CLOCK_FLOORS.end
        );
        return Err(Problem::new(StatusCode::CONFLICT, "refused", detail));
    }
    if let Err(error) = state
        .store
        .commit(Command::RaiseTokenFloor { floor: above })
        .await
    {
        let detail = format!("{error}; it is safe to repeat this request");
        return Err(Problem::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "not-in-time",
            detail,
        ));
    }
    tracing::info!(above, "token floor raised");
    let above = above.max(state.store.stats().last_token);
    Ok(Json(Floor { above }))
}
