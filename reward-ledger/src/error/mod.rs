//! One error type per operation. The error of a request reports whether a retry can help, and whether the request may
//! have been applied.

mod open;

use std::error::Error;
use std::sync::Arc;

use thiserror::Error;

pub use self::open::{InvalidConfig, OpenError};
use crate::types::{ClaimField, InvalidField};

/// A claim could not be processed. A refusal is not an error; see [`ClaimOutcome`](crate::ClaimOutcome).
#[derive(Debug, Clone, Error)]
#[non_exhaustive]
pub enum ClaimError {
    /// The claim is unfenced, and the ledger does not allow that. Nothing was applied.
    #[error("this ledger does not accept unfenced claims; send a resource and a fencing token")]
    UnfencedNotAllowed,
    /// The batch is too large. Nothing was applied.
    #[error("the batch has {len} claims, and the limit is {max}; split it")]
    BatchTooLarge {
        /// The maximum number of claims.
        max: usize,
        /// The number of claims in the batch.
        len: usize,
    },
    /// A new claim has an id such as `purchase:null`, under which different rewards would count as one. Nothing was applied.
    #[error("the {field} {value:?} seems to be built from a missing value; check the variables in it")]
    MissingValue {
        /// The claim's zero-based position in its batch.
        index: usize,
        /// The event id, the source key or the item.
        field: ClaimField,
        /// The field's value.
        value: String,
    },
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl ClaimError {
    /// Returns whether resending the claim can succeed, now or after a restart.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::UnfencedNotAllowed | Self::BatchTooLarge { .. } | Self::MissingValue { .. } => false,
            Self::Store(error) => error.is_retryable(),
        }
    }

    /// Returns whether the claim may have been granted despite the error. If so, resend it, now or after a restart.
    #[must_use]
    pub const fn may_have_applied(&self) -> bool {
        match self {
            Self::UnfencedNotAllowed | Self::BatchTooLarge { .. } | Self::MissingValue { .. } => false,
            Self::Store(error) => error.may_have_applied(),
        }
    }
}

