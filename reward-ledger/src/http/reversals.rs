//! Reversals and voids.

use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use utoipa::{IntoParams, ToSchema};

use super::claims::{ClaimPath, ReasonRequest};
use super::problem::Problem;
use super::request::{Json, Params, Path, answer, ok};
use super::{Reply, State};
use crate::core::VoidRefusal;
use crate::json::{self, BadField, Fields, Raw};
use crate::ledger::{ClaimFilter, CountedReversals, Reversals, VoidSubject};
use crate::types::{ClaimField, Reason, counted};

#[derive(Serialize, ToSchema)]
struct ReversalResult {
    #[serde(flatten)]
    reversal: json::Reversal,
    /// The other items of the claim's bundle that the player keeps; omitted if there are none
    #[serde(skip_serializing_if = "Vec::is_empty")]
    left_in_bundle: Vec<json::Receipt>,
    /// What has not been taken back; omitted if nothing is owed
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    owed: Option<Vec<json::Owed>>,
}

/// Reverse a grant, or one item of a bundle, at most once
#[utoipa::path(
    post, path = "/v1/claims/{player_id}/{reward_event_id}/reversal", operation_id = "reverseClaim",
    params(ClaimPath), request_body = ReasonRequest,
    responses(
        (status = 201, description = "Reversed", body = ReversalResult),
        (status = 200, description = "Already reversed; the original reversal", body = ReversalResult),
        (status = 404),
        (status = 409),
    ),
)]
pub(super) async fn reverse_one(state: State, Path(path): Path<true>, Json(body): Json) -> Reply {
    let (player, event) = ClaimPath::ids(path)?;
    let ReasonRequest { reason } = body.read()?;
    let receipt = state.ledger.get(player, &event).await?;
    let filter = ClaimFilter {
        player: Some(player),
        event: Some(event),
        item: Some(receipt.ok_or_else(|| Problem::not_found("claim"))?.item().clone()),
        ..ClaimFilter::default()
    };
    let page = state
        .ledger
        .reverse_matching(&filter, Some(&reason.0), None)
        .await?;
    let found = page
        .claims
        .first()
        .and_then(|claim| Some((claim, claim.reversal.as_ref()?)));
    let (claim, reversal) = found.ok_or_else(|| Problem::not_found("claim"))?;
    let result = ReversalResult {
        reversal: reversal.into(),
        owed: json::Owed::among([reversal]),
        left_in_bundle: json::all(&claim.left_in_bundle),
    };
    let status = match claim.was_reversed {
        true => StatusCode::OK,
        false => StatusCode::CREATED,
    };
    answer(status, result)
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ReversalsRequest {
    /// At least one field, and none that is null
    #[schema(value_type = json::ClaimFilter)]
    filter: Raw,
    /// Required unless `dry_run` is true
    reason: Option<json::Reason>,
    /// List the claims and change nothing
    dry_run: Option<bool>,
    /// Change nothing unless exactly this many claims match, and otherwise process them all in this request
    expect: Option<json::Count>,
    /// The next value of the previous page
    #[schema(inline)]
    after: Option<json::Cursor>,
}

/// A null is usually a variable that was not set, and ignoring it would select more claims.
fn read_filter(filter: Value) -> Result<ClaimFilter, BadField> {
    let fields = Fields::of(filter).map_err(|bad| BadField::new("filter", bad.problem))?;
    let filter = match fields.first_null() {
        Some(field) => Err(BadField::new(
            field,
            "must not be null; set it to the value that the claims must have, or upgrade `reward-ledger` if it sent this",
        )),
        None => fields.read().and_then(json::ClaimFilter::checked),
    };
    let filter = filter.map_err(|bad| bad.within("filter"))?;
    match filter.without_open_ends() == ClaimFilter::default() {
        true => Err(BadField::new("filter", "is empty, and would reverse every claim")),
        false => Ok(filter),
    }
}

/// Reverse the claims that match a filter, a page at a time unless their number is given
///
/// A reversal cannot be undone, so a request that may select more than was meant gets 400: one with no filter, a null or
/// empty value, a prefix that ends in a letter or digit, a time that is not in milliseconds, or any query parameter. An
/// empty `item` is allowed, and matches claims without an item.
#[utoipa::path(post, path = "/v1/reversals", operation_id = "reverseClaims", request_body = ReversalsRequest, responses(
    (status = 200, description = "A page of claims, possibly empty; pass next as after until it is null", body = json::ReversalPage),
    (status = 409, description = "The number of matching claims, in matched, differs from expect"),
))]
pub(super) async fn reverse(state: State, Params(params): Params, Json(body): Json) -> Reply {
    // Ignoring `?dry_run=true` or `?player_id=42` would reverse more than was meant.
    params.end()?;
    let (has_expect, has_dry_run) = (body.has("expect"), body.has("dry_run"));
    let request: ReversalsRequest = body.read()?;
    let Raw(filter) = request.filter;
    let logged = filter.to_string();
    let filter = read_filter(filter)?;
    filter
        .check_for_reversal(state.ledger.now())
        .map_err(|it| BadField::new(it.what(), it.to_string()).within("filter"))?;
    let reason = match (request.dry_run, request.reason) {
        (Some(true), _) => None,
        (None, _) if has_dry_run => return Err(BadField::new("dry_run", "must be true or false").into()),
        (_, Some(reason)) => Some(reason.0),
        (_, None) => return Err(BadField::new("reason", "is required unless dry_run is true").into()),
    };
    if let Some(reason) = &reason {
        tracing::info!(filter = %logged, reason = reason.as_str(), "bulk reversal requested");
    }
    let (ledger, reason) = (&state.ledger, reason.as_ref());
    match (request.expect, request.after) {
        (None, after) if !has_expect => {
            let page = ledger.reverse_matching(&filter, reason, after.map(|it| it.0));
            ok(json::ReversalPage::from(page.await?))
        }
        (Some(json::Count(expected)), None) => reverse_counted(&state, &filter, reason, expected).await,
        _ => Err(BadField::new("expect", "must not be null, or combined with after").into()),
    }
}

