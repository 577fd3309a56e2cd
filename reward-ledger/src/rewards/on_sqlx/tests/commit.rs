//! What [`Rewards::commit`] reports, and what a transaction keeps after a refusal.

use std::task::{Context, Waker};

use sqlx::{Connection as _, Executor as _, PgPool};

use super::database;
use crate::rewards::tests::fence;
use crate::testing::server::execute;
use crate::{RewardError, Rewards, SqlxLedger};

const GOLD: [(&str, i64); 1] = [("gold", 500)];

async fn shop() -> (String, PgPool, Rewards<SqlxLedger>) {
    let (url, pool) = database(1).await;
    let ledger = SqlxLedger::new(pool.clone());
    ledger.keep_balances().await.unwrap();
    (url, pool, Rewards::unfenced(ledger))
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_transaction_that_a_dropped_savepoint_has_ended_is_neither_committed_nor_fenced() {
    let (_, pool, rewards) = shop().await;
    let mut tx = pool.begin().await.unwrap();
    rewards.join(&mut tx).grant(42, "quest", GOLD).await.unwrap();
    // The server may reply within the first poll.
    let mut context = Context::from_waker(Waker::noop());
    while Box::pin(tx.begin()).as_mut().poll(&mut context).is_ready() {}

    let fenced = rewards.fence(&mut tx, fence(1)).await;
    let committed = rewards.commit(tx).await;
    assert_eq!(rewards.balance(42, "gold").await.unwrap(), 0);
    for error in [committed.unwrap_err(), fenced.unwrap_err()] {
        assert!(error.is_retryable(), "{error:?}");
        assert!(lease_core::error_chain(&error).contains("nested"), "{error:?}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_commit_that_a_deferred_constraint_refuses_is_final() {
    let (url, pool, rewards) = shop().await;
    let tables = "CREATE TABLE seat (number int UNIQUE INITIALLY DEFERRED);
        CREATE TABLE guild (id int PRIMARY KEY);
        CREATE TABLE member (guild int REFERENCES guild INITIALLY DEFERRED);
        CREATE TABLE fault (state text);
        CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''no'' USING ERRCODE = NEW.state; END';
        CREATE CONSTRAINT TRIGGER refuse AFTER INSERT ON fault INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION refuse()";
    execute(&url, tables).await.unwrap();
    for (write, is_retryable) in [
        ("INSERT INTO seat VALUES (1), (1)", false),
        ("INSERT INTO member VALUES (1)", false),
        ("INSERT INTO fault VALUES ('P0001')", false),
        ("INSERT INTO fault VALUES ('GM001')", false),
        ("INSERT INTO fault VALUES ('40001')", true),
        ("INSERT INTO fault VALUES ('53100')", true),
    ] {
        let mut tx = pool.begin().await.unwrap();
        rewards.join(&mut tx).grant(42, "quest", GOLD).await.unwrap();
        tx.execute(write).await.unwrap();
        let error = rewards.commit(tx).await.unwrap_err();
        let advice = (error.is_retryable(), error.may_have_applied());
        assert_eq!(advice, (is_retryable, false), "{write}: {error:?}");
    }
    assert_eq!(rewards.balance(42, "gold").await.unwrap(), 0);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn caught_refusals_keep_the_earlier_writes() {
    let (_, pool, rewards) = shop().await;
    let mut tx = pool.begin().await.unwrap();
    let joined = rewards.join(&mut tx);
    joined.grant(42, "pack", GOLD).source_key("pi_1").await.unwrap();
    joined.void_event(42, "shop:2", "cheated").await.unwrap();
    let refusals = [
        joined.grant(42, "pack", [("gold", 9)]).await.map(drop),
        joined.grant(7, "pack", GOLD).source_key("pi_1").await.map(drop),
        joined
            .grant(42, "pack", [("gold", 9)])
            .fence(fence(1))
            .await
            .map(drop),
        joined.refund_part("pi_2", 1, 2, "refunded").await.map(drop),
        joined.spend(42, "shop:1", [("gold", 900)]).await.map(drop),
        joined.spend(42, "shop:2", [("gold", 100)]).await.map(drop),
    ];
    assert!(
        matches!(
            refusals,
            [
                Err(RewardError::Conflict { .. }),
                Err(RewardError::Conflict { .. }),
                Err(RewardError::Conflict { .. }),
                Err(RewardError::NotGranted { .. }),
                Err(RewardError::InsufficientBalance { .. }),
                Err(RewardError::Voided { .. }),
            ]
        ),
        "{refusals:#?}"
    );
    tx.commit().await.unwrap();
    assert_eq!(rewards.balance(42, "gold").await.unwrap(), 500);
}
