//! The calls on an sqlx pool and in its transactions.

#[cfg(all(
    feature = "server",
    feature = "remote",
    feature = "sled",
    feature = "postgres",
    feature = "test-store"
))]
mod backend;
mod commit;
mod failover;
#[cfg(all(
    feature = "server",
    feature = "remote",
    feature = "sled",
    feature = "postgres",
    feature = "test-store"
))]
mod fence;
mod group;
mod guide;
mod leak;
mod mixed;
mod player_transaction;
pub(super) mod tenant;

use std::time::Duration;

use fence_client::testing::TestStore;
use sqlx::PgPool;
use sqlx::postgres::{PgConnectOptions, PgPoolOptions};
use test_servers::clock::eventually;
use test_servers::sweep::sample;
use tokio::sync::Barrier;
use tokio::task::JoinSet;

use crate::rewards::tests::read::{check_balances, check_history};
use crate::rewards::tests::wallet::{balance, check_and_clear, register_wallet};
use crate::rewards::tests::{Case, fence};
use crate::testing::server::{PostgresServer, execute};
use crate::{Ledger, RewardError, Rewards, SqlxLedger};

const GOLD: [(&str, i64); 1] = [("gold", 500)];

/// A new database without a ledger, and a pool for it.
pub(super) async fn empty_database(connections: u32) -> (String, PgPool) {
    with_pool(PostgresServer::shared().await.database().await, connections).await
}

/// A new database with an empty ledger in the schema `ledger`, and a pool for it.
pub(super) async fn database(connections: u32) -> (String, PgPool) {
    let url = PostgresServer::shared().await.database_with_ledger().await;
    with_pool(url, connections).await
}

pub(super) async fn with_pool(url: String, connections: u32) -> (String, PgPool) {
    let server = PostgresServer::shared().await;
    let setting = |name: &str| url.split(' ').find_map(|part| part.strip_prefix(name)).unwrap();
    let options = PgConnectOptions::new_without_pgpass()
        .socket(server.socket_dir())
        .port(server.port().unwrap_or(5432))
        .username(setting("user="))
        .database(setting("dbname="));
    let pool = PgPoolOptions::new()
        .max_connections(connections)
        .connect_lazy_with(options);
    (url, pool)
}

pub(super) async fn wait_for_a_row(url: &str, query: &str) -> String {
    let row = || async { execute(url, query).await.unwrap().pop() };
    Box::pin(eventually(&format!("this query has a row: {query}"), row)).await
}

/// Returns when two statements of this database have been seen waiting for a lock.
pub(super) async fn wait_for_a_second_try(url: &str) {
    let waiting = "SELECT query_start FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'";
    let first = wait_for_a_row(url, waiting).await;
    wait_for_a_row(url, &format!("{waiting} AND query_start::text <> '{first}'")).await;
}

