//! The checks that run when a store opens, and around the migrations that install it.

use super::link::{BEGIN_READING, Link};
use super::migrations::MIGRATIONS;
use super::{Access, OpenPostgresError, PostgresConfig, migrations, privileges, schema};

const SETTINGS: &str = "SELECT current_setting('fsync'), current_setting('synchronous_commit'), current_setting('server_encoding')";
const REPLICATION_WARNINGS: &str = "SELECT ledger_replication_warnings()";
/// Returns the statement that stops every role from creating objects in schema `$1`, if they can.
const PUBLIC_CREATE: &str = "SELECT format('REVOKE CREATE ON SCHEMA %I FROM PUBLIC', $1::text) \
     WHERE has_schema_privilege('public', $1::text, 'CREATE')";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// Changes no table or function. A missing ledger is refused, and so is an older one.
    Open,
    /// Creates or upgrades the ledger.
    Install,
}

/// Leaves the database ready to serve, and returns the ledger's schema.
pub(super) async fn run(
    link: &mut Link,
    config: &mut PostgresConfig,
    purpose: Purpose,
) -> Result<String, OpenPostgresError> {
    config.pooler.detect(link, config).await?;
    link.begin(BEGIN_READING).await?;
    let ledgers = schema::locate(link, config).await?;
    if purpose == Purpose::Open {
        ledgers.require()?;
    }
    check_settings(link, config, &ledgers).await?;
    if let Some(schema) = &ledgers.selected {
        // Refusing to start would not protect the ledger, and revoking could cut off a running application.
        if let Some(exposure) = privileges::exposure(link, schema).await? {
            tracing::warn!("{exposure}");
        }
        privileges::check(link, config, schema).await?;
    }
    link.roll_back().await?;

    let pending = migrations::pending(link, config, MIGRATIONS).await?;
    match pending.first().map(|migration| migration.version) {
        Some(_) if purpose == Purpose::Install => migrations::apply(link, config, MIGRATIONS).await?,
        Some(pending) => return Err(OpenPostgresError::Older { pending }),
        None => {
            // Otherwise the installer gives this warning.
            if let Some(warning) = ledgers.warning {
                tracing::warn!("{warning}");
            }
        }
    }

    // Another program may have created the ledger first, in another schema.
    link.begin(BEGIN_READING).await?;
    let schema = schema::locate(link, config).await?.require()?;
    schema::select(link, config, &schema).await?;
    link.roll_back().await?;
    check_ledger(link, config, &schema).await?;
    Ok(schema)
}

async fn check_ledger(link: &Link, config: &PostgresConfig, schema: &str) -> Result<(), OpenPostgresError> {
    link.begin(BEGIN_READING).await?;
    privileges::check(link, config, schema).await?;
    if config.access() == Access::ReadWrite {
        super::sequence::check(link).await?;
        if let Some(warning) = super::origin::detection_warning(link).await? {
            tracing::warn!("{warning}");
        }
        for warning in link
            .select(REPLICATION_WARNINGS, &[], |row| row.get::<String>())
            .await?
        {
            tracing::warn!("{warning}");
        }
    }
    for remedy in link
        .select(PUBLIC_CREATE, &[&schema], |row| row.get::<String>())
        .await?
    {
        tracing::warn!(
            "every role can create functions in the ledger's schema, where the ledger would run them with its own \
             privileges; as the schema's owner, run: {remedy}"
        );
    }
    link.roll_back().await?;
    if config.access() == Access::ReadWrite {
        super::payments::fill_order_keys(link).await?;
        super::origin::detect_at_open(link).await?;
    }
    Ok(())
}

async fn check_settings(
    link: &Link,
    config: &PostgresConfig,
    ledgers: &schema::Ledgers,
) -> Result<(), OpenPostgresError> {
    if link.connection.is_standby {
        tracing::warn!("connected to a standby; results may lag behind the primary");
    }
    if config.access() == Access::ReadOnly {
        return Ok(());
    }
    let row = link.last_row("check the server's settings", SETTINGS).await?;
    let [fsync, synchronous_commit, encoding] = [0, 1, 2].map(|at| row.get(at).unwrap_or_default());
    config.refuse_unsafe(fsync, synchronous_commit)?;
    if fsync == "off" {
        tracing::warn!(
            "the server runs with fsync=off; claims survive a crash only if its storage is durable without fsync"
        );
    }
    // SQL_ASCII stores UTF-8 unchanged.
    if !matches!(encoding, "UTF8" | "SQL_ASCII") {
        let error = OpenPostgresError::Encoding {
            encoding: encoding.to_owned(),
        };
        if ledgers.selected.is_none() {
            return Err(error);
        }
        tracing::warn!("{error}, and move the ledger with export and import");
    }
    Ok(())
}
