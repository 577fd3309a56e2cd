//! Pruned outbox rows, which are kept as runs of consecutive ids.

use super::link::{Link, Params};
use super::trouble::{Trouble, failed};
use super::{id_column, millis};
use crate::types::{ClaimId, UnixMillis};

/// The ids of the next outbox rows, pruned or not. Only as many runs are expanded as fill the page.
pub(super) const ALL_IDS: &str = "(SELECT claim_id FROM reward_outbox WHERE claim_id > $1 ORDER BY claim_id LIMIT $2) \
     UNION SELECT generate_series(first, last_id) FROM ( \
       SELECT first, last_id, sum(last_id - first + 1) OVER (ORDER BY last_id) - (last_id - first + 1) AS earlier \
       FROM (SELECT greatest(first_id - 1, $1) + 1 AS first, last_id FROM reward_outbox_pruned \
         WHERE last_id > $1 ORDER BY last_id LIMIT $2) runs) counted WHERE earlier < $2 \
     ORDER BY claim_id LIMIT $2";
/// The pruned rows among the given ids, each with its claim and any reversal.
pub(super) const BY_ID: &str = "SELECT c.claim_id, c.player_id, c.reward_event_id, c.receipt, run.delivered_by_ms, \
       v.claim_id, v.reversal_id, v.player_id, v.reward_event_id, v.at_ms, v.reason \
     FROM unnest($1::bigint[]) AS wanted (id) \
     JOIN LATERAL (SELECT * FROM reward_outbox_pruned WHERE last_id >= id ORDER BY last_id LIMIT 1) run ON first_id <= id \
     JOIN LATERAL (SELECT * FROM reward_claim WHERE claim_id = id LIMIT 1) c ON true \
     LEFT JOIN reward_reversal v ON v.claim_id = c.claim_id";
/// Only pruning needs the DELETE privilege, so its lack is no fault of the store.
pub(super) const ACTION: &str = "prune the outbox";
const DELETE: &str = "DELETE FROM reward_outbox WHERE claim_id = ANY($1::bigint[])";
const INSERT: &str = "INSERT INTO reward_outbox_pruned (first_id, last_id, delivered_by_ms) \
     SELECT min(id), max(id), by_ms FROM (SELECT id, by_ms, id - row_number() OVER (PARTITION BY by_ms ORDER BY id) AS run \
       FROM unnest($1::bigint[], $2::bigint[]) AS n (id, by_ms)) numbered GROUP BY by_ms, run";

/// The rows that a transaction prunes, or imports as pruned.
#[derive(Debug, Default)]
pub(super) struct PrunedRows {
    ids: Vec<i64>,
    delivered_by_ms: Vec<i64>,
    /// How many of them are in `reward_outbox`. An import deletes none, and so does not need the privilege.
    pub(super) stored: u64,
}

impl PrunedRows {
    pub(super) fn push(&mut self, id: ClaimId, delivered_by: UnixMillis) {
        self.ids.push(id_column(id));
        self.delivered_by_ms.push(millis(delivered_by));
    }

    pub(super) async fn write(&self, link: &Link) -> Result<(), Trouble> {
        if self.stored > 0 && link.write(ACTION, DELETE, &[&self.ids]).await? != self.stored {
            return Err(failed(
                ACTION,
                "not every row was deleted; check the table's row-level security policies",
            )
            .into());
        }
        if !self.ids.is_empty() {
            let params: Params<'_> = &[&self.ids, &self.delivered_by_ms];
            link.write(ACTION, INSERT, params).await?;
        }
        Ok(())
    }
}
