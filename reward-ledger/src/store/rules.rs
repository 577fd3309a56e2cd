//! The decisions about requests that do not depend on how a store keeps its rows.

use lease_core::FenceToken;

use super::records::ImportRow;
use super::schema::{Index, Key, Range};
use super::{
    AmendRequest, Amended, Amendment, Cursor, ImportStart, LeaseRequest, LeasedRows, PaymentQuery, Payments,
    Query, ResetRequest, SettleRequest,
};
use crate::core::reversal::{self, Gate};
use crate::core::{BatchOutcome, ClaimOutcome, RefusedClaim, delivery};
use crate::error::StorageFailure;
use crate::event_id::RewardEventId;
use crate::types::{
    Bundle, ClaimId, Delivery, DeliveryProgress, FenceReset, FenceState, InvalidField, PaymentAttempt,
    Receipt, Settlement, UnixMillis,
};

impl BatchOutcome {
    /// Of an all-or-nothing batch whose claims had these outcomes.
    pub(super) fn of(outcomes: Vec<ClaimOutcome>) -> Self {
        if outcomes.iter().all(ClaimOutcome::is_accepted) {
            return Self::Accepted(outcomes);
        }
        let refused = outcomes
            .into_iter()
            .enumerate()
            .filter(|(_, it)| !it.is_accepted());
        Self::Refused(
            refused
                .map(|(index, outcome)| RefusedClaim { index, outcome })
                .collect(),
        )
    }
}

impl ResetRequest {
    /// The state of a fence that was at `from`.
    pub(super) fn apply(&self, from: Option<FenceToken>) -> FenceState {
        FenceState::new(self.to, Some(FenceReset::new(from, self.at, self.reason.clone())))
    }
}

impl LeaseRequest {
    /// The row after it is leased, or `None` if it and the player's later rows must wait. A reversal is leased only once its
    /// `grant` is delivered; if that will not happen, it is closed instead.
    pub(super) fn apply(&self, row: Delivery, grant: Option<DeliveryProgress>) -> Option<Delivery> {
        let leased = delivery::lease(&row.progress, &self.owner, self.at, self.until)?;
        let gate = row
            .reversal
            .as_ref()
            .map(|_| reversal::gate(grant.as_ref(), &leased, self.at));
        let progress = match gate {
            Some(Gate::Send) | None => leased,
            Some(Gate::Wait) => return None,
            Some(Gate::Close(unsent)) => unsent,
        };
        Some(Delivery { progress, ..row })
    }
}

impl LeasedRows {
    /// Adds a result of [`LeaseRequest::apply`].
    pub(super) fn add(&mut self, row: Delivery) {
        match row.progress.state().is_open() {
            true => self.deliveries.push(row),
            false => self.unsent.push(row),
        }
    }
}

impl SettleRequest {
    /// A row's progress after a verdict, or `None` if that is of an earlier lease.
    pub(super) fn apply(&self, settlement: &Settlement, row: &DeliveryProgress) -> Option<DeliveryProgress> {
        let next = delivery::settle(row, settlement.epoch, &settlement.verdict, self.at)?;
        Some(match settlement.unauthorized {
            true => delivery::uncounted(row, next),
            false => next,
        })
    }
}

impl AmendRequest {
    /// Returns the result and the rows to write. `other` is the row's reversal or grant, and `front` is when its player's
    /// first open row is due.
    pub(super) fn apply(
        &self,
        row: Delivery,
        other: Option<Delivery>,
        front: Option<UnixMillis>,
    ) -> (Amended, Vec<Delivery>) {
        // A part stays owed after its return.
        let other = other.filter(|_| !row.receipt.is_partial_refund());
        let (next, is_to_be_sent) = match &self.amendment {
            Amendment::Retry => (delivery::retry(&row.progress, self.at, front, None), true),
            Amendment::Resend(reason) => (delivery::retry(&row.progress, self.at, front, Some(reason)), true),
            Amendment::Discard(reason) => (delivery::discard(&row.progress, reason, self.at), false),
        };
        let Some(progress) = next else {
            return (Amended::Refused(row), Vec::new());
        };
        let gate = reversal::gate(other.as_ref().map(|grant| &grant.progress), &progress, self.at);
        let reversal = other.filter(|other| is_to_be_sent && other.reversal.is_some());
        // Granted after its reversal, the reward would stand.
        if reversal
            .as_ref()
            .is_some_and(|it| delivery::may_be_done(&it.progress))
        {
            return (Amended::TakenBack(row), Vec::new());
        }
        if matches!(self.amendment, Amendment::Retry) && delivery::needs_reason(&row.progress) {
            return (Amended::Unexplained(row), Vec::new());
        }
        if is_to_be_sent && row.reversal.is_some() && matches!(gate, Gate::Close(_)) {
            return (Amended::Held(row), Vec::new());
        }
        // A reversal that was held for this grant follows it.
        let requeued = reversal.and_then(|held| {
            let progress = delivery::retry(&held.progress, self.at, front, None)?;
            Some(Delivery { progress, ..held })
        });
        let row = Delivery { progress, ..row };
        (
            Amended::Done(row.clone()),
            [row].into_iter().chain(requeued).collect(),
        )
    }
}

