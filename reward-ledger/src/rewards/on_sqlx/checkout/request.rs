//! The JSON of `ledger_payment_step`.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::callbacks::{Gateway, GatewayReply, Orders};
use super::results::{CheckoutAttempt, CheckoutOutcome};
use crate::types::Note;

/// The fields that all requests of a checkout have.
#[derive(Debug, Serialize)]
pub(super) struct Terms {
    pub(super) kind: Option<String>,
    pub(super) gateway: String,
    key_lifetime_ms: u64,
    lookup_lag_ms: Option<u64>,
    resend_window_ms: Option<u64>,
    pending_lifetime_ms: Option<u64>,
    #[serde(skip)]
    pub(super) reply_timeout: Duration,
}

impl Terms {
    pub(super) fn of(gateway: &impl Gateway, orders: &impl Orders) -> Self {
        Self {
            kind: orders.kind().map(str::to_owned),
            gateway: gateway.name().to_owned(),
            key_lifetime_ms: millis(gateway.key_lifetime()),
            lookup_lag_ms: gateway.lookup_lag().map(millis),
            resend_window_ms: gateway.resend_window().map(millis),
            pending_lifetime_ms: gateway.pending_lifetime().map(millis),
            reply_timeout: gateway.reply_timeout(),
        }
    }
}

/// The ledger adds durations to timestamps, so `Duration::MAX` becomes a thousand years.
pub(super) fn millis(duration: Duration) -> u64 {
    const MAX: u64 = 1_000 * 365 * 86_400_000;
    u64::try_from(duration.as_millis()).map_or(MAX, |millis| millis.min(MAX))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Intent {
    Pay,
    Notify,
    Cancel,
    Finish,
}

impl Intent {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Pay => "Pay",
            Self::Notify => "Notify",
            Self::Cancel => "Cancel",
            Self::Finish => "Finish",
        }
    }
}

#[derive(Debug, Clone, Serialize)]
pub(super) struct Request {
    pub(super) intent: Intent,
    pub(super) order_id: String,
    pub(super) data: Option<String>,
    pub(super) attempt_id: Option<String>,
    /// The gateway call that the finding is from.
    pub(super) after: Option<Step>,
    #[serde(flatten)]
    pub(super) finding: Finding,
    pub(super) record_failed: bool,
}

impl Request {
    pub(super) fn new(intent: Intent, order_id: String) -> Self {
        Self {
            intent,
            order_id,
            data: None,
            attempt_id: None,
            after: None,
            finding: Finding::default(),
            record_failed: false,
        }
    }

    pub(super) fn json(&self, terms: &Terms, price: Option<&(String, i64)>) -> serde_json::Result<String> {
        #[derive(Serialize)]
        struct Whole<'a> {
            #[serde(flatten)]
            request: &'a Request,
            #[serde(flatten)]
            terms: &'a Terms,
            currency: Option<&'a str>,
            amount: Option<i64>,
        }
        serde_json::to_string(&Whole {
            request: self,
            terms,
            currency: price.map(|(currency, _)| currency.as_str()),
            amount: price.map(|(_, amount)| *amount),
        })
    }
}

/// What a reply or a webhook says.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct Finding {
    pub(super) result: Option<&'static str>,
    reference: Option<String>,
    note: Option<String>,
    pub(super) charged_amount: Option<i64>,
}

impl Finding {
    /// A gateway's text must not keep its result from being stored, so it becomes a [`Note`].
    pub(super) fn new(result: Option<&'static str>, reference: Option<&str>, note: Option<&str>) -> Self {
        let storable = |text: &str| Note::new(text).to_string();
        Self {
            result,
            reference: reference.map(storable),
            note: note.map(storable),
            charged_amount: None,
        }
    }

    pub(super) fn of(reply: &GatewayReply) -> Self {
        match reply {
            GatewayReply::Approved { reference, amount } => Self {
                charged_amount: Some(*amount),
                ..Self::new(Some("approved"), Some(reference), None)
            },
            GatewayReply::Failed { reference, reason } => {
                Self::new(Some("failed"), reference.as_deref(), Some(reason))
            }
            GatewayReply::Refused { reason } => Self::new(Some("refused"), None, Some(reason)),
            GatewayReply::Pending { reference, .. } => Self::new(Some("pending"), reference.as_deref(), None),
            GatewayReply::Unknown { reference } => Self::new(Some("unknown"), reference.as_deref(), None),
        }
    }
}

/// What the client must do next.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Step {
    Charge,
    LookUp,
    Cancel,
    Record,
    Decline,
    /// Record the decline, and then repeat the first request.
    Replace,
    Done,
}

/// The function's row.
#[derive(Debug, Deserialize)]
pub(super) struct Decision {
    pub(super) step: Step,
    pub(super) outcome: Outcome,
    pub(super) payment: Option<CheckoutAttempt>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Outcome {
    Stale,
    #[serde(untagged)]
    Current(CheckoutOutcome),
}
