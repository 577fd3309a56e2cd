//! Claims, batches and bundles.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use utoipa::{IntoParams, ToSchema};

use super::problem::Problem;
use super::request::{Json, Path, answer, ok};
use super::{Reply, State, roles};
use crate::core::{BatchOutcome, ClaimOutcome};
use crate::error::{ClaimError, StoreError};
use crate::event_id::RewardEventId;
use crate::json::{self, BadField, Fields, Raw};
use crate::types::{Amount, Bundle, Claim, ClaimBuilder, InvalidClaim, PlayerId, counted};

// Without the fence, which `Fields::fence` reads, and without item and amount. `openapi::document` adds them.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = Claim)]
pub(super) struct ClaimRequest {
    player_id: json::Player,
    reward_event_id: json::Event,
    /// Accept an event id that looks random; every retry must use the same id
    allow_random_event_id: Option<bool>,
    attempt_id: json::Attempt,
    unfenced: Option<bool>,
    source_key: Option<json::SourceKey>,
    /// Unless it is false, the source key pays for this event or bundle only, and the event id may look random
    source_once: Option<bool>,
    /// Kept in the receipt: at most 16 entries and 1,024 bytes in all. A retry may have other metadata
    metadata: Option<BTreeMap<String, String>>,
}

fn read_claim(mut fields: Fields) -> Result<Claim, BadField> {
    let request = fields.part()?;
    let (json::Amount(amount), item) = (fields.get("amount")?, fields.get::<Option<json::Item>>("item")?);
    builder(request, fields, amount)?
        .item(item.unwrap_or_default().0)
        .build()
        .map_err(invalid)
}

fn read_bundle(mut fields: Fields) -> Result<Bundle, BadField> {
    let BundleRequest { items } = fields.part()?;
    let mut items = items.into_iter().map(|it| (it.item.0, it.amount.0));
    let (item, amount) = items
        .next()
        .ok_or_else(|| BadField::new("items", "must not be empty"))?;
    builder(fields.part()?, fields, amount)?
        .item(item)
        .build_bundle(items)
        .map_err(invalid)
}

/// The claims, followed by those of the bundles.
pub(super) fn read_claims(claims: Vec<Raw>, bundles: Option<Vec<Raw>>) -> Result<Vec<Claim>, BadField> {
    let mut all = Vec::new();
    for (index, Raw(value)) in claims.into_iter().enumerate() {
        let claim = Fields::of(value).and_then(read_claim);
        all.push(claim.map_err(|bad| bad.within(&format!("claims[{index}]")))?);
    }
    for (index, Raw(value)) in bundles.into_iter().flatten().enumerate() {
        let bundle = Fields::of(value).and_then(read_bundle);
        let bundle = bundle.map_err(|bad| bad.within(&format!("bundles[{index}]")))?;
        all.extend_from_slice(bundle.claims());
    }
    Ok(all)
}

/// Reads the remaining fields of a claim.
fn builder(request: ClaimRequest, mut fields: Fields, amount: Amount) -> Result<ClaimBuilder, BadField> {
    let (player, event) = (request.player_id.0, request.reward_event_id.0);
    event.check_spelling(player).map_err(bad_event)?;
    let builder = match request.unfenced {
        Some(true) => Claim::unfenced_builder(player, event, amount),
        Some(false) | None => Claim::builder(fields.fence()?, player, event, amount),
    };
    fields.end()?;
    if request.source_key.is_none() && request.source_once == Some(true) {
        return Err(BadField::new("source_key", "is required with source_once"));
    }
    let key = request.source_key.map(|key| key.0);
    let mut builder = builder
        .origin(key, request.source_once, request.allow_random_event_id)
        .map_err(bad_event)?;
    for (key, value) in request.metadata.unwrap_or_default() {
        builder = builder.metadata(key, value);
    }
    Ok(builder.attempt(request.attempt_id.0))
}

fn bad_event(error: impl std::error::Error) -> BadField {
    BadField::new("reward_event_id", error.to_string())
}

fn invalid(error: InvalidClaim) -> BadField {
    let problem = error.to_string();
    let field = match error {
        InvalidClaim::OtherPlayer { .. } => "player_id",
        InvalidClaim::NoRandomness => "attempt_id",
        InvalidClaim::Field(error) => match error.what().split(' ').next() {
            Some("metadata") => "metadata",
            Some("bundle") => "items",
            Some("attempt") => "attempt_id",
            Some("reward") => "reward_event_id",
            Some(_) | None => "resource",
        },
    };
    BadField::new(field, problem)
}

