//! Migrates an empty or older database to this version, one process at a time.

use std::error::Error as _;
use std::time::Duration;

use tokio_postgres::error::SqlState;

use super::link::{BEGIN, BEGIN_READING, Link};
use super::open_error::OpenPostgresError;
use super::transaction_error::{TransactionError, describe, sql_state};
use super::{PostgresConfig, schema};
use crate::error::{Cause, StorageFailure};
pub(super) use crate::store::installer::{MIGRATIONS, Migration};

/// The expression in the installer that names the schema.
const NAMED_SCHEMA: &str = "nullif(current_setting('reward.schema', true), '')";

/// The statement that applies those of `migrations` that the ledger in `schema` lacks.
pub(super) fn installer(migrations: &[Migration], schema: Option<&str>) -> String {
    let statement = crate::store::installer::statement(migrations);
    match schema {
        Some(name) => statement.replacen(NAMED_SCHEMA, &schema::literal(name), 1),
        None => statement,
    }
}

/// Applies what is missing of `migrations`, all of it or nothing. It takes its time, and waits for others that do.
pub(super) async fn apply(
    link: &mut Link,
    config: &PostgresConfig,
    migrations: &[Migration],
) -> Result<(), OpenPostgresError> {
    // An up-to-date database requires neither the lock nor the privilege to create tables.
    let missing = pending(link, config, migrations).await?;
    let Some(first) = missing.first() else {
        return Ok(());
    };
    if let Err(error) = run_installer(link, config, migrations).await {
        let version = failed_version(error.failure());
        let failed = missing
            .iter()
            .find(|migration| Some(migration.version) == version);
        return Err(failed.unwrap_or(first).failed(error));
    }
    link.commit().await?;
    // Fails if a newer version migrated the ledger during the wait.
    pending(link, config, migrations).await?;
    for Migration { version, name, .. } in missing {
        tracing::info!(version, name, "applied a migration");
    }
    Ok(())
}

/// Runs the installer without a time limit, in a transaction that the caller must commit.
pub(super) async fn run_installer(
    link: &mut Link,
    config: &PostgresConfig,
    migrations: &[Migration],
) -> Result<(), TransactionError> {
    link.begin_with(BEGIN, "SET LOCAL statement_timeout = 0").await?;
    link.patience = Duration::MAX;
    let result = link
        .run("apply a migration", &installer(migrations, config.schema()))
        .await;
    link.patience = config.options.patience;
    result
}

/// The installer reports the version of a failed migration as the error's constraint.
fn failed_version(failure: &StorageFailure) -> Option<i32> {
    let error = failure.source()?.downcast_ref::<tokio_postgres::Error>()?;
    error.as_db_error()?.constraint()?.parse().ok()
}

/// The migrations that the ledger lacks. Runs in a transaction of its own.
pub(super) async fn pending(
    link: &Link,
    config: &PostgresConfig,
    migrations: &[Migration],
) -> Result<Vec<Migration>, OpenPostgresError> {
    link.begin(BEGIN_READING).await?;
    let found = match schema::locate(link, config).await?.selected {
        Some(schema) => last_applied(link, &schema)
            .await?
            .ok_or(OpenPostgresError::NoHistory { schema })?,
        None => 0,
    };
    link.roll_back().await?;
    let known = migrations.last().map_or(0, |migration| migration.version);
    if found > known {
        return Err(OpenPostgresError::Newer { found, known });
    }
    let missing = migrations.iter().filter(|migration| migration.version > found);
    Ok(missing.copied().collect())
}

pub(super) async fn last_applied(link: &Link, schema: &str) -> Result<Option<i32>, TransactionError> {
    let query = format!(
        "SELECT max(version) FROM {}.reward_migration",
        schema::quoted(schema)
    );
    Ok(link
        .select(&query, &[], |row| row.get::<Option<i32>>())
        .await?
        .pop()
        .flatten())
}

impl Migration {
    fn failed(&self, error: TransactionError) -> OpenPostgresError {
        // A standby refuses BEGIN READ WRITE as unsupported. A role that may use no schema has none to create in.
        let not_allowed = [
            SqlState::INSUFFICIENT_PRIVILEGE,
            SqlState::FEATURE_NOT_SUPPORTED,
            SqlState::INVALID_SCHEMA_NAME,
        ];
        let failure = error.into_failure();
        match sql_state(&failure).is_some_and(|code| not_allowed.contains(code)) {
            true => self.not_allowed(&describe(&failure)),
            false => self.error(failure),
        }
    }

    pub(super) fn not_allowed(&self, cause: &str) -> OpenPostgresError {
        self.error(format!(
            "it is pending, and this session may not change the schema; run `reward-ledger migrate` on the primary \
             as the role that owns the schema and its tables ({cause})"
        ))
    }

    fn error(&self, source: impl Into<Cause>) -> OpenPostgresError {
        OpenPostgresError::Migration {
            version: self.version,
            name: self.name,
            source: source.into(),
        }
    }
}
