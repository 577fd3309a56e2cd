//! Error responses: RFC 9457 problem details, whose `type` identifies the error.

use axum::Json;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde_json::{Map, Value, json};

use crate::error::{ClaimError, ResetError, StorageFailure, StoreError};
use crate::json::BadField;
use crate::reward_error::RewardError;

/// What the types of problems begin with.
const TYPE: &str = "urn:reward-ledger:problem:";

/// A problem, as it is answered.
#[derive(Debug)]
pub(super) struct Problem {
    status: StatusCode,
    kind: &'static str,
    detail: String,
    more: Map<String, Value>,
}

impl Problem {
    pub(super) fn new(status: StatusCode, kind: &'static str, detail: impl Into<String>) -> Self {
        Self {
            status,
            kind,
            detail: detail.into(),
            more: Map::new(),
        }
    }

    /// With the fields of an object besides.
    pub(super) fn with(mut self, more: Value) -> Self {
        if let Value::Object(more) = more {
            self.more.extend(more);
        }
        self
    }

    pub(super) fn not_found(what: &str) -> Self {
        Self::new(StatusCode::NOT_FOUND, "not-found", format!("no such {what}"))
    }

    pub(super) fn unauthorized(detail: &str) -> Self {
        Self::new(StatusCode::UNAUTHORIZED, "unauthorized", detail)
    }

    /// Refused in the current state.
    pub(super) fn conflict(kind: &'static str, detail: impl Into<String>) -> Self {
        Self::new(StatusCode::CONFLICT, kind, detail)
    }

    /// Refused for good.
    pub(super) fn unprocessable(kind: &'static str, detail: impl Into<String>) -> Self {
        Self::new(StatusCode::UNPROCESSABLE_ENTITY, kind, detail)
    }

    /// The same request may be sent again.
    pub(super) fn unavailable(kind: &'static str, detail: &str) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, kind, detail)
    }

    #[cfg(feature = "server")]
    pub(super) fn into_detail(self) -> String {
        self.detail
    }

    /// The problem details object.
    pub(super) fn into_json(self) -> Value {
        let mut fields = self.more;
        let mut put = |field: &str, value: Value| fields.insert(field.to_owned(), value);
        put("type", format!("{TYPE}{}", self.kind).into());
        put("title", self.kind.replace('-', " ").into());
        put("status", self.status.as_u16().into());
        put("detail", self.detail.into());
        Value::Object(fields)
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let status = self.status;
        let mut response = (status, Json(self.into_json())).into_response();
        let headers = response.headers_mut();
        let json = HeaderValue::from_static("application/problem+json");
        headers.insert(header::CONTENT_TYPE, json);
        match status {
            StatusCode::UNAUTHORIZED => {
                headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
            }
            StatusCode::SERVICE_UNAVAILABLE => {
                headers.insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
            }
            _ => {}
        }
        response
    }
}

impl From<BadField> for Problem {
    fn from(bad: BadField) -> Self {
        let detail = bad.to_string();
        Self::new(StatusCode::BAD_REQUEST, "bad-field", detail).with(json!({ "field": bad.field }))
    }
}

impl From<StoreError> for Problem {
    /// The store is down: nothing is lost, and the same request may be sent again; also where it may have been applied.
    fn from(error: StoreError) -> Self {
        if let StoreError::Field(invalid) = &error {
            let field = match invalid.what() {
                "player id" => "player_id",
                "the event id" => "reward_event_id",
                "the source key" => "source_key",
                other => other,
            };
            return BadField::new(field, invalid.to_string()).into();
        }
        let detail = match error.public_failure() {
            Some(StorageFailure::SpendNotVoided { problem }) => {
                return Self::conflict("spend-not-voided", problem);
            }
            Some(failure) => format!("{error}: {failure}"),
            None => error.to_string(),
        };
        Self::unavailable("store-unavailable", &detail)
            .with(json!({ "may_have_applied": error.may_have_applied(), "retryable": error.is_retryable() }))
    }
}

impl From<ClaimError> for Problem {
    fn from(error: ClaimError) -> Self {
        let detail = error.to_string();
        match error {
            ClaimError::Store(error) => error.into(),
            ClaimError::UnfencedNotAllowed => {
                Self::new(StatusCode::FORBIDDEN, "unfenced-not-allowed", detail)
                    .with(json!({ "field": "unfenced" }))
            }
            ClaimError::BatchTooLarge { .. } => BadField::new("claims", detail).into(),
            ClaimError::MissingValue { field, .. } => BadField::new(field.name(), detail).into(),
        }
    }
}

impl From<ResetError> for Problem {
    fn from(error: ResetError) -> Self {
        match error {
            ResetError::Store(error) => error.into(),
            ResetError::Field(error) => BadField::new("reason", error.to_string()).into(),
        }
    }
}

impl From<RewardError> for Problem {
    fn from(error: RewardError) -> Self {
        let status = StatusCode::from_u16(error.http_status()).unwrap_or(StatusCode::SERVICE_UNAVAILABLE);
        let detail = error.to_string();
        let unavailable = ("store-unavailable", json!({ "may_have_applied": false }));
        let (kind, more) = match error {
            RewardError::Store(error) => return error.into(),
            RewardError::Invalid { .. } => ("bad-field", json!({ "field": "body" })),
            RewardError::InsufficientBalance { item } => ("insufficient-balance", json!({ "item": item })),
            RewardError::Conflict { subject, .. } => ("conflict", json!({ "subject": subject.name() })),
            RewardError::Voided { .. } => ("voided", Value::Null),
            RewardError::Rejected { problem } => ("rejected", json!({ "reason": problem })),
            RewardError::NoBalances { .. } => ("no-balances", Value::Null),
            RewardError::NotGranted { .. } => ("not-granted", json!({ "retryable": true })),
            RewardError::StaleToken { .. } => ("stale-token", Value::Null),
            RewardError::PaymentUnfinished(_) => ("store-unavailable", json!({ "may_have_applied": true })),
            RewardError::Blocked { .. } | RewardError::LeaseStoreUnavailable => unavailable,
            #[cfg(feature = "leases")]
            RewardError::Lease(_) => unavailable,
        };
        Self::new(status, kind, detail).with(more)
    }
}
