//! What a checkout returns.

use std::time::Duration;

use serde::de::Error as _;
use serde::ser::SerializeStruct as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::error::Cause;

/// A payment attempt, as the ledger stores it.
#[derive(derive_more::Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CheckoutAttempt {
    /// The idempotency key of the charge.
    #[serde(rename = "attempt_id")]
    pub id: String,
    /// The order's id, without its kind.
    #[serde(rename = "order_id")]
    pub order: String,
    /// The [kind](super::Orders::kind) of the order.
    pub kind: Option<String>,
    /// The currency.
    pub currency: String,
    /// The price, in the currency's smallest unit.
    #[serde(deserialize_with = "number_or_text")]
    pub amount: i64,
    /// What [`pay`](super::Checkout::pay) was given when it started this attempt. It can hold a card's token, so
    /// `Debug` and `Serialize` leave it out.
    #[debug(skip)]
    #[serde(skip_serializing)]
    pub data: Option<String>,
    /// The gateway's name.
    pub gateway: Option<String>,
    /// The gateway's own id, once a reply has given it.
    pub reference: Option<String>,
    /// The attempt's state.
    pub state: CheckoutOutcome,
    /// The `reason` of the gateway's failure or refusal.
    pub note: String,
    /// The time since the attempt's start, by the database's clock.
    #[serde(
        rename = "age_ms",
        deserialize_with = "from_millis",
        serialize_with = "to_millis"
    )]
    pub age: Duration,
    #[serde(rename = "resource", skip_serializing)]
    pub(super) lease_name: Option<String>,
    #[serde(default, rename = "blocked", skip_serializing)]
    pub(super) is_blocking: bool,
}

impl CheckoutAttempt {
    /// Creates an attempt as a first [`charge`](super::Gateway::charge) gets it, for the tests of a gateway. Set its other
    /// fields afterwards.
    ///
    /// ```
    /// let mut attempt = reward_ledger::CheckoutAttempt::new("attempt-1", "order-7", "usd", 499);
    /// attempt.data = Some("tok_visa".to_owned());
    /// ```
    #[must_use]
    pub fn new(
        id: impl Into<String>,
        order: impl Into<String>,
        currency: impl Into<String>,
        amount: i64,
    ) -> Self {
        Self {
            id: id.into(),
            order: order.into(),
            kind: None,
            currency: currency.into(),
            amount,
            data: None,
            gateway: None,
            reference: None,
            state: CheckoutOutcome::Unknown,
            note: String::new(),
            age: Duration::ZERO,
            lease_name: None,
            is_blocking: false,
        }
    }
}

/// The database sends the amount as text, and `Serialize` writes a number.
fn number_or_text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<i64, D::Error> {
    let value = serde_json::Value::deserialize(deserializer)?;
    let amount = value.as_i64().or_else(|| value.as_str()?.parse().ok());
    amount.ok_or_else(|| D::Error::custom("the amount must be an integer"))
}

fn from_millis<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    u64::deserialize(deserializer).map(Duration::from_millis)
}

fn to_millis<S: Serializer>(age: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_u64(super::request::millis(*age))
}

/// The result of a checkout's call. Start with its [group](CheckoutResult::group).
///
/// It serializes with its `group`, `reason` and `blocked`, and without its `cause` and the attempt's `data`.
#[derive(Debug)]
#[must_use = "the order may not be paid"]
#[non_exhaustive]
pub struct CheckoutResult {
    /// The exact outcome.
    pub outcome: CheckoutOutcome,
    /// The attempt that the outcome concerns.
    pub attempt: Option<CheckoutAttempt>,
    /// What the buyer needs to complete a pending attempt. Repeat the call to get it again.
    pub action: Option<String>,
    /// Whether this call recorded the attempt's approval or decline, and saw that commit.
    pub recorded: bool,
    /// The gateway's error, or the error behind [`CheckoutOutcome::Held`] or [`CheckoutOutcome::Error`].
    pub cause: Option<Cause>,
}

impl CheckoutResult {
    /// Returns what the outcome means for the order.
    #[must_use]
    pub const fn group(&self) -> PaymentGroup {
        use CheckoutOutcome::{
            Approved, Closed, Contradicted, Error, Expired, Failed, Foreign, Held, Mismatched, Missing,
            Pending, Skipped, TooMany, Unknown, Unrecorded,
        };
        match self.outcome {
            Approved => PaymentGroup::Paid,
            Failed | Closed | Skipped | TooMany => PaymentGroup::NotPaid,
            Pending | Unknown | Held | Error => PaymentGroup::Wait,
            Expired | Mismatched | Unrecorded | Contradicted | Missing | Foreign => {
                PaymentGroup::NeedsOperator
            }
        }
    }

    /// Returns why the attempt has failed, such as the gateway's decline code.
    #[must_use]
    pub fn reason(&self) -> Option<&str> {
        let attempt = self.attempt.as_ref()?;
        (self.outcome == CheckoutOutcome::Failed).then_some(attempt.note.as_str())
    }

    /// Returns whether the call left its card or price unused, because an earlier attempt may still be charged.
    #[must_use]
    pub fn blocked(&self) -> bool {
        self.attempt.as_ref().is_some_and(|attempt| attempt.is_blocking)
    }
}

impl Serialize for CheckoutResult {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = serializer.serialize_struct("CheckoutResult", 7)?;
        fields.serialize_field("group", &self.group())?;
        fields.serialize_field("outcome", &self.outcome)?;
        fields.serialize_field("attempt", &self.attempt)?;
        fields.serialize_field("reason", &self.reason())?;
        fields.serialize_field("action", &self.action)?;
        fields.serialize_field("blocked", &self.blocked())?;
        fields.serialize_field("recorded", &self.recorded)?;
        fields.end()
    }
}

/// What to do after a checkout's call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PaymentGroup {
    /// Confirm the order.
    Paid,
    /// If there is a [reason](CheckoutResult::reason), show it and offer another card.
    NotPaid,
    /// Pass the [action](CheckoutResult::action) to the browser. Without one, call again later or wait for the webhook.
    Wait,
    /// Tell the buyer that the payment is being checked.
    NeedsOperator,
}

/// The state of an attempt. The values from `Skipped` on describe only a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum CheckoutOutcome {
    /// Charged and recorded.
    Approved,
    /// Declined, refused, cancelled or never received.
    Failed,
    /// The gateway waits for the buyer or a bank.
    Pending,
    /// It may have been charged.
    Unknown,
    /// Unknown, and either cancelled or too old to resend.
    Expired,
    /// The gateway charged another amount.
    Mismatched,
    /// Charged, but not recorded yet.
    Unrecorded,
    /// Charged, and never to be recorded.
    Closed,
    /// Reported as both approved and failed, or charged twice.
    Contradicted,
    /// The order has no price, or there is no attempt to continue.
    Skipped,
    /// The ledger does not have the attempt that a webhook or a reply names.
    Missing,
    /// The attempt belongs to another checkout, or the ledger has an unpaid order's id as paid.
    Foreign,
    /// The order has used all its attempts.
    TooMany,
    /// [`finish_abandoned`](super::Checkout::finish_abandoned) found the order's lease held.
    Held,
    /// [`finish_abandoned`](super::Checkout::finish_abandoned) met an error.
    Error,
}
