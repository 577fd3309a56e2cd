//! Payment attempts. The gateway is called by the worker, with the attempt's id as its idempotency key.

use std::time::Duration;

use axum::Extension;
use axum::http::StatusCode;
use lease_core::Fence;
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::{IntoParams, ToSchema};

use super::problem::Problem;
use super::request::{Json, Params, Path, answer, ok};
use super::roles::Role;
use super::{Reply, State};
use crate::core::{Judgement, PaymentField, PaymentOutcome, PaymentReport, ReportOutcome};
use crate::json;
use crate::store::PaymentQuery;
use crate::types::{
    InvalidField, Note, OrderId, PaymentAttempt, PaymentGateway, PaymentResult, PaymentStart,
};

const NO_GATEWAY: &str = "is required, so that no charge is resent after the gateway has forgotten its idempotency key; \
     pass an object with its name and key_lifetime_ms";
const NO_AMOUNT: &str =
    "an approval needs the amount that the gateway has charged, to compare it with the price";
const NO_REFERENCE: &str =
    "an approval needs the gateway's id of the charge, by which a refund finds the purchase";

// Without the fence, which `Fields::fence` reads and `openapi::fenced` describes.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PaymentRequest {
    order_id: json::Order,
    /// Omit it, and the ledger continues the order's active attempt or makes an id
    attempt_id: Option<json::Attempt>,
    currency: Option<json::Item>,
    amount: json::Amount,
    /// Separates the order from others with the same id; the other routes then name it KIND:ID, as the response does
    #[schema(pattern = "^[a-z][a-z0-9_-]{0,31}$")]
    kind: Option<String>,
    // An `Option`, so that `start` can explain its absence.
    #[schema(value_type = GatewayRequest, required = true)]
    gateway: Option<GatewayRequest>,
    /// Up to 1,024 bytes that are stored with a new attempt
    #[schema(pattern = r"^[^\u0000]*$", max_length = 1024)]
    data: Option<String>,
}

/// The gateway's name, and how long it remembers an idempotency key
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct GatewayRequest {
    #[schema(pattern = "^[a-z][a-z0-9_-]{0,31}$")]
    name: String,
    key_lifetime_ms: json::Count,
}

impl PaymentRequest {
    fn start(self, fence: Fence) -> Result<PaymentStart, json::BadField> {
        let bad =
            |field: &'static str| move |error: InvalidField| json::BadField::new(field, error.to_string());
        let currency = self.currency.unwrap_or_default().0;
        let gateway = self
            .gateway
            .ok_or_else(|| json::BadField::new("gateway", NO_GATEWAY))?;
        let key_lifetime = Duration::from_millis(gateway.key_lifetime_ms.0);
        let gateway = PaymentGateway::new(&gateway.name, key_lifetime).map_err(bad("gateway"))?;
        let mut start = PaymentStart::for_order(self.order_id.0, fence, currency, self.amount.0, gateway);
        start.attempt = self.attempt_id.map(|id| id.0);
        if let Some(kind) = self.kind {
            start = start.with_kind(&kind).map_err(bad("kind"))?;
        }
        if let Some(data) = self.data {
            start = start.with_data(&data).map_err(bad("data"))?;
        }
        Ok(start)
    }
}

/// Start a payment attempt, unless another attempt of the order is active or contradicted
#[utoipa::path(post, path = "/v1/payments", operation_id = "startPayment", request_body = PaymentRequest, responses(
    (status = 201, description = "Started; call the gateway", body = json::PaymentAttempt),
    (status = 200, description = "Already started; resend the charge only if the attempt is unknown and has no reference", body = json::PaymentAttempt),
    (status = 409), (status = 422),
))]
pub(super) async fn start(state: State, Json(mut body): Json) -> Reply {
    let (request, fence): (PaymentRequest, _) = (body.part()?, body.fence()?);
    body.end()?;
    match state.ledger.start_payment(request.start(fence)?).await? {
        PaymentOutcome::Started(attempt) => answer(StatusCode::CREATED, json::PaymentAttempt::from(&attempt)),
        PaymentOutcome::Existing(attempt) => ok(json::PaymentAttempt::from(&attempt)),
        PaymentOutcome::Expired(attempt) => Err(refused(
            "payment-expired",
            "the gateway may have forgotten this attempt's key; look it up and report the result, but do not resend the charge",
            &attempt,
        )),
        PaymentOutcome::Blocked(attempt) => Err(refused(
            "order-has-active-attempt",
            "another attempt of this order is active",
            &attempt,
        )),
        PaymentOutcome::Contradicted(attempt) => Err(refused(
            "payment-contradicted",
            "an attempt of this order was reported as both approved and failed, or charged twice; \
             settle it with a judgement first",
            &attempt,
        )),
        PaymentOutcome::Stale {
            presented,
            seen,
            active,
        } => Err(stale(presented.get(), seen.get(), active.as_ref())),
        PaymentOutcome::TooMany { attempts } => Err(Problem::conflict(
            "too-many-attempts",
            format!(
                "{attempts} attempts of this order have failed, which is the limit; investigate, then use a new order id"
            ),
        )),
        PaymentOutcome::Conflict(fields) => {
            let fields: Vec<_> = fields.iter().map(|field| field.name()).collect();
            let detail = format!(
                "the attempt id was already used with a different {}",
                fields.join(", ")
            );
            Err(Problem::unprocessable("conflict", detail)
                .with(json!({ "subject": "attempt_id", "fields": fields })))
        }
    }
}

