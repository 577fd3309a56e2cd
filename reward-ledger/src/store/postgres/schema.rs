//! Finds the schema that holds the ledger, and prevents a second ledger from being created by accident.

use super::decode::column;
use super::link::Link;
use super::{OpenPostgresError, PostgresConfig};

/// Reads the catalog, which also lists schemas that the role cannot use.
const LEDGERS: &str = "SELECT nspname::text, pg_table_is_visible(c.oid) \
     FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace \
     WHERE relname = 'reward_migration' AND relkind = 'r' AND relpersistence <> 't' ORDER BY 1";
const EXISTS: &str = "SELECT FROM pg_namespace WHERE nspname = $1::text";
const PUT_FIRST: &str = "SELECT set_config('search_path', $1 || ', ' || current_setting('search_path'), true) \
     WHERE current_schema() <> $2::text";

/// The ledgers of a database, by schema.
pub(super) struct Ledgers {
    /// The one that the configuration selects.
    pub(super) selected: Option<String>,
    pub(super) others: Vec<String>,
}

/// Fails if no schema was named and the only ledgers are outside the role's search path.
pub(super) async fn locate(link: &Link, config: &PostgresConfig) -> Result<Ledgers, OpenPostgresError> {
    let (mut selected, mut others) = (None, Vec::new());
    for row in link.rows("find the ledger's schema", LEDGERS, &[]).await? {
        let (schema, is_visible): (String, bool) = (column(&row, 0)?, column(&row, 1)?);
        match config.schema().map_or(is_visible, |named| named == schema) {
            true => selected = Some(schema),
            false => others.push(schema),
        }
    }
    if selected.is_none() && !others.is_empty() && !config.names_schema() {
        return Err(match config.may_create() {
            true => OpenPostgresError::OtherLedger { schemas: others },
            false => OpenPostgresError::LedgerElsewhere { schemas: others },
        });
    }
    Ok(Ledgers { selected, others })
}

/// Makes the transaction create its tables in `schema`, and creates the schema if it is missing.
pub(super) async fn enter(link: &Link, schema: &str) -> Result<(), super::trouble::Trouble> {
    let (action, name) = ("create the schema", quoted(schema));
    // IF NOT EXISTS would require CREATE on the database even for a schema that exists.
    if link.rows(action, EXISTS, &[&schema]).await?.is_empty() {
        link.run(action, &format!("CREATE SCHEMA {name}")).await?;
    }
    link.rows("select the schema", PUT_FIRST, &[&name, &schema])
        .await?;
    Ok(())
}

/// Quotes an SQL identifier.
pub(super) fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}
