//! The calls of [`Rewards`]. As in SQL, the caller brings the lease.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use lease_core::Fence;
use serde::Deserialize;
use serde_json::Value;
use utoipa::{IntoParams, ToSchema};

use super::claims::{ClaimPath, ReasonRequest};
use super::problem::Problem;
use super::request::{Json, Params, Path, answer, ok};
use super::reversals::{SourceVoidRequest, subject_of};
use super::{Reply, State, roles};
use crate::json::{self, BadField, Fields, Raw};
use crate::rewards::Rewards;
use crate::types::{Authority, RewardOutcome, RewardResult, VoidSubject};

// Both requests omit the fence, which `read_fence` reads and `openapi::document` adds.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct GrantRequest {
    player_id: json::Player,
    reward_event_id: json::Event,
    /// 1 to 32 amounts by item
    items: BTreeMap<String, json::Amount>,
    source_key: Option<json::SourceKey>,
    /// If false, the source key may pay for several events of one player; true by default
    source_once: Option<bool>,
    /// At most 16 entries and 1,024 bytes in all
    metadata: Option<BTreeMap<String, String>>,
    /// Accept an event id that looks random; every retry must use the same id
    allow_random_event_id: Option<bool>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SpendRequest {
    player_id: json::Player,
    reward_event_id: json::Event,
    /// What the player pays
    #[schema(value_type = CostRequest)]
    cost: Raw,
    /// What the player gets. The cost and the items have up to 32 different entries in all
    items: Option<BTreeMap<String, json::Amount>>,
    /// At most 16 entries and 1,024 bytes in all
    metadata: Option<BTreeMap<String, String>>,
}

/// Amounts by item, or one amount from several balances
#[derive(ToSchema)]
#[serde(untagged)]
enum CostRequest {
    Plain(BTreeMap<String, json::Amount>),
    Ordered(OrderedCostRequest),
}

/// It needs a ledger that keeps balances
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct OrderedCostRequest {
    amount: json::Amount,
    /// The items that pay. Each balance is used up before the next
    from: Vec<json::Item>,
}

impl CostRequest {
    fn read(Raw(cost): Raw) -> Result<Self, BadField> {
        let is_ordered = cost.get("from").is_some_and(Value::is_array);
        let mut fields = Fields::of(Value::from_iter([("cost", cost)]))?;
        match is_ordered {
            true => fields.get("cost").map(Self::Ordered),
            false => fields.get("cost").map(Self::Plain),
        }
    }
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PartialRefundRequest {
    source_key: json::SourceKey,
    /// How much of the price the seller has refunded so far, in all
    refunded: json::Count,
    /// The whole price, in the same unit
    price: json::Amount,
    reason: json::Reason,
}

/// A source key, or a player and an event
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct RetryOwedRequest {
    source_key: Option<json::SourceKey>,
    player_id: Option<json::Player>,
    reward_event_id: Option<json::Event>,
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct PurchaseQuery {
    /// Source key
    source_key: json::SourceKey,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Path)]
struct BalancePath {
    player_id: json::Player,
    item: json::Item,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
struct HistoryQuery {
    /// The next value of the previous page
    #[param(inline)]
    before: Option<json::Id>,
    /// Page size, 1 to 500; default 100
    #[param(inline)]
    limit: Option<json::Limit>,
}

/// Grant items once for a player and an event
#[utoipa::path(post, path = "/v1/grants", request_body = GrantRequest, responses(
    (status = 201, description = "Applied", body = json::RewardResult),
    (status = 200, description = "Replayed or voided; nothing changed", body = json::RewardResult),
    (status = 403), (status = 409), (status = 422),
))]
pub(super) async fn grant(state: State, Json(mut body): Json) -> Reply {
    let request: GrantRequest = body.part()?;
    let (player, event) = (request.player_id.0, request.reward_event_id.0);
    let mut call = rewards(&state).grant(player, event.as_str(), amounts(request.items));
    call = match (request.source_key, request.source_once) {
        (Some(key), Some(false)) => call.shared_source_key(key.0),
        (Some(key), _) => call.source_key(key.0),
        (None, Some(true)) => return Err(BadField::new("source_key", "is required with source_once").into()),
        (None, _) => call,
    };
    if request.allow_random_event_id == Some(true) {
        call = call.allow_random_look();
    }
    for (key, value) in request.metadata.unwrap_or_default() {
        call = call.metadata(key, value);
    }
    if let Some(fence) = read_fence(&state, body)? {
        call = call.fence(fence);
    }
    reply(call.await?)
}

