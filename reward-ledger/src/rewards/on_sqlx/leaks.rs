//! Finds a *leak*: a connection that has returned to the pool inside a transaction, as after a raw `BEGIN`.
//!
//! A statement on it would report a success that a rollback can undo, and a `COMMIT` would store another caller's work. sqlx
//! does not show a connection's status, and asking costs a round trip. So each statement runs its function only under
//! [`began_its_transaction`], and [`is_leaked`] is asked only if that condition was false or the statement failed.
//! The message that begins a transaction has the same condition, and fails without it.
//!
//! A leaked connection is closed. A rollback would also undo what the pool's hooks have just set for the caller, such as
//! its tenant.

use sqlx::{Connection as _, Executor as _, PgConnection, Row as _};

use super::statements::{Input, has_state, not_applied};
use crate::error::Certainty;
use crate::reward_error::RewardError;
use crate::store::sql_calls::failure;

const IN_FAILED_TRANSACTION: &str = "25P02";
/// Divides by zero, unless its own message has begun the transaction.
pub(super) const REFUSE_LEAK: &str =
    "SELECT 1 / (pg_catalog.now() = pg_catalog.statement_timestamp())::integer";
/// The SQLSTATEs of that, of a leak that has failed, and of one whose isolation level cannot change.
const BEGIN_STATES: [&str; 3] = ["22012", IN_FAILED_TRANSACTION, "25001"];

/// An SQL condition that is false if an earlier message began the transaction. The timestamp of a transaction, a
/// statement or a portal is the arrival of the message that starts it.
///
/// It is also false behind a pooler that has just prepared the statement, because its `Parse` then begins the transaction.
pub(super) const fn began_its_transaction(input: Input<'_>) -> &'static str {
    match input {
        // The unnamed portal is from `Bind`, whereas the statement's timestamp is that of `Execute`.
        Input::Bound(_) => {
            "pg_catalog.now() = (SELECT creation_time FROM pg_catalog.pg_cursor() WHERE name = '')"
        }
        Input::Constant(_) => "pg_catalog.now() = pg_catalog.statement_timestamp()",
    }
}

/// `begin_with` fails unless the server reports an open transaction after its statement.
pub(super) async fn is_leaked(connection: &mut PgConnection) -> Result<bool, RewardError> {
    match connection.begin_with("SELECT").await {
        Err(sqlx::Error::BeginFailed) => return Ok(false),
        Ok(_) | Err(sqlx::Error::InvalidSavePointStatement) => {}
        Err(error) if has_state(&error, &[IN_FAILED_TRANSACTION]) => {}
        Err(error) => return Err(failure(Certainty::NotApplied, error)),
    }
    warn();
    Ok(true)
}

/// The result of a `BEGIN` with [`REFUSE_LEAK`]. `None` means that the connection is leaked, and must be closed.
pub(super) fn unless_leaked<T>(begun: sqlx::Result<T>) -> Result<Option<T>, RewardError> {
    match begun {
        Err(error)
            if matches!(error, sqlx::Error::InvalidSavePointStatement)
                || has_state(&error, &BEGIN_STATES) =>
        {
            warn();
            Ok(None)
        }
        begun => begun.map(Some).map_err(not_applied),
    }
}

fn warn() {
    tracing::warn!(
        "a connection of the pool was inside a transaction, so the ledger closes it, which rolls that transaction back; \
         look for a BEGIN without its COMMIT or ROLLBACK"
    );
}

/// Unlike [`is_leaked`], this leaves an open transaction as it is.
pub(super) async fn is_in_transaction(connection: &mut PgConnection) -> Result<bool, RewardError> {
    let row = connection.fetch_one("SELECT pg_catalog.now() <> pg_catalog.statement_timestamp()");
    let is_open = row.await.and_then(|row| row.try_get(0));
    is_open.map_err(|error| failure(Certainty::NotApplied, error))
}

pub(super) fn only_leaks() -> RewardError {
    let cause = "every connection of the pool was inside a transaction; use Rewards::join, or \
         SqlxLedger::allow_open_transactions if the pool begins them on purpose";
    failure(Certainty::NotApplied, cause)
}
