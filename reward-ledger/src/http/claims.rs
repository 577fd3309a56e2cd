//! Claims, batches, reversals, queries.
#![expect(
    unused_qualifications,
    reason = "in the code that utoipa generates for params"
)]

use axum::extract::State as Shared;
use axum::http::StatusCode;
use axum::response::Response;
use lease_core::Fence;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use utoipa::{IntoParams, ToSchema};

use super::State;
use super::problem::Problem;
use super::request::{Json, Params, Path, answer};
use crate::core::{BatchOutcome, ClaimOutcome, ReversalOutcome};
use crate::event_id::RewardEventId;
use crate::json::{self, BadField, Fields, Raw};
use crate::store::Query;
use crate::types::{Claim, InvalidClaim, UnixMillis};

// Without the fence, which `Fields::fence` reads and `openapi::fenced` describes.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = Claim)]
struct ClaimRequest {
    player_id: json::Player,
    reward_event_id: json::Event,
    /// Accept an event id that looks random; every retry must use the same id
    allow_random_event_id: Option<bool>,
    amount: json::Amount,
    item: Option<json::Item>,
    attempt_id: json::Attempt,
    unfenced: Option<bool>,
}

fn read_claim(mut fields: Fields) -> Result<Claim, BadField> {
    let request: ClaimRequest = fields.part()?;
    let (player, event, amount) = (request.player_id.0, request.reward_event_id.0, request.amount.0);
    let event = match request.allow_random_event_id {
        Some(true) => event,
        Some(false) | None => RewardEventId::parse(event.as_str())
            .map_err(|error| BadField::new("reward_event_id", error.to_string()))?,
    };
    let builder = match request.unfenced {
        Some(true) => Claim::unfenced_builder(player, event, amount),
        Some(false) | None => Claim::builder(fields.fence()?, player, event, amount),
    };
    fields.end()?;
    let builder = builder.item(request.item.unwrap_or_default().0.as_str());
    builder
        .attempt(request.attempt_id.0.as_str())
        .build()
        .map_err(|error| {
            let field = match &error {
                InvalidClaim::OtherPlayer { .. } => "player_id",
                InvalidClaim::Field(_) => "resource",
                InvalidClaim::NoRandomness => "attempt_id",
            };
            BadField::new(field, error.to_string())
        })
}

/// Grant a reward at most once
#[utoipa::path(post, path = "/v1/claims", request_body = ClaimRequest, responses(
    (status = 201, description = "Granted", body = json::Receipt),
    (status = 200, description = "Already granted; the original receipt", body = json::Receipt),
    (status = 403), (status = 409), (status = 422),
))]
pub(super) async fn claim(Shared(state): Shared<State>, Json(body): Json) -> Result<Response, Problem> {
    let outcome = state.ledger.claim(read_claim(body)?).await?;
    state.metrics.note(&outcome);
    match &outcome {
        ClaimOutcome::Applied(receipt) => Ok(answer(StatusCode::CREATED, json::Receipt::from(receipt))),
        ClaimOutcome::Replayed(receipt) => Ok(answer(StatusCode::OK, json::Receipt::from(receipt))),
        ClaimOutcome::Stale { .. }
        | ClaimOutcome::Conflict { .. }
        | ClaimOutcome::SpellingConflict { .. } => Err(refusal(&outcome)),
    }
}

