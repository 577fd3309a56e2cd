//! The tables and indexes of a ledger, as typed keys and rows. Each store maps them to its own layout.

use lease_core::{FenceToken, LeaseName};

use super::outbox_records::{OutboxRow, ReversalRow};
use super::payment_records::PaymentRow;
use super::records::{AttemptRow, BalanceRow, FenceRow, HeadRow, ImportRow, LedgerRow, SourceRow, VoidRow};
use crate::error::{Cause, StorageFailure};
use crate::event_id::RewardEventId;
use crate::types::{AttemptId, ClaimId, Partition, PlayerId, Receipt, Settings, UnixMillis};

/// The number under which a player's rows are stored. Two text ids can share one.
pub(crate) type PlayerKey = i64;

/// Declares each table once: its variant of [`Key`] and of [`Row`], its name in errors, and its method of [`Tables`].
macro_rules! tables {
    ($($table:ident $name:literal $get:ident($($column:ident: $type:ty),*) -> $row:ty;)*) => {
        /// Identifies a row.
        #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum Key {
            $($table($($type),*),)*
            Index(Index),
            /// Stored bytes, or a cursor, that are no key.
            Malformed(Vec<u8>),
        }

        /// A row with its key.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub(crate) enum Row {
            $($table($($type,)* $row),)*
            Index(Index),
            /// A row that exists and cannot be read, with the cause. It fails only the requests that need it.
            Corrupt(Key, String),
        }

        impl Key {
            pub(crate) const fn table(&self) -> &'static str {
                match self {
                    $(Self::$table(..) => $name,)*
                    Self::Index(_) | Self::Malformed(_) => "index",
                }
            }
        }

        impl Row {
            pub(crate) fn key(&self) -> Key {
                match self {
                    $(Self::$table($($column,)* _) => Key::$table($($column.to_owned()),*),)*
                    Self::Index(index) => Key::Index(index.clone()),
                    Self::Corrupt(key, _) => key.clone(),
                }
            }
        }

        /// Reads one row of a table.
        pub(crate) trait Tables {
            fn row(&self, key: &Key) -> Result<Option<Row>, StorageFailure>;

            $(fn $get(&self, $($column: $type),*) -> Result<Option<$row>, StorageFailure> {
                match self.row(&Key::$table($($column),*))? {
                    None => Ok(None),
                    Some(Row::$table(.., row)) => Ok(Some(row)),
                    Some(other) => Err(other.unreadable()),
                }
            })*
        }
    };
}

tables! {
    Head "head" head() -> HeadRow;
    Import "import" import() -> ImportRow;
    Settings "settings" settings() -> Settings;
    Fence "fence" fence(resource: LeaseName) -> FenceRow;
    Claim "claim" claim(player: PlayerKey, event: String) -> Receipt;
    // The first spelling of an event, unless that is the canonical one.
    Spelling "spelling" spelling(player: PlayerKey, canonical_event: String) -> RewardEventId;
    Void "void" void(player: PlayerKey, canonical_event: String) -> VoidRow;
    Source "source key" source(source_key: String) -> SourceRow;
    Ledger "ledger" ledger(player: PlayerKey, id: ClaimId) -> LedgerRow;
    Balance "balance" balance(player: PlayerKey, canonical_player: String, item: String) -> BalanceRow;
    Outbox "outbox" outbox(id: ClaimId) -> OutboxRow;
    Reversal "reversal" reversal(claim: ClaimId) -> ReversalRow;
    Attempt "attempt" attempt(attempt: AttemptId, token: Option<FenceToken>) -> AttemptRow;
    Payment "payment attempt" payment(attempt: AttemptId) -> Box<PaymentRow>;
}

/// An entry of a secondary index.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Index {
    /// A refused attempt, by age.
    Refusal(UnixMillis, AttemptId, Option<FenceToken>),
    /// A pending or leased outbox row.
    Open(PlayerKey, ClaimId),
    /// A player with open outbox rows, by the time when the first is due.
    Due(UnixMillis, PlayerKey),
    Dead(ClaimId),
    ByEvent(String, ClaimId),
    ByToken(LeaseName, FenceToken, ClaimId),
    ByTime(UnixMillis, ClaimId),
    /// A payment attempt, by its canonical order id.
    ByOrder(String, AttemptId),
    /// A payment attempt with an unsettled contradiction.
    Contradicted(AttemptId),
    /// A payment attempt that is ready, unknown or unrecorded.
    Unresolved(AttemptId),
    /// A claim, by the time of its reversal.
    ByReversalTime(UnixMillis, ClaimId),
}

