use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

use serde::Serialize;

use super::{ClaimId, Note, PublisherId, Reason, Receipt, Reversal, UnixMillis};

/// Encoded in the key of a non-ASCII event id, in addition to the non-ASCII bytes.
const ENCODED: &AsciiSet = &CONTROLS.add(b'%');

/// An entry that is not known to have reached the balance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Unconfirmed {
    /// Whether it may have been applied all the same.
    pub doubt: Doubt,
    /// Whether its delivery was given up.
    pub is_discarded: bool,
}

/// An outbox row: a grant or reversal to deliver, and its progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Delivery {
    /// The id of the claim or reversal. A player's rows are delivered in this order.
    pub id: ClaimId,
    /// The claim that is granted or reversed.
    pub receipt: Receipt,
    /// The reversal, if this row delivers one.
    pub reversal: Option<Reversal>,
    /// The state of the delivery.
    pub progress: DeliveryProgress,
}

impl Delivery {
    pub(crate) const fn new(
        id: ClaimId,
        receipt: Receipt,
        reversal: Option<Reversal>,
        progress: DeliveryProgress,
    ) -> Self {
        Self {
            id,
            receipt,
            reversal,
            progress,
        }
    }

    /// What the target must add to the balance. It is negative for the reversal of a grant, whose receipt has the
    /// original, positive amount.
    #[must_use]
    pub fn signed_amount(&self) -> i64 {
        match self.reversal {
            Some(_) => -self.receipt.signed_amount(),
            None => self.receipt.signed_amount(),
        }
    }

    pub(crate) const fn kind(&self) -> &'static str {
        match self.reversal {
            Some(_) => "reverse",
            None => "grant",
        }
    }

    /// The key by which the target deduplicates: `grant/PLAYER/EVENT` or `reverse/PLAYER/EVENT`. It is always ASCII; a
    /// non-ASCII event id is percent-encoded, under `grant-utf8` or `reverse-utf8`.
    #[must_use]
    pub fn idempotency_key(&self) -> String {
        let (kind, player, event) = (self.kind(), self.receipt.player(), self.receipt.event().as_str());
        match event.is_ascii() {
            true => format!("{kind}/{player}/{event}"),
            false => format!("{kind}-utf8/{player}/{}", utf8_percent_encode(event, ENCODED)),
        }
    }
}

/// The delivery state and history of an outbox row.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct DeliveryProgress {
    pub(crate) state: DeliveryState,
    pub(crate) epoch: u64,
    pub(crate) tries: u32,
    pub(crate) first_sent: Option<UnixMillis>,
    pub(crate) doubt: Doubt,
    pub(crate) note: Note,
    pub(crate) resend_reason: Option<Reason>,
}

impl DeliveryProgress {
    /// The note of a row that an import could not pass to the wallet function.
    #[cfg(feature = "postgres")]
    pub(crate) const HELD_BY_IMPORT: &str =
        "held: it was undelivered in the export; retry it with a reason, or discard it";

    /// The note of a row that was applied in its own transaction.
    pub(crate) const CREDITED: &str = "credited";

    /// The current state.
    #[must_use]
    pub const fn state(&self) -> &DeliveryState {
        &self.state
    }

    /// Incremented by each lease. A result reported under an older epoch is ignored.
    #[must_use]
    pub const fn epoch(&self) -> u64 {
        self.epoch
    }

    /// The number of tries that were or may have been made.
    #[must_use]
    pub const fn tries(&self) -> u32 {
        self.tries
    }

    /// When the target may first have received the row, which starts the give-up time. A retry by an operator can reset it.
    #[must_use]
    pub const fn first_sent(&self) -> Option<UnixMillis> {
        self.first_sent
    }

    /// Whether an undelivered row may have been applied. It has no meaning for a delivered row; see [`Self::outcome`].
    #[must_use]
    pub const fn doubt(&self) -> Doubt {
        self.doubt
    }

