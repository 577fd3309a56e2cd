//! Checks the sequence of claim ids, which logical replication and a partial restore leave behind.

use super::OpenPostgresError;
use super::decode::column;
use super::link::Link;
use super::transaction_error::TransactionError;

/// The sequence is read after the snapshot is taken, so concurrent claims cannot make it appear to be behind.
const SEQUENCE: &str = "SELECT last_value - (NOT is_called)::int, \
       greatest(0, (SELECT max(claim_id) FROM reward_claim), (SELECT max(id) FROM reward_ledger), \
         (SELECT max(claim_id) FROM reward_outbox)), \
       seqincrement = 1 AND seqcache = 1, identity, quote_literal(identity) \
     FROM reward_claim_number, pg_sequence, pg_identify_object('pg_class'::regclass, seqrelid, 0) \
     WHERE seqrelid = 'reward_claim_number'::regclass";

/// Fails if the sequence is unusable.
pub(super) async fn check(link: &Link) -> Result<(), OpenPostgresError> {
    fault(link).await?.map_or(Ok(()), Err)
}

/// Returns what is wrong with the sequence, with its repair.
pub(super) async fn fault(link: &Link) -> Result<Option<OpenPostgresError>, TransactionError> {
    for row in link.rows("check the claim sequence", SEQUENCE, &[]).await? {
        let (last, highest): (i64, i64) = (column(&row, 0)?, column(&row, 1)?);
        let (name, literal): (&str, &str) = (column(&row, 3)?, column(&row, 4)?);
        if last < highest {
            return Ok(Some(OpenPostgresError::Sequence {
                problem: format!("is at {last}, behind the highest claim id {highest}"),
                repair: format!("SELECT setval({literal}, {highest});"),
            }));
        }
        if !column::<bool>(&row, 2)? {
            return Ok(Some(OpenPostgresError::Sequence {
                problem: "does not issue consecutive numbers".to_owned(),
                repair: format!("ALTER SEQUENCE {name} INCREMENT 1 CACHE 1;"),
            }));
        }
    }
    Ok(None)
}
