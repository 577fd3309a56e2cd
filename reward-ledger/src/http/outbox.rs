//! The outbox: what is still to be delivered, and what a person does about dead letters.

use axum::Json as Answer;
use axum::extract::State as Shared;
use axum::http::StatusCode;
use serde_json::{Value, json};

use super::State;
use super::claims::read_limit;
use super::problem::Problem;
use super::request::{Json, MaybeJson, Params, Path};
use crate::error::StoreError;
use crate::json::{self, BadField};
use crate::store::{Amended, OutboxQuery};
use crate::types::{ClaimId, PlayerId};

pub(super) async fn list(
    Shared(state): Shared<State>,
    Params(mut params): Params,
) -> Result<Answer<Value>, Problem> {
    let after = params.maybe_unsigned("after")?.map(ClaimId::new);
    let rows_max = read_limit(&mut params)?;
    let query = match (
        params.maybe_text("state")?.as_deref(),
        params.maybe_text("player_id")?,
    ) {
        (None | Some("dead"), None) => OutboxQuery::Dead,
        (Some("all"), None) => OutboxQuery::All,
        (None | Some("open"), Some(player)) => {
            OutboxQuery::OpenOf(PlayerId::new(json::read_signed("player_id", &player)?))
        }
        _ => {
            return Err(
                BadField::new("state", "must be dead or all, or open together with player_id").into(),
            );
        }
    };
    params.end()?;
    let found = state.ledger.deliveries(query, after, rows_max).await?;
    let rows: Vec<_> = found.deliveries.iter().map(json::delivery).collect();
    let next = found.next.map(|id| id.to_string());
    Ok(Answer(json!({ "deliveries": rows, "next": next })))
}

pub(super) async fn retry(
    Shared(state): Shared<State>,
    Path(id): Path<String>,
    MaybeJson(mut fields): MaybeJson,
) -> Result<Answer<Value>, Problem> {
    let id = ClaimId::new(json::read_unsigned("delivery_id", &id)?);
    let reason = fields.maybe_reason("reason")?;
    fields.end()?;
    answer(match reason {
        None => state.ledger.retry_delivery(id).await,
        Some(reason) => state.ledger.resend_delivery(id, reason).await,
    })
}

pub(super) async fn discard(
    Shared(state): Shared<State>,
    Path(id): Path<String>,
    Json(mut fields): Json,
) -> Result<Answer<Value>, Problem> {
    let id = ClaimId::new(json::read_unsigned("delivery_id", &id)?);
    let reason = fields.reason()?;
    fields.end()?;
    answer(state.ledger.discard_delivery(id, reason).await)
}

fn answer(amended: Result<Amended, StoreError>) -> Result<Answer<Value>, Problem> {
    let amended = amended?;
    match (&amended, amended.rejection()) {
        (Amended::Done(delivery), _) => Ok(Answer(json::delivery(delivery))),
        (_, Some((kind, why, delivery))) => {
            Err(Problem::new(StatusCode::CONFLICT, kind, why).with(json::delivery(delivery)))
        }
        (_, None) => Err(Problem::not_found("delivery")),
    }
}
