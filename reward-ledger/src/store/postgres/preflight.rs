//! The checks and migrations that run when a store opens.

use super::decode::column;
use super::link::{BEGIN_READING, Link};
use super::{Access, OpenPostgresError, PostgresConfig, grants, migrations, schema};

const SETTINGS: &str = "SELECT current_setting('fsync'), current_setting('synchronous_commit'), current_setting('server_encoding')";
/// The sequence is read after the snapshot is taken, so concurrent claims cannot make it appear to be behind.
const SEQUENCE: &str = "SELECT last_value - (NOT is_called)::int, \
       greatest(0, (SELECT max(claim_id) FROM reward_claim), (SELECT max(id) FROM reward_ledger), \
         (SELECT max(claim_id) FROM reward_outbox)), \
       seqincrement = 1 AND seqcache = 1, name, quote_literal(name) \
     FROM reward_claim_number, pg_sequence, format('%I.reward_claim_number', $1::text) AS name \
     WHERE seqrelid = 'reward_claim_number'::regclass";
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
    check_sequence(link, &schema).await?;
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

/// Readers need this too: an audit ignores claims above the sequence.
async fn check_sequence(link: &Link, schema: &str) -> Result<(), OpenPostgresError> {
    for row in link
        .rows("check the claim sequence", SEQUENCE, &[&schema])
        .await?
    {
        let (last, highest): (i64, i64) = (column(&row, 0)?, column(&row, 1)?);
        let (name, literal): (&str, &str) = (column(&row, 3)?, column(&row, 4)?);
        if last < highest {
            return Err(OpenPostgresError::Sequence {
                problem: format!("is at {last}, behind the highest claim id {highest}"),
                repair: format!("SELECT setval({literal}, {highest});"),
            });
        }
        if !column::<bool>(&row, 2)? {
            return Err(OpenPostgresError::Sequence {
                problem: "does not issue consecutive numbers".to_owned(),
                repair: format!("ALTER SEQUENCE {name} INCREMENT 1 CACHE 1;"),
            });
        }
    }
    Ok(())
}
