//! Ledgers for tests, and negative controls, which remove a protection from the database itself.

use super::link::{BEGIN_READING, Link};
use super::transaction_error::TransactionError;
use super::{OpenPostgresError, PostgresConfig, PostgresStore, schema};
use crate::core::Protection;

/// A second grant takes the place of the first, as it does in the embedded stores.
const REPLACE_CLAIMS: &str = "DROP INDEX IF EXISTS reward_ledger_once; \
     CREATE OR REPLACE FUNCTION replace_claim() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN \
       DELETE FROM reward_claim WHERE player_id = NEW.player_id AND reward_event_id = NEW.reward_event_id; RETURN NEW; END'; \
     DROP TRIGGER IF EXISTS replace_claim ON reward_claim; \
     CREATE TRIGGER replace_claim BEFORE INSERT ON reward_claim FOR EACH ROW EXECUTE FUNCTION replace_claim();";

impl PostgresStore {
    /// Installs or upgrades a test's ledger, and opens it. A new ledger uses the outbox. Unless a schema is named, it is in
    /// `public`, where the test's own SQL finds it.
    ///
    /// # Errors
    /// As [`PostgresStore::install_schema`] and [`PostgresStore::open_with`].
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn for_test_with(config: PostgresConfig) -> Result<Self, OpenPostgresError> {
        let mut install = config.clone();
        let link = Link::open(&config).await?;
        config.pooler.detect(&link, &config).await?;
        link.begin(BEGIN_READING).await?;
        let selected = schema::locate(&link, &config).await?.selected;
        link.roll_back().await?;
        drop(link);
        let is_new = selected.is_none();
        let schema = selected.unwrap_or_else(|| "public".to_owned());
        let schema = schema::quoted(install.options.schema.get_or_insert(schema));
        Self::install_schema(install).await?;
        if is_new {
            let choose = format!("SELECT FROM {schema}.ledger_use_outbox()");
            let link = Link::open(&config).await?;
            link.transact("choose the outbox", &choose, &[]).await?;
        }
        Self::open_with(config).await
    }

    /// Like [`PostgresStore::for_test_with`], with the default configuration.
    ///
    /// # Errors
    /// See [`PostgresStore::for_test_with`].
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn for_test(url: impl Into<String>) -> Result<Self, OpenPostgresError> {
        Box::pin(Self::for_test_with(PostgresConfig::builder(url).build()?)).await
    }
}

pub(super) async fn disable_protections(
    link: &Link,
    config: &PostgresConfig,
) -> Result<(), TransactionError> {
    let (check, more) = if !config.options.protections.are_with(Protection::Fencing) {
        ("f.token > r.token", "")
    } else if !config.options.protections.are_with(Protection::UniqueEvent) {
        ("granted.claim_id IS NOT NULL", REPLACE_CLAIMS)
    } else {
        return Ok(());
    };
    let text = format!(
        "DO $$ BEGIN PERFORM pg_advisory_xact_lock(reward_ledger_lock()); {more} \
         EXECUTE replace(pg_get_functiondef('reward_claim_decide'::regproc), '{check}', 'false'); END $$"
    );
    link.transact("disable a protection", &text, &[]).await.map(drop)
}
