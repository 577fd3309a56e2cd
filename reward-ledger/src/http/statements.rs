//! A player's statement, and a purchase with its refunds.

use serde::Deserialize;
use utoipa::ToSchema;

use super::request::{Json, Path, ok};
use super::{Reply, State};
use crate::json::{self, BadField};
use crate::limits::BATCH_CLAIMS_MAX;
use crate::store::only;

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
    let chain = only(state.ledger.purchase_chains(&[key]).await?)?;
    ok(json::PurchaseChain::from(chain))
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PurchasesRequest {
    #[schema(max_items = 256)]
    source_keys: Vec<json::SourceKey>,
}

/// Get several purchases by their source keys. It changes nothing
#[utoipa::path(post, path = "/v1/purchases", operation_id = "getPurchases", request_body = PurchasesRequest, responses(
    (status = 200, description = "One chain per key", body = json::PurchaseChains),
))]
pub(super) async fn purchase_chains(state: State, Json(body): Json) -> Reply {
    let PurchasesRequest { source_keys } = body.read()?;
    if source_keys.len() > BATCH_CLAIMS_MAX {
        let problem = format!("must have at most {BATCH_CLAIMS_MAX} keys");
        return Err(BadField::new("source_keys", problem).into());
    }
    let keys = Vec::from_iter(source_keys.into_iter().map(|key| key.0));
    ok(json::PurchaseChains::from(
        state.ledger.purchase_chains(&keys).await?,
    ))
}
