//! Connections that return to the pool inside a transaction.

use std::task::{Context, Waker};

use sqlx::postgres::{PgConnectOptions, PgPoolOptions};
use sqlx::{Connection as _, Executor as _, PgPool};
use tokio::task::JoinSet;

use super::tenant::{TENANT, database_of_tenants, with_hook};
use super::{database, with_pool};
use crate::testing::server::{PgBouncer, PostgresServer, execute};
use crate::{RewardOutcome, Rewards, SqlxLedger};

const GOLD: [(&str, i64); 1] = [("gold", 500)];
/// Work that its author never commits.
pub(super) const STRANGERS_TABLE: &str = "CREATE TABLE public.fees (amount bigint)";
const STRANGERS_WORK: &str = "INSERT INTO public.fees VALUES (50)";

/// A way to leave a connection inside a transaction.
#[derive(Debug, Clone, Copy)]
pub(super) enum Leak {
    Statements(&'static str),
    CanceledBegin,
    ForgottenTransaction,
}

pub(super) const LEAKS: [Leak; 7] = [
    Leak::Statements("BEGIN"),
    Leak::Statements("BEGIN; INSERT INTO public.fees VALUES (50)"),
    Leak::Statements("BEGIN; SELECT 1 / 0"),
    Leak::Statements("BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY; SELECT"),
    Leak::Statements("BEGIN; SET LOCAL ROLE pg_monitor"),
    Leak::CanceledBegin,
    Leak::ForgottenTransaction,
];

impl Leak {
    /// The errors are those of the stranger, who may meet an earlier leak.
    pub(super) async fn cause(self, pool: &PgPool) {
        let mut connection = pool.acquire().await.unwrap();
        match self {
            Self::Statements(statements) => drop(connection.execute(statements).await),
            Self::CanceledBegin => {
                let mut begin = Box::pin(connection.begin());
                drop(begin.as_mut().poll(&mut Context::from_waker(Waker::noop())));
            }
            Self::ForgottenTransaction => {
                if let Ok(mut transaction) = connection.begin().await {
                    drop(transaction.execute(STRANGERS_WORK).await);
                    std::mem::forget(transaction);
                }
            }
        }
    }
}

/// A ledger that keeps balances, on a pool of one connection.
async fn shop() -> (String, PgPool, SqlxLedger) {
    let (url, pool) = database(1).await;
    let ledger = SqlxLedger::new(pool.clone());
    ledger.keep_balances().await.unwrap();
    execute(&url, STRANGERS_TABLE).await.unwrap();
    (url, pool, ledger)
}

/// Another session's view of all gold and of the stranger's work.
async fn committed(url: &str) -> [i64; 2] {
    let sums = "SELECT coalesce(sum(balance), 0) FROM ledger.ledger_kept_balances; SELECT count(*) FROM fees";
    let sums = execute(url, sums).await.unwrap();
    [0, 1].map(|place| sums[place].parse().unwrap())
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn each_write_commits_by_itself_after_a_leak() {
    let (url, pool, ledger) = shop().await;
    for (player, leak) in LEAKS.into_iter().enumerate() {
        // One that has made no call yet, and one that has.
        for ledger in [SqlxLedger::new(pool.clone()), ledger.clone()] {
            let rewards = Rewards::unfenced(ledger);
            leak.cause(&pool).await;
            let granted = rewards.grant(player, "quest", GOLD).await.unwrap();
            assert_eq!(granted.outcome, RewardOutcome::Applied);
            assert_eq!(committed(&url).await, [500, 0], "{leak:?}");

            leak.cause(&pool).await;
            rewards.spend(player, "shop:1", [("gold", 100)]).await.unwrap();
            assert_eq!(committed(&url).await, [400, 0], "{leak:?}");

            leak.cause(&pool).await;
            rewards.void_event(player, "quest", "cheated").await.unwrap();
            assert_eq!(committed(&url).await, [-100, 0], "{leak:?}");
            let clear = "SELECT ledger.ledger_clear_for_test(current_database())";
            execute(&url, clear).await.unwrap();
        }
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_shared_statement_commits_by_itself_after_a_leak() {
    let (url, pool, ledger) = shop().await;
    let rewards = Rewards::unfenced(ledger.with_shared_statements());
    for (round, leak) in (1..).zip(LEAKS) {
        leak.cause(&pool).await;
        let grant = |player| rewards.grant(player, format!("quest:{round}"), GOLD);
        let grants = JoinSet::from_iter((0..8).map(|player| grant(player).into_future()));
        for result in grants.join_all().await {
            assert_eq!(result.unwrap().outcome, RewardOutcome::Applied);
        }
        assert_eq!(committed(&url).await, [round * 8 * 500, 0], "{leak:?}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_setup_calls_commit_no_strangers_work() {
    let (url, pool, ledger) = shop().await;
    for leak in LEAKS {
        leak.cause(&pool).await;
        ledger.install_schema().await.unwrap();
        leak.cause(&pool).await;
        ledger.keep_balances().await.unwrap();
        assert_eq!(committed(&url).await, [0, 0], "{leak:?}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_read_shows_no_grant_of_a_leaked_transaction() {
    let (_, pool, ledger) = shop().await;
    let rewards = Rewards::unfenced(ledger);
    let mut connection = pool.acquire().await.unwrap();
    let mut tx = connection.begin().await.unwrap();
    rewards.join(&mut tx).grant(42, "quest", GOLD).await.unwrap();
    std::mem::forget(tx);
    drop(connection);
    assert_eq!(rewards.balance(42, "gold").await.unwrap(), 0);
}

/// A rollback would also undo the hook's `SET`, and so restore the stranger's tenant.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_grant_keeps_its_tenant_after_another_tenants_leak() {
    let (url, pool) = database_of_tenants(1).await;
    let pool = with_hook(&pool, "SET search_path = TENANT");
    let rewards = Rewards::unfenced(SqlxLedger::new(pool.clone()));
    TENANT
        .scope("north", Leak::Statements("BEGIN").cause(&pool))
        .await;
    let grant = rewards.grant(42, "quest", GOLD).into_future();
    TENANT.scope("south", grant).await.unwrap();
    let balances = execute(&url, "SELECT balance FROM south.ledger_kept_balances").await;
    assert_eq!(balances.unwrap(), ["500"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_pool_that_always_begins_a_transaction_must_be_declared() {
    let (url, pool, _) = shop().await;
    let pool = with_hook(&pool, "BEGIN");
    let ledger = SqlxLedger::new(pool.clone());
    let refused = Rewards::unfenced(ledger.clone()).grant(42, "quest", GOLD).await;
    let refused = refused.unwrap_err();
    assert!(!refused.may_have_applied(), "{refused:?}");
    assert!(lease_core::error_chain(&refused).contains("allow_open_transactions"));

    let rewards = Rewards::unfenced(ledger.allow_open_transactions());
    rewards.grant(42, "quest", GOLD).await.unwrap();
    assert_eq!(rewards.balance(42, "gold").await.unwrap(), 500);
    let scoped = rewards.player_transaction(42, async |_| Ok::<_, crate::RewardError>(()));
    assert!(scoped.await.unwrap_err().to_string().contains("would commit"));
    assert_eq!(committed(&url).await, [0, 0]);
    pool.execute("COMMIT").await.unwrap();
    assert_eq!(committed(&url).await, [500, 0]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn without_a_leak_the_first_statement_of_a_call_pays() {
    let url = PostgresServer::shared().await.database_with_public_ledger().await;
    let (url, pool) = with_pool(url, 1).await;
    let named = SqlxLedger::in_schema(pool.clone(), "public").unwrap();
    let wallet = "CREATE TABLE calls (statement text);
        CREATE FUNCTION credit(entry ledger_entry) RETURNS bigint LANGUAGE sql
            AS 'INSERT INTO calls VALUES (current_query()) RETURNING entry.amount';
        SELECT ledger_set_wallet('credit', guarded => false)";
    execute(&url, wallet).await.unwrap();
    let found = SqlxLedger::new(pool);
    for (round, ledger) in [named, found.clone(), found.with_shared_statements()]
        .into_iter()
        .enumerate()
    {
        let rewards = Rewards::unfenced(ledger);
        let grant = |player| rewards.grant(player, format!("quest:{round}"), GOLD);
        grant(0).await.unwrap();
        let grants = JoinSet::from_iter((1..4).map(|player| grant(player).into_future()));
        assert!(grants.join_all().await.iter().all(Result::is_ok));
    }
    // A second statement would have no condition.
    let first_statements = "SELECT count(*) FROM calls WHERE statement LIKE '%now() = %'";
    assert_eq!(execute(&url, first_statements).await.unwrap(), ["12"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn pgbouncer_hides_no_leak_and_feigns_none() {
    let Some(pooler) = PgBouncer::start(PostgresServer::shared().await).await else {
        return;
    };
    let (url, direct, _) = shop().await;
    let uri = pooler.uri("postgres", direct.connect_options().get_database().unwrap());
    let options = uri.parse::<PgConnectOptions>().unwrap().extra_float_digits(None);
    let pool = PgPoolOptions::new().max_connections(8).connect_lazy_with(options);
    let rewards = Rewards::unfenced(SqlxLedger::new(pool.clone()));
    for (round, leak) in (1..).zip(LEAKS) {
        leak.cause(&pool).await;
        let grant = |player| rewards.grant(player, format!("quest:{round}"), GOLD);
        let grants = JoinSet::from_iter((0..16).map(|player| grant(player).into_future()));
        for result in grants.join_all().await {
            assert_eq!(result.unwrap().outcome, RewardOutcome::Applied);
        }
        assert_eq!(committed(&url).await, [round * 16 * 500, 0], "{leak:?}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_commit_of_an_aborted_transaction_fails() {
    let (url, pool, ledger) = shop().await;
    let rewards = Rewards::unfenced(ledger);
    let mut tx = pool.begin().await.unwrap();
    rewards.join(&mut tx).grant(42, "quest", GOLD).await.unwrap();
    tx.execute("SELECT 1 / 0").await.unwrap_err();
    let error = rewards.commit(tx).await.unwrap_err();
    assert!(!error.may_have_applied(), "{error:?}");
    assert_eq!(committed(&url).await, [0, 0]);
}
