//! Statements on an sqlx connection, and the meaning of their errors.

use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;
use sqlx::postgres::{PgDatabaseError, PgSeverity};
use sqlx::{AssertSqlSafe, FromRow as _, PgConnection, Postgres};

use crate::error::{Cause, Certainty, StorageFailure, StoreError};
use crate::reward_error::RewardError;
use crate::rewards::backend::Call;
use crate::store::documents::{CallName, Fields};
use crate::store::sql_calls::{self, GRANT_MANY, GrantRequest, Reply, decode, failure};
use crate::types::RewardResult;

const LEDGER_CALL: &str = "ledger_call($1::text::jsonb)";
/// The SQLSTATEs of a missing schema, privilege and function.
const SCHEMA_STATES: [&str; 3] = ["3F000", "42501", "42883"];
/// The classes of SQLSTATE for the state of a transaction, a rollback, resources, locks, an operator and the system.
const SERVER_CLASSES: [&str; 7] = ["25", "40", "53", "55", "57", "58", "XX"];
/// The SQLSTATE with which the installer refuses a database that needs an operator.
const INSTALLER_STATE: &str = "55000";
/// The SQLSTATE with which the server ends, and rolls back, an idle transaction.
const IDLE_STATE: &str = "25P03";
/// The problem of a call that the server chose as the victim of a deadlock.
pub(super) const DEADLOCK: &str =
    "a deadlock (SQLSTATE 40P01) ended the call; nothing was stored, so roll back and repeat the transaction";

#[derive(Clone, Copy)]
pub(super) enum Access {
    Read,
    Write,
}

pub(super) type Arguments<'a> = &'a [Option<&'a str>];

/// The pool's connection, or a transaction.
pub(super) trait Driver: Send {
    /// Returns the rows of a function, as JSON.
    fn call<'a>(
        &'a mut self,
        access: Access,
        function: &'a str,
        arguments: Arguments<'a>,
    ) -> Call<'a, Vec<String>>;
}

/// The arguments of a function.
#[derive(Clone, Copy)]
pub(super) enum Input<'a> {
    /// The parameters of a prepared statement.
    Bound(Arguments<'a>),
    /// The call has only constants, so one message can also set this statement timeout.
    Constant(Duration),
}

/// A call of a function that commits by itself.
pub(super) struct Statement<'a> {
    pub(super) access: Access,
    pub(super) schema: Arc<str>,
    pub(super) function: &'a str,
    pub(super) input: Input<'a>,
    /// The function runs only if all of these are true.
    pub(super) conditions: Vec<String>,
}

/// The rows of a [`Statement`] if its function ran, and its commit id if the commit waits for a standby.
pub(super) type Fetched = (Option<Vec<String>>, Option<String>);

impl Statement<'_> {
    /// The server evaluates the commit id after the function.
    pub(super) async fn fetch(&self, connection: &mut PgConnection) -> sqlx::Result<Fetched> {
        let schema = sql_calls::quoted(&self.schema);
        let call = sql_calls::statement(&schema, self.function);
        let commit_id = match self.access {
            Access::Read => "NULL::text".to_owned(),
            Access::Write => format!("{schema}.ledger_commit_id()"),
        };
        let conditions = self.conditions.iter();
        let condition = conditions.fold("true".to_owned(), |all, next| all + " AND " + next);
        let statement = format!(
            "SELECT texts, ({commit_id}) FROM (SELECT CASE WHEN {condition} THEN ARRAY({call}) END AS texts OFFSET 0) called"
        );
        let row = match self.input {
            Input::Bound(arguments) => {
                let mut query = sqlx::query::<Postgres>(AssertSqlSafe(statement));
                for argument in arguments {
                    query = query.bind(*argument);
                }
                query.fetch_one(connection).await?
            }
            Input::Constant(timeout) => {
                let timeout = timeout.as_millis();
                let message = format!("SET LOCAL statement_timeout = {timeout}; {statement}");
                sqlx::raw_sql(AssertSqlSafe(message))
                    .fetch_one(connection)
                    .await?
            }
        };
        Fetched::from_row(&row)
    }
}

/// An SQL expression for this text, which does not depend on the session's rules for quoting.
pub(super) fn text_constant(text: &str) -> String {
    format!("convert_from(decode('{}', 'hex'), 'UTF8')", hex::encode(text))
}