/// Take a cost from a player's balances and give items, once for an event
#[utoipa::path(post, path = "/v1/spends", request_body = SpendRequest, responses(
    (status = 201, description = "Applied", body = json::RewardResult),
    (status = 200, description = "Replayed; nothing changed", body = json::RewardResult),
    (status = 403), (status = 409), (status = 422),
))]
pub(super) async fn spend(state: State, Json(mut body): Json) -> Reply {
    let request: SpendRequest = body.part()?;
    let (player, event) = (request.player_id.0, request.reward_event_id.0);
    let call = match CostRequest::read(request.cost)? {
        CostRequest::Plain(cost) => rewards(&state).spend(player, event.as_str(), amounts(cost)),
        CostRequest::Ordered(OrderedCostRequest { amount, from }) => {
            let from = from.into_iter().map(|item| item.0);
            rewards(&state).spend_in_order(player, event.as_str(), amount.0.get(), from)
        }
    };
    let mut call = call.items(amounts(request.items.unwrap_or_default()));
    for (key, value) in request.metadata.unwrap_or_default() {
        call = call.metadata(key, value);
    }
    if let Some(fence) = read_fence(&state, body)? {
        call = call.fence(fence);
    }
    reply(call.await?)
}

/// Refund a purchase: reverse every grant with a source key, and prevent later ones
#[utoipa::path(post, path = "/v1/refunds", request_body = SourceVoidRequest, responses(
    (status = 200, description = "The void is in force", body = json::RefundResult),
))]
pub(super) async fn refund(state: State, Params(params): Params, Json(body): Json) -> Reply {
    params.end()?;
    let SourceVoidRequest { source_key, reason } = body.read()?;
    let (source_key, reason) = (source_key.0, reason.0.as_str());
    tracing::info!(source_key, reason, "void requested");
    let result = rewards(&state).void_source(source_key, reason).await?;
    ok(json::RefundResult::from(result))
}

/// Take back the refunded share of each item of a purchase
#[utoipa::path(post, path = "/v1/partial-refunds", operation_id = "refundPart", request_body = PartialRefundRequest, responses(
    (status = 200, description = "At least this share has been taken back", body = json::PartialRefundResult),
    (status = 409), (status = 422),
))]
pub(super) async fn refund_part(state: State, Params(params): Params, Json(body): Json) -> Reply {
    params.end()?;
    let request: PartialRefundRequest = body.read()?;
    let (source_key, reason, price) = (
        request.source_key.0,
        request.reason.0.as_str(),
        request.price.0.get(),
    );
    let refunded = i64::try_from(request.refunded.0)
        .ok()
        .filter(|refunded| *refunded <= price);
    let refunded = refunded.ok_or_else(|| BadField::new("refunded", "must not be more than the price"))?;
    tracing::info!(source_key, refunded, price, reason, "partial refund requested");
    let result = rewards(&state)
        .refund_part(source_key, refunded, price, reason)
        .await?;
    ok(json::PartialRefundResult::from(result))
}

/// Cancel a grant or a spend, before or after it happens
#[utoipa::path(
    post, path = "/v1/rewards/{player_id}/{reward_event_id}/void", operation_id = "voidReward",
    params(ClaimPath), request_body = ReasonRequest,
    responses((status = 200, description = "The void is in force", body = json::RefundResult), (status = 409), (status = 422)),
)]
pub(super) async fn void(state: State, Path(path): Path<true>, Json(body): Json) -> Reply {
    let (player, event) = ClaimPath::ids(path)?;
    let ReasonRequest { reason } = body.read()?;
    let result = rewards(&state)
        .void_event(player, event.as_str(), reason.0.as_str())
        .await?;
    ok(json::RefundResult::from(result))
}

/// Pass the refunds that the wallet function has rejected to it again
#[utoipa::path(post, path = "/v1/refunds/retry", operation_id = "retryOwed", request_body = RetryOwedRequest, responses(
    (status = 200, description = "What is still owed", body = json::RefundResult), (status = 409), (status = 422),
))]
pub(super) async fn retry_owed(state: State, Params(params): Params, Json(body): Json) -> Reply {
    params.end()?;
    let request: RetryOwedRequest = body.read()?;
    let subject = subject_of(request.source_key, request.player_id, request.reward_event_id)?;
    tracing::info!(?subject, "retry of a refund requested");
    let result = match subject {
        VoidSubject::Event(player, event) => rewards(&state).retry_owed_event(player, event.as_str()).await?,
        VoidSubject::SourceKey(key) => rewards(&state).retry_owed_source(key).await?,
    };
    ok(json::RefundResult::from(result))
}

