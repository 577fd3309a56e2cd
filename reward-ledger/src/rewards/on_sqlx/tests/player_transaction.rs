//! Transactions that the ledger begins and commits.

use std::collections::BTreeSet;
use std::error::Error;
use std::time::Duration;

use fence_client::testing::TestStore;
use sqlx::PgPool;
use tokio::sync::{Barrier, oneshot};
use tokio::task::JoinSet;

use super::{database, wait_for_a_row};
use crate::clock::timer_now;
use crate::rewards::tests::fence;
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
async fn the_work_cannot_write_through_any_clone_of_its_ledger() {
    let (url, _, _, rewards) = game(3).await;
    let ledger = rewards.ledger().clone().with_shared_statements();
    let unfenced = Rewards::unfenced(ledger.clone());
    let failed = unfenced.player_transaction(42, async |tx| {
        for refused in [
            rewards.grant(42, "own", GOLD).await.map(drop),
            rewards.grant(43, "fenced", GOLD).fence(fence(1)).await.map(drop),
            unfenced.grant(43, "unfenced", GOLD).await.map(drop),
            ledger.install_schema().await,
            ledger.keep_balances().await,
        ] {
            let refused = refused.unwrap_err();
            assert!(!refused.is_retryable() && refused.to_string().contains("tx.rewards()"));
        }
        finish(tx, "first").await
    });
    Box::pin(failed).await.unwrap_err();
    assert_stored(&url, &rewards, &[], 0).await;
    assert_eq!(rewards.balance(43, "gold").await.unwrap(), 0);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn reads_other_ledgers_and_calls_beside_the_work_are_not_refused() {
    let (url, pool, _, rewards) = game(3).await;
    let other = Rewards::new(SqlxLedger::new(pool), rewards.client().unwrap().clone());
    let outer = rewards.player_transaction(42, async |tx| {
        other.grant(43, "other", GOLD).await?;
        assert_eq!(rewards.balance(43, "gold").await?, 500);
        let own_lease = other.grant(42, "other", GOLD).await.unwrap_err();
        assert!(own_lease.to_string().contains("would wait"), "{own_lease}");
        finish(tx, "first").await
    });
    let (outer, beside) = tokio::join!(outer, rewards.grant(42, "beside", GOLD).into_future());
    assert!(outer.unwrap() && beside.unwrap().fenced);
    assert_stored(&url, &rewards, &["first"], 1_000).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_statement_that_hangs_frees_the_player_and_the_connection_at_the_limit() {
    for (changed, seconds) in [(None, 25), (Some(Duration::from_secs(40)), 40)] {
        let (url, _, store, rewards) = game(1).await;
        let ledger = rewards.ledger().clone();
        let ledger = changed.into_iter().fold(ledger, SqlxLedger::transaction_timeout);
        let (limited, started) = (Rewards::new(ledger, store.client()), timer_now());
        let stuck = limited.player_transaction(42, async |tx| {
            finish(tx, "stuck").await?;
            let limit = sqlx::query_scalar::<_, String>("SHOW statement_timeout");
            assert_eq!(limit.fetch_one(&mut **tx).await?, format!("{seconds}s"));
            tokio::time::pause();
            sqlx::raw_sql("SELECT pg_sleep(600)").execute(&mut **tx).await?;
            Ok::<(), Failure>(())
        });
        let error = *stuck.await.unwrap_err().downcast::<RewardError>().unwrap();
        tokio::time::resume();
        assert!((seconds..seconds + 5).contains(&started.elapsed().as_secs()));
        assert!(error.is_retryable() && !error.may_have_applied(), "{error:?}");
        assert!(error.to_string().contains("transaction_timeout"), "{error}");
        // This needs the player's lease, and the pool's only connection.
        let next = rewards.player_transaction(42, async |tx| finish(tx, "next").await);
        next.await.unwrap();
        assert_stored(&url, &rewards, &["next"], 500).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_commit_that_hangs_has_an_unknown_outcome_at_the_limit() {
    let (url, _, _, rewards) = game(1).await;
    let slow_commit =
        "CREATE FUNCTION hang() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(600); END';
        CREATE CONSTRAINT TRIGGER hang AFTER INSERT ON quest INITIALLY DEFERRED FOR EACH ROW
            WHEN (NEW.name = 'stuck') EXECUTE FUNCTION hang()";
    execute(&url, slow_commit).await.unwrap();
    let stuck = rewards.player_transaction(42, async |tx| finish(tx, "stuck").await);
    let (stuck, ()) = tokio::join!(stuck, async {
        let sleeping =
            "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep'";
        wait_for_a_row(&url, sleeping).await;
        tokio::time::pause();
    });
    tokio::time::resume();
    let error = *stuck.unwrap_err().downcast::<RewardError>().unwrap();
    assert!(
        error.may_have_applied() && error.to_string().contains("25s"),
        "{error:?}"
    );
    rewards.grant(42, "next", GOLD).await.unwrap();
    assert_stored(&url, &rewards, &[], 500).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_transaction_timeout_of_postgres_17_does_not_lift_the_idle_limit() {
    let (_, pool, _, rewards) = game(1).await;
    let set = "SELECT set_config(name, '80s', false) FROM pg_settings WHERE name = 'transaction_timeout'";
    sqlx::query(set).execute(&pool).await.unwrap();
    let limit = rewards.player_transaction(42, async |tx| {
        let show = sqlx::query_scalar::<_, String>("SHOW idle_in_transaction_session_timeout");
        Ok::<_, Failure>(show.fetch_one(&mut **tx).await?)
    });
    assert_eq!(limit.await.unwrap(), "30s");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn one_of_two_opposite_gifts_fails_in_a_deadlock_and_succeeds_when_repeated() {
    let (_, _, _, rewards) = game(2).await;
    let give = async |from: u32, to: u32, start: &Barrier| {
        let gift = rewards.player_transaction(from, async |tx| {
            start.wait().await;
            tx.rewards().grant(to, "gift", GOLD).await.map(drop)
        });
        Box::pin(gift).await
    };
    let together = Barrier::new(2);
    let (error, from, to) = match tokio::join!(give(1, 2, &together), give(2, 1, &together)) {
        (Err(error), Ok(())) => (error, 1, 2),
        (Ok(()), Err(error)) => (error, 2, 1),
        other => panic!("{other:?}"),
    };
    assert!(matches!(error, RewardError::Blocked { .. }), "{error:?}");
    give(from, to, &Barrier::new(1)).await.unwrap();
    assert_eq!(rewards.balance(to, "gold").await.unwrap(), 500);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_connection_is_kept_after_a_commit_and_after_the_works_error() {
    let (_, _, _, rewards) = game(1).await;
    let mut sessions = BTreeSet::new();
    for result in [Ok(()), Err("no"), Ok(())] {
        let ended = rewards.player_transaction(42, async |tx| {
            let session = sqlx::query_scalar::<_, i32>("SELECT pg_backend_pid()");
            sessions.insert(session.fetch_one(&mut **tx).await?);
            result.map_err(Failure::from)
        });
        assert_eq!(ended.await.is_ok(), result.is_ok());
    }
    assert_eq!(sessions.len(), 1);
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