/// Grant a reward at most once
#[utoipa::path(post, path = "/v1/claims", request_body = ClaimRequest, responses(
    (status = 201, description = "Granted", body = json::Receipt),
    (status = 200, description = "Already granted; the original receipt, with its reversal if it has one", body = json::Receipt),
    (status = 403), (status = 409), (status = 422),
))]
pub(super) async fn claim(state: State, Json(body): Json) -> Reply {
    let outcome = state.ledger.claim(read_claim(body)?).await?;
    roles::record_grants([&outcome]);
    let mut receipt = json::Receipt::from(outcome.receipt().ok_or_else(|| refusal(&outcome))?);
    receipt.reversal = outcome.reversal().map(Into::into);
    answer(status(&outcome), receipt)
}

const fn status(outcome: &ClaimOutcome) -> StatusCode {
    match outcome {
        ClaimOutcome::Applied(_) => StatusCode::CREATED,
        ClaimOutcome::Replayed(_) => StatusCode::OK,
        ClaimOutcome::Stale { .. } => StatusCode::CONFLICT,
        ClaimOutcome::Conflict { .. }
        | ClaimOutcome::SpellingConflict { .. }
        | ClaimOutcome::Voided(_)
        | ClaimOutcome::Rejected { .. } => StatusCode::UNPROCESSABLE_ENTITY,
    }
}

fn refusal(outcome: &ClaimOutcome) -> Problem {
    Problem::new(status(outcome), outcome.name(), outcome.to_string()).with(json::refused_outcome(outcome))
}

// Without the fields of a claim, which `openapi::document` adds.
#[derive(Deserialize, ToSchema)]
#[schema(as = Bundle)]
pub(super) struct BundleRequest {
    #[schema(inline, min_items = 1, max_items = 32)]
    items: Vec<BundleItem>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct BundleItem {
    item: json::Item,
    amount: json::Amount,
}

#[derive(Serialize, ToSchema)]
struct BundleReceipts {
    /// applied or replayed
    outcome: &'static str,
    /// One for each item, in the order of their names
    receipts: Vec<json::Receipt>,
    /// One for each item that has been reversed; omitted if there are none
    #[serde(skip_serializing_if = "Vec::is_empty")]
    reversals: Vec<json::Reversal>,
}

/// Grant several items at most once, under one event id and attempt id
#[utoipa::path(post, path = "/v1/bundles", operation_id = "claimBundle", request_body = BundleRequest, responses(
    (status = 201, description = "Granted", body = BundleReceipts),
    (status = 200, description = "Already granted; the original receipts", body = BundleReceipts),
    (status = 403), (status = 409), (status = 422),
))]
pub(super) async fn bundle(state: State, Json(body): Json) -> Reply {
    let bundle = read_bundle(body)?;
    let outcome = state.ledger.claim_bundle(&bundle).await?;
    let outcomes = outcome.into_bundle_outcomes();
    roles::record_grants(&outcomes);
    let (mut code, mut receipts) = (StatusCode::OK, Vec::new());
    for outcome in &outcomes {
        receipts.push(outcome.receipt().ok_or_else(|| refusal(outcome))?.into());
        code = code.max(status(outcome));
    }
    let reversals = outcomes.iter().filter_map(ClaimOutcome::reversal);
    let granted = BundleReceipts {
        outcome: if code == StatusCode::OK {
            "replayed"
        } else {
            "applied"
        },
        receipts,
        reversals: reversals.map(Into::into).collect(),
    };
    answer(code, granted)
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct BatchRequest {
    #[schema(inline)]
    mode: Mode,
    #[schema(value_type = Vec<ClaimRequest>, max_items = 256)]
    claims: Vec<Raw>,
    /// Only with `dry_run`. Each item counts as a further claim, and has its own result
    #[schema(value_type = Option<Vec<BundleRequest>>, max_items = 256)]
    bundles: Option<Vec<Raw>>,
    /// Change nothing, and check each claim by itself. One that would be granted has the outcome would-apply
    dry_run: Option<bool>,
}

// The attributes above accept only literals.
const _: () = assert!(crate::limits::BATCH_CLAIMS_MAX == 256 && crate::limits::BUNDLE_ITEMS_MAX == 32);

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
///
/// With the mode each, every claim is decided by itself. With all, either all are granted or none. A request has up to
/// 256 claims, including the items of its bundles.
#[utoipa::path(post, path = "/v1/claims/batch", operation_id = "claimBatch", request_body = BatchRequest, responses(
    (status = 200, description = "One result per claim, in order", body = BatchResults),
    (status = 403), (status = 422),
))]
pub(super) async fn batch(state: State, Json(body): Json) -> Reply {
    let BatchRequest {
        mode,
        claims,
        bundles,
        dry_run,
    } = body.read()?;
    if bundles.is_some() && dry_run != Some(true) {
        return Err(BadField::new("bundles", "requires dry_run; grant each with POST /v1/bundles").into());
    }
    let (count, claims) = (claims.len(), read_claims(claims, bundles)?);
    let players = Vec::from_iter(claims.iter().take(count).map(Claim::player));
    let failed = |error| batch_problem(error, state.ledger.first_refused(&players), count);
    if dry_run == Some(true) {
        roles::record_dry_run();
        let outcomes = state.ledger.preview(claims).await.map_err(failed)?;
        let would_apply = || json!({ "outcome": "would-apply" });
        let results = outcomes
            .iter()
            .map(|it| it.as_ref().map_or_else(would_apply, result))
            .collect();
        return ok(BatchResults { results });
    }
    let outcome = match mode {
        Mode::Each => state.ledger.claim_each(claims).await.map(BatchOutcome::Accepted),
        Mode::All => state.ledger.claim_all(claims).await,
    };
    match outcome.map_err(failed)? {
        BatchOutcome::Accepted(outcomes) => {
            roles::record_grants(&outcomes);
            let results = outcomes.iter().map(result).collect();
            ok(BatchResults { results })
        }
        BatchOutcome::Refused(refused) => {
            let refused: Vec<_> = refused
                .iter()
                .map(|it| json::merged(result(&it.outcome), json!({ "index": it.index })))
                .collect();
            let claims = counted(&refused.len().to_string(), "claim", "claims");
            Err(Problem::unprocessable(
                "batch-refused",
                format!("{claims} would be refused; nothing was applied"),
            )
            .with(json!({ "refused": refused })))
        }
    }
}

