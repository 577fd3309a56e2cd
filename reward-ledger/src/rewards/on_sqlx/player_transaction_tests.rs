//! Transactions that the ledger begins and commits.

use std::error::Error;

use fence_client::testing::TestStore;
use sqlx::PgPool;
use tokio::sync::oneshot;
use tokio::task::JoinSet;

use super::tests::database;
use crate::testing::server::execute;
use crate::{PlayerTransaction, RewardError, Rewards, SqlxLedger};

type Failure = Box<dyn Error + Send + Sync>;

const GOLD: [(&str, i64); 1] = [("gold", 500)];

async fn game(connections: u32) -> (String, PgPool, TestStore, Rewards<SqlxLedger>) {
    let ((url, pool), store) = (database(connections).await, TestStore::start().await);
    let ledger = SqlxLedger::new(pool.clone());
    ledger.keep_balances().await.unwrap();
    execute(&url, "CREATE TABLE quest (name text)").await.unwrap();
    let rewards = Rewards::new(ledger, store.client());
    (url, pool, store, rewards)
}

async fn finish(tx: &mut PlayerTransaction, quest: &str) -> Result<bool, Failure> {
    let insert = sqlx::query("INSERT INTO quest VALUES ($1)").bind(quest);
    insert.execute(&mut **tx).await?;
    Ok(tx.rewards().grant(42, quest, GOLD).await?.fenced)
}

async fn assert_stored(url: &str, rewards: &Rewards<SqlxLedger>, quests: &[&str], gold: i64) {
    assert_eq!(execute(url, "SELECT name FROM quest").await.unwrap(), quests);
    assert_eq!(rewards.balance(42, "gold").await.unwrap(), gold);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_work_commits_or_rolls_back_whole_under_the_players_lease() {
    let (url, pool, store, rewards) = game(1).await;
    // Another user of the pool's only connection has left a transaction open.
    let leak = sqlx::raw_sql("BEGIN; INSERT INTO quest VALUES ('leaked')");
    leak.execute(&pool).await.unwrap();
    let failed = rewards.player_transaction(42, async |tx| {
        finish(tx, "failed").await?;
        Err::<(), Failure>("no".into())
    });
    assert_eq!(failed.await.unwrap_err().to_string(), "no");
    let aborted = rewards.player_transaction(42, async |tx| {
        finish(tx, "aborted").await?;
        sqlx::query("SELECT 1 / 0").execute(&mut **tx).await.unwrap_err();
        Ok::<_, Failure>(())
    });
    aborted.await.unwrap_err();

    let (own, quest) = (rewards.clone(), "first".to_owned());
    let mut handler = JoinSet::from_iter([async move {
        let finished = own.player_transaction(42, async |tx| {
            assert!(store.client().get("lock:player-42").await?.is_some());
            let refused = tx.rewards().spend(42, "shop:1", GOLD).await;
            assert!(matches!(refused, Err(RewardError::InsufficientBalance { .. })));
            finish(tx, &quest).await
        });
        finished.await
    }]);
    assert!(handler.join_next().await.unwrap().unwrap().unwrap());
    assert_stored(&url, &rewards, &["first"], 500).await;
    rewards.close().await.unwrap();
    assert!(
        rewards
            .client()
            .unwrap()
            .get("lock:player-42")
            .await
            .unwrap()
            .is_none()
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_call_that_would_wait_for_its_own_transaction_is_refused_at_once() {
    let (url, _, _, rewards) = game(3).await;
    let outer = rewards.player_transaction(42, async |tx| {
        let inner = rewards.player_transaction(43, async |_| rewards.grant(42, "nested", GOLD).await);
        for refused in [inner.await, rewards.grant(42, "own", GOLD).await] {
            let refused = refused.unwrap_err();
            assert!(!refused.is_retryable() && refused.to_string().contains("tx.rewards()"));
        }
        rewards.grant(44, "other", GOLD).await?;
        finish(tx, "first").await
    });
    // A call beside the work only waits for its turn.
    let (outer, beside) = tokio::join!(outer, rewards.grant(42, "beside", GOLD).into_future());
    assert!(outer.unwrap() && beside.unwrap().fenced);
    assert_stored(&url, &rewards, &["first"], 1_000).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_next_holder_ends_a_paused_transaction() {
    let (url, _, store, rewards) = game(2).await;
    let ((pause, paused), (resume, resumed)) = (oneshot::channel(), oneshot::channel());
    let late = rewards.player_transaction(42, async |tx| {
        finish(tx, "late").await?;
        pause.send(()).unwrap();
        Ok::<(), Failure>(resumed.await?)
    });
    let (late, ()) = tokio::join!(late, async {
        paused.await.unwrap();
        store.client().force("lock:player-42", "expired").await.unwrap();
        let next = rewards.player_transaction(42, async |tx| finish(tx, "next").await);
        next.await.unwrap();
        resume.send(()).unwrap();
    });
    late.unwrap_err();
    assert_stored(&url, &rewards, &["next"], 500).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn without_a_lease_the_player_is_still_locked() {
    let (url, _, _, rewards) = game(1).await;
    let unfenced = Rewards::unfenced(rewards.ledger().clone());
    let finished = unfenced.player_transaction(42, async |tx| {
        let lock = "SET lock_timeout = 1; SELECT ledger.ledger_lock_player(42)";
        execute(&url, lock).await.unwrap_err();
        finish(tx, "first").await
    });
    assert!(!finished.await.unwrap());
    assert_stored(&url, &rewards, &["first"], 500).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_token_is_a_bigint() {
    let (_, pool) = database(1).await;
    let highest = crate::FenceToken::new(u64::MAX / 2).unwrap();
    let select = sqlx::query_scalar::<_, String>("SELECT $1::text").bind(i64::from(highest));
    assert_eq!(select.fetch_one(&pool).await.unwrap(), highest.to_string());
}