/// Get the event that a source key has paid for, or the first of several
#[utoipa::path(get, path = "/v1/rewards", operation_id = "getRewardBySourceKey", params(PurchaseQuery), responses(
    (status = 200, description = "The event", body = json::RewardRecord), (status = 404),
))]
pub(super) async fn get_purchase(state: State, Params(params): Params) -> Reply {
    let PurchaseQuery { source_key } = params.read()?;
    let record = rewards(&state).get_purchase(source_key.0).await?;
    let record = record.ok_or_else(|| Problem::not_found("event"))?;
    ok(json::RewardRecord::from(record))
}

/// Get an event that was granted, spent or voided
#[utoipa::path(
    get, path = "/v1/rewards/{player_id}/{reward_event_id}", operation_id = "getReward", params(ClaimPath),
    responses((status = 200, description = "The event", body = json::RewardRecord), (status = 404)),
)]
pub(super) async fn get(state: State, Path(path): Path) -> Reply {
    let (player, event) = ClaimPath::ids(path)?;
    let record = rewards(&state).get(player, event.as_str()).await?;
    let record = record.ok_or_else(|| Problem::not_found("event"))?;
    ok(json::RewardRecord::from(record))
}

/// Get a balance that the ledger keeps
///
/// With a wallet function, query your own table instead.
#[utoipa::path(
    get, path = "/v1/players/{player_id}/balances/{item}", operation_id = "getBalance", params(BalancePath),
    responses((status = 200, description = "The balance, which is 0 for an unknown player or item", body = json::Balance), (status = 404), (status = 409)),
)]
pub(super) async fn balance(state: State, Path(path): Path) -> Reply {
    let BalancePath { player_id, item } = path.read()?;
    let amount = rewards(&state).balance(player_id.0, item.0).await?;
    ok(json::Balance::from(amount))
}

/// Get all balances that the ledger keeps for a player
#[utoipa::path(
    get, path = "/v1/players/{player_id}/balances", operation_id = "getBalances", params(("player_id" = json::Player, Path)),
    responses((status = 200, description = "The balances; an unknown player has none", body = json::Balances), (status = 404), (status = 409)),
)]
pub(super) async fn balances(state: State, Path(mut path): Path) -> Reply {
    let json::Player(player) = path.get("player_id")?;
    ok(json::Balances::from(rewards(&state).balances(player).await?))
}

/// Get a page of a player's entries, newest first
#[utoipa::path(
    get, path = "/v1/players/{player_id}/history", operation_id = "getHistory",
    params(("player_id" = json::Player, Path), HistoryQuery),
    responses((status = 200, description = "The page", body = json::HistoryPage), (status = 404)),
)]
pub(super) async fn history(state: State, Path(mut path): Path, Params(mut params): Params) -> Reply {
    let json::Player(player) = path.get("player_id")?;
    let _read_with_the_path = params.take("player_id");
    let HistoryQuery { before, limit } = params.read()?;
    let history = rewards(&state).history(player).before(before.map(|id| id.0));
    ok(json::HistoryPage::from(
        history.limit(limit.unwrap_or_default().0).await?,
    ))
}

fn rewards(state: &State) -> Rewards {
    Rewards::unfenced(state.ledger.clone())
}

fn amounts(entries: BTreeMap<String, json::Amount>) -> impl Iterator<Item = (String, i64)> {
    entries.into_iter().map(|(item, amount)| (item, amount.0.get()))
}

/// Reads the remaining fields. Returns `None` for an unfenced request that the service allows.
fn read_fence(state: &State, mut fields: Fields) -> Result<Option<Fence>, Problem> {
    let fence = match fields.get("unfenced")? {
        Some(true) => None,
        Some(false) | None => Some(fields.fence()?),
    };
    fields.end()?;
    if fence.is_none() {
        state.ledger.check_authority(&Authority::Unfenced)?;
    }
    Ok(fence)
}

fn reply(result: RewardResult) -> Reply {
    let status = match result.outcome {
        RewardOutcome::Applied => StatusCode::CREATED,
        RewardOutcome::Replayed | RewardOutcome::Voided => StatusCode::OK,
    };
    roles::record_first_claim(result.claim_id);
    answer(status, json::RewardResult::from(result))
}
