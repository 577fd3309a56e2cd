//! Negative controls: a protection is removed from the database itself.

use super::PostgresConfig;
use super::link::Link;
use super::transaction_error::TransactionError;
use crate::core::Protection;

/// A second grant takes the place of the first, as it does in the embedded stores.
const REPLACE_CLAIMS: &str = "DROP INDEX IF EXISTS reward_ledger_once; \
     CREATE OR REPLACE FUNCTION replace_claim() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN \
       DELETE FROM reward_claim WHERE player_id = NEW.player_id AND reward_event_id = NEW.reward_event_id; RETURN NEW; END'; \
     DROP TRIGGER IF EXISTS replace_claim ON reward_claim; \
     CREATE TRIGGER replace_claim BEFORE INSERT ON reward_claim FOR EACH ROW EXECUTE FUNCTION replace_claim();";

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