/// Consecutive rows of one table or index.
///
/// The `Stored` ranges may leave out rows that a store derives from a receipt, since those cannot disagree with it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Range {
    Fences,
    Claims,
    StoredClaims,
    Voids,
    Ledger(Option<PlayerKey>),
    StoredLedger,
    Balances(Option<PlayerKey>),
    Outbox,
    StoredOutbox,
    Attempts,
    StoredAttempts,
    AttemptsOf(AttemptId),
    Payments,
    Refusals,
    Open(PlayerKey),
    Due(Partition),
    Dead,
    ByEvent(String),
    ByEventPrefix(String),
    ByToken(LeaseName, Option<FenceToken>),
    ByTime,
    StoredByTime,
    ByReversalTime,
    ByOrder(String),
    Contradicted,
    Unresolved,
}

impl Key {
    pub(crate) fn claim(player: PlayerId, event: &RewardEventId) -> Self {
        Self::Claim(player.key(), event.as_str().to_owned())
    }

    /// The claim or reversal that the key ends with.
    pub(crate) const fn last_id(&self) -> Option<ClaimId> {
        let (Self::Ledger(_, id)
        | Self::Outbox(id)
        | Self::Index(
            Index::Open(_, id)
            | Index::Dead(id)
            | Index::ByEvent(_, id)
            | Index::ByToken(.., id)
            | Index::ByTime(_, id)
            | Index::ByReversalTime(_, id),
        )) = self
        else {
            return None;
        };
        Some(*id)
    }

    /// The time of an entry in an index of claims or reversals by time.
    pub(crate) const fn time(&self) -> Option<UnixMillis> {
        let Self::Index(Index::ByTime(at, _) | Index::ByReversalTime(at, _)) = self else {
            return None;
        };
        Some(*at)
    }

    /// Like [`Key::last_id`], for a key that must have one.
    pub(crate) fn claim_id(&self) -> Result<ClaimId, StorageFailure> {
        self.last_id().ok_or_else(|| self.corrupt(MALFORMED))
    }

    /// The payment attempt that the key ends with.
    pub(crate) fn payment(&self) -> Result<&AttemptId, StorageFailure> {
        let (Self::Payment(attempt)
        | Self::Index(
            Index::ByOrder(_, attempt) | Index::Unresolved(attempt) | Index::Contradicted(attempt),
        )) = self
        else {
            return Err(self.corrupt(MALFORMED));
        };
        Ok(attempt)
    }

    /// The failure of a request that needs this row.
    pub(crate) fn corrupt(&self, cause: impl Into<Cause>) -> StorageFailure {
        super::corrupt(self.table(), self.encode().escape_ascii(), cause)
    }
}

pub(super) const MALFORMED: &str = "its key is malformed";

impl Row {
    pub(crate) fn claim(receipt: Receipt) -> Self {
        Self::Claim(
            receipt.player().key(),
            receipt.event().as_str().to_owned(),
            receipt,
        )
    }

    /// The failure of a request that did not find the kind of row that it reads.
    pub(crate) fn unreadable(&self) -> StorageFailure {
        let Self::Corrupt(key, cause) = self else {
            return self.key().corrupt("it belongs to another table");
        };
        key.corrupt(cause.clone())
    }
}

impl Index {
    /// The entries by which a claim is searched.
    pub(crate) fn of_claim(receipt: &Receipt) -> impl Iterator<Item = Self> {
        let id = receipt.claim_id();
        let by_token = receipt
            .fence()
            .map(|fence| Self::ByToken(fence.resource.clone(), fence.token, id));
        let by_event = Self::ByEvent(receipt.event().as_str().to_owned(), id);
        [by_event, Self::ByTime(receipt.recorded_at(), id)]
            .into_iter()
            .chain(by_token)
    }
}
