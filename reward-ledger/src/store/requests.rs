//! A store's requests and replies, as plain data. Every request carries the time, because no store reads a clock.

use std::sync::Arc;

use lease_core::{Fence, FenceToken, LeaseName};
use serde::Serialize;

use super::Cursor;
use super::records::{ImportRow, ReceiptShown};
use crate::event_id::RewardEventId;
use crate::types::{
    AttemptId, Claim, ClaimBody, ClaimField, ClaimId, Delivery, DeliveryProgress, FenceState, PartialRefund,
    Partition, PaymentAttempt, PlayerId, PublisherId, Reason, Receipt, Reversal, Settlement, SourceVoid,
    UnixMillis, Void,
};

/// Claims that are sent together, with the times that their transaction needs.
#[derive(Debug, Clone)]
pub struct BatchRequest {
    pub(crate) claims: Vec<Claim>,
    /// Now, by the ledger's wall clock.
    pub(crate) at: UnixMillis,
    /// Answers of attempts that were refused before this are forgotten.
    pub(crate) forget_before: UnixMillis,
}

/// What becomes of the earlier entries of a ledger that starts to keep balances.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Backlog {
    /// The ledger must have none.
    Refuse,
    /// They are credited, unless any was sent.
    Credit,
}

/// An operator's reset of a fence.
#[derive(Debug, Clone)]
pub struct ResetRequest {
    pub(crate) resource: LeaseName,
    pub(crate) to: Option<FenceToken>,
    pub(crate) at: UnixMillis,
    pub(crate) reason: Arc<str>,
}

/// A grant to be taken back.
#[derive(Debug, Clone)]
pub struct ReversalRequest {
    pub(crate) player: PlayerId,
    pub(crate) event: RewardEventId,
    pub(crate) reason: Reason,
    pub(crate) at: UnixMillis,
}

/// A refund of less than the whole price.
#[derive(Debug, Clone)]
pub struct PartialRefundRequest {
    pub(crate) refund: PartialRefund,
    /// A random id, from which a store can derive the attempt id of each part.
    pub(crate) attempt: AttemptId,
    pub(crate) at: UnixMillis,
}

/// A publisher that asks for work.
#[derive(Debug, Clone)]
pub struct LeaseRequest {
    pub(crate) owner: PublisherId,
    pub(crate) shares: Vec<Share>,
    /// Rows to be leased at the most.
    pub(crate) rows_max: usize,
    pub(crate) at: UnixMillis,
    /// Others may take the rows from then on.
    pub(crate) until: UnixMillis,
}

/// A partition that a publisher works on.
#[derive(Debug, Clone)]
pub(crate) struct Share {
    pub(crate) partition: Partition,
    /// The lease on the partition, where it has one: its token must not be below the highest seen for its resource, and
    /// becomes it.
    pub(crate) guard: Option<Fence>,
}

/// Work for a publisher.
#[derive(Debug, Default)]
pub struct LeasedRows {
    /// Rows in the order of their numbers. Of a player there are the first open ones, without a gap.
    pub(crate) deliveries: Vec<Delivery>,
    /// Partitions whose guard was stale: nothing of them was leased.
    pub(crate) lost: Vec<Partition>,
    /// Rows that do not read back, in words: nothing of their players was leased.
    pub(crate) unreadable: Vec<String>,
    /// Reversals that were discarded or held instead of leased, because their grant was not delivered.
    pub(crate) unsent: Vec<Delivery>,
}

/// A publisher's verdicts.
#[derive(Debug, Clone)]
pub struct SettleRequest {
    pub(crate) settlements: Vec<Settlement>,
    pub(crate) at: UnixMillis,
}

/// One step of pruning the outbox.
#[derive(Debug, Clone)]
pub struct PruneRequest {
    /// Rows delivered at this time or later are kept.
    pub(crate) before: UnixMillis,
    pub(crate) after: Option<ClaimId>,
}

/// The result of one step of pruning.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Pruned {
    /// The number of rows pruned.
    pub rows: usize,
    /// The start of the next step; `None` after the last.
    pub next: Option<ClaimId>,
}

/// An operator's request to retry or discard an outbox row.
#[derive(Debug, Clone)]
pub struct AmendRequest {
    pub(crate) id: ClaimId,
    pub(crate) amendment: Amendment,
    pub(crate) at: UnixMillis,
}

/// See [`AmendRequest`].
#[derive(Debug, Clone)]
pub(crate) enum Amendment {
    Retry,
    /// As [`Amendment::Retry`], also where it may have been done.
    Resend(Reason),
    Discard(Reason),
}

