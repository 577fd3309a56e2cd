//! The details that a payment attempt stores about its gateway and about the application's own write.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{InvalidField, OrderId, PaymentAttempt, PaymentStart, PaymentStatus, UnixMillis, check_length};

const NAME_BYTES_MAX: usize = 32;
const DATA_BYTES_MAX: usize = 1_024;
pub(crate) const EXTRA_CHARGES_MAX: usize = 10;

/// The gateway that charges a payment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PaymentGateway {
    pub(crate) name: String,
    pub(crate) key_lifetime: Duration,
}

impl PaymentGateway {
    /// Names a gateway, and states how long it remembers an idempotency key. With zero, a charge is never resent.
    ///
    /// # Errors
    /// [`InvalidField`] unless it is a short lower-case name.
    pub fn new(name: &str, key_lifetime: Duration) -> Result<Self, InvalidField> {
        check_name("gateway", name)?;
        Ok(Self {
            name: name.to_owned(),
            key_lifetime,
        })
    }

    /// The last tenth of a key's lifetime is left for a request that is in flight.
    fn resend_until_ms(&self, started: UnixMillis) -> i64 {
        let until = u128::from(started.get()) + self.key_lifetime.as_millis() / 10 * 9;
        i64::try_from(until).unwrap_or(i64::MAX)
    }
}

/// The optional parts of a [`PaymentAttempt`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PaymentDetails {
    /// For an order of a named kind, its id as the caller spelled it. The attempt's order is then `KIND:ID`.
    pub order_in_kind: Option<String>,
    /// The gateway's name.
    pub gateway: Option<String>,
    /// The gateway's own id of the attempt.
    pub reference: Option<String>,
    /// The caller's data, such as the token of a card.
    pub data: Option<String>,
    /// Whether the gateway has yet to decide. It matters only while the status is unknown.
    pub pending: bool,
    /// The Unix time in milliseconds from which the charge must not be resent.
    pub resend_until_ms: Option<i64>,
    /// The amount of an approval, if it differs from the attempt's.
    pub charged_amount: Option<i64>,
    /// `None` for an attempt that was started without a gateway, unless a later call has continued it.
    pub recording: Option<Recording>,
    /// Why the recording was given up.
    pub closed_reason: Option<String>,
    /// The references of up to 10 further charges.
    pub extra_charges: Vec<String>,
}

/// The progress of the application's write for an approval.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Recording {
    /// It has not committed.
    Due,
    /// It has committed.
    Done,
    /// It was given up.
    Closed,
    /// It was left to an older program that did not track it. An operator must decide.
    Unchecked,
    /// Like `Unchecked`, and the order was later found to await payment.
    Uncertain,
}

impl Recording {
    /// Returns the name used in JSON and SQL.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Due => "due",
            Self::Done => "done",
            Self::Closed => "closed",
            Self::Unchecked => "unchecked",
            Self::Uncertain => "uncertain",
        }
    }
}

impl std::str::FromStr for Recording {
    type Err = InvalidField;

    fn from_str(name: &str) -> Result<Self, InvalidField> {
        let mut all = [
            Self::Due,
            Self::Done,
            Self::Closed,
            Self::Unchecked,
            Self::Uncertain,
        ]
        .into_iter();
        all.find(|it| it.name() == name).ok_or(InvalidField::Format {
            what: "recording",
            problem: "must be due, done, closed, unchecked or uncertain",
        })
    }
}

impl PaymentDetails {
    pub(crate) fn unless_empty(&self) -> Option<&Self> {
        Some(self).filter(|it| **it != Self::default())
    }
}

impl PaymentAttempt {
    /// Returns whether the attempt is charged, and the application's write is due or in doubt.
    #[must_use]
    pub fn is_unrecorded(&self) -> bool {
        matches!(self.status, PaymentStatus::Approved(_))
            && matches!(
                self.details.recording,
                Some(Recording::Due | Recording::Unchecked | Recording::Uncertain)
            )
    }

    /// Applies the caller's terms to an unresolved attempt, which may have been stored without them.
    pub(crate) fn adopt_terms(&mut self, gateway: &PaymentGateway) {
        if self.is_unresolved() {
            let until = gateway.resend_until_ms(self.started_at);
            let details = &mut self.details;
            details.resend_until_ms = Some(details.resend_until_ms.map_or(until, |stored| stored.min(until)));
            details.recording.get_or_insert(Recording::Due);
        }
    }

