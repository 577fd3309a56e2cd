//! Confirms that a commit has reached the synchronous standby.
//!
//! If the wait for the standby is canceled, PostgreSQL reports a success and adds a warning, which sqlx only logs. So each
//! write also selects its commit id, and `ledger_confirm` checks that after the commit.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};

use serde::Deserialize;
use sqlx::{AssertSqlSafe, PgConnection, Postgres};

use crate::error::Certainty;
use crate::reward_error::RewardError;
use crate::store::sql_calls::{failure, quoted};

const FUNCTIONS: &str = include_str!("../../../sql/functions/locks/replication.sql");
/// The columns of [`BeforeCommit`]. They have the body of `ledger_commit_id`, which is that file's first function. A commit
/// then needs no search for its schema, unless it waits for a standby.
pub(super) static BEFORE_COMMIT: LazyLock<String> = LazyLock::new(|| {
    let body = FUNCTIONS.split("$$").nth(1).unwrap_or_default();
    format!("({body}) AS commit_id, pg_catalog.current_setting('role') AS role")
});

/// What the clones of one ledger have logged about their server's replication.
#[derive(Debug, Default)]
pub(super) struct Replication {
    has_warned: AtomicBool,
}

impl Replication {
    /// A failure leaves the outcome unknown, because the transaction has committed on the primary.
    pub(super) async fn confirm(
        &self,
        connection: &mut PgConnection,
        schema: &str,
        commit_id: &str,
    ) -> Result<(), RewardError> {
        let statement = format!("SELECT {}.ledger_confirm($1)", quoted(schema));
        let query = sqlx::query_scalar::<Postgres, Option<String>>(AssertSqlSafe(statement));
        let warning = query.bind(commit_id).fetch_one(connection).await;
        if let Some(warning) = warning.map_err(|error| failure(Certainty::Unknown, error))?
            && !self.has_warned.swap(true, Ordering::SeqCst)
        {
            tracing::warn!("{warning}");
        }
        Ok(())
    }
}

/// The settings of the server with which a failover can lose a commit.
pub(super) async fn warnings(connection: &mut PgConnection, schema: &str) -> sqlx::Result<Vec<String>> {
    let statement = format!("SELECT {}.ledger_replication_warnings()", quoted(schema));
    let query = sqlx::query_scalar::<Postgres, String>(AssertSqlSafe(statement));
    query.fetch_all(connection).await
}

/// What the confirmation of a transaction needs from before its commit.
#[derive(Deserialize)]
pub(super) struct BeforeCommit {
    /// `None` unless the commit will wait for a standby.
    pub(super) commit_id: Option<String>,
    pub(super) role: String,
}

impl BeforeCommit {
    /// This fails in an aborted transaction.
    pub(super) async fn read(connection: &mut PgConnection) -> sqlx::Result<Self> {
        let query = sqlx::query_as::<Postgres, _>(AssertSqlSafe(format!("SELECT {}", *BEFORE_COMMIT)));
        let (commit_id, role) = query.fetch_one(connection).await?;
        Ok(Self { commit_id, role })
    }
}