/// The result of retrying or discarding an outbox row, with the row in its current state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[must_use = "the request may have been refused"]
#[non_exhaustive]
pub enum Amended {
    /// The row was changed.
    Done(Delivery),
    /// The row is unchanged: an open row cannot be retried, a delivered one only with a new reason, and only a pending row or
    /// a dead letter can be discarded.
    Refused(Delivery),
    /// The row is unchanged: its reversal is closed or may have been applied, so the grant would never be undone.
    TakenBack(Delivery),
    /// The row is unchanged: it was discarded and may have been fulfilled manually, so a retry needs a reason.
    Unexplained(Delivery),
    /// The row is unchanged: it reverses a grant that is a dead letter, or a discarded one and no reason was given.
    Held(Delivery),
    /// There is no such row.
    NotFound,
}

/// The ledger's counters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Standing {
    /// The id of the last claim or reversal. On PostgreSQL it may not have committed.
    pub last: ClaimId,
    /// Outbox rows that are pending or leased.
    pub outbox_open: u64,
    /// When the claim or reversal of the first such row was recorded.
    pub outbox_oldest: Option<UnixMillis>,
    /// Dead letters.
    pub outbox_dead: u64,
    /// Payment attempts with an unsettled contradiction.
    pub payments_contradicted: u64,
    /// Payment attempts that are ready or unknown.
    pub payments_unresolved: u64,
    /// When the oldest of those was started, apart from the pending ones.
    pub payments_oldest: Option<UnixMillis>,
    /// When the oldest pending one was started.
    pub payments_oldest_pending: Option<UnixMillis>,
    /// Payment attempts that are charged but not recorded.
    pub payments_unrecorded: u64,
}

/// Selects claims.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Query {
    /// All claims, by claim id.
    All,
    /// A player's claims, by claim id.
    Player(PlayerId),
    /// Claims with exactly this spelling of an event id, by claim id.
    Event(RewardEventId),
    /// Claims fenced by a resource, by token.
    Resource(LeaseName),
    /// Claims made with one token of a resource.
    Token(Fence),
    /// Claims in a time range, oldest first.
    Time {
        /// The first millisecond.
        from: UnixMillis,
        /// The last millisecond.
        to: UnixMillis,
    },
    /// Claims whose event id starts with this text, by event id.
    EventPrefix(String),
    /// Claims that were reversed in a time range, in the order of those times.
    ReversalTime {
        /// The first millisecond.
        from: UnixMillis,
        /// The last millisecond.
        to: UnixMillis,
    },
}

/// A claim with its delivery and reversal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct ClaimRecord {
    /// The receipt.
    pub receipt: Receipt,
    /// The state of its delivery.
    pub progress: DeliveryProgress,
    /// Its reversal, if any.
    pub reversal: Option<Reversal>,
}

impl ClaimRecord {
    pub(crate) const fn new(
        receipt: Receipt,
        progress: DeliveryProgress,
        reversal: Option<Reversal>,
    ) -> Self {
        Self {
            receipt,
            progress,
            reversal,
        }
    }
}

/// A page of claims.
#[derive(Debug)]
#[non_exhaustive]
pub struct Records {
    /// The claims, in the query's order.
    pub records: Vec<ClaimRecord>,
    /// The start of the next page; `None` on the last page.
    pub next: Option<Cursor>,
}

/// Selects payment attempts by their status.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum PaymentQuery {
    /// All attempts.
    All,
    /// Started, and not reported.
    Ready,
    /// Reported as unknown.
    Unknown,
    /// Paid.
    Approved,
    /// Not paid.
    Failed,
    /// Ready or unknown.
    Unresolved,
    /// Charged but not recorded.
    Unrecorded,
    /// With a contradiction that is not settled.
    Contradicted,
}

impl PaymentQuery {
    /// The name of the status.
    pub(crate) const fn status(self) -> Option<&'static str> {
        match self {
            Self::All => None,
            Self::Ready => Some("ready"),
            Self::Unknown => Some("unknown"),
            Self::Approved => Some("approved"),
            Self::Failed => Some("failed"),
            Self::Unresolved => Some("unresolved"),
            Self::Unrecorded => Some("unrecorded"),
            Self::Contradicted => Some("contradicted"),
        }
    }

    /// The query for a status name; all attempts for any other text.
    #[cfg(feature = "service")]
    pub(crate) fn named(status: Option<&str>) -> Self {
        let mut queries = [
            Self::Ready,
            Self::Unknown,
            Self::Approved,
            Self::Failed,
            Self::Unresolved,
            Self::Unrecorded,
            Self::Contradicted,
        ]
        .into_iter();
        queries
            .find(|query| query.status() == status)
            .unwrap_or(Self::All)
    }
}

