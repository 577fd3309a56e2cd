//! The trait for storage backends. Every store passes the same conformance suite.
//!
//! A store provides transactions and durability. On sled and in memory, [`crate::core`] decides the writes. On
//! PostgreSQL, SQL functions decide most of them, as `postgres/mod.rs` lists.

#[cfg(test)]
mod bent_tests;
pub(crate) mod codec;
mod cursor;
#[cfg(any(feature = "postgres", feature = "remote", feature = "sqlx"))]
#[cfg_attr(
    not(feature = "remote"),
    expect(dead_code, reason = "only the service's client reads every result")
)]
pub(crate) mod documents;
mod embedded;
#[cfg(test)]
mod golden_tests;
mod history;
#[cfg(any(feature = "sled", feature = "postgres"))]
mod hook;
mod inspection;
#[cfg(any(feature = "postgres", feature = "sqlx"))]
pub(crate) mod installer;
mod item_page;
mod keys;
pub(crate) mod outbox_records;
pub(crate) mod payment_records;
#[cfg(feature = "postgres")]
mod postgres;
pub(crate) mod records;
mod requests;
mod rules;
pub(crate) mod schema;
#[cfg(any(feature = "postgres", feature = "sqlx"))]
pub(crate) mod sql_calls;
mod sums;
mod totals;
mod upgrade;

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use lease_core::{Fence, LeaseName};

pub use self::cursor::Cursor;
pub use self::embedded::memory::MemoryStore;
#[cfg(all(feature = "sled", any(test, feature = "test-util")))]
pub use self::embedded::sled::Stage;
#[cfg(all(test, feature = "sled"))]
pub(crate) use self::embedded::sled::tests::corrupt::tamper;
#[cfg(feature = "sled")]
pub use self::embedded::sled::{SledConfig, SledConfigBuilder, SledStore};
#[cfg(all(feature = "sled", any(test, feature = "test-util")))]
pub use self::embedded::testing::SimulatedStore;
pub(crate) use self::history::{ClaimLines, HistoryLine, HistoryPosition};
pub(crate) use self::inspection::{
    ClaimEntry, Entry, Inspection, LedgerEntry, OutboxEntry, PaymentEntry, TablePages,
};
use self::inspection::{ReversalEntry, Table, WalletDifferences};
pub(crate) use self::item_page::ItemPage;
#[cfg(all(feature = "postgres", any(test, feature = "test-util")))]
pub use self::postgres::PostgresStage;
#[cfg(all(feature = "postgres", feature = "server"))]
pub(crate) use self::postgres::{Grants, OtherLedgers};
#[cfg(feature = "postgres")]
pub use self::postgres::{OpenPostgresError, PostgresConfig, PostgresConfigBuilder, PostgresStore};
#[cfg(any(test, feature = "service"))]
pub(crate) use self::records::ReceiptShown as Shown;
#[cfg(feature = "service")]
pub(crate) use self::requests::WalletCheck;
pub(crate) use self::requests::{
    AmendRequest, Amendment, ArchivedAnswer, ArchivedAttempt, ArchivedClaim, ArchivedGrant, Backlog,
    BatchRequest, LeaseRequest, LeasedRows, PartialRefundRequest, PruneRequest, ResetRequest, Restored,
    ReversalRequest, SettleRequest, Share,
};
pub use self::requests::{
    Amended, ArchiveTable, ClaimRecord, Deliveries, OutboxQuery, PaymentQuery, Payments, Query, Records,
    Standing,
};
pub(crate) use self::requests::{ArchivePage, Archived, ImportStart, ImportState, Pruned};
pub(crate) use self::rules::bundle_events;
pub(crate) use self::sums::{Changes, PurchaseCounts, Sums};
pub(crate) use self::totals::ItemTotal;
use crate::core::{
    BatchOutcome, ClaimOutcome, PaymentOutcome, PaymentReport, ReportOutcome, ReversalOutcome,
    SourceVoidOutcome, VoidOutcome,
};
use crate::error::{Cause, Certainty, StorageFailure, StoreError};
use crate::event_id::RewardEventId;
use crate::reward_error::RewardError;
use crate::types::{
    Amounts, AttemptId, Claim, ClaimId, FenceState, InvalidField, Item, OrderId, PartialRefundResult,
    PaymentAttempt, PaymentStart, PlayerId, PlayerIdType, Receipt, RewardRecord, RewardResult, Seal,
    Settings, Settled, SourceVoid, UnixMillis, Void, VoidResult, VoidSubject,
};

