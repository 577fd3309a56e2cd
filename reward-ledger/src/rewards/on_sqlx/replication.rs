//! Confirms that a commit has reached the synchronous standby.
//!
//! If the wait for the standby is canceled, PostgreSQL reports a success and adds a warning, which sqlx only logs. So each
//! write also selects its commit id, and `ledger_confirm` checks that after the commit.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{LazyLock, Mutex};
use std::time::Duration;

use sqlx::{AssertSqlSafe, FromRow as _, PgConnection, Postgres};

use crate::error::Certainty;
use crate::mutex::lock;
use crate::reward_error::RewardError;
use crate::store::sql_calls::{self, Arguments, failure};

const FUNCTIONS: &str = include_str!("../../../sql/functions/replication.sql");
/// The body of `ledger_commit_id`, which is that file's first function. It stands in for the function in an older
/// schema, because an application can upgrade this library first.
static COMMIT_ID: LazyLock<&str> = LazyLock::new(|| FUNCTIONS.split("$$").nth(1).unwrap_or_default());
/// Returns a row if schema `$1` has that file's functions.
const HAS_FUNCTIONS: &str = "SELECT FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace \
     WHERE proname = 'ledger_replication_warnings' AND nspname = $1::text";
const UNDEFINED_FUNCTION: &str = "42883";
const OLD_SCHEMA: &str = "the ledger cannot confirm that a commit has reached the standby, so a canceled wait can lose a \
     reward in a failover; upgrade its schema";

/// The arguments of a function that writes.
#[derive(Clone, Copy)]
pub(super) enum Input<'a> {
    /// The parameters of a prepared statement.
    Bound(Arguments<'a>),
    /// The call has only constants, so one message can also set this statement timeout.
    Constant(Duration),
}

/// What the clones of one ledger know about their server's replication.
#[derive(Debug, Default)]
pub(super) struct Replication {
    /// For each schema that was written to, whether it had the functions. Transactions can use a schema for each tenant.
    schemas: Mutex<HashMap<String, bool>>,
    has_written_without_standby: AtomicBool,
    has_written_with_standby: AtomicBool,
    has_warned: AtomicBool,
}

impl Replication {
    /// Calls a function that writes. Returns its rows, and the commit id if the commit waits for a standby.
    pub(super) async fn write(
        &self,
        connection: &mut PgConnection,
        schema: &str,
        function: &str,
        input: Input<'_>,
    ) -> sqlx::Result<(Vec<String>, Option<String>)> {
        let has_functions = self.inspect(connection, schema).await?;
        let schema = sql_calls::quoted(schema);
        let commit_id = match has_functions {
            true => &format!("{schema}.ledger_commit_id()"),
            false => *COMMIT_ID,
        };
        let statement =
            format!("SELECT to_json(result)::text, ({commit_id}) FROM {schema}.{function} result");
        let rows = match input {
            Input::Bound(arguments) => {
                let mut query = sqlx::query::<Postgres>(AssertSqlSafe(statement));
                for argument in arguments {
                    query = query.bind(*argument);
                }
                query.fetch_all(connection).await?
            }
            Input::Constant(timeout) => {
                let message = format!(
                    "SET LOCAL statement_timeout = {}; {statement}",
                    timeout.as_millis()
                );
                sqlx::raw_sql(AssertSqlSafe(message))
                    .fetch_all(connection)
                    .await?
            }
        };
        let rows = rows.iter().map(<(String, Option<String>)>::from_row);
        let (rows, mut ids) = rows.collect::<sqlx::Result<(Vec<_>, Vec<_>)>>()?;
        let commit_id = ids.pop().flatten();
        match commit_id {
            Some(_) => self.has_written_with_standby.store(true, Ordering::SeqCst),
            None => self.has_written_without_standby.store(true, Ordering::SeqCst),
        }
        Ok((rows, commit_id))
    }

    /// The id of an open transaction, if its commit will wait for a standby. It sends nothing if this ledger has written,
    /// and none of its writes has met a standby.
    pub(super) async fn commit_id(&self, connection: &mut PgConnection) -> sqlx::Result<Option<String>> {
        if self.has_written_without_standby.load(Ordering::SeqCst)
            && !self.has_written_with_standby.load(Ordering::SeqCst)
        {
            return Ok(None);
        }
        let query = sqlx::query_scalar::<Postgres, Option<String>>(*COMMIT_ID);
        query.fetch_one(connection).await
    }

    /// A failure leaves the outcome unknown, because the transaction has committed on the primary.
    pub(super) async fn confirm(
        &self,
        connection: &mut PgConnection,
        schema: &str,
        commit_id: &str,
    ) -> Result<(), RewardError> {
        let statement = format!("SELECT {}.ledger_confirm($1)", sql_calls::quoted(schema));
        let query = sqlx::query_scalar::<Postgres, Option<String>>(AssertSqlSafe(statement));
        let warning = match query.bind(commit_id).fetch_one(connection).await {
            Ok(warning) => warning,
            Err(error) if super::statements::has_state(&error, &[UNDEFINED_FUNCTION]) => {
                Some(OLD_SCHEMA.to_owned())
            }
            Err(error) => return Err(failure(Certainty::Unknown, error)),
        };
        if let Some(warning) = warning
            && !self.has_warned.swap(true, Ordering::SeqCst)
        {
            tracing::warn!("{warning}");
        }
        Ok(())
    }

    /// Returns whether a schema has the functions. The first schema that is seen also reports the server's unsafe settings.
    async fn inspect(&self, connection: &mut PgConnection, schema: &str) -> sqlx::Result<bool> {
        if let Some(has_functions) = lock(&self.schemas).get(schema) {
            return Ok(*has_functions);
        }
        let found = sqlx::query::<Postgres>(HAS_FUNCTIONS).bind(schema);
        let has_functions = found.fetch_optional(&mut *connection).await?.is_some();
        let mut warnings = Vec::new();
        if has_functions {
            let statement = format!(
                "SELECT {}.ledger_replication_warnings()",
                sql_calls::quoted(schema)
            );
            let query = sqlx::query_scalar::<Postgres, String>(AssertSqlSafe(statement));
            warnings = query.fetch_all(connection).await?;
        }
        let mut schemas = lock(&self.schemas);
        if schemas.is_empty() {
            for warning in warnings {
                tracing::warn!("{warning}");
            }
        }
        schemas.insert(schema.to_owned(), has_functions);
        Ok(has_functions)
    }
}
