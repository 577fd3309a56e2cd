//! The routes that list the outbox and resolve dead letters.

use std::time::Duration;

use serde::Deserialize;
use serde_json::json;
use utoipa::openapi::ObjectBuilder;
use utoipa::{IntoParams, ToSchema};

use super::claims::ReasonRequest;
use super::problem::Problem;
use super::request::{Flag, Json, OptionalJson, Params, Path, ok};
use super::{Reply, State};
use crate::json::{self, BadField};
use crate::store::{Amended, OutboxQuery};

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
struct OutboxParams {
    #[param(schema_with = states)]
    state: Option<String>,
    /// List this player's open rows
    player_id: Option<json::Player>,
    /// The next value of the previous page
    after: Option<json::Id>,
    /// Page size, 1 to 500; default 100
    #[param(inline)]
    limit: Option<json::Limit>,
    /// Say of each dead letter whether it can be retried
    #[param(value_type = Option<bool>)]
    retries: Option<Flag>,
}

fn states() -> ObjectBuilder {
    json::one_of(["dead", "all", "open"]).description(Some("Default: dead, or open if player_id is given"))
}

/// List dead letters or other outbox rows
#[utoipa::path(get, path = "/v1/outbox", operation_id = "listOutbox", params(OutboxParams), responses(
    (status = 200, description = "A page of rows; pass next as after for the next page", body = json::DeliveryPage),
))]
pub(super) async fn list(state: State, Params(params): Params) -> Reply {
    let params: OutboxParams = params.read()?;
    let query = match (params.state.as_deref(), params.player_id) {
        (None | Some("dead"), None) => OutboxQuery::Dead,
        (Some("all"), None) => OutboxQuery::All,
        (None | Some("open"), Some(player)) => OutboxQuery::OpenOf(player.0),
        _ => {
            return Err(
                BadField::new("state", "must be dead or all, or open together with player_id").into(),
            );
        }
    };
    let (after, rows_max) = (params.after.map(|id| id.0), params.limit.unwrap_or_default().0);
    let found = state.ledger.deliveries(query, after, rows_max).await?;
    let mut retries = Vec::new();
    for row in &found.deliveries {
        retries.push(
            match params.retries == Some(Flag::True) && row.progress.is_dead() {
                true => Some(state.ledger.retry_condition(row).await?.to_owned()),
                false => None,
            },
        );
    }
    let mut page = json::DeliveryPage::from(found);
    for (row, retry) in page.deliveries.iter_mut().zip(retries) {
        row.retry = retry;
    }
    ok(page)
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct RetryRequest {
    reason: Option<json::Reason>,
}

/// Requeue a dead letter; a reason also resends a row that was discarded or delivered, or may have been
#[utoipa::path(
    post, path = "/v1/outbox/{delivery_id}/retry", operation_id = "retryDelivery",
    params(("delivery_id" = json::Id, Path)), request_body = Option<RetryRequest>,
    responses(
        (status = 200, description = "The outbox row", body = json::Delivery),
        (status = 404),
        (status = 409, description = "The row is open, or delivered and no new reason is given (delivery-state), was \
            discarded and no reason is given (delivery-discarded), is a grant that was reversed (delivery-taken-back), or reverses an \
            undelivered grant (delivery-held)"),
    ),
)]
pub(super) async fn retry(state: State, Path(mut path): Path, Json(body): OptionalJson) -> Reply {
    let json::Id(id) = path.get("delivery_id")?;
    let RetryRequest { reason } = body.read()?;
    amendment(&match reason {
        None => state.ledger.retry_delivery(id).await?,
        Some(reason) => state.ledger.resend_delivery(id, reason.0).await?,
    })
}

/// Discard a dead letter or a pending row
#[utoipa::path(
    post, path = "/v1/outbox/{delivery_id}/discard", operation_id = "discardDelivery",
    params(("delivery_id" = json::Id, Path)), request_body = ReasonRequest,
    responses((status = 200, description = "The outbox row", body = json::Delivery), (status = 404), (status = 409)),
)]
pub(super) async fn discard(state: State, Path(mut path): Path, Json(body): Json) -> Reply {
    let json::Id(id) = path.get("delivery_id")?;
    let ReasonRequest { reason } = body.read()?;
    amendment(&state.ledger.discard_delivery(id, reason.0).await?)
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PruneRequest {
    /// Prune grants that were delivered more than this many milliseconds ago
    older_than_ms: json::Count,
    /// The next value of the previous response
    after: Option<json::Id>,
}

/// Prune the delivered grants among the next 500 outbox rows
#[utoipa::path(
    post, path = "/v1/outbox/prune", operation_id = "pruneOutbox", request_body = PruneRequest,
    responses((status = 200, description = "The number of rows pruned; repeat with next as after", body = json::PruneResult)),
)]
pub(super) async fn prune(state: State, Json(body): Json) -> Reply {
    let PruneRequest { older_than_ms, after } = body.read()?;
    let age = Duration::from_millis(older_than_ms.0);
    let step = state.ledger.prune_outbox(age, after.map(|id| id.0)).await?;
    ok(json::PruneResult::from(step))
}

fn amendment(amended: &Amended) -> Reply {
    match (amended, amended.rejection()) {
        (Amended::Done(delivery), _) => ok(json::Delivery::from(delivery)),
        (_, Some((kind, why, delivery))) => {
            Err(Problem::conflict(kind, why).with(json!(json::Delivery::from(delivery))))
        }
        (_, None) => Err(Problem::not_found("delivery")),
    }
}
