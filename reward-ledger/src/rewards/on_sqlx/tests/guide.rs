//! Runs the sqlx code of `docs/start/rust.md`.

use std::error::Error;

use fence_client::FenceClient;
use fence_client::testing::TestStore;
use sqlx::PgPool;

use super::tenant::{TENANT, database_of_tenants, with_hook};
use super::{database, empty_database, wait_for_a_row};
use crate::testing::server::execute;
use crate::{RewardError, Rewards, SqlxLedger};

async fn install(pool: &PgPool, client: &FenceClient) -> Result<Rewards<SqlxLedger>, RewardError> {
    let ledger = SqlxLedger::new(pool.clone());
    ledger.install_schema().await?;
    ledger.keep_balances().await?;
    Ok(Rewards::new(ledger, client.clone()))
}

async fn finish_quest(rewards: &Rewards<SqlxLedger>) -> Result<(), Box<dyn Error>> {
    let finished = rewards.player_transaction(42, async |tx| {
        let finish = sqlx::query("UPDATE quest SET done = true WHERE player = 42");
        finish.execute(&mut **tx).await?;
        tx.rewards().grant(42, "quest-9", [("gold", 500)]).await?;
        Ok(())
    });
    finished.await
}

/// As axum requires of a handler.
fn sendable<F: Send>(future: F) -> F {
    future
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_guides_transaction_pays_once_on_one_connection() {
    let ((url, pool), client) = (empty_database(1).await, TestStore::start().await.client());
    let early = Rewards::unfenced(SqlxLedger::new(pool.clone()));
    let missing = early.get(42, "quest-9").await.unwrap_err();
    assert!(lease_core::error_chain(&missing).contains("install_schema"));

    install(&pool, &client).await.unwrap();
    execute(&url, "CREATE TABLE quest AS SELECT 42 AS player, false AS done")
        .await
        .unwrap();
    let rewards = sendable(install(&pool, &client)).await.unwrap();
    for _ in 0..2 {
        sendable(finish_quest(&rewards)).await.unwrap();
    }
    assert_eq!(sendable(rewards.balance(42, "gold")).await.unwrap(), 500);
    assert_eq!(execute(&url, "SELECT done FROM quest").await.unwrap(), ["t"]);
    assert!(sendable(early.get(42, "quest-9")).await.unwrap().is_some());
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_guides_transaction_locks_the_player_before_its_own_rows() {
    let ((url, pool), client) = (database(2).await, TestStore::start().await.client());
    let rewards = install(&pool, &client).await.unwrap();
    let create = "CREATE TABLE quest AS SELECT 42 AS player, false AS done";
    execute(&url, create).await.unwrap();

    // The order of docs/ledger/own-tables.md.
    let mut other = pool.begin().await.unwrap();
    let lock = sqlx::query("SELECT ledger.ledger_lock_player(42)");
    lock.execute(&mut *other).await.unwrap();
    let (finished, ()) = tokio::join!(finish_quest(&rewards), async {
        let waiting = "SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'";
        wait_for_a_row(&url, waiting).await;
        let own_rows = sqlx::query("SELECT FROM quest FOR UPDATE NOWAIT");
        own_rows.execute(&mut *other).await.unwrap();
        other.commit().await.unwrap();
    });
    finished.unwrap();
    assert_eq!(rewards.balance(42, "gold").await.unwrap(), 500);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_guides_ledger_pays_the_tenant_of_its_caller() {
    let ((url, pool), store) = (database_of_tenants(1).await, TestStore::start().await);
    // Without a tenant, the connection keeps the last one's.
    let hook = "SELECT set_config('search_path', 'TENANT', false) WHERE 'TENANT' <> 'public'";
    let (pool, client) = (with_hook(&pool, hook), store.client());
    let rewards = TENANT.scope("north", install(&pool, &client)).await.unwrap();
    let grant = rewards.grant(42, "quest-9", [("gold", 500)]).into_future();
    TENANT.scope("south", grant).await.unwrap();
    let gold = "SELECT balance FROM south.ledger_kept_balances";
    assert_eq!(execute(&url, gold).await.unwrap(), ["500"]);
}
