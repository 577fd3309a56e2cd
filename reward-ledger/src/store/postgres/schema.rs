//! Finds the schema that holds the ledger, and prevents a second ledger from being created by accident.

use super::decode::column;
use super::link::Link;
use super::{OpenPostgresError, PostgresConfig};

/// Reads the catalog, which also lists schemas that the role cannot use.
const LEDGERS: &str = "SELECT nspname::text, pg_table_is_visible(c.oid) \
     FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace \
     WHERE relname = 'reward_migration' AND relkind = 'r' AND relpersistence <> 't' ORDER BY 1";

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

/// Quotes a string. A dollar sign is escaped, because it could end the installer's body or start a Flyway placeholder.
pub(super) fn literal(text: &str) -> String {
    let escaped = text
        .replace('\\', r"\\")
        .replace('\'', "''")
        .replace('$', r"\x24");
    format!("E'{escaped}'")
}

/// Quotes an SQL identifier.
pub(super) fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}
