//! A seeded mix of two tenants' grants with leaked transactions and timeouts. `LEASE_TEST_SEED` chooses another.

use std::collections::BTreeMap;
use std::time::Duration;

use sqlx::PgPool;
use test_servers::random::Random;
use tokio::task::JoinSet;

use super::leak::{LEAKS, Leak, STRANGERS_TABLE};
use super::tenant::{TENANT, TENANTS, database_of_tenants, with_hook};
use crate::testing::server::execute;
use crate::{Ledger, PostgresConfig, PostgresStore, RewardBackend, Rewards, SqlxLedger};

const CONNECTIONS: u32 = 4;
const CALLERS: u64 = 12;
const GRANTS_PER_CALLER: u64 = 12;
const PLAYERS: u64 = 16;
/// Keeps the locks of player 0 until the server ends the session.
const LEAKED_GRANT: Leak = Leak::Statements(
    r#"BEGIN; SET LOCAL idle_in_transaction_session_timeout = 200;
    SELECT ledger_grant_many('[{"player": "0", "event": "leaked", "items": {"gold": "1000"}, "unfenced": true}]')"#,
);

/// Balances by tenant, player and item.
type Balances = BTreeMap<(String, String, String), i64>;

/// Returns the player and the item of each success. Each grant has its own item, beside 1 gold.
async fn play(
    rewards: Rewards<impl RewardBackend>,
    pool: PgPool,
    caller: u64,
    mut random: Random,
) -> Vec<(u64, String)> {
    let mut paid = Vec::new();
    for step in 0..GRANTS_PER_CALLER {
        match random.below(20) {
            0 => LEAKED_GRANT.cause(&pool).await,
            1 | 2 => Leak::Statements("ROLLBACK").cause(&pool).await,
            3..=6 => random.choose(&LEAKS).cause(&pool).await,
            _ => {}
        }
        let (player, item) = (random.below(PLAYERS), format!("gem-{caller}-{step}"));
        let grant = rewards.grant(
            player,
            format!("quest:{caller}:{step}"),
            [("gold", 1), (&item, 1)],
        );
        let limit = Duration::from_millis(random.below(30));
        let mut result = match random.percent(30) {
            true => tokio::time::timeout(limit, grant.clone()).await.ok(),
            false => None,
        };
        while !matches!(result, Some(Ok(_))) {
            if let Some(Err(error)) = result {
                assert!(error.is_retryable(), "{error:?}");
            }
            result = Some(grant.clone().await);
        }
        paid.push((player, item));
    }
    paid
}

/// `open` returns the ledgers of the tenants, from the database's URL or the application's pool.
async fn check_mix<L: RewardBackend + 'static>(open: impl AsyncFn(&str, &PgPool) -> [L; 2]) {
    let (url, plain) = database_of_tenants(CONNECTIONS).await;
    execute(&url, STRANGERS_TABLE).await.unwrap();
    let pool = with_hook(&plain, "SET search_path = TENANT");
    let tenants = Vec::from_iter(TENANTS.into_iter().zip(open(&url, &pool).await));

    let seed = Random::seed(1);
    let mut random = Random::new(seed);
    let callers = (0..CALLERS).zip(tenants.into_iter().cycle());
    let callers = callers.map(|(caller, (tenant, ledger))| {
        let own_random = Random::new(random.bits());
        let game = play(Rewards::unfenced(ledger), pool.clone(), caller, own_random);
        async move { (tenant, TENANT.scope(tenant, Box::pin(game)).await) }
    });
    let mut expected = Balances::new();
    for (tenant, paid) in JoinSet::from_iter(callers).join_all().await {
        for (player, item) in paid {
            for item in [item, "gold".to_owned()] {
                *expected
                    .entry((tenant.to_owned(), player.to_string(), item))
                    .or_default() += 1;
            }
        }
    }
    pool.close().await;
    assert_eq!(stored_balances(&plain).await, expected, "seed {seed}");
    assert_eq!(execute(&url, "SELECT count(*) FROM fees").await.unwrap(), ["0"]);
}

async fn stored_balances(pool: &PgPool) -> Balances {
    let query = "SELECT 'north', player::text, item, balance FROM north.ledger_kept_balances \
         UNION ALL SELECT 'south', player::text, item, balance FROM south.ledger_kept_balances";
    let rows = sqlx::query_as(query).fetch_all(pool).await.unwrap();
    let entry = |(tenant, player, item, balance)| ((tenant, player, item), balance);
    rows.into_iter().map(entry).collect()
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn each_success_is_in_its_own_wallet_once_on_sqlx() {
    check_mix(async |_, pool| {
        let ledger = SqlxLedger::new(pool.clone());
        [ledger.clone(), ledger]
    })
    .await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn each_success_is_in_its_own_wallet_once_with_shared_statements() {
    check_mix(async |_, pool| {
        let named = TENANTS.map(|tenant| SqlxLedger::in_schema(pool.clone(), tenant).unwrap());
        named.map(SqlxLedger::with_shared_statements)
    })
    .await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn each_success_is_in_its_own_wallet_once_on_the_ledgers_connections() {
    let open = async |url: &str, tenant: &str| {
        let config = PostgresConfig::builder(url).schema(tenant).build().unwrap();
        Ledger::open(PostgresStore::open_with(config).await.unwrap())
    };
    check_mix(async |url, _| [open(url, TENANTS[0]).await, open(url, TENANTS[1]).await]).await;
}
