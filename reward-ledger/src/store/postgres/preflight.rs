//! The checks and migrations that run when a store opens.

use super::link::{BEGIN_READING, Link};
use super::{Access, OpenPostgresError, PostgresConfig, grants, migrations, schema};

const SETTINGS: &str = "SELECT current_setting('fsync'), current_setting('synchronous_commit'), current_setting('server_encoding')";
/// Returns the statement that stops every role from creating objects in schema `$1`, if they can.
const PUBLIC_CREATE: &str = "SELECT format('REVOKE CREATE ON SCHEMA %I FROM PUBLIC', $1::text) \
     WHERE has_schema_privilege('public', $1::text, 'CREATE')";

/// Leaves the database ready to serve, and returns the ledger's schema.
pub(super) async fn run(link: &mut Link, config: &PostgresConfig) -> Result<String, OpenPostgresError> {
    config.pooler.detect(link, config).await?;
    link.begin(BEGIN_READING).await?;
    let ledgers = schema::locate(link, config).await?;
    if ledgers.selected.is_none() && !config.may_create() {
        return Err(OpenPostgresError::NoLedger);
    }
    check_settings(link, config, &ledgers).await?;
    if let Some(schema) = &ledgers.selected {
        // Refusing to start would not protect the ledger, and revoking could cut off a running application.
        if let Some(exposure) = grants::exposure(link, schema).await? {
            tracing::warn!("{exposure}");
        }
        grants::check(link, config, schema).await?;
    }
    // Naming an existing ledger is a choice. A new name may be a typing error.
    if !ledgers.others.is_empty() && (ledgers.selected.is_none() || !config.names_schema()) {
        tracing::warn!(
            schema = ledgers.selected.as_deref().or(config.schema()), others = ?ledgers.others,
            "the database has other ledgers, and each can grant the same claim; check --schema"
        );
    }
    link.roll_back().await?;

    migrations::apply(link, config, migrations::MIGRATIONS).await?;

    link.begin(BEGIN_READING).await?;
    let schema = schema::locate(link, config)
        .await?
        .selected
        .ok_or(OpenPostgresError::NoLedger)?;
    grants::check(link, config, &schema).await?;
    if config.access() == Access::ReadWrite {
        super::sequence::check(link).await?;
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
    Ok(schema)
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
    if synchronous_commit == "local" {
        tracing::warn!(
            "synchronous_commit=local does not wait for a standby, so a claim can be granted again after a failover; \
             set synchronous_commit=on"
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