async fn shop() -> (String, PgPool, Rewards<SqlxLedger>) {
    let (url, pool) = database(2).await;
    let ledger = SqlxLedger::new(pool.clone());
    register_wallet(&url).await;
    (url, pool, Rewards::new(ledger, TestStore::start().await.client()))
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_cases_hold_on_a_pool_and_in_transactions() {
    let (url, pool, rewards) = shop().await;
    for case in sample(6, Case::on_wallet()) {
        for step in &case.steps {
            step.run(&rewards).await;
        }
        check_and_clear(&url, &case).await;
        for step in &case.steps {
            let mut tx = pool.begin().await.unwrap();
            step.run(&rewards.join(&mut tx)).await;
            tx.commit().await.unwrap();
        }
        check_and_clear(&url, &case).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_cases_hold_with_kept_balances_under_a_role_without_table_privileges() {
    let (url, pool) = database(4).await;
    let owner = Ledger::on_postgres(&url).await.unwrap();
    owner.keep_balances().await.unwrap();
    let grants = "GRANT USAGE ON SCHEMA ledger TO pg_monitor; GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA ledger TO pg_monitor";
    execute(&url, grants).await.unwrap();
    pool.set_connect_options(
        PgConnectOptions::clone(&pool.connect_options()).options([("role", "pg_monitor")]),
    );
    let rewards = Rewards::unfenced(SqlxLedger::new(pool.clone()).with_shared_statements());
    let check_and_clear = async |case: &Case| {
        case.check_balances(&owner).await;
        case.check_history(&rewards).await;
        let clear = "SELECT ledger.ledger_clear_for_test(current_database())";
        execute(&url, clear).await.unwrap();
    };
    for case in sample(6, Case::all()) {
        for step in &case.steps {
            step.run(&rewards).await;
        }
        check_and_clear(&case).await;
        for step in &case.steps {
            let mut tx = pool.begin().await.unwrap();
            step.run(&rewards.join(&mut tx)).await;
            tx.commit().await.unwrap();
        }
        check_and_clear(&case).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_transaction_survives_a_refused_spend_but_not_a_newer_holder() {
    let (url, pool, rewards) = shop().await;
    let mut paused = pool.begin().await.unwrap();
    let joined = rewards.join(&mut paused);
    let refused = joined.spend(42, "shop:1", GOLD).await;
    assert!(matches!(refused, Err(RewardError::InsufficientBalance { .. })));
    joined.grant(42, "first", GOLD).fence(fence(1)).await.unwrap();

    rewards.grant(42, "second", GOLD).fence(fence(2)).await.unwrap();
    assert!(paused.commit().await.is_err());

    let mut stale = pool.begin().await.unwrap();
    rewards.join(&mut stale).grant(42, "third", GOLD).await.unwrap();
    let refused = rewards.fence(&mut stale, fence(1)).await;
    assert!(matches!(refused, Err(RewardError::StaleToken { .. })));
    assert!(refused.unwrap_err().to_string().contains("acquire it again"));
    // PostgreSQL answers the commit of an aborted transaction with a rollback.
    drop(stale.commit().await);
    assert_eq!(balance(&url, "gold").await, 500);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_refused_read_or_void_keeps_the_earlier_grants_of_its_transaction() {
    let (url, pool, rewards) = shop().await;
    let mut tx = pool.begin().await.unwrap();
    let joined = rewards.join(&mut tx);
    joined.grant(42, "first", GOLD).await.unwrap();
    assert!(matches!(
        joined.get(42, "order:None").await,
        Err(RewardError::Invalid { .. })
    ));
    assert!(matches!(
        joined.void_source("null", "refunded").await,
        Err(RewardError::Invalid { .. })
    ));
    tx.commit().await.unwrap();
    assert_eq!(balance(&url, "gold").await, 500);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn every_call_refuses_an_older_schema_until_it_is_upgraded() {
    let (url, pool) = database(2).await;
    register_wallet(&url).await;
    let rename = |from, to| format!("ALTER FUNCTION ledger.{from} RENAME TO {to}");
    execute(&url, &rename("ledger_check_schema", "absent"))
        .await
        .unwrap();
    let rewards = Rewards::unfenced(SqlxLedger::new(pool.clone()));
    let mut tx = pool.begin().await.unwrap();
    for result in [
        rewards.grant(42, "pack", GOLD).await.map(drop),
        rewards.get(42, "pack").await.map(drop),
        rewards.join(&mut tx).grant(42, "pack", GOLD).await.map(drop),
        rewards.fence(&mut tx, fence(1)).await,
    ] {
        let error = result.unwrap_err();
        assert!(!error.is_retryable() && !error.may_have_applied(), "{error:?}");
        assert!(lease_core::error_chain(&error).contains("reward-ledger migrate"));
    }
    tx.rollback().await.unwrap();
    assert_eq!(balance(&url, "gold").await, 0);

    execute(&url, &rename("absent", "ledger_check_schema"))
        .await
        .unwrap();
    rewards.grant(42, "pack", GOLD).await.unwrap();
    assert_eq!(balance(&url, "gold").await, 500);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_grant_to_a_broken_wallet_can_be_retried() {
    let (url, _, rewards) = shop().await;
    execute(&url, "ALTER TABLE wallet RENAME TO moved").await.unwrap();
    let error = rewards.grant(42, "first", GOLD).await.unwrap_err();
    assert_eq!((error.is_retryable(), error.http_status()), (true, 503));
    execute(&url, "ALTER TABLE moved RENAME TO wallet").await.unwrap();
    rewards.grant(42, "first", GOLD).await.unwrap();
    assert_eq!(balance(&url, "gold").await, 500);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_missing_outdated_or_forbidden_schema_is_not_retryable() {
    let (url, pool) = empty_database(2).await;
    let found = Rewards::unfenced(SqlxLedger::new(pool.clone()));
    let named = Rewards::unfenced(SqlxLedger::in_schema(pool.clone(), "game").unwrap());
    let mut errors = vec![
        found.grant(42, "pack", GOLD).await.unwrap_err(),
        named.grant(42, "pack", GOLD).await.unwrap_err(),
    ];
    execute(&url, "CREATE SCHEMA game").await.unwrap();
    errors.push(named.grant(42, "pack", GOLD).await.unwrap_err());

    named.ledger().install_schema().await.unwrap();
    let mut tx = pool.begin().await.unwrap();
    let as_monitor = sqlx::query("SET LOCAL ROLE pg_monitor");
    as_monitor.execute(&mut *tx).await.unwrap();
    errors.push(named.join(&mut tx).grant(42, "pack", GOLD).await.unwrap_err());
    tx.rollback().await.unwrap();

    // The installer refuses a ledger that has claims but no record of its migrations.
    named.ledger().keep_balances().await.unwrap();
    named.grant(42, "pack", GOLD).await.unwrap();
    execute(&url, "DELETE FROM game.reward_migration").await.unwrap();
    errors.push(named.ledger().install_schema().await.unwrap_err());

    let advice = errors
        .iter()
        .map(|error| (error.is_retryable(), error.may_have_applied()));
    assert_eq!(Vec::from_iter(advice), [(false, false); 5], "{errors:#?}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_new_ledger_refuses_grants_until_it_has_a_destination() {
    let (_, pool) = empty_database(2).await;
    let ledger = SqlxLedger::new(pool).with_shared_statements();
    ledger.install_schema().await.unwrap();
    let rewards = Rewards::unfenced(ledger.clone());
    let error = rewards.grant(42, "pack", GOLD).await.unwrap_err();
    assert!(matches!(error, RewardError::NoBalances { .. }), "{error:?}");
    ledger.use_outbox().await.unwrap();
    rewards.grant(42, "pack", GOLD).await.unwrap();
    ledger.keep_balances_and_credit_pending().await.unwrap();
    assert_eq!(rewards.balance(42, "gold").await.unwrap(), 500);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_hundred_callers_that_hang_up_share_two_connections() {
    let (url, _, rewards) = shop().await;
    let callers = (0..100).map(|caller| {
        let grant = rewards.grant(caller % 50, format!("quest:{caller}"), GOLD);
        async move {
            drop(tokio::time::timeout(Duration::from_millis(3 * caller), grant.clone()).await);
            assert!(grant.await.unwrap().fenced);
        }
    });
    JoinSet::from_iter(callers).join_all().await;
    let paid = execute(&url, "SELECT count(*) FROM wallet WHERE balance = 1000").await;
    assert_eq!(paid.unwrap(), ["50"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_named_schema_is_quoted_and_a_blocked_void_is_retried() {
    let (url, pool) = empty_database(2).await;
    assert!(SqlxLedger::in_schema(pool.clone(), "").is_err());
    let rewards = Rewards::unfenced(SqlxLedger::in_schema(pool.clone(), "Our \"Game\"").unwrap());
    rewards.ledger().install_schema().await.unwrap();
    rewards.ledger().use_outbox().await.unwrap();
    let mut tx = pool.begin().await.unwrap();
    rewards.join(&mut tx).grant(42, "pack", GOLD).await.unwrap();

    let commit_after_two_tries = async {
        wait_for_a_second_try(&url).await;
        tx.commit().await.unwrap();
        Ok(())
    };
    let (voided, ()) =
        tokio::try_join!(rewards.void_event(42, "pack", "refunded"), commit_after_two_tries).unwrap();
    assert_eq!(voided.reversals, 1);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn one_of_two_transactions_in_a_deadlock_can_retry_and_the_other_commits() {
    let (url, pool, rewards) = shop().await;
    let both_have_one = Barrier::new(2);
    let pay_both = async |event: &str, [first, second]: [i64; 2], barrier: Option<&Barrier>| {
        let mut tx = pool.begin().await.unwrap();
        rewards.join(&mut tx).grant(first, event, GOLD).await?;
        if let Some(barrier) = barrier {
            barrier.wait().await;
        }
        rewards.join(&mut tx).grant(second, event, GOLD).await?;
        tx.commit().await.unwrap();
        Ok::<_, RewardError>(())
    };
    let results = tokio::join!(
        pay_both("a", [1, 2], Some(&both_have_one)),
        pay_both("b", [2, 1], Some(&both_have_one))
    );
    let (event, error) = match results {
        (Err(error), Ok(())) => ("a", error),
        (Ok(()), Err(error)) => ("b", error),
        other => panic!("{other:?}"),
    };
    assert!(
        error.is_retryable() && error.to_string().contains("40P01"),
        "{error}"
    );
    let balances = "SELECT balance FROM wallet";
    assert_eq!(execute(&url, balances).await.unwrap(), ["500", "500"]);
    pay_both(event, [1, 2], None).await.unwrap();
    assert_eq!(execute(&url, balances).await.unwrap(), ["1000", "1000"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn kept_balances_and_history_are_read_on_a_pool_and_in_a_transaction() {
    let (url, pool) = database(1).await;
    let rewards = Rewards::unfenced(SqlxLedger::new(pool.clone()));
    let early = rewards.balances(42).await;
    assert!(matches!(early, Err(RewardError::NoBalances { .. })), "{early:?}");
    for _ in 0..2 {
        rewards.ledger().keep_balances().await.unwrap();
    }
    check_history(&rewards).await;
    check_balances(&rewards).await;
    let direct = Rewards::unfenced(Ledger::on_postgres(&url).await.unwrap());
    assert_eq!(
        rewards.history(42).await.unwrap(),
        direct.history(42).await.unwrap()
    );

    let mut tx = pool.begin().await.unwrap();
    let joined = rewards.join(&mut tx);
    joined.grant(7, "quest", GOLD).await.unwrap();
    assert_eq!(joined.balance(7, "gold").await.unwrap(), 500);
    assert_eq!(joined.balances(7).await.unwrap().len(), 1);
    tx.rollback().await.unwrap();
    assert_eq!(rewards.balance(7, "gold").await.unwrap(), 0);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn keeping_balances_does_not_replace_a_wallet() {
    let (url, _, rewards) = shop().await;
    let refused = rewards.ledger().keep_balances().await;
    assert!(
        matches!(refused, Err(RewardError::NoBalances { .. })),
        "{refused:?}"
    );
    rewards.grant(42, "quest", GOLD).await.unwrap();
    assert_eq!(balance(&url, "gold").await, 500);
}