/// A page of payment attempts.
#[derive(Debug)]
#[non_exhaustive]
pub struct Payments {
    /// The attempts, by attempt id.
    pub attempts: Vec<PaymentAttempt>,
    /// The start of the next page; `None` on the last page.
    pub next: Option<AttemptId>,
}

/// Selects outbox rows, by id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum OutboxQuery {
    /// All.
    All,
    /// Dead letters.
    Dead,
    /// A player's pending and leased rows.
    OpenOf(PlayerId),
}

/// A page of outbox rows.
#[derive(Debug)]
#[non_exhaustive]
pub struct Deliveries {
    /// The rows, by id.
    pub deliveries: Vec<Delivery>,
    /// The start of the next page; `None` on the last page.
    pub next: Option<ClaimId>,
}

/// The tables of an export, in the order in which they are written and imported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ArchiveTable {
    /// Fences.
    Fences,
    /// Claims with their ledger rows, outbox rows and reversals, by claim id, and then voids.
    Claims,
    /// Stored results of claim attempts.
    Attempts,
    /// Payment attempts.
    Payments,
}

impl ArchiveTable {
    /// All tables, in export order.
    pub const ALL: [Self; 4] = [Self::Fences, Self::Claims, Self::Attempts, Self::Payments];
}

/// One row of an export.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Archived {
    /// A claim or a void.
    Claim(ArchivedClaim),
    /// The stored result of a claim attempt.
    Attempt(ArchivedAttempt),
    /// A payment attempt.
    Payment(PaymentAttempt),
    /// A fence.
    Fence(LeaseName, FenceState),
}

/// An event that cannot be granted again.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
#[expect(clippy::large_enum_variant, reason = "nearly all rows are grants")]
pub enum ArchivedClaim {
    /// It was granted.
    Granted(ArchivedGrant),
    /// It was voided.
    Voided(Void),
    /// Its source key was voided.
    SourceVoided(SourceVoid),
}

/// A claim with all its rows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ArchivedGrant {
    pub(crate) receipt: Receipt,
    pub(crate) progress: DeliveryProgress,
    /// The reversal, and how far its own delivery has come.
    pub(crate) reversal: Option<(Reversal, DeliveryProgress)>,
}

/// The stored result of a claim attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ArchivedAttempt {
    pub(crate) attempt: AttemptId,
    pub(crate) token: Option<FenceToken>,
    pub(crate) body: ClaimBody,
    pub(crate) at: UnixMillis,
    pub(crate) answer: ArchivedAnswer,
}

/// An answer, without the receipt that it rests on: that is in the claim of the attempt's player and event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ArchivedAnswer {
    Accepted,
    Stale { seen: FenceToken, receipt: ReceiptShown },
    EventConflict { fields: Vec<ClaimField> },
}

impl ArchivedAnswer {
    /// Whether the caller was given the event's receipt.
    pub(crate) fn has_receipt(&self) -> bool {
        matches!(self, Self::Accepted)
            || matches!(self, Self::Stale { receipt, .. } if *receipt == ReceiptShown::Yes)
    }
}

/// A page of an export.
#[derive(Debug)]
pub struct ArchivePage {
    /// In the order of the table's key.
    pub rows: Vec<Archived>,
    /// The start of the next page; `None` on the last page.
    pub next: Option<Cursor>,
}

/// The result of starting an import.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ImportStart {
    /// The import can proceed. Nothing else is served until it finishes.
    GoOn,
    /// This export has already been imported completely.
    IsInAlready,
    /// The import of another export is unfinished.
    OtherUnfinished,
    /// The ledger is not empty.
    NotEmpty,
}

/// What a move finds in its target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ImportState {
    /// The import that the ledger began with.
    pub(crate) import: Option<ImportRow>,
    pub(crate) is_empty: bool,
}

/// The result of importing a batch of rows, which is all or nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Restored {
    /// The rows were imported, now or earlier.
    Done,
    /// A row conflicts with an existing one, or refers to a missing one.
    Refused {
        /// Its zero-based position in the batch.
        index: usize,
        /// What is wrong with it.
        problem: String,
    },
}

/// The result of passing claims to the wallet function in a transaction that is rolled back.
#[cfg(feature = "service")]
#[derive(Debug)]
pub enum WalletCheck {
    /// For each claim, the function's error, if any.
    Asked(Vec<Option<String>>),
    /// Why the function was not called.
    NotAsked(String),
}

#[cfg(feature = "service")]
impl WalletCheck {
    pub(super) fn no_wallet() -> Self {
        Self::NotAsked("the ledger has no wallet function".to_owned())
    }
}