fn refusal(outcome: &ClaimOutcome) -> Problem {
    let (status, kind, detail) = match outcome {
        ClaimOutcome::Stale { presented, seen, .. } => (
            StatusCode::CONFLICT,
            "stale-token",
            format!("token {presented} is below {seen}, the highest seen for this resource"),
        ),
        ClaimOutcome::Conflict { fields, .. } => {
            let names: Vec<_> = fields.iter().map(|field| field.name()).collect();
            let detail = format!(
                "the event id or attempt id was already used with a different {}",
                names.join(", ")
            );
            (StatusCode::UNPROCESSABLE_ENTITY, "conflict", detail)
        }
        ClaimOutcome::SpellingConflict { earlier } => (
            StatusCode::UNPROCESSABLE_ENTITY,
            "conflict",
            format!(
                "reward_event_id is another spelling of {earlier}, which was already granted; use that id"
            ),
        ),
        // Not a refusal; nobody asks.
        ClaimOutcome::Applied(_) | ClaimOutcome::Replayed(_) => (StatusCode::OK, "granted", String::new()),
    };
    Problem::new(status, kind, detail).with(json::refused_outcome(outcome))
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct BatchRequest {
    #[schema(inline)]
    mode: Mode,
    #[schema(value_type = Vec<ClaimRequest>, max_items = 256)]
    claims: Vec<Raw>,
}

// The attribute above accepts only a literal.
const _: () = assert!(crate::limits::BATCH_CLAIMS_MAX == 256);

#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
enum Mode {
    Each,
    All,
}

#[derive(Serialize, ToSchema)]
struct BatchResults {
    #[schema(value_type = Vec<Object>)]
    results: Vec<Value>,
}

/// Process several claims in one commit, independently or all-or-nothing
#[utoipa::path(post, path = "/v1/claims/batch", operation_id = "claimBatch", request_body = BatchRequest, responses(
    (status = 200, description = "One result per claim, in order", body = BatchResults),
    (status = 403), (status = 422),
))]
pub(super) async fn batch(Shared(state): Shared<State>, Json(body): Json) -> Result<Response, Problem> {
    let BatchRequest { mode, claims } = body.read()?;
    let claims = claims
        .into_iter()
        .enumerate()
        .map(|(index, Raw(value))| {
            let claim = Fields::of(value).and_then(read_claim);
            claim.map_err(|bad| bad.within(&format!("claims[{index}]")))
        })
        .collect::<Result<Vec<Claim>, BadField>>()?;
    let outcome = match mode {
        Mode::Each => BatchOutcome::Accepted(state.ledger.claim_each(claims).await?),
        Mode::All => state.ledger.claim_all(claims).await?,
    };
    match outcome {
        BatchOutcome::Accepted(outcomes) => {
            outcomes.iter().for_each(|outcome| state.metrics.note(outcome));
            let results = outcomes.iter().map(result).collect();
            Ok(answer(StatusCode::OK, BatchResults { results }))
        }
        BatchOutcome::Refused(refused) => {
            let refused: Vec<_> = refused
                .iter()
                .map(|refused| {
                    let mut entry = result(&refused.outcome);
                    if let Value::Object(fields) = &mut entry {
                        fields.insert("index".to_owned(), refused.index.into());
                    }
                    entry
                })
                .collect();
            Err(Problem::new(
                StatusCode::UNPROCESSABLE_ENTITY,
                "batch-refused",
                format!("{} claims would be refused; nothing was applied", refused.len()),
            )
            .with(json!({ "refused": refused })))
        }
    }
}

/// One claim's answer among others: its kind, with the receipt or what there is to know of the refusal.
fn result(outcome: &ClaimOutcome) -> Value {
    let (kind, what) = match outcome {
        ClaimOutcome::Applied(_) => ("applied", "receipt"),
        ClaimOutcome::Replayed(_) => ("replayed", "receipt"),
        ClaimOutcome::Stale { .. } => ("stale-token", "refusal"),
        ClaimOutcome::Conflict { .. } | ClaimOutcome::SpellingConflict { .. } => ("conflict", "refusal"),
    };
    json!({ "outcome": kind, what: json::refused_outcome(outcome) })
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Path)]
struct ClaimPath {
    player_id: json::Player,
    reward_event_id: json::Event,
}

/// Get a claim with its delivery and reversal
#[utoipa::path(
    get, path = "/v1/claims/{player_id}/{reward_event_id}", operation_id = "getClaim", params(ClaimPath),
    responses((status = 200, description = "The claim", body = json::ClaimRecord), (status = 404)),
)]
pub(super) async fn record(Shared(state): Shared<State>, Path(path): Path) -> Result<Response, Problem> {
    let key: ClaimPath = path.read()?;
    match state
        .ledger
        .record(key.player_id.0, &key.reward_event_id.0)
        .await?
    {
        Some(record) => Ok(answer(StatusCode::OK, json::ClaimRecord::from(&record))),
        None => Err(Problem::not_found("claim")),
    }
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = Reason)]
pub(super) struct ReasonRequest {
    pub(super) reason: json::Reason,
}