async fn reverse_counted(
    state: &State,
    filter: &ClaimFilter,
    reason: Option<&Reason>,
    expected: u64,
) -> Reply {
    // Above the limit the claims are only counted, so that a wrong count is still reported as such.
    let held = if expected > state.bulk.rows_max as u64 {
        0
    } else {
        expected
    };
    let _reservation = state.bulk.writes.reserve(held).await;
    let matched = match state.ledger.reverse_exactly(filter, reason, held).await? {
        CountedReversals::Done(claims) if held == expected => {
            return ok(json::ReversalPage::from(Reversals { claims, next: None }));
        }
        CountedReversals::Done(_) => 0,
        CountedReversals::Unexpected(matched) => matched,
    };
    if matched == expected {
        return Err(state
            .bulk
            .too_many_rows("expect", "omit the expected count, narrow the filter"));
    }
    let claims = counted(&matched.to_string(), "claim matches", "claims match");
    let detail = format!("{claims}, not {expected}; nothing was changed");
    Err(Problem::conflict("unexpected-count", detail).with(json!({ "matched": json::Count(matched) })))
}

/// Cancel an event: reverse it if it was granted, and otherwise refuse its claim in future
#[utoipa::path(
    post, path = "/v1/claims/{player_id}/{reward_event_id}/void", operation_id = "voidEvent",
    params(ClaimPath), request_body = ReasonRequest,
    responses((status = 200, description = "The void or the reversals", body = json::VoidResult), (status = 409), (status = 422)),
)]
pub(super) async fn void(state: State, Path(path): Path<true>, Json(body): Json) -> Reply {
    let (player, event) = ClaimPath::ids(path)?;
    let ReasonRequest { reason } = body.read()?;
    let outcome = state.ledger.void(player, &event, reason.0).await?;
    ok(json::VoidResult::try_from(outcome).map_err(refused)?)
}

/// The problem that a claim with the same ids gets.
fn refused(refusal: VoidRefusal) -> Problem {
    let field = match refusal {
        VoidRefusal::OtherPlayer(_) => return BadField::new("player_id", refusal.to_string()).into(),
        VoidRefusal::SharedHash => ClaimField::Player,
        VoidRefusal::BundleItem(_) => ClaimField::Bundle,
    };
    Problem::unprocessable("conflict", refusal.to_string())
        .with(json!({ "subject": "reward_event_id", "fields": [field.name()] }))
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct SourceVoidRequest {
    pub(super) source_key: json::SourceKey,
    pub(super) reason: json::Reason,
}

/// Cancel a source key: reverse every grant with it, and refuse claims with it in future
#[utoipa::path(post, path = "/v1/voids", operation_id = "voidSource", request_body = SourceVoidRequest, responses(
    (status = 200, description = "The void and the reversals", body = json::SourceVoidResult),
))]
pub(super) async fn void_source(state: State, Params(params): Params, Json(body): Json) -> Reply {
    params.end()?;
    let SourceVoidRequest { source_key, reason } = body.read()?;
    tracing::info!(
        source_key = source_key.0,
        reason = reason.0.as_str(),
        "void requested"
    );
    let outcome = state.ledger.void_source(&source_key.0, reason.0).await?;
    ok(json::SourceVoidResult::from(outcome))
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct CoveredParams {
    /// Source key, instead of a player and an event
    source_key: Option<json::SourceKey>,
    /// Player id
    player_id: Option<json::Player>,
    /// Event id, in any spelling
    reward_event_id: Option<json::Event>,
    /// The next value of the previous page
    #[param(inline)]
    after: Option<json::Cursor>,
}

/// List the claims that a void of a source key or an event covers, with their partial refunds
#[utoipa::path(get, path = "/v1/voids/claims", operation_id = "listClaimsOfVoid", params(CoveredParams), responses(
    (status = 200, description = "A page of claims, possibly empty; pass next as after until it is null", body = json::ClaimPage),
))]
pub(super) async fn covered(state: State, Params(params): Params) -> Reply {
    let params: CoveredParams = params.read()?;
    let subject = subject_of(params.source_key, params.player_id, params.reward_event_id)?;
    let page = state.ledger.covered_by(&subject, params.after.map(|it| it.0));
    ok(json::ClaimPage::from(page.await?))
}

pub(super) fn subject_of(
    source_key: Option<json::SourceKey>,
    player: Option<json::Player>,
    event: Option<json::Event>,
) -> Result<VoidSubject, BadField> {
    match (source_key, player, event) {
        (Some(key), None, None) => Ok(VoidSubject::SourceKey(key.0)),
        (None, Some(player), Some(event)) => Ok(VoidSubject::Event(player.0, event.0)),
        _ => {
            let problem = "must be given alone, or be replaced by player_id and reward_event_id";
            Err(BadField::new("source_key", problem))
        }
    }
}