/// The answer of a store, later.
pub(crate) type StoreFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, StoreError>> + Send + 'a>>;

/// A call's result, or its refusal, which has stored nothing.
pub(crate) type Decided<T> = Result<T, RewardError>;

/// A storage backend: [`MemoryStore`], [`SledStore`] or [`PostgresStore`]. Clones of a ledger share it.
///
/// Each call is one atomic transaction. Every result, including replays, refusals and reads, is durable before it is
/// returned.
pub trait Store: Sealed + fmt::Debug + Send + Sync + 'static {
    // Claims.

    /// Processes claims in order and returns one result for each. A claim's fence, ledger row, outbox row and result are
    /// written atomically.
    fn claim_each(&self, request: BatchRequest) -> StoreFuture<'_, Vec<ClaimOutcome>>;

    /// Processes claims in order. Either all are granted or nothing is written.
    fn claim_all(&self, request: BatchRequest) -> StoreFuture<'_, BatchOutcome>;

    /// Returns the result that each claim would get by itself, or `None` if it would be granted.
    #[doc(hidden)]
    fn preview(&self, claims: Vec<Claim>) -> StoreFuture<'_, Vec<Option<ClaimOutcome>>>;

    /// Grants unfenced claims in one transaction, rolls it back, and returns what the wallet function did.
    #[doc(hidden)]
    #[cfg(feature = "service")]
    fn check_wallet(&self, _request: BatchRequest) -> StoreFuture<'_, WalletCheck> {
        Box::pin(async { Ok(WalletCheck::no_wallet()) })
    }

    /// Whether the store can call a wallet function. An import can name one in the settings of any store.
    #[doc(hidden)]
    fn can_call_wallet(&self) -> bool {
        true
    }

    /// Returns the spelling under which a payout reaches each player's wallet.
    #[doc(hidden)]
    fn wallet_players(&self, players: Vec<PlayerId>) -> StoreFuture<'_, Vec<PlayerId>> {
        Box::pin(async { Ok(players) })
    }

    /// Returns, for each player, whether there is an entry under its key.
    #[doc(hidden)]
    fn knows_players(&self, players: Vec<PlayerId>) -> StoreFuture<'_, Vec<bool>>;

    /// Returns the items of the newest claims before an id. The store chooses how many claims it reads.
    #[doc(hidden)]
    fn items(&self, before: ClaimId) -> StoreFuture<'_, ItemPage>;

    /// Reverses grants in one transaction.
    #[doc(hidden)]
    fn reverse_each(&self, requests: Vec<ReversalRequest>) -> StoreFuture<'_, Vec<ReversalOutcome>>;

    /// Reverses an event if it was granted, and otherwise prevents its grant.
    #[doc(hidden)]
    fn void(&self, void: Void) -> StoreFuture<'_, VoidOutcome>;

    /// Reverses every grant with a source key, and prevents further ones.
    #[doc(hidden)]
    fn void_source(&self, void: SourceVoid) -> StoreFuture<'_, SourceVoidOutcome>;

    /// Returns, for each source key, its void and the grant that redeemed it.
    #[doc(hidden)]
    fn sources(&self, keys: Vec<String>) -> StoreFuture<'_, Vec<(Option<SourceVoid>, Option<Receipt>)>>;

    /// Returns the void that an event got before any grant. It can be that of another player with the same key.
    #[doc(hidden)]
    fn event_void(&self, player: PlayerId, event: RewardEventId) -> StoreFuture<'_, Option<Void>>;

    /// Returns the grant that redeemed a source key.
    #[doc(hidden)]
    fn first_grant(&self, source_key: String) -> StoreFuture<'_, Option<Receipt>>;

    /// Returns a claim with its delivery and reversal. The event id may have any spelling.
    fn record(&self, player: PlayerId, event: RewardEventId) -> StoreFuture<'_, Option<ClaimRecord>>;

    /// Returns the claims that have exactly these spellings of their event ids.
    #[doc(hidden)]
    fn spelled(&self, events: Vec<(PlayerId, RewardEventId)>) -> StoreFuture<'_, Vec<ClaimLines>>;

    /// Returns the next page of matching claims, with at most `rows_max` rows.
    fn find(&self, query: Query, after: Option<Cursor>, rows_max: usize) -> StoreFuture<'_, Records>;

    /// The size of the pages in which a long scan delays writes only briefly.
    #[doc(hidden)]
    fn scanned_rows_max(&self) -> usize {
        crate::limits::QUERY_ROWS_MAX
    }

    /// Returns a player's totals, by item name.
    #[doc(hidden)]
    fn totals(&self, player: PlayerId) -> StoreFuture<'_, Vec<ItemTotal>>;

    /// Adds the entries of a period, as one snapshot has them. Writes do not wait for it.
    #[doc(hidden)]
    fn sum(&self, sums: Sums) -> StoreFuture<'_, Sums>;

    // The calls of `Rewards`, with the rules of `ledger_grant` and its related SQL functions.

    /// Applies the entries of one grant or spend.
    #[doc(hidden)]
    fn apply_reward(&self, request: BatchRequest) -> StoreFuture<'_, Decided<RewardResult>>;

    #[doc(hidden)]
    fn refund_event(&self, void: Void) -> StoreFuture<'_, Decided<VoidResult>>;

    #[doc(hidden)]
    fn refund_source(&self, void: SourceVoid) -> StoreFuture<'_, Decided<VoidResult>>;

    #[doc(hidden)]
    fn refund_part(&self, request: PartialRefundRequest) -> StoreFuture<'_, Decided<PartialRefundResult>>;

    #[doc(hidden)]
    fn retry_owed(&self, subject: VoidSubject) -> StoreFuture<'_, Decided<VoidResult>>;

    #[doc(hidden)]
    fn reward(&self, subject: VoidSubject) -> StoreFuture<'_, Decided<Option<RewardRecord>>>;

    #[doc(hidden)]
    fn item_balances(&self, wanted: Vec<(PlayerId, Item)>) -> StoreFuture<'_, Decided<Vec<i64>>>;

    #[doc(hidden)]
    fn balances(&self, player: PlayerId) -> StoreFuture<'_, Decided<Amounts>>;

    /// Returns the place after a player's newest entry. Its id and its balances are of the same moment.
    #[doc(hidden)]
    fn history_end(&self, player: PlayerId) -> StoreFuture<'_, HistoryPosition>;

    /// Returns the newest entries under a player's key before an id.
    #[doc(hidden)]
    fn history(
        &self,
        player: PlayerId,
        before: ClaimId,
        rows_max: usize,
    ) -> StoreFuture<'_, Vec<HistoryLine>>;

    #[doc(hidden)]
    fn keep_balances(&self, backlog: Backlog, at: UnixMillis) -> StoreFuture<'_, ()>;

    #[doc(hidden)]
    fn use_outbox(&self) -> StoreFuture<'_, ()>;

    /// Fails if a wallet function has neither a guard nor a waiver.
    #[doc(hidden)]
    fn check_wallet_guard(&self) -> StoreFuture<'_, ()> {
        Box::pin(async { Ok(()) })
    }

    // Fences.

    /// Returns the state of a resource's fence.
    fn fence(&self, resource: LeaseName) -> StoreFuture<'_, Option<FenceState>>;

    /// Raises a resource's highest token to the fence's, unless that is stale.
    #[doc(hidden)]
    fn raise_fence(&self, fence: Fence) -> StoreFuture<'_, Decided<()>>;

    /// Resets a resource's highest token.
    fn reset_fence(&self, request: ResetRequest) -> StoreFuture<'_, FenceState>;

    // The outbox.

    /// Leases due rows to a publisher, in order for each player. A row that is leased or not yet due blocks that
    /// player's later rows.
    fn lease_outbox(&self, request: LeaseRequest) -> StoreFuture<'_, LeasedRows>;

    /// Records each delivery result whose epoch is still current, and returns one outcome for each.
    fn settle_outbox(&self, request: SettleRequest) -> StoreFuture<'_, Vec<Settled>>;

    /// Like `settle_outbox`, but skips the rows of players that another transaction has locked, and returns `None` for them.
    #[doc(hidden)]
    fn try_settle_outbox(&self, request: SettleRequest) -> StoreFuture<'_, Vec<Option<Settled>>> {
        Box::pin(async { Ok(self.settle_outbox(request).await?.into_iter().map(Some).collect()) })
    }

    /// Retries or discards a dead letter.
    fn amend_outbox(&self, request: AmendRequest) -> StoreFuture<'_, Amended>;

    /// Prunes the delivered grants among the next rows of the outbox.
    #[doc(hidden)]
    fn prune_outbox(&self, request: PruneRequest) -> StoreFuture<'_, Pruned>;

    /// Returns the next page of matching outbox rows, with at most `rows_max` rows.
    fn deliveries(
        &self,
        query: OutboxQuery,
        after: Option<ClaimId>,
        rows_max: usize,
    ) -> StoreFuture<'_, Deliveries>;

    /// Puts all undelivered rows in doubt and returns their number, or `None` if the store is restored only by import.
    #[doc(hidden)]
    fn mark_restored(&self) -> StoreFuture<'_, Option<usize>> {
        Box::pin(async { Ok(None) })
    }

    // Payments.

    /// Starts a payment attempt, unless another attempt of the order is active or contradicted.
    fn start_payment(&self, start: PaymentStart, at: UnixMillis) -> StoreFuture<'_, PaymentOutcome>;

    /// Records the result of a payment attempt.
    fn report_payment(&self, report: PaymentReport, at: UnixMillis) -> StoreFuture<'_, ReportOutcome>;

    /// Returns all attempts of an order, oldest first.
    fn payments(&self, order: OrderId) -> StoreFuture<'_, Vec<PaymentAttempt>>;

    /// Returns the matches among the next `rows_max` attempts.
    #[doc(hidden)]
    fn find_payments(
        &self,
        query: PaymentQuery,
        after: Option<AttemptId>,
        rows_max: usize,
    ) -> StoreFuture<'_, Payments>;

    // Settings.

    /// Returns the stored settings, even during an import.
    #[doc(hidden)]
    fn settings(&self) -> StoreFuture<'_, Settings>;

    /// Sets the type of player id, unless that could pay a stored event again.
    #[doc(hidden)]
    fn set_player_id_type(&self, id_type: PlayerIdType) -> StoreFuture<'_, ()>;

    /// Stores those settings of an export that do not have their default.
    #[doc(hidden)]
    fn restore_settings(&self, settings: Settings) -> StoreFuture<'_, ()>;

    // The whole of it.

    /// Returns the ledger's counters without waiting for writers. Claims up to the last id may still be in flight.
    fn standing(&self) -> StoreFuture<'_, Standing>;

    /// Returns the last claim id, after waiting for all lower ids to commit or abort.
    fn complete_upto(&self) -> StoreFuture<'_, ClaimId>;

    /// Starts reading the tables for an audit.
    #[doc(hidden)]
    fn inspect(&self) -> StoreFuture<'_, Inspection<'_>>;

    /// Starts comparing the balances that a query returns with the ledger.
    #[doc(hidden)]
    fn wallet_differences(&self, _balances: String) -> StoreFuture<'_, WalletDifferences> {
        let unsupported = InvalidField::Format {
            what: "wallet",
            problem: "can be audited only with a postgres:// store",
        };
        Box::pin(async { Err(unsupported.into()) })
    }

    /// Returns the receipts that the store lacks or holds differently, each with the stored receipt, if any.
    fn lacking(&self, receipts: Vec<Receipt>) -> StoreFuture<'_, Vec<(Receipt, Option<Receipt>)>>;

    /// Takes a consistent snapshot. This may wait until an earlier snapshot is dropped.
    fn snapshot(&self) -> StoreFuture<'_, Box<dyn Snapshot>>;

    /// Starts or resumes importing the export made at `exported_at`. Nothing is served until
    /// [`Store::finish_import`].
    fn begin_import(&self, exported_at: UnixMillis) -> StoreFuture<'_, ImportStart>;

    /// Inserts exported rows, skipping identical ones. Deliveries that were open at export time may have happened
    /// since, and are marked accordingly.
    fn restore(&self, rows: Vec<Archived>, exported_at: UnixMillis) -> StoreFuture<'_, Restored>;

    /// Like `restore`, for an export whose checksums prove that no row is missing.
    #[doc(hidden)]
    fn restore_verified(&self, rows: Vec<Archived>, exported_at: UnixMillis) -> StoreFuture<'_, Restored> {
        self.restore(rows, exported_at)
    }

    /// Marks the import as complete.
    fn finish_import(&self) -> StoreFuture<'_, ()>;

    /// Reads what [`Store::begin_import`] decides on. Fails unless the caller may also store an export's settings.
    #[doc(hidden)]
    fn import_state(&self) -> StoreFuture<'_, ImportState>;

    /// Like [`Store::snapshot`], also while an import is unfinished.
    #[doc(hidden)]
    fn snapshot_of_import(&self) -> StoreFuture<'_, Box<dyn Snapshot>>;

    /// Refuses every later write, except another seal.
    #[doc(hidden)]
    fn seal(&self, _seal: Seal) -> StoreFuture<'_, ()> {
        let unsupported = InvalidField::Format {
            what: "ledger",
            problem: "can be sealed only on sled",
        };
        Box::pin(async { Err(unsupported.into()) })
    }

    /// Returns how often a sled ledger has rebuilt one copy of its rows from the other, including while it opened.
    fn repairs(&self) -> u64 {
        0
    }

    /// Returns the store's health.
    fn health(&self) -> Health;

    /// Waits until the store is closed or stopped by a storage error.
    fn ended(&self) -> Pin<Box<dyn Future<Output = Health> + Send + '_>>;

    /// Completes accepted requests, then releases files and threads.
    fn close(&self) -> StoreFuture<'_, ()>;
}