/// A fence could not be reset.
#[derive(Debug, Clone, Error)]
#[non_exhaustive]
pub(crate) enum ResetError {
    /// The resource or reason is invalid. Nothing was applied.
    #[error(transparent)]
    Field(#[from] InvalidField),
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// A setting could not be changed.
#[derive(Debug, Clone, Error)]
#[non_exhaustive]
pub enum SettingError {
    /// The change could pay a stored event again, or the role does not own the ledger. Nothing was applied.
    #[error("{problem}")]
    Refused {
        /// The cause.
        problem: String,
    },
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl SettingError {
    /// Returns whether a retry can succeed, now or after a restart.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        matches!(self, Self::Store(error) if error.is_retryable())
    }

    /// Returns whether the setting may have been changed despite the error.
    #[must_use]
    pub const fn may_have_applied(&self) -> bool {
        matches!(self, Self::Store(error) if error.may_have_applied())
    }
}

/// The store could not complete a request.
#[derive(Debug, Clone, Error)]
#[non_exhaustive]
pub enum StoreError {
    /// The ledger is closed. Nothing was applied.
    #[error("the ledger is closed")]
    Closed,
    /// The store stopped after a storage error, because its memory may no longer match its disk. Restart the
    /// process; acknowledged data is safe.
    #[error("the ledger stopped after a storage error ({certainty}); restart this process")]
    Stopped {
        /// Whether this request may have been applied.
        certainty: Certainty,
        /// The first storage error.
        #[source]
        failure: Arc<StorageFailure>,
    },
    /// The writer has made no progress within its timeout. It may recover.
    #[error("the ledger's writer is stuck ({certainty}); check the disk and retry")]
    Stalled {
        /// Whether this request may have been applied.
        certainty: Certainty,
    },
    /// The database or the service was unreachable, timed out or refused the request; or the request needs a corrupt
    /// row, or an import is unfinished. Other requests may succeed.
    #[error("{} ({certainty})", failure.summary())]
    Unavailable {
        /// Whether this request may have been applied.
        certainty: Certainty,
        /// The last error.
        #[source]
        failure: Arc<StorageFailure>,
    },
    /// The store has reached its row limit. Nothing was applied.
    #[error("the ledger is full: it has reached its limit of {rows_max} rows")]
    Full {
        /// The row limit.
        rows_max: usize,
    },
    /// A value in the request is invalid. Nothing was applied.
    #[error(transparent)]
    Field(#[from] InvalidField),
}

impl StoreError {
    /// Returns whether a retry can succeed, now or after a restart of the process.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Closed | Self::Stopped { .. } | Self::Stalled { .. } => true,
            Self::Unavailable { failure, .. } => !matches!(
                **failure,
                StorageFailure::CorruptRow { .. }
                    | StorageFailure::NoDestination { .. }
                    | StorageFailure::RuntimeEnded
                    | StorageFailure::SchemaUnusable { .. }
                    | StorageFailure::Sealed
                    | StorageFailure::ServiceMismatch { .. }
                    | StorageFailure::ServiceRefused { .. }
                    | StorageFailure::SettingRefused { .. }
                    | StorageFailure::SpendNotVoided { .. }
            ),
            Self::Full { .. } | Self::Field(_) => false,
        }
    }

    /// Returns whether the request may have been applied despite the error.
    #[must_use]
    pub const fn may_have_applied(&self) -> bool {
        match self {
            Self::Stopped { certainty, .. }
            | Self::Stalled { certainty }
            | Self::Unavailable { certainty, .. } => {
                matches!(certainty, Certainty::Unknown)
            }
            Self::Closed | Self::Full { .. } | Self::Field(_) => false,
        }
    }

    /// The failure of one request, which applied nothing.
    pub(crate) fn of_one_request(failure: StorageFailure) -> Self {
        Self::Unavailable {
            certainty: Certainty::NotApplied,
            failure: Arc::new(failure),
        }
    }

    /// The failure, if a client may see it: that of its own request, or a sequence that needs repair.
    pub(crate) fn public_failure(&self) -> Option<&StorageFailure> {
        let Self::Unavailable { failure, .. } = self else {
            return None;
        };
        let is_shown =
            failure.is_of_one_request() || matches!(**failure, StorageFailure::SequenceBehind { .. });
        is_shown.then_some(&**failure)
    }

    /// Returns whether the ledger has stopped permanently, so that the process must restart.
    #[must_use]
    pub const fn must_stop(&self) -> bool {
        matches!(self, Self::Stopped { .. })
    }
}

/// Whether a failed request was applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, derive_more::Display)]
pub enum Certainty {
    /// Nothing was applied.
    #[display("nothing was applied")]
    NotApplied,
    /// It may have been applied.
    #[display("it may have been applied")]
    Unknown,
}

/// A cause that comes from a library or the system.
pub(crate) type Cause = Box<dyn Error + Send + Sync>;

/// The underlying cause of a failed request.
///
/// An embedded store stops at its first storage error. [`StorageFailure::CorruptRow`] and
/// [`StorageFailure::ImportUnfinished`] fail only the affected requests.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum StorageFailure {
    /// The files could not be read, written or made durable.
    #[error("could not {action}")]
    Files {
        /// The operation that failed.
        action: &'static str,
        /// The underlying error.
        source: Cause,
    },
    /// A row is invalid or refers to a missing row. An audit reports it.
    #[error("the stored {record} row {key} is corrupt")]
    CorruptRow {
        /// The kind of row.
        record: &'static str,
        /// Its key, escaped.
        key: String,
        /// The defect.
        source: Cause,
    },
    /// The database was unreachable, timed out or refused a statement.
    #[error("could not {action} in the database")]
    Database {
        /// The operation that failed.
        action: &'static str,
        /// The server's or driver's error.
        source: Cause,
    },
    /// A `player_transaction` has reached its time limit, and its connection was closed.
    #[error("the transaction took longer than {limit:?}; SqlxLedger::transaction_timeout sets this limit")]
    TransactionTimedOut {
        /// The limit.
        limit: std::time::Duration,
    },
    /// The server has ended a transaction whose worker had paused.
    #[error(
        "the transaction was idle for too long; SqlxLedger::transaction_timeout raises this limit, unless the session has a shorter idle_in_transaction_session_timeout"
    )]
    TransactionIdle {
        /// The server's error.
        source: Cause,
    },
    /// A database setting allows acknowledged commits to be lost in a crash.
    #[error("the database runs with {setting} off, so acknowledged claims could be lost; turn it on")]
    UnsafeSetting {
        /// The setting.
        setting: &'static str,
    },
    /// The writer thread terminated unexpectedly.
    #[error("the ledger's writer thread died")]
    WriterDied,
    /// The tasks of a ledger on PostgreSQL have ended. A retry does not help.
    #[error(
        "the Tokio runtime that opened the ledger has shut down, or a task of the ledger has panicked; open the ledger on a runtime that outlives its calls"
    )]
    RuntimeEnded,
    /// A sled ledger's journal or directory is gone, so a restart would lose any new write.
    #[error(
        "the ledger's journal was deleted, moved or replaced, so it accepts no writes; export the ledger before its process ends, and import the export into a new directory"
    )]
    JournalLost,
    /// An import was interrupted. Nothing is served, because claims that are still missing would be granted again.
    #[error(
        "an import into this ledger was not finished: run the same import again, or start over with an empty ledger"
    )]
    ImportUnfinished,
    /// `reward-ledger move` has sealed this sled ledger, which would otherwise pay the new ledger's events again.
    #[error(
        "it only reads; use the PostgreSQL ledger, or repeat `reward-ledger move` if that did not finish"
    )]
    Sealed,
    /// The sequence of claim ids is behind the stored claims, for example after logical replication.
    #[error("{message}")]
    SequenceBehind {
        /// The problem, and the statement that repairs it.
        message: String,
    },
    /// The ledger was loaded from a dump, and starts no payment until its owner says whether it is a restore or a copy.
    #[error("{problem}")]
    LoadedDump {
        /// The problem, and the statements that resolve it.
        problem: String,
    },
    /// The type of player id changed while the request was in flight.
    #[error("the ledger's type of player id has changed; retry")]
    PlayerIdTypeChanged,
    /// The ledger refused to change a setting.
    #[error("{problem}")]
    SettingRefused {
        /// The cause.
        problem: String,
    },
    /// The ledger has no kept balances, wallet function or outbox, so an entry would credit nobody.
    #[error("{problem}")]
    NoDestination {
        /// The calls that choose one.
        problem: String,
    },
    /// The wallet function cannot run, for example because a column is missing. Repair it and retry.
    #[error("{problem}")]
    WalletBroken {
        /// The cause.
        problem: String,
    },
    /// A spend is reversed whole or not at all, and this request could not reverse all of it.
    #[error("{problem}")]
    SpendNotVoided {
        /// The cause, such as the wallet's refusal to take back an item.
        problem: String,
    },
    /// The ledger's schema is missing, too old, not granted to the role, or cannot be installed. A retry does not help.
    #[error("the ledger's schema is not installed, upgraded or granted to this role")]
    SchemaUnusable {
        /// The server's error, or the remedy.
        source: Cause,
    },
    /// The ledger's service was unreachable, failed, or did not reply in time.
    #[error("the request to the ledger's service failed")]
    Service {
        /// The connection's or the service's error.
        source: Cause,
    },
    /// The ledger's service needs a change before it can accept the request, such as another token or a repair.
    #[error("the ledger's service refused the request: {problem}")]
    ServiceRefused {
        /// The service's message.
        problem: String,
    },
    /// The server at the URL is not a ledger's service, or its certificate is not trusted. A retry does not help.
    #[error("cannot use the ledger's service: {problem}")]
    ServiceMismatch {
        /// The cause and the remedy.
        problem: String,
    },
}