fn stale(presented: u64, seen: u64, attempt: Option<&PaymentAttempt>) -> Problem {
    Problem::conflict(
        "stale-token",
        format!("token {presented} is below {seen}, the highest seen for this resource"),
    )
    .with(json!({
        "fence_token": presented.to_string(),
        "highest_fence_token": seen.to_string(),
        "attempt": attempt.map(json::PaymentAttempt::from),
    }))
}

#[derive(Serialize, ToSchema)]
struct PaymentAttempts {
    attempts: Vec<json::PaymentAttempt>,
}

/// List an order's attempts, oldest first
#[utoipa::path(
    get, path = "/v1/payments/{order_id}", operation_id = "listPayments", params(("order_id" = json::Order, Path)),
    responses((status = 200, description = "The attempts", body = PaymentAttempts)),
)]
pub(super) async fn list(state: State, Path(mut path): Path) -> Reply {
    let json::Order(order) = path.get("order_id")?;
    let attempts = json::all(&state.ledger.payments(&order).await?);
    ok(PaymentAttempts { attempts })
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
struct PaymentParams {
    #[param(schema_with = json::payment_filters)]
    status: Option<String>,
    /// Only attempts that were started at least this many milliseconds ago
    older_than_ms: Option<json::Count>,
    /// The next value of the previous page
    after: Option<json::Attempt>,
    /// Page size, 1 to 500; default 100
    #[param(inline)]
    limit: Option<json::Limit>,
}

/// List payment attempts by status and age
///
/// The status unresolved selects both ready and unknown attempts, and unrecorded those that are charged but not recorded.
/// The attempts are in the order of their ids. Only the operator's token may omit the status.
#[utoipa::path(get, path = "/v1/payments", operation_id = "findPayments", params(PaymentParams), responses(
    (status = 200, description = "A page of attempts, possibly empty; pass next as after until it is null", body = json::PaymentPage),
    (status = 403, description = "The application's token allows only the statuses unresolved and unrecorded"),
))]
pub(super) async fn find(state: State, Extension(role): Extension<Role>, Params(params): Params) -> Reply {
    let params: PaymentParams = params.read()?;
    let query = PaymentQuery::named(params.status.as_deref());
    if query.status() != params.status.as_deref() {
        return Err(json::BadField::new(
            "status",
            "must be ready, unknown, approved, failed, unresolved, unrecorded or contradicted",
        )
        .into());
    }
    if role == Role::Application && !matches!(query, PaymentQuery::Unresolved | PaymentQuery::Unrecorded) {
        let detail = "the application's token can list only the statuses unresolved and unrecorded";
        return Err(Problem::new(StatusCode::FORBIDDEN, "forbidden", detail));
    }
    let (after, rows_max) = (params.after.map(|id| id.0), params.limit.unwrap_or_default().0);
    let mut found = state.ledger.find_payments(query, after, rows_max).await?;
    if let Some(json::Count(age)) = params.older_than_ms {
        let latest = state.ledger.now().before(Duration::from_millis(age));
        found.attempts.retain(|attempt| attempt.started_at <= latest);
    }
    ok(json::PaymentPage::from(found))
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Path)]
struct AttemptPath {
    order_id: json::Order,
    attempt_id: json::Attempt,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ReportRequest {
    #[schema(inline)]
    result: Reported,
    fence_token: json::Token,
    /// The gateway's message, truncated to 256 bytes
    note: Option<String>,
    /// The gateway's own id, truncated to 256 bytes; an approval needs it, unless the attempt has one
    reference: Option<String>,
    /// The amount that the gateway has charged; an approval needs it
    amount: Option<json::Amount>,
    /// Whether your own write for the approval has committed; until then, the attempt is listed as unrecorded
    recorded: Option<bool>,
}

#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
enum Reported {
    Approved,
    Failed,
    Unknown,
    Pending,
    Refused,
}

/// Report the gateway's result
#[utoipa::path(
    post, path = "/v1/payments/{order_id}/{attempt_id}/report", operation_id = "reportPayment",
    params(AttemptPath), request_body = ReportRequest,
    responses((status = 200, description = "The attempt", body = json::PaymentAttempt), (status = 404), (status = 409)),
)]
pub(super) async fn report(state: State, Path(path): Path, Json(body): Json) -> Reply {
    let (path, request): (AttemptPath, ReportRequest) = (path.read()?, body.read()?);
    let result = match request.result {
        Reported::Approved => PaymentResult::Approved,
        Reported::Failed => PaymentResult::Failed,
        Reported::Refused => PaymentResult::Refused,
        Reported::Unknown | Reported::Pending => PaymentResult::Unknown,
    };
    let note = Note::new(request.note.unwrap_or_default());
    let mut report = PaymentReport::of_worker(path.attempt_id.0, result, request.fence_token.0, note)
        .with_reference(&request.reference.unwrap_or_default());
    if matches!(request.result, Reported::Pending) {
        report = report.pending();
    }
    if let Some(amount) = request.amount {
        report = report.with_amount(amount.0);
    }
    if request.recorded == Some(true) {
        report = report.recorded();
    }
    note_result(&state, &path.order_id.0, report).await
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct JudgementRequest {
    #[schema(inline)]
    result: json::FinalResult,
    reason: json::Reason,
    /// The gateway's own id, truncated to 256 bytes; an approval needs it, unless the attempt has one
    reference: Option<String>,
}

/// Resolve an unknown attempt or settle a contradiction
#[utoipa::path(
    post, path = "/v1/payments/{order_id}/{attempt_id}/judgement", operation_id = "judgePayment",
    params(AttemptPath), request_body = JudgementRequest,
    responses((status = 200, description = "The attempt", body = json::PaymentAttempt), (status = 404), (status = 409)),
)]
pub(super) async fn judge(state: State, Path(path): Path, Json(body): Json) -> Reply {
    let (path, request): (AttemptPath, JudgementRequest) = (path.read()?, body.read()?);
    let judgement = match request.result {
        json::FinalResult::Approved => Judgement::Approved,
        json::FinalResult::Failed => Judgement::Failed,
    };
    let report = PaymentReport::of_person(path.attempt_id.0, judgement, request.reason.0)
        .with_reference(&request.reference.unwrap_or_default());
    note_result(&state, &path.order_id.0, report).await
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ClosingRequest {
    reason: json::Reason,
}

/// Give up recording a charge, as after its refund
#[utoipa::path(
    post, path = "/v1/payments/{order_id}/{attempt_id}/close", operation_id = "closePayment",
    params(AttemptPath), request_body = ClosingRequest,
    responses((status = 200, description = "The attempt", body = json::PaymentAttempt), (status = 404), (status = 409)),
)]
pub(super) async fn close(state: State, Path(path): Path, Json(body): Json) -> Reply {
    let (path, request): (AttemptPath, ClosingRequest) = (path.read()?, body.read()?);
    let report = PaymentReport::closing(path.attempt_id.0, request.reason.0);
    note_result(&state, &path.order_id.0, report).await
}

