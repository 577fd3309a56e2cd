//! The routes that read, raise and reset a resource's fence.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::problem::Problem;
use super::request::{Json, Path, ok};
use super::{Reply, State};
use crate::json;
use crate::rewards::Rewards;

/// Get a resource's highest token
#[utoipa::path(
    get, path = "/v1/fences/{resource}", operation_id = "getFence", params(("resource" = json::Resource, Path)),
    responses((status = 200, description = "The fence", body = json::Fence), (status = 404)),
)]
pub(super) async fn get(state: State, Path(mut path): Path) -> Reply {
    let json::Resource(resource) = path.get("resource")?;
    match state.ledger.fence(&resource).await? {
        Some(fence) => ok(json::Fence::from((&resource, &fence))),
        None => Err(Problem::not_found("resource")),
    }
}

// It has only the fence, which `openapi::document` adds.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct RaiseRequest {}

#[derive(Serialize, ToSchema)]
struct RaisedFence {
    highest_fence_token: json::Token,
}

/// Refuse the earlier holders of a lease, before you read under it
#[utoipa::path(post, path = "/v1/fences", operation_id = "raiseFence", request_body = RaiseRequest, responses(
    (status = 200, description = "Lower tokens are refused from now on", body = RaisedFence),
    (status = 409, description = "The resource has seen a higher token (stale-token)"),
))]
pub(super) async fn raise(state: State, Json(mut body): Json) -> Reply {
    let fence = body.fence()?;
    let RaiseRequest {} = body.read()?;
    let highest_fence_token = json::Token(fence.token);
    Rewards::unfenced(state.ledger.clone()).raise_fence(fence).await?;
    ok(RaisedFence { highest_fence_token })
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ResetRequest {
    fence_token: Option<json::Token>,
    reason: json::Reason,
}

/// Reset a resource's highest token
///
/// Without a `fence_token`, the fence is cleared.
#[utoipa::path(
    post, path = "/v1/fences/{resource}/reset", operation_id = "resetFence",
    params(("resource" = json::Resource, Path)), request_body = ResetRequest,
    responses((status = 200, description = "The fence", body = json::Fence)),
)]
pub(super) async fn reset(state: State, Path(mut path): Path, Json(body): Json) -> Reply {
    let json::Resource(resource) = path.get("resource")?;
    let ResetRequest { fence_token, reason } = body.read()?;
    let to = fence_token.map(|token| token.0);
    let fence = state.ledger.reset_fence(&resource, to, reason.0.as_str()).await?;
    ok(json::Fence::from((&resource, &fence)))
}
