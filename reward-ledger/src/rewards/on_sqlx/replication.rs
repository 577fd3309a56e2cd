//! Confirms that a commit has reached the synchronous standby.
//!
//! If the wait for the standby is canceled, PostgreSQL reports a success and adds a warning, which sqlx only logs. So each
//! write also selects `ledger_commit_id`, and `ledger_confirm` checks that after the commit.

use std::sync::atomic::{AtomicBool, Ordering};

use sqlx::{AssertSqlSafe, PgConnection, Postgres};

use super::statements::fetch;
use crate::error::Certainty;
use crate::reward_error::RewardError;
use crate::store::sql_calls::{self, Arguments, failure};

/// Returns a row if schema `$1` has the functions. An application can upgrade this library before its schema.
const HAS_FUNCTIONS: &str = "SELECT FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace \
     WHERE proname = 'ledger_commit_id' AND nspname = $1::text";

/// What the clones of one ledger know about their server's replication.
#[derive(Debug, Default)]
pub(super) struct Replication {
    has_functions: AtomicBool,
    /// Whether a write has ever returned a commit id.
    has_standby: AtomicBool,
    has_warned_of_privilege: AtomicBool,
}

impl Replication {
    /// Calls a function that writes. Returns its rows, and the commit id if the commit waits for a standby.
    pub(super) async fn write(
        &self,
        connection: &mut PgConnection,
        schema: &str,
        function: &str,
        arguments: Arguments<'_>,
    ) -> sqlx::Result<(Vec<String>, Option<String>)> {
        if !self.inspect(connection, schema).await? {
            return Ok((fetch(connection, schema, function, arguments).await?, None));
        }
        let schema = sql_calls::quoted(schema);
        let statement = format!(
            "SELECT to_json(result)::text, {schema}.ledger_commit_id() FROM {schema}.{function} result"
        );
        let mut query = sqlx::query_as::<Postgres, (String, Option<String>)>(AssertSqlSafe(statement));
        for argument in arguments {
            query = query.bind(*argument);
        }
        let (rows, mut ids): (Vec<_>, Vec<_>) = query.fetch_all(connection).await?.into_iter().unzip();
        let commit_id = ids.pop().flatten();
        self.has_standby.fetch_or(commit_id.is_some(), Ordering::SeqCst);
        Ok((rows, commit_id))
    }

    /// Whether a transaction with one of this ledger's writes may wait for a standby.
    pub(super) fn has_standby(&self) -> bool {
        self.has_standby.load(Ordering::SeqCst)
    }

    /// Any failure leaves the outcome unknown, because the transaction has committed on the primary.
    pub(super) async fn confirm(
        &self,
        connection: &mut PgConnection,
        schema: &str,
        commit_id: &str,
    ) -> Result<(), RewardError> {
        let statement = format!("SELECT {}.ledger_confirm($1)", sql_calls::quoted(schema));
        let query = sqlx::query_scalar::<Postgres, Option<String>>(AssertSqlSafe(statement));
        let warning = query.bind(commit_id).fetch_one(connection).await;
        if let Some(warning) = warning.map_err(|error| failure(Certainty::Unknown, error))?
            && !self.has_warned_of_privilege.swap(true, Ordering::SeqCst)
        {
            tracing::warn!("{warning}");
        }
        Ok(())
    }

    /// Returns whether the schema can confirm commits. The first time that it can, logs the server's unsafe settings.
    async fn inspect(&self, connection: &mut PgConnection, schema: &str) -> sqlx::Result<bool> {
        if self.has_functions.load(Ordering::SeqCst) {
            return Ok(true);
        }
        let found = sqlx::query::<Postgres>(HAS_FUNCTIONS).bind(schema);
        if found.fetch_optional(&mut *connection).await?.is_none() {
            return Ok(false);
        }
        let statement = format!(
            "SELECT {}.ledger_replication_warnings()",
            sql_calls::quoted(schema)
        );
        let query = sqlx::query_scalar::<Postgres, String>(AssertSqlSafe(statement));
        let warnings = query.fetch_all(connection).await?;
        if !self.has_functions.swap(true, Ordering::SeqCst) {
            for warning in warnings {
                tracing::warn!("{warning}");
            }
        }
        Ok(true)
    }
}

/// The id of an open transaction, if its commit will wait for a standby.
pub(super) async fn commit_id(connection: &mut PgConnection, schema: &str) -> sqlx::Result<Option<String>> {
    let statement = format!("SELECT {}.ledger_commit_id()", sql_calls::quoted(schema));
    let query = sqlx::query_scalar::<Postgres, Option<String>>(AssertSqlSafe(statement));
    query.fetch_one(connection).await
}
