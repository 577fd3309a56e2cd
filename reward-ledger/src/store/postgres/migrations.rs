//! Brings an empty or an older database to the tables of this version, one process at a time.

use std::error::Error as _;
use std::time::Duration;

use tokio_postgres::error::SqlState;

use super::link::{BEGIN, BEGIN_READING, Link};
use super::open_error::OpenPostgresError;
use super::trouble::{Trouble, describe, sql_state};
use super::{PostgresConfig, schema};
use crate::error::{Cause, StorageFailure};

/// A step from one shape of the tables to the next. Numbers are never used again, and what was released never changes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Migration {
    pub(super) version: i32,
    pub(super) name: &'static str,
    pub(super) text: &'static str,
}

macro_rules! migration {
    ($version:literal, $name:literal, $file:literal) => {
        Migration {
            version: $version,
            name: $name,
            text: include_str!(concat!("../../../migrations/", $file)),
        }
    };
}

pub(super) const MIGRATIONS: &[Migration] = &[
    migration!(1, "claims", "0001_claims.sql"),
    migration!(2, "outbox heads", "0002_outbox_heads.sql"),
    migration!(3, "canonical ids", "0003_canonical_ids.sql"),
    migration!(4, "players and purchases", "0004_players_and_purchases.sql"),
    migration!(5, "pruned outbox", "0005_pruned_outbox.sql"),
    migration!(6, "outbox trigger schema", "0006_outbox_trigger_schema.sql"),
    migration!(7, "claim functions", "0007_claim_functions.sql"),
    migration!(8, "subject locks", "0008_subject_locks.sql"),
    migration!(9, "functions", "0009_functions.sql"),
    migration!(10, "settings", "0010_settings.sql"),
    migration!(11, "wallet and checkout", "0011_wallet_and_checkout.sql"),
    migration!(12, "functions", "0012_functions.sql"),
    migration!(13, "result types", "0013_result_types.sql"),
    migration!(14, "functions", "0014_functions.sql"),
];

/// Locks, applies and records the migrations. Other migration tools run the same statement.
const INSTALLER: &str = include_str!("../../../sql/installer.sql.in");
/// The expression in [`INSTALLER`] that names the schema.
const NAMED_SCHEMA: &str = "nullif(current_setting('reward.schema', true), '')";
pub(super) const LEDGER_OBJECTS: &str = include_str!("../../../sql/ledger_objects.sql");
/// The last migration of 0.2.0. A ledger that has it can be read without an upgrade.
pub(super) const OLDEST_READABLE: i32 = 7;

/// The statement that applies those of `migrations` that a ledger lacks.
pub(super) fn installer(migrations: &[Migration], schema: Option<&str>) -> String {
    let rows = migrations.iter().map(|Migration { version, name, text }| {
        format!("['{version}', '{name}', $migration$\n{text}$migration$]")
    });
    let statement = INSTALLER
        .replace("@FIND_LEDGER@\n", schema::FIND_LEDGER)
        .replace("@LEDGER_OBJECTS@\n", LEDGER_OBJECTS)
        .replace("@BASELINE@\n", include_str!("../../../sql/baseline.sql"))
        .replace("@MIGRATIONS@", &Vec::from_iter(rows).join(",\n"));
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
    if let Err(trouble) = run_installer(link, config, migrations).await {
        let version = failed_version(trouble.failure());
        let failed = missing
            .iter()
            .find(|migration| Some(migration.version) == version);
        return Err(failed.unwrap_or(first).failed(trouble));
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
) -> Result<(), Trouble> {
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

pub(super) async fn last_applied(link: &Link, schema: &str) -> Result<Option<i32>, Trouble> {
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
    fn failed(&self, trouble: Trouble) -> OpenPostgresError {
        // A standby refuses BEGIN READ WRITE as unsupported. A role that may use no schema has none to create in.
        let not_allowed = [
            SqlState::INSUFFICIENT_PRIVILEGE,
            SqlState::FEATURE_NOT_SUPPORTED,
            SqlState::INVALID_SCHEMA_NAME,
        ];
        let failure = trouble.into_failure();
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
