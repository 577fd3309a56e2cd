//! Brings an empty or an older database to the tables of this version, one process at a time.

use std::time::Duration;

use tokio_postgres::error::SqlState;

use super::decode::column;
use super::link::{BEGIN, BEGIN_READING, Link};
use super::open_error::OpenPostgresError;
use super::trouble::{Trouble, describe, sql_state};
use super::{PostgresConfig, schema};
use crate::error::Cause;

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
];

/// Taken for as long as tables are changed.
const MIGRATION_LOCK: i64 = 0x7265_7761_7264_0003;

const TABLE: &str = "CREATE TABLE IF NOT EXISTS reward_migration (\
     version int PRIMARY KEY, name text NOT NULL, applied_at timestamptz NOT NULL DEFAULT now())";
const LOCK: &str = "SELECT pg_advisory_xact_lock($1)::text";
const LAST: &str = "SELECT coalesce(max(version), 0) FROM reward_migration";
const NOTE: &str = "INSERT INTO reward_migration (version, name) VALUES ($1, $2)";

/// Applies what is missing of `migrations`, all of it or nothing. It takes its time, and waits for others that do.
pub(super) async fn apply(
    link: &mut Link,
    config: &PostgresConfig,
    migrations: &[Migration],
) -> Result<(), OpenPostgresError> {
    // An up-to-date database requires neither the lock nor the privilege to create tables.
    link.begin(BEGIN_READING).await?;
    let (_, missing) = pending(link, config, migrations).await?;
    link.roll_back().await?;
    let Some(first) = missing.first() else {
        return Ok(());
    };
    link.begin(BEGIN).await.map_err(|trouble| first.failed(trouble))?;
    link.run("disable the statement timeout", "SET LOCAL statement_timeout = 0")
        .await?;
    link.patience = Duration::MAX;
    // Before any query in this transaction, so that the catalog caches are refreshed after the wait.
    link.rows("lock the migrations", LOCK, &[&MIGRATION_LOCK]).await?;
    let (schema, missing) = pending(link, config, migrations).await?;
    if let Some(schema) = schema.as_deref().or(config.schema()) {
        schema::enter(link, schema)
            .await
            .map_err(|trouble| first.failed(trouble))?;
    }
    for migration in &missing {
        apply_one(link, migration)
            .await
            .map_err(|trouble| migration.failed(trouble))?;
    }
    link.commit().await?;
    link.patience = config.options.patience;
    for Migration { version, name, .. } in missing {
        tracing::info!(version, name, "applied a migration");
    }
    Ok(())
}

async fn apply_one(link: &Link, migration: &Migration) -> Result<(), Trouble> {
    let action = "apply a migration";
    link.run(action, TABLE).await?;
    link.run(action, migration.text).await?;
    link.rows(action, NOTE, &[&migration.version, &migration.name])
        .await?;
    Ok(())
}

/// The schema of the existing ledger, and the migrations that it lacks.
async fn pending(
    link: &Link,
    config: &PostgresConfig,
    migrations: &[Migration],
) -> Result<(Option<String>, Vec<Migration>), OpenPostgresError> {
    let schema = schema::locate(link, config).await?.selected;
    let mut found = 0;
    if schema.is_some()
        && let Some(row) = link.rows("read the migrations", LAST, &[]).await?.first()
    {
        found = column(row, 0)?;
    }
    let known = migrations.last().map_or(0, |migration| migration.version);
    if found > known {
        return Err(OpenPostgresError::Newer { found, known });
    }
    let missing = migrations.iter().filter(|migration| migration.version > found);
    Ok((schema, missing.copied().collect()))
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