async fn note_result(state: &State, order: &OrderId, report: PaymentReport) -> Reply {
    let outcome = state.ledger.report_for_order(order, report).await?;
    ok(json::PaymentAttempt::from(&recorded(outcome)?))
}

/// The attempt after a report, or why it was refused, in the words of the routes.
#[cfg(feature = "server")]
pub(crate) fn reported_attempt(outcome: ReportOutcome) -> Result<PaymentAttempt, String> {
    recorded(outcome).map_err(Problem::into_detail)
}

fn recorded(outcome: ReportOutcome) -> Result<PaymentAttempt, Problem> {
    match outcome {
        ReportOutcome::Incomplete(PaymentField::Amount) => {
            Err(json::BadField::new("amount", NO_AMOUNT).into())
        }
        ReportOutcome::Incomplete(_) => Err(json::BadField::new("reference", NO_REFERENCE).into()),
        ReportOutcome::Mismatched(attempt) => {
            let detail = "the gateway charged another amount; resolve the attempt with a judgement";
            Err(refused("payment-mismatched", detail, &attempt))
        }
        ReportOutcome::Final(attempt) if attempt.is_unresolved() => Err(refused(
            "payment-unresolved",
            "only an approved attempt can be closed",
            &attempt,
        )),
        ReportOutcome::Recorded(attempt) => Ok(attempt),
        ReportOutcome::NotFound => Err(Problem::not_found("payment attempt of this order")),
        ReportOutcome::Stale {
            presented,
            seen,
            attempt,
        } => Err(stale(presented.get(), seen.get(), Some(&attempt))),
        ReportOutcome::Final(attempt) => {
            let mut detail = format!("the attempt is already {}", attempt.status.name());
            if attempt.is_contradicted() {
                detail.push_str(
                    "; a contradiction is recorded and blocks new attempts until a judgement settles it",
                );
            }
            Err(refused("payment-is-final", &detail, &attempt))
        }
        ReportOutcome::Blocked(active) => Err(refused(
            "order-has-active-attempt",
            "another attempt of this order is active; cancel or refund one of the two and judge it failed",
            &active,
        )),
    }
}

fn refused(kind: &'static str, detail: &str, attempt: &PaymentAttempt) -> Problem {
    Problem::conflict(kind, detail).with(json!({ "attempt": json::PaymentAttempt::from(attempt) }))
}
