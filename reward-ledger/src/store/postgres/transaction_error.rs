//! The errors of one attempt at a transaction, classified by whether to retry.

use std::error::Error;

use tokio_postgres::error::{Severity, SqlState};

use crate::error::{Cause, StorageFailure};
use crate::store::corrupt;

/// Why one attempt at a transaction failed.
#[derive(Debug)]
pub(super) enum TransactionError {
    /// Another session was faster, or both waited for each other. Nothing was applied; try again at once.
    Overtaken(StorageFailure),
    /// The connection or the server is gone; try again over a new connection.
    Lost(StorageFailure),
    /// Trying again does not help. Nothing was applied.
    Refused(StorageFailure),
}

impl From<StorageFailure> for TransactionError {
    fn from(failure: StorageFailure) -> Self {
        Self::Refused(failure)
    }
}

impl TransactionError {
    /// Sorts an error of any statement but a commit.
    pub(super) fn of(action: &'static str, error: tokio_postgres::Error) -> Self {
        let code = error.code().cloned();
        let raised = error.as_db_error();
        if let Some(failure) =
            raised.and_then(|it| raised_failure(action, it.code().code(), it.constraint(), it.message()))
        {
            return failure.into();
        }
        if code == Some(SqlState::DATA_CORRUPTED) {
            return corrupt("ledger", "of this request", error).into();
        }
        let failure = failed(action, error);
        match code {
            None => Self::Lost(failure),
            Some(code) if is_conflict(&code) => Self::Overtaken(failure),
            Some(code) if is_outage(&code) => Self::Lost(failure),
            Some(_) => Self::Refused(failure),
        }
    }

    /// Sorts an error of a commit: it was certainly not made only where the server says so.
    pub(super) fn of_commit(error: tokio_postgres::Error) -> Self {
        let not_made = error
            .code()
            .is_some_and(|code| is_conflict(code) || matches!(code.code().get(..2), Some("23" | "25")));
        let failure = failed("commit", error);
        match not_made {
            true => Self::Overtaken(failure),
            false => Self::Lost(failure),
        }
    }

    /// The server took too long.
    pub(super) fn timed_out(action: &'static str) -> Self {
        Self::Lost(failed(action, "the server did not respond in time"))
    }

    pub(super) const fn failure(&self) -> &StorageFailure {
        let (Self::Overtaken(failure) | Self::Lost(failure) | Self::Refused(failure)) = self;
        failure
    }

    pub(super) fn into_failure(self) -> StorageFailure {
        let (Self::Overtaken(failure) | Self::Lost(failure) | Self::Refused(failure)) = self;
        failure
    }
}

/// The failure that an error of the ledger's own functions stands for.
pub(super) fn raised_failure(
    action: &str,
    code: &str,
    constraint: Option<&str>,
    message: &str,
) -> Option<StorageFailure> {
    let problem = message.to_owned();
    Some(match (code, constraint) {
        ("55000", Some("import")) => StorageFailure::ImportUnfinished,
        ("55000", Some("fsync")) => StorageFailure::UnsafeSetting { setting: "fsync" },
        ("55000", Some("synchronous_commit")) => StorageFailure::UnsafeSetting {
            setting: "synchronous_commit",
        },
        ("55000", Some("sequence")) => StorageFailure::SequenceBehind { message: problem },
        ("55000", Some("loaded_dump")) => StorageFailure::LoadedDump { problem },
        ("23514", Some("player_id")) => StorageFailure::PlayerIdTypeChanged,
        ("55000" | "42501", Some("settings")) => StorageFailure::SettingRefused { problem },
        ("55000", Some("destination")) => StorageFailure::NoDestination { problem },
        ("55000", Some("wallet_function" | "balances")) => StorageFailure::WalletBroken { problem },
        ("FN003" | "FN008" | "FN010", _) | ("55000", Some("spends"))
            if action == super::outbox::CREDIT_WALLET =>
        {
            StorageFailure::SpendNotVoided { problem }
        }
        _ => return None,
    })
}

pub(super) fn failed(action: &'static str, error: impl Into<Cause>) -> StorageFailure {
    StorageFailure::Database {
        action,
        source: error.into(),
    }
}

/// An error and its causes, on one line.
pub(super) fn describe(error: &(impl Error + ?Sized)) -> String {
    lease_core::error_chain(error).replace('\n', " ")
}

/// The server's error code, if the failure has one.
pub(super) fn sql_state(failure: &StorageFailure) -> Option<&SqlState> {
    failure.source()?.downcast_ref::<tokio_postgres::Error>()?.code()
}

pub(super) fn is_lock_timeout(error: &TransactionError) -> bool {
    sql_state(error.failure()) == Some(&SqlState::LOCK_NOT_AVAILABLE)
}

/// Whether the server canceled the statement, as it does at `statement_timeout`.
pub(super) fn is_canceled(failure: &StorageFailure) -> bool {
    sql_state(failure) == Some(&SqlState::QUERY_CANCELED)
}

/// Whether only the statement has failed. A cancellation or a lack of resources (classes 57 and 53) can come from one request.
pub(super) fn leaves_session_usable(error: &TransactionError) -> bool {
    let TransactionError::Lost(failure) = error else {
        return true;
    };
    let error = failure
        .source()
        .and_then(|source| source.downcast_ref::<tokio_postgres::Error>());
    error
        .and_then(tokio_postgres::Error::as_db_error)
        .is_some_and(|error| {
            error.parsed_severity() == Some(Severity::Error)
                && matches!(error.code().code().get(..2), Some("53" | "57"))
        })
}

/// The server's message, if the wallet function rejected an entry.
pub(super) fn wallet_rejection(failure: &StorageFailure) -> Option<&str> {
    let error = failure
        .source()?
        .downcast_ref::<tokio_postgres::Error>()?
        .as_db_error()?;
    (error.code().code() == "FN008").then(|| error.message())
}

/// Whether one request's data is at fault rather than the database: a corrupt row, a value that the server cannot store
/// (classes 22 and 54), or one that a user's constraint or trigger refuses (classes 23 and P0).
pub(super) fn is_of_one_request(failure: &StorageFailure) -> bool {
    failure.is_of_one_request()
        || wallet_rejection(failure).is_some()
        || (matches!(
            failure,
            StorageFailure::Database {
                action: super::outbox::PRUNE,
                ..
            }
        ) && sql_state(failure) == Some(&SqlState::INSUFFICIENT_PRIVILEGE))
        || sql_state(failure)
            .filter(|code| **code != SqlState::SEQUENCE_GENERATOR_LIMIT_EXCEEDED && !is_conflict(code))
            .is_some_and(|code| matches!(code.code().get(..2), Some("22" | "23" | "54" | "P0")))
}

/// Two sessions in each other's way; a row of the same key is one, too: it is read at the next try.
fn is_conflict(code: &SqlState) -> bool {
    [
        SqlState::T_R_SERIALIZATION_FAILURE,
        SqlState::T_R_DEADLOCK_DETECTED,
        SqlState::UNIQUE_VIOLATION,
        SqlState::LOCK_NOT_AVAILABLE,
    ]
    .contains(code)
}

/// The server goes down, comes up, or has no room for now: classes 08, 53 and 57. Or it has become a standby: a new
/// connection finds the one that takes writes.
fn is_outage(code: &SqlState) -> bool {
    *code == SqlState::READ_ONLY_SQL_TRANSACTION || matches!(code.code().get(..2), Some("08" | "53" | "57"))
}