    pub(crate) fn is_expired(&self, now: UnixMillis) -> bool {
        let has_passed = |until| i128::from(until) <= i128::from(now.get());
        self.is_unresolved() && self.details.resend_until_ms.is_some_and(has_passed)
    }

    /// The state for messages. An attempt without details has only a status.
    pub(crate) fn label(&self, now: UnixMillis) -> &'static str {
        self.details
            .unless_empty()
            .map_or(self.status.name(), |_| self.state(now))
    }

    /// Returns the name of the attempt's state, which refines its status.
    #[must_use]
    pub fn state(&self, now: UnixMillis) -> &'static str {
        match self.status {
            _ if self.is_contradicted() => "contradicted",
            _ if self.is_unrecorded() => "unrecorded",
            PaymentStatus::Approved(_) if self.details.recording == Some(Recording::Closed) => "closed",
            PaymentStatus::Approved(_) | PaymentStatus::Failed(_) => self.status.name(),
            _ if self.details.charged_amount.is_some() => "mismatched",
            _ if self.details.pending => "pending",
            _ if self.is_expired(now) => "expired",
            PaymentStatus::Ready | PaymentStatus::Unknown(_) => "unknown",
        }
    }

    /// Whether its state is in a checkout's group `needs_operator`.
    #[cfg(feature = "service")]
    pub(crate) fn needs_operator(&self, now: UnixMillis) -> bool {
        ["expired", "mismatched", "unrecorded", "contradicted"].contains(&self.state(now))
    }
}

impl OrderId {
    /// Returns the stored id of this order within a kind, such as `topup:7`.
    ///
    /// # Errors
    /// [`InvalidField`] if the kind is not a short lower-case name, or the result is too long.
    pub fn of_kind(&self, kind: &str) -> Result<Self, InvalidField> {
        check_name("kind", kind)?;
        check_length(
            "order id",
            1,
            crate::limits::ORDER_IN_KIND_BYTES_MAX,
            self.as_str().len(),
        )?;
        Self::new(format!("{kind}:{}", self.canonical()))
    }
}

impl PaymentStart {
    /// Separates the order from those of other kinds with the same id.
    ///
    /// # Errors
    /// As [`OrderId::of_kind`].
    pub fn with_kind(mut self, kind: &str) -> Result<Self, InvalidField> {
        self.order_in_kind = Some(self.order.to_string());
        self.order = self.order.of_kind(kind)?;
        Ok(self)
    }

    /// Stores text with a new attempt, so that a resend can use the same.
    ///
    /// # Errors
    /// [`InvalidField`] if it has more than 1,024 bytes, or a NUL character.
    pub fn with_data(mut self, data: &str) -> Result<Self, InvalidField> {
        check_data(data)?;
        self.data = Some(data.to_owned());
        Ok(self)
    }

    pub(crate) fn details(&self, started: UnixMillis) -> PaymentDetails {
        PaymentDetails {
            order_in_kind: self.order_in_kind.clone(),
            gateway: Some(self.gateway.name.clone()),
            data: self.data.clone(),
            resend_until_ms: Some(self.gateway.resend_until_ms(started)),
            recording: Some(Recording::Due),
            ..PaymentDetails::default()
        }
    }
}

pub(crate) fn check_data(data: &str) -> Result<(), InvalidField> {
    let (what, found) = ("data", '\0');
    match data.contains(found) {
        true => Err(InvalidField::Character { what, found }),
        false => check_length(what, 0, DATA_BYTES_MAX, data.len()),
    }
}

pub(crate) fn check_name(what: &'static str, name: &str) -> Result<(), InvalidField> {
    let is_valid = name.len() <= NAME_BYTES_MAX
        && name.starts_with(|first: char| first.is_ascii_lowercase())
        && name
            .bytes()
            .all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_'));
    is_valid.then_some(()).ok_or(InvalidField::Format {
        what,
        problem: "must be a lower-case letter and up to 31 more letters, digits, - or _",
    })
}