impl PaymentQuery {
    /// The matches among the attempts that were read, at most `rows_max` of them.
    pub(crate) fn page(self, mut attempts: Vec<PaymentAttempt>, rows_max: usize) -> Payments {
        let last = attempts.last().filter(|_| attempts.len() == rows_max);
        let next = last.map(|last| last.attempt.clone());
        attempts.retain(|attempt| match self {
            Self::All => true,
            Self::Unresolved => attempt.is_unresolved(),
            Self::Unrecorded => attempt.is_unrecorded(),
            Self::Contradicted => attempt.is_contradicted(),
            Self::Ready | Self::Unknown | Self::Approved | Self::Failed => {
                self.status() == Some(attempt.status.name())
            }
        });
        Payments { attempts, next }
    }
}

impl Query {
    /// The keys that list the claims, and the key to continue after.
    pub(super) fn position(&self, after: Option<&Cursor>) -> (Range, Option<Key>) {
        let (range, start) = match self {
            Self::All => (Range::Outbox, None),
            Self::Player(player) => (Range::Ledger(Some(player.key())), None),
            Self::Event(event) => (Range::ByEvent(event.as_str().to_owned()), None),
            Self::EventPrefix(prefix) => (Range::ByEventPrefix(prefix.clone()), None),
            Self::Resource(resource) => (Range::ByToken(resource.clone(), None), None),
            Self::Token(fence) => (Range::ByToken(fence.resource.clone(), Some(fence.token)), None),
            Self::Time { from, .. } => (Range::ByTime, Some(Index::ByTime(*from, ClaimId::new(0)))),
            Self::ReversalTime { from, .. } => (
                Range::ByReversalTime,
                Some(Index::ByReversalTime(*from, ClaimId::new(0))),
            ),
        };
        let after = after.and_then(|cursor| cursor.key_in(&range));
        (
            range,
            after
                .into_iter()
                .chain(start.map(Key::Index))
                .max_by_key(Key::encode),
        )
    }
}

impl ImportStart {
    /// Decides on the export that was made at `exported_at`, given the ledger's earlier import.
    pub(super) fn of(
        import: Option<ImportRow>,
        exported_at: UnixMillis,
        is_empty: impl FnOnce() -> Result<bool, StorageFailure>,
    ) -> Result<Self, StorageFailure> {
        Ok(
            match import.map(|it| (it.exported_ms == exported_at.get(), it.is_finished)) {
                Some((true, true)) => Self::IsInAlready,
                Some((true, false)) => Self::GoOn,
                Some((false, false)) => Self::OtherUnfinished,
                Some((false, true)) | None => match is_empty()? {
                    true => Self::GoOn,
                    false => Self::NotEmpty,
                },
            },
        )
    }
}

/// An event, with the position and size of its bundle if it is in one.
type BundleItem = (RewardEventId, Option<(u8, u8)>);

/// All items of a claim's bundle, or the claim alone.
pub(crate) fn bundle_events(receipt: &Receipt) -> Result<Vec<BundleItem>, InvalidField> {
    let Some((_, size)) = receipt.bundle() else {
        return Ok(vec![(receipt.event().clone(), None)]);
    };
    let bundle = Bundle::event_of(receipt.event(), receipt.extras());
    let item = |position| Ok((Bundle::event_at(bundle, position)?, Some((position, size))));
    (1..=size).map(item).collect()
}
