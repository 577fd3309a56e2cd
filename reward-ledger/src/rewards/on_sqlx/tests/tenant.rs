//! Pools whose hooks prepare each connection for the tenant of the calling task.

use fence_client::testing::TestStore;
use sqlx::postgres::PgPoolOptions;
use sqlx::{AssertSqlSafe, Executor as _, PgConnection, PgPool};
use tokio::task::JoinSet;

use super::{database, with_pool};
use crate::rewards::tests::wallet::register_wallet;
use crate::testing::server::{PostgresServer, execute};
use crate::{RewardOutcome, Rewards, SqlxLedger};

const GOLD: [(&str, i64); 1] = [("gold", 500)];
pub(crate) const TENANTS: [&str; 2] = ["north", "south"];

tokio::task_local! {
    pub(crate) static TENANT: &'static str;
}

/// Returns a pool that runs `statement` on each connection that it gives out, with the task's tenant in place of `TENANT`.
pub(crate) fn with_hook(pool: &PgPool, statement: &'static str) -> PgPool {
    let prepare = async move |connection: &mut PgConnection| {
        let tenant = TENANT.try_get().unwrap_or("public");
        let statement = AssertSqlSafe(statement.replace("TENANT", tenant));
        connection.execute(statement).await.map(|_| true)
    };
    PgPoolOptions::new()
        .max_connections(pool.options().get_max_connections())
        .after_connect(move |connection, _| Box::pin(async move { prepare(connection).await.map(drop) }))
        .before_acquire(move |connection, _| Box::pin(prepare(connection)))
        .connect_lazy_with((*pool.connect_options()).clone())
}

/// A new database in which each tenant has a ledger that keeps balances, and a pool for it.
pub(crate) async fn database_of_tenants(connections: u32) -> (String, PgPool) {
    let server = PostgresServer::shared().await;
    let (url, pool) = with_pool(server.database_with_ledgers(&TENANTS).await, connections).await;
    for tenant in TENANTS {
        let ledger = SqlxLedger::in_schema(pool.clone(), tenant).unwrap();
        ledger.keep_balances().await.unwrap();
    }
    (url, pool)
}

/// Pays players 0 to 7, of whom the even ones are in the north. The first is paid alone, and the others at once.
async fn pay_both_tenants(pool: PgPool) {
    let store = TestStore::start().await;
    let rewards = Rewards::new(SqlxLedger::new(pool), store.client());
    let pay = |player: usize| {
        let grant = rewards.grant(player, "quest", GOLD).into_future();
        TENANT.scope(TENANTS[player % 2], async {
            assert_eq!(grant.await.unwrap().outcome, RewardOutcome::Applied);
        })
    };
    pay(0).await;
    JoinSet::from_iter((1..8).map(pay)).join_all().await;
}

async fn check_players(url: &str, query: &str) {
    for (tenant, players) in TENANTS
        .into_iter()
        .zip([["0", "2", "4", "6"], ["1", "3", "5", "7"]])
    {
        let query = format!("{} AND balance = 500 ORDER BY 1", query.replace("TENANT", tenant));
        assert_eq!(execute(url, &query).await.unwrap(), players, "{tenant}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_grant_reaches_the_wallet_that_the_hook_chose_for_its_task() {
    let (url, pool) = database(2).await;
    register_wallet(&url).await;
    for tenant in TENANTS {
        let wallet = format!(
            "CREATE SCHEMA {tenant}; CREATE TABLE {tenant}.wallet \
             (LIKE wallet INCLUDING ALL, tenant text DEFAULT current_setting('game.tenant'))"
        );
        execute(&url, &wallet).await.unwrap();
    }
    pay_both_tenants(with_hook(
        &pool,
        "SET search_path = TENANT; SET game.tenant = TENANT",
    ))
    .await;
    check_players(&url, "SELECT player FROM TENANT.wallet WHERE tenant = 'TENANT'").await;
}

async fn check_a_ledger_for_each_tenant(url: &str, pool: PgPool) {
    let rewards = Rewards::unfenced(SqlxLedger::new(pool.clone()).without_shared_statements());
    for (player, tenant) in (0..8).zip(TENANTS.into_iter().cycle()) {
        let grant = rewards.grant(player, "quest", GOLD).into_future();
        TENANT.scope(tenant, grant).await.unwrap();
    }
    let query = "SELECT player FROM TENANT.ledger_kept_balances WHERE item = 'gold'";
    check_players(url, query).await;

    // Each of these is the first call of its ledger for the second tenant.
    let after_the_north = async || {
        let rewards = Rewards::unfenced(SqlxLedger::new(pool.clone()));
        assert_eq!(
            TENANT.scope("north", rewards.balance(1, "gold")).await.unwrap(),
            0
        );
        rewards
    };
    let calls_in_the_south = async {
        assert_eq!(after_the_north().await.balance(1, "gold").await.unwrap(), 500);
        assert!(after_the_north().await.get(0, "quest").await.unwrap().is_none());
        let voided = after_the_north().await.void_event(1, "quest", "cheated").await;
        assert_eq!(voided.unwrap().reversals, 1);
    };
    TENANT.scope("south", Box::pin(calls_in_the_south)).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_call_reaches_the_ledger_that_the_hook_chose_for_its_task() {
    let (url, pool) = database_of_tenants(2).await;
    check_a_ledger_for_each_tenant(&url, with_hook(&pool, "SET search_path = TENANT")).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_tenants_role_needs_no_access_to_the_other_ledgers() {
    let (url, pool) = database_of_tenants(2).await;
    for tenant in TENANTS {
        // Roles belong to the whole server, which tests share.
        let role = format!("{tenant}_{}", pool.connect_options().get_database().unwrap());
        let grants = format!(
            "CREATE ROLE {role}; GRANT USAGE ON SCHEMA {tenant} TO {role}; \
             GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA {tenant} TO {role}"
        );
        execute(&url, &grants).await.unwrap();
    }
    let hook = "SET search_path = TENANT; SELECT set_config('role', 'TENANT_' || current_database(), false)";
    check_a_ledger_for_each_tenant(&url, with_hook(&pool, hook)).await;
}
