//! Claims that share a statement do not fail for each other.

use std::time::Duration;

use reward_ledger::{Claim, Ledger, PostgresConfig, PostgresStore, RewardEventId};
use tokio::task::JoinSet;

use super::shop::{GOLD, shop};
use super::sql;

/// Adds a statement to each write of the wallet.
async fn on_each_write(store: &str, statement: &str) {
    let trigger = format!(
        "CREATE FUNCTION on_write() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN {statement}; RETURN NEW; END $$; \
         CREATE TRIGGER on_write BEFORE UPDATE ON wallet FOR EACH ROW EXECUTE FUNCTION on_write()"
    );
    sql(store, &trigger).await;
}

async fn open(store: &str) -> Ledger {
    let config = PostgresConfig::builder(store).patience(Duration::from_secs(4));
    let store = PostgresStore::open_with(config.build().unwrap()).await.unwrap();
    Ledger::builder(store).allow_unfenced().open()
}

fn claim(player: i64) -> Claim {
    let event = RewardEventId::parse("gift").unwrap();
    Claim::unfenced_builder(player, event, 1)
        .item("gold")
        .build()
        .unwrap()
}

/// Sends concurrent claims through each of the ledgers, and returns the players who were not paid.
async fn unpaid(ledgers: &[Ledger], players: i64) -> Vec<i64> {
    let mut calls = JoinSet::new();
    for (player, ledger) in (1..=players).zip(ledgers.iter().cloned().cycle()) {
        calls.spawn(async move { ledger.claim(claim(player)).await.err().map(|_| player) });
    }
    let mut unpaid = Vec::from_iter(calls.join_all().await.into_iter().flatten());
    unpaid.sort_unstable();
    unpaid
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_slow_wallet_write_within_the_timeout_is_paid() {
    let store = shop(0).await;
    on_each_write(&store, "PERFORM pg_sleep(1.1)").await;
    crate::done(&super::run(&store, &super::claim(7)), "applied");
    assert_eq!(sql(&store, GOLD).await, ["500"]);
}

/// The store treats any claim that takes more than a second as slow, and gives up on it after the timeout of four seconds.
mod timed {
    use super::{GOLD, claim, on_each_write, open, shop, sql, unpaid};

    #[tokio::test]
    #[ignore = "needs PostgreSQL"]
    async fn slow_wallet_writes_fail_only_their_own_claims() {
        let store = shop(0).await;
        // As many as the store has connections for claims.
        on_each_write(&store, "PERFORM pg_sleep(600) WHERE NEW.player IN (7, 8)").await;
        assert_eq!(unpaid(&[open(&store).await], 50).await, [7, 8]);
        assert_eq!(sql(&store, GOLD).await, ["48"]);
    }

    #[tokio::test]
    #[ignore = "needs PostgreSQL"]
    async fn a_batch_passes_over_a_slow_wallet_write() {
        let store = shop(0).await;
        on_each_write(&store, "PERFORM pg_sleep(600) WHERE NEW.player = 7").await;
        let result = open(&store).await.claim_each((1..=50).map(claim).collect()).await;
        assert!(result.unwrap_err().may_have_applied());
        assert_eq!(sql(&store, GOLD).await, ["49"]);
    }

    /// The groups deadlock, and their claims then queue for longer than the timeout.
    #[tokio::test]
    #[ignore = "needs PostgreSQL"]
    async fn rows_that_players_share_fail_no_claim() {
        let store = shop(0).await;
        sql(
            &store,
            "CREATE TABLE guild AS SELECT id, 0 AS gold FROM generate_series(0, 199) id",
        )
        .await;
        let update = "PERFORM pg_sleep(0.05); UPDATE guild SET gold = gold + 1 WHERE id = abs(hashint8(NEW.player)) % 200";
        on_each_write(&store, update).await;
        let mut ledgers = Vec::new();
        for _ in 0..4 {
            ledgers.push(open(&store).await);
        }
        assert_eq!(unpaid(&ledgers, 720).await, Vec::<i64>::new());
        assert_eq!(sql(&store, GOLD).await, ["720"]);
        assert_eq!(sql(&store, "SELECT sum(gold) FROM guild").await, ["720"]);
    }
}
