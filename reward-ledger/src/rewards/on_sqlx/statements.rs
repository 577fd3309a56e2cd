//! Statements on an sqlx connection, and the meaning of their errors.

use std::sync::Arc;
use std::time::Duration;

use sqlx::postgres::{PgDatabaseError, PgSeverity};
use sqlx::{AssertSqlSafe, PgConnection, Postgres};

use crate::error::{Cause, Certainty, StorageFailure, StoreError};
use crate::reward_error::RewardError;
use crate::store::sql_calls::{
    self, Arguments, DEFAULT_SCHEMA, Driver, FIND_LEDGER, GRANT_MANY, GrantRequest, failure,
};
use crate::types::RewardResult;

/// The SQLSTATEs of a missing schema, privilege and function.
const SCHEMA_STATES: [&str; 3] = ["3F000", "42501", "42883"];
/// The SQLSTATE with which the installer refuses a database that needs an operator.
const INSTALLER_STATE: &str = "55000";
/// The problem of a call that the server chose as the victim of a deadlock.
pub(super) const DEADLOCK: &str =
    "a deadlock (SQLSTATE 40P01) ended the call; nothing was stored, so roll back and repeat the transaction";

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
    driver: &mut dyn Driver<RewardError>,
    request: &GrantRequest,
    blocked: Duration,
) -> Result<RewardResult, RewardError> {
    let rows = driver.write(GRANT_MANY, &[Some(&request.alone(blocked))]).await?;
    request.result(rows.first())
}

/// Returns the ledger's schema, and a warning if it may be the wrong one.
pub(super) async fn find_schema(
    connection: &mut PgConnection,
) -> Result<(String, Option<String>), RewardError> {
    let statement = format!("SELECT schema, warning FROM ({FIND_LEDGER}) found WHERE installed");
    let query = sqlx::query_as::<Postgres, (String, Option<String>)>(AssertSqlSafe(statement));
    let found = query
        .bind("")
        .bind(DEFAULT_SCHEMA)
        .fetch_optional(connection)
        .await;
    let missing =
        "found no ledger; call SqlxLedger::install_schema, or name its schema with SqlxLedger::in_schema";
    found
        .map_err(not_applied)?
        .ok_or_else(|| schema_unusable(Certainty::NotApplied, missing))
}

pub(super) fn not_applied(error: sqlx::Error) -> RewardError {
    failed(Certainty::NotApplied, error)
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
        Some(_) | None => classify(error, Certainty::NotApplied),
    }
}

fn failed(certainty: Certainty, error: sqlx::Error) -> RewardError {
    if has_state(&error, &SCHEMA_STATES) {
        schema_unusable(certainty, error)
    } else {
        failure(certainty, error)
    }
}

pub(super) fn has_state(error: &sqlx::Error, states: &[&str]) -> bool {
    let state = error.as_database_error().and_then(|error| error.code());
    state.is_some_and(|state| states.contains(&&*state))
}

fn schema_unusable(certainty: Certainty, cause: impl Into<Cause>) -> RewardError {
    let failure = Arc::new(StorageFailure::SchemaUnusable { source: cause.into() });
    RewardError::Store(StoreError::Unavailable { certainty, failure })
}

/// `earlier` says whether the call's earlier statements may have committed.
pub(super) fn classify(error: sqlx::Error, earlier: Certainty) -> RewardError {
    let raised = error
        .as_database_error()
        .and_then(|error| error.try_downcast_ref::<PgDatabaseError>());
    // The server or a pooler can end the session after the commit.
    let raised = raised.filter(|it| it.severity() == PgSeverity::Error && !it.code().starts_with("08"));
    let Some(raised) = raised else {
        return failure(Certainty::Unknown, error);
    };
    let refusal = match raised.code() {
        "55P03" => Some(sql_calls::blocked_error()),
        "40P01" => Some(RewardError::Blocked {
            problem: DEADLOCK.to_owned(),
        }),
        code => sql_calls::refusal(code, raised.constraint(), raised.message()),
    };
    refusal.unwrap_or_else(|| failed(earlier, error))
}
