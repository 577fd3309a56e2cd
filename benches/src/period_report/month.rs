//! A game's December, played on sled and copied to PostgreSQL.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use reward_ledger::{ClaimRecord, Clock, Ledger, Query, Rewards, UnixMillis};
use tokio::task::JoinSet;
use tokio_postgres::Client;

use crate::Error;

/// 2026-12-01T00:00Z.
pub(super) const START: u64 = 1_796_083_200_000;
pub(super) const DAY: u64 = 86_400_000;
pub(super) const END: u64 = START + 31 * DAY;
const CLAIMS_OF_PLAYER: u64 = 10;
const CALLERS: u64 = 256;

/// Fills the two tables that a report reads. Granting the same claims would take minutes, and give them today's date.
const COPY: &str = "WITH claim AS (INSERT INTO reward_claim (claim_id, player_id, player_text, reward_event_id, event_key, item, \
        amount, attempt_id, recorded_at_ms, updated_at, receipt, redeemed_source) \
    SELECT id, ('x' || encode(substr(receipt, 18, 8), 'hex'))::bit(64)::bigint, player, event, event, \
        CASE WHEN change < 0 THEN reward_cost_prefix() ELSE '' END || item, abs(change), attempt, at_ms, now(), receipt, source \
    FROM unnest($1::bigint[], $2::text[], $3::text[], $4::text[], $5::bigint[], $6::text[], $7::bigint[], $8::bytea[], $9::text[]) \
        AS c (id, player, event, item, change, attempt, at_ms, receipt, source) RETURNING *) \
    INSERT INTO reward_reversal SELECT claim_id, id, player_id, reward_event_id, at_ms, 'refund' \
    FROM unnest($1, $10::bigint[], $11::bigint[]) AS v (claim_id, id, at_ms) JOIN claim USING (claim_id) WHERE id IS NOT NULL";

#[derive(Debug, Clone, Default)]
pub(super) struct SetClock(Arc<AtomicU64>);

impl Clock for SetClock {
    fn now(&self) -> UnixMillis {
        UnixMillis::new(self.0.load(Ordering::Relaxed))
    }
}

/// Spreads the claims evenly over the month, and leaves the clock at its end.
pub(super) async fn play(ledger: &Ledger, clock: &SetClock, claims: u64) -> Result<(), Error> {
    let players = claims / CLAIMS_OF_PLAYER;
    for first in (0..players).step_by(CALLERS.try_into()?) {
        clock
            .0
            .store(START + (END - START) / players * first, Ordering::Relaxed);
        let calls =
            (first..players.min(first + CALLERS)).map(|it| play_as(Rewards::unfenced(ledger.clone()), it));
        JoinSet::from_iter(calls)
            .join_all()
            .await
            .into_iter()
            .collect::<Result<(), _>>()?;
    }
    clock.0.store(END, Ordering::Relaxed);
    Ok(())
}

/// Six grants, a purchase of two items and a spend. Half of the players have text ids, and a fifth get a refund.
async fn play_as(rewards: Rewards, number: u64) -> Result<(), Error> {
    let player = match number % 2 {
        0 => number.to_string(),
        _ => format!("5f0c4a7e-8a44-4c0e-9a53-{number:012x}"),
    };
    let (key, item) = (format!("pi_{number:024}"), format!("item-{}", number % 50));
    for quest in 1..=6 {
        rewards
            .grant(&player, format!("quest-{quest}"), [("gold", 100 * quest)])
            .await?;
    }
    rewards
        .grant(&player, "purchase-1", [("gems", 100), ("gold", 1_000)])
        .source_key(&key)
        .await?;
    rewards
        .spend(&player, "shop-1", [("gold", 250)])
        .items([(item, 1)])
        .await?;
    match number % 10 {
        0 => drop(rewards.void_source(&key, "refund").await?),
        1 => drop(rewards.refund_part(&key, 30, 100, "refund").await?),
        _ => {}
    }
    Ok(())
}

pub(super) async fn copy(ledger: &Ledger, client: &Client) -> Result<(), Error> {
    let statement = client.prepare(COPY).await?;
    let mut after = None;
    loop {
        let page = ledger.find(Query::All, after, 500).await?;
        let records = &page.records;
        client
            .execute(
                &statement,
                &[
                    &column(records, |it| it.receipt.claim_id().get().cast_signed()),
                    &column(records, |it| {
                        Some(it.receipt.player())
                            .filter(|id| id.as_i64().is_none())
                            .map(|id| id.to_string())
                    }),
                    &column(records, |it| it.receipt.event().as_str()),
                    &column(records, |it| it.receipt.item().as_str()),
                    &column(records, |it| it.receipt.signed_amount()),
                    &column(records, |it| it.receipt.attempt().as_str()),
                    &column(records, |it| it.receipt.recorded_at().get().cast_signed()),
                    &column(records, |it| it.receipt.as_bytes()),
                    &column(records, |it| {
                        it.receipt
                            .source_key()
                            .filter(|_| it.receipt.bundle() == Some((1, 2)))
                    }),
                    &column(records, |it| Some(it.reversal.as_ref()?.id.get().cast_signed())),
                    &column(records, |it| {
                        Some(it.reversal.as_ref()?.recorded_at.get().cast_signed())
                    }),
                ],
            )
            .await?;
        after = page.next;
        if after.is_none() {
            let last = ledger.standing().await?.last;
            let number = format!("SELECT setval('reward_claim_number', {last})");
            client.batch_execute(&number).await?;
            client.batch_execute("VACUUM ANALYZE").await?;
            return Ok(client.batch_execute("CHECKPOINT").await?);
        }
    }
}

fn column<'a, T>(records: &'a [ClaimRecord], value: impl Fn(&'a ClaimRecord) -> T) -> Vec<T> {
    records.iter().map(value).collect()
}