impl StorageFailure {
    /// The message of [`StoreError::Unavailable`]. It omits a database's error, because the service sends it to clients.
    fn summary(&self) -> String {
        if let Self::Service { source } = self {
            let first: &dyn Error = &**source;
            let root = std::iter::successors(Some(first), |&cause| cause.source()).last();
            return format!("{self}: {}", root.unwrap_or(first));
        }
        if let Self::NoDestination { .. } = self {
            return "the ledger has no kept balances, wallet function or outbox".to_owned();
        }
        if let Self::Sealed = self {
            return "the ledger was sealed by a move to PostgreSQL".to_owned();
        }
        match matches!(
            self,
            Self::JournalLost
                | Self::RuntimeEnded
                | Self::ServiceRefused { .. }
                | Self::ServiceMismatch { .. }
                | Self::TransactionTimedOut { .. }
                | Self::TransactionIdle { .. }
        ) {
            true => self.to_string(),
            false => "the ledger's database could not complete the request".to_owned(),
        }
    }

    /// Whether it concerns one request and not the storage: the store goes on.
    pub(crate) const fn is_of_one_request(&self) -> bool {
        match self {
            Self::CorruptRow { .. }
            | Self::ImportUnfinished
            | Self::LoadedDump { .. }
            | Self::NoDestination { .. }
            | Self::PlayerIdTypeChanged
            | Self::Sealed
            | Self::SettingRefused { .. }
            | Self::WalletBroken { .. }
            | Self::SpendNotVoided { .. } => true,
            Self::Files { .. }
            | Self::Database { .. }
            | Self::TransactionIdle { .. }
            | Self::TransactionTimedOut { .. }
            | Self::UnsafeSetting { .. }
            | Self::WriterDied
            | Self::RuntimeEnded
            | Self::JournalLost
            | Self::Service { .. }
            | Self::ServiceMismatch { .. }
            | Self::ServiceRefused { .. }
            | Self::SequenceBehind { .. }
            | Self::SchemaUnusable { .. } => false,
        }
    }
}
