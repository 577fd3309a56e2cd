//! A player's statement, and a purchase with its refunds.

use super::request::{Json, Path, ok};
use super::{Reply, State};
use crate::json;

/// Get a page of a player's operations, newest first, with the balances that each left
///
/// It changes nothing. It is a POST because its cursor has a balance for each item, which may not fit into a URL.
#[utoipa::path(post, path = "/v1/statements", operation_id = "getStatement", request_body = json::StatementRequest, responses(
    (status = 200, description = "The page", body = json::Statement),
))]
pub(super) async fn statement(state: State, Json(body): Json) -> Reply {
    let request: json::StatementRequest = body.read()?;
    ok(request.read(&state.ledger).await?)
}

/// Get a purchase by its source key, with its refunds and what is owed
#[utoipa::path(
    get, path = "/v1/purchases/{source_key}", operation_id = "getPurchase", params(("source_key" = json::SourceKey, Path)),
    responses((status = 200, description = "The purchases; an unknown key has none", body = json::PurchaseChain)),
)]
pub(super) async fn purchase_chain(state: State, Path(mut path): Path) -> Reply {
    let json::SourceKey(key) = path.get("source_key")?;
    ok(json::PurchaseChain::from(
        state.ledger.purchase_chain(&key).await?,
    ))
}