/// Calls a function in a transaction.
pub(super) async fn fetch(
    connection: &mut PgConnection,
    schema: &str,
    function: &str,
    arguments: Arguments<'_>,
) -> sqlx::Result<Vec<String>> {
    let statement = sql_calls::statement(&sql_calls::quoted(schema), function);
    let mut query = sqlx::query_scalar::<Postgres, String>(AssertSqlSafe(statement));
    for argument in arguments {
        query = query.bind(*argument);
    }
    query.fetch_all(connection).await
}

/// Tries a grant or a spend once, with the short waits of `ledger_grant_many`.
pub(super) async fn send_grant(
    driver: &mut dyn Driver,
    request: &GrantRequest,
    blocked: Duration,
) -> Result<RewardResult, RewardError> {
    let rows = driver
        .call(Access::Write, GRANT_MANY, &[Some(&request.alone(blocked))])
        .await?;
    request.result(rows.first())
}

/// Tries a refund or a read once. A refund waits up to `wait` for a lock.
pub(super) async fn send_call<T: DeserializeOwned>(
    driver: &mut dyn Driver,
    name: CallName,
    mut fields: Fields,
    wait: Duration,
) -> Result<T, RewardError> {
    fields.push(("wait", format!("{} ms", wait.as_millis())));
    let access = if name.writes() {
        Access::Write
    } else {
        Access::Read
    };
    let request = sql_calls::request(name, &fields);
    let rows = driver.call(access, LEDGER_CALL, &[Some(&request)]).await?;
    match decode(rows.first())? {
        Reply::Done(result) => Ok(result),
        Reply::Refused(refusal) => Err(refusal.into()),
    }
}

pub(super) fn not_applied(error: sqlx::Error) -> RewardError {
    let certainty = Certainty::NotApplied;
    if has_state(&error, &SCHEMA_STATES) {
        schema_unusable(certainty, error)
    } else if has_state(&error, &[IDLE_STATE]) {
        let failure = Arc::new(StorageFailure::TransactionIdle { source: error.into() });
        RewardError::Store(StoreError::Unavailable { certainty, failure })
    } else {
        failure(certainty, error)
    }
}

pub(super) fn not_installed(error: sqlx::Error) -> RewardError {
    if has_state(&error, &[INSTALLER_STATE]) {
        schema_unusable(Certainty::NotApplied, error)
    } else {
        not_applied(error)
    }
}

pub(super) fn not_kept(error: sqlx::Error) -> RewardError {
    match error.as_database_error() {
        Some(raised) if raised.constraint() == Some("settings") => RewardError::NoBalances {
            problem: raised.message().to_owned(),
        },
        Some(_) | None => classify(error),
    }
}

pub(super) fn has_state(error: &sqlx::Error, states: &[&str]) -> bool {
    let state = error.as_database_error().and_then(|error| error.code());
    state.is_some_and(|state| states.contains(&&*state))
}

pub(super) fn schema_unusable(certainty: Certainty, cause: impl Into<Cause>) -> RewardError {
    let failure = Arc::new(StorageFailure::SchemaUnusable { source: cause.into() });
    RewardError::Store(StoreError::Unavailable { certainty, failure })
}

/// The server's error, if it failed only the statement. The server or a pooler can also end the session, even after a commit.
pub(super) fn raised(error: &sqlx::Error) -> Option<&PgDatabaseError> {
    let raised = error.as_database_error()?.try_downcast_ref::<PgDatabaseError>();
    raised.filter(|it| it.severity() == PgSeverity::Error && !it.code().starts_with("08"))
}

/// Any error that is not the server's own comes from a deferred constraint or trigger, which a retry would meet again.
pub(super) fn not_committed(error: sqlx::Error) -> RewardError {
    let is_final = |it: &&PgDatabaseError| !SERVER_CLASSES.iter().any(|class| it.code().starts_with(class));
    match raised(&error).filter(is_final) {
        Some(refusal) => RewardError::Rejected {
            problem: format!(
                "the commit was refused: {} (SQLSTATE {})",
                refusal.message(),
                refusal.code()
            ),
        },
        None => classify(error),
    }
}

pub(super) fn classify(error: sqlx::Error) -> RewardError {
    if has_state(&error, &[IDLE_STATE]) {
        return not_applied(error);
    }
    let Some(raised) = raised(&error) else {
        return failure(Certainty::Unknown, error);
    };
    let refusal = match raised.code() {
        "55P03" => Some(sql_calls::blocked_error()),
        "40P01" => Some(RewardError::Blocked {
            problem: DEADLOCK.to_owned(),
        }),
        code => sql_calls::refusal(code, raised.constraint(), raised.message()),
    };
    refusal.unwrap_or_else(|| not_applied(error))
}