    /// `done`, `not-done` or `unknown`, as in JSON. The outcome of a row in flight is unknown.
    #[must_use]
    pub const fn outcome(&self) -> &'static str {
        match self.unconfirmed() {
            Some(unconfirmed) => unconfirmed.doubt.name(),
            None => "done",
        }
    }

    /// `None` if the row is delivered.
    pub(crate) const fn unconfirmed(&self) -> Option<Unconfirmed> {
        let (doubt, is_discarded) = match self.state {
            DeliveryState::Delivered { .. } => return None,
            DeliveryState::Leased { .. } => (Doubt::Unknown, false),
            DeliveryState::Pending { .. } | DeliveryState::Dead { .. } => (self.doubt, false),
            DeliveryState::Discarded { .. } => (self.doubt, true),
        };
        Some(Unconfirmed { doubt, is_discarded })
    }

    /// Whether the application applied the row in its own transaction, so that it counts as delivered without being sent.
    #[must_use]
    pub fn is_credited(&self) -> bool {
        matches!(self.state, DeliveryState::Delivered { .. }) && self.note.as_str() == Self::CREDITED
    }

    pub(crate) const fn is_delivered(&self) -> bool {
        matches!(self.state, DeliveryState::Delivered { .. })
    }

    pub(crate) const fn is_dead(&self) -> bool {
        matches!(self.state, DeliveryState::Dead { .. })
    }

    /// For the row of a reversal, why its amount is still owed. A player owes nothing for a grant that was never applied.
    pub(crate) fn owed_because(&self, grant: Option<&Self>) -> Option<Note> {
        let never_applied = grant.is_some_and(|grant| grant.outcome() == Doubt::NotDone.name());
        (self.is_dead() && !never_applied).then(|| self.note.clone())
    }

    /// A description of the last failure, or the reason for discarding the row.
    #[must_use]
    pub const fn note(&self) -> &Note {
        &self.note
    }

    /// The reason that an operator gave for resending the row.
    #[must_use]
    pub const fn resend_reason(&self) -> Option<&Reason> {
        self.resend_reason.as_ref()
    }
}

/// The state of an outbox row.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum DeliveryState {
    /// Waiting for a publisher.
    Pending {
        /// The earliest time of the next try.
        due: UnixMillis,
    },
    /// In flight.
    Leased {
        /// The publisher that holds the lease.
        owner: PublisherId,
        /// When the lease began.
        since: UnixMillis,
        /// When the lease expires.
        until: UnixMillis,
    },
    /// Applied by the target.
    Delivered {
        /// When the result was recorded.
        at: UnixMillis,
    },
    /// A dead letter, which an operator must retry or discard.
    Dead {
        /// When it became a dead letter.
        at: UnixMillis,
    },
    /// Closed without delivery, by an operator or because it reverses a grant that was never applied. The note says why.
    Discarded {
        /// When it was discarded.
        at: UnixMillis,
    },
}

impl DeliveryState {
    /// Its name in JSON and SQL.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Pending { .. } => "pending",
            Self::Leased { .. } => "leased",
            Self::Delivered { .. } => "delivered",
            Self::Dead { .. } => "dead",
            Self::Discarded { .. } => "discarded",
        }
    }

    /// Whether the row is pending or leased.
    #[must_use]
    pub const fn is_open(&self) -> bool {
        matches!(self, Self::Pending { .. } | Self::Leased { .. })
    }
}

/// Whether an undelivered row may have been applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Doubt {
    /// Not applied: never sent, rejected, or confirmed by a status query.
    NotDone,
    /// A try was sent and its outcome is unknown.
    Unknown,
}

impl Doubt {
    /// Its name in JSON and SQL.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::NotDone => "not-done",
            Self::Unknown => "unknown",
        }
    }
}

/// The result of processing a leased row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// The target applied it, now or earlier.
    Delivered,
    /// The try failed and will be repeated.
    Again {
        /// The earliest time of the next try.
        due: UnixMillis,
        /// Whether the row may have been applied.
        doubt: Doubt,
        /// A description of the failure.
        note: Note,
    },
    /// The target did not process the try, so the give-up time does not start. It will be repeated.
    Unheard {
        /// The earliest time of the next try.
        due: UnixMillis,
        /// A description of the failure.
        note: Note,
    },
    /// The row becomes a dead letter.
    Dead {
        /// Whether the row may have been applied.
        doubt: Doubt,
        /// The cause.
        note: Note,
    },
    /// The row was not sent, and is pending again.
    Released,
}

/// A verdict on one leased row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settlement {
    pub(crate) id: ClaimId,
    /// The row's epoch when it was leased.
    pub(crate) epoch: u64,
    pub(crate) verdict: Verdict,
    /// The target rejected the credentials, so the try does not count.
    pub(crate) unauthorized: bool,
}

impl Settlement {
    /// Creates the settlement of a leased row.
    #[must_use]
    pub fn new(delivery: &Delivery, verdict: Verdict) -> Self {
        Self {
            id: delivery.id,
            epoch: delivery.progress.epoch,
            verdict,
            unauthorized: false,
        }
    }

    /// The verdict.
    #[cfg(feature = "test-util")]
    #[must_use]
    pub const fn verdict(&self) -> &Verdict {
        &self.verdict
    }
}

/// The result of recording a [`Settlement`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Settled {
    /// Recorded.
    Done,
    /// Ignored, because the row was leased again or is no longer leased.
    Superseded,
    /// The row does not exist.
    Missing,
}