/// Reverse a grant at most once
#[utoipa::path(
    post, path = "/v1/claims/{player_id}/{reward_event_id}/reversal", operation_id = "reverseClaim",
    params(ClaimPath), request_body = ReasonRequest,
    responses(
        (status = 201, description = "Reversed", body = json::Reversal),
        (status = 200, description = "Already reversed; the original reversal", body = json::Reversal),
        (status = 404),
    ),
)]
pub(super) async fn reverse(
    Shared(state): Shared<State>,
    Path(path): Path,
    Json(body): Json,
) -> Result<Response, Problem> {
    let key: ClaimPath = path.read()?;
    let ReasonRequest { reason } = body.read()?;
    let (player, event) = (key.player_id.0, key.reward_event_id.0);
    let (status, reversal) = match state.ledger.reverse(player, &event, reason.0).await? {
        ReversalOutcome::Reversed(reversal) => (StatusCode::CREATED, reversal),
        ReversalOutcome::Replayed(reversal) => (StatusCode::OK, reversal),
        ReversalOutcome::NotFound => return Err(Problem::not_found("claim")),
    };
    Ok(answer(status, json::Reversal::from(&reversal)))
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
struct ClaimQuery {
    /// Player id
    player_id: Option<json::Player>,
    /// Event id, in its stored spelling
    reward_event_id: Option<json::Event>,
    /// Fenced resource
    resource: Option<json::Resource>,
    /// Fencing token; requires resource
    fence_token: Option<json::Token>,
    /// Earliest time, inclusive, in Unix milliseconds
    from_ms: Option<json::Millis>,
    /// Latest time, inclusive, in Unix milliseconds
    to_ms: Option<json::Millis>,
    /// The next value of the previous page
    #[param(inline)]
    after: Option<json::Cursor>,
    /// Page size, 1 to 500; default 100
    #[param(inline)]
    limit: Option<json::Limit>,
    /// Fenced resource whose name is not UTF-8
    resource_hex: Option<json::ResourceHex>,
}

#[derive(Serialize, ToSchema)]
struct ClaimPage {
    claims: Vec<json::ClaimRecord>,
    #[schema(required, value_type = Option<String>)]
    next: Option<json::Cursor>,
}

/// Search claims by player, event, resource, token or time
#[utoipa::path(get, path = "/v1/claims", operation_id = "findClaims", params(ClaimQuery), responses(
    (status = 200, description = "A page of claims; pass next as after for the next page", body = ClaimPage),
))]
pub(super) async fn find(Shared(state): Shared<State>, Params(params): Params) -> Result<Response, Problem> {
    let mut params: ClaimQuery = params.read()?;
    let after = params.after.take().map(|after| after.0);
    let rows_max = params.limit.take().unwrap_or_default().0;
    let found = state.ledger.find(filter(params)?, after, rows_max).await?;
    let claims = found.records.iter().map(Into::into).collect();
    let next = found.next.map(json::Cursor);
    Ok(answer(StatusCode::OK, ClaimPage { claims, next }))
}

/// One thing to look for: a player, an event, a resource with or without a token, or a time.
fn filter(params: ClaimQuery) -> Result<Query, BadField> {
    let of_time = (params.from_ms.is_some() || params.to_ms.is_some()).then(|| Query::Time {
        from: params.from_ms.map_or(UnixMillis::new(0), |from| from.0),
        to: params.to_ms.map_or(UnixMillis::new(u64::MAX), |to| to.0),
    });
    let of_player = params.player_id.map(|player| Query::Player(player.0));
    let of_event = params.reward_event_id.map(|event| Query::Event(event.0));
    let of_resource = match (params.resource, params.resource_hex, params.fence_token) {
        (None, None, None) => None,
        (None, None, Some(_)) => return Err(BadField::new("resource", "is required with fence_token")),
        (text, hex, None) => Some(Query::Resource(json::lease_name(text, hex)?)),
        (text, hex, Some(token)) => Some(Query::Token(Fence::new(json::lease_name(text, hex)?, token.0))),
    };
    let mut asked = [of_player, of_event, of_resource, of_time].into_iter().flatten();
    match (asked.next(), asked.next()) {
        (None, _) => Ok(Query::All),
        (Some(query), None) => Ok(query),
        (Some(_), Some(_)) => Err(BadField::new(
            "query",
            "use only one filter: player_id, reward_event_id, resource, or from_ms and to_ms",
        )),
    }
}