/// Names the claim whose id was refused, if that is the error. The claims after `count` are those of bundles.
fn batch_problem(error: ClaimError, refused: Option<usize>, count: usize) -> Problem {
    match (&error, refused) {
        (ClaimError::MissingValue { index, field, .. }, _) if *index < count => {
            BadField::new(format!("claims[{index}].{field}"), error.to_string()).into()
        }
        (ClaimError::Store(StoreError::Field(invalid)), Some(index)) => {
            BadField::new(format!("claims[{index}].player_id"), invalid.to_string()).into()
        }
        _ => error.into(),
    }
}

/// One claim's answer among others: its kind, with the receipt or what there is to know of the refusal.
fn result(outcome: &ClaimOutcome) -> Value {
    let what = if outcome.is_accepted() {
        "receipt"
    } else {
        "refusal"
    };
    let reversal = outcome.reversal().map(json::Reversal::from);
    json::without_nulls(
        json!({ "outcome": outcome.name(), what: json::refused_outcome(outcome), "reversal": reversal }),
    )
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Path)]
pub(super) struct ClaimPath {
    player_id: json::Player,
    reward_event_id: json::Event,
}

impl ClaimPath {
    pub(super) fn ids(path: Fields) -> Result<(PlayerId, RewardEventId), BadField> {
        let key: Self = path.read()?;
        let (player, event) = (key.player_id.0, key.reward_event_id.0);
        event.check_spelling(player).map_err(bad_event)?;
        Ok((player, event))
    }
}

/// Get a claim with its delivery and reversal
#[utoipa::path(
    get, path = "/v1/claims/{player_id}/{reward_event_id}", operation_id = "getClaim", params(ClaimPath),
    responses(
        (status = 200, description = "The claim", body = json::ClaimRecord),
        (status = 404, description = "There is no claim; void_reason is set if the event was voided before any grant"),
    ),
)]
pub(super) async fn record(state: State, Path(path): Path) -> Reply {
    let (player, event) = ClaimPath::ids(path)?;
    if let Some(record) = state.ledger.record(player, &event).await? {
        return ok(json::ClaimRecord::from(&record));
    }
    Err(match state.ledger.void_reason(player, &event).await? {
        Some(reason) => Problem::not_found("claim").with(serde_json::json!({ "void_reason": reason })),
        None => Problem::not_found("claim"),
    })
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = Reason)]
pub(super) struct ReasonRequest {
    pub(super) reason: json::Reason,
}