/// A point-in-time view of a ledger. Drop it when done.
pub trait Snapshot: fmt::Debug + Send {
    /// Returns the next page of a table for an export.
    fn archive(&mut self, table: ArchiveTable, after: Option<Cursor>) -> StoreFuture<'_, ArchivePage>;

    /// Whether attempts are sorted by the length of their id before its bytes.
    #[doc(hidden)]
    fn sorts_attempts_by_length(&self) -> bool {
        true
    }
}

use sealed::Sealed;
mod sealed {
    /// Stores are of this crate: what they promise is proven by its suite.
    pub trait Sealed {}
}

/// The health of a store.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum Health {
    /// It is serving requests.
    Serving,
    /// It serves only reads and exports, after [`StorageFailure::JournalLost`]. Keep the process running until you have an export.
    ReadOnly,
    /// It has made no progress within its timeout. It may recover.
    Stalled,
    /// It stopped after a storage error. Restart the process.
    Stopped(Arc<StorageFailure>),
    /// It was closed.
    Closed,
}

impl fmt::Display for Health {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Serving => out.write_str("the ledger is serving"),
            Self::ReadOnly => StorageFailure::JournalLost.fmt(out),
            Self::Stalled => out.write_str("the ledger is not responding"),
            Self::Stopped(failure) => {
                let cause = lease_core::error_chain(&**failure);
                write!(out, "the ledger stopped after a storage error: {cause}")
            }
            Self::Closed => out.write_str("the ledger is closed"),
        }
    }
}

/// Separates the failure of one request, which becomes the inner error, from a failure of the storage.
fn split_failure<T>(result: Result<T, StorageFailure>) -> Result<Result<T, StorageFailure>, StorageFailure> {
    match result {
        Err(failure) if !failure.is_of_one_request() => Err(failure),
        result => Ok(result),
    }
}

/// The result of a request that has exactly one.
pub(crate) fn only<T>(mut results: Vec<T>) -> Result<T, StoreError> {
    results.pop().ok_or_else(|| StoreError::Unavailable {
        certainty: Certainty::Unknown,
        failure: Arc::new(StorageFailure::Database {
            action: "read a result",
            source: "the server returned no row".into(),
        }),
    })
}

fn corrupt(record: &'static str, key: impl fmt::Display, source: impl Into<Cause>) -> StorageFailure {
    StorageFailure::CorruptRow {
        record,
        key: key.to_string(),
        source: source.into(),
    }
}

/// Names the row by `id`, as an audit does.
fn missing(record: &'static str, id: impl fmt::Display, what: &str) -> StorageFailure {
    let cause = format!(
        "its {what} is missing, so the export would be incomplete; run an audit and restore the rows that it reports"
    );
    corrupt(record, id, cause)
}
