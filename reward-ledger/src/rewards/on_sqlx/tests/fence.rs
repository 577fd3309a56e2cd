//! [`Rewards::raise_fence`] on every backend.

use sqlx::PgPool;
use sqlx::postgres::PgConnectOptions;
use tokio::task::JoinSet;

use super::{database, wait_for_a_second_try};
use crate::rewards::tests::fence;
use crate::testing::server::execute;
use crate::{
    Access, Fence, FenceToken, LeaseName, Ledger, RemoteLedger, RewardError, RewardReader, Rewards, Service,
    SledStore, SqlxLedger,
};

const GOLD: [(&str, i64); 1] = [("gold", 500)];

fn fence_of(name: &str, token: u64) -> Fence {
    Fence::new(LeaseName::new(name).unwrap(), FenceToken::new(token).unwrap())
}

#[track_caller]
fn expect_stale<T: std::fmt::Debug>(result: Result<T, RewardError>) {
    assert!(
        matches!(result, Err(RewardError::StaleToken { .. })),
        "{result:?}"
    );
}

/// A wakes between B's read and B's grant.
async fn race(rewards: Rewards<impl RewardReader>, player: i64) {
    let name = format!("lock:player-{player}");
    let (a, b) = (fence_of(&name, 101), fence_of(&name, 102));
    rewards.raise_fence(a.clone()).await.unwrap();
    rewards.raise_fence(b.clone()).await.unwrap();
    assert!(rewards.get(player, "rank-2").await.unwrap().is_none());

    let late = rewards.grant(player, "rank-2", [("gold", 900)]);
    expect_stale(late.fence(a.clone()).await);
    expect_stale(rewards.raise_fence(a).await);

    rewards.raise_fence(b.clone()).await.unwrap();
    rewards.grant(player, "rank-3", GOLD).fence(b).await.unwrap();
    assert_eq!(rewards.balance(player, "gold").await.unwrap(), 500);
}

/// The races run at once, so that raises, refusals and grants share groups.
async fn races(ledger: impl RewardReader) {
    let rewards = Rewards::unfenced(ledger);
    let races = JoinSet::from_iter((0..40).map(|player| race(rewards.clone(), player)));
    races.join_all().await;
}

async fn with_balances() -> (String, PgPool, Ledger) {
    let (url, pool) = database(2).await;
    let ledger = Ledger::on_postgres(&url).await.unwrap();
    ledger.keep_balances().await.unwrap();
    (url, pool, ledger)
}

#[tokio::test]
async fn a_raised_fence_refuses_the_earlier_holder_in_memory_on_sled_and_over_http() {
    races(Ledger::in_memory()).await;

    let dir = tempfile::tempdir().unwrap();
    SledStore::create(dir.path()).unwrap();
    let ledger = Ledger::open(SledStore::open_existing(dir.path()).unwrap());
    ledger.keep_balances().await.unwrap();
    races(ledger).await;

    let any = ([127, 0, 0, 1], 0).into();
    let service = Service::bind(Ledger::in_memory(), any, Access::LoopbackOnly);
    let address = service.await.unwrap().spawn();
    races(RemoteLedger::new(format!("http://{address}")).unwrap()).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_raised_fence_refuses_the_earlier_holder_on_both_drivers_without_a_new_privilege() {
    let (_, _, ledger) = with_balances().await;
    races(ledger.clone()).await;
    assert_eq!(ledger.audit().await.unwrap().violations, []);
    let refused = Rewards::unfenced(ledger).raise_fence(fence_of("a\0", 1)).await;
    assert!(refused.unwrap_err().to_string().contains("without NUL"));

    for share in [
        SqlxLedger::with_shared_statements,
        SqlxLedger::without_shared_statements,
    ] {
        let (url, pool, _) = with_balances().await;
        let grants = "GRANT USAGE ON SCHEMA ledger TO pg_monitor; \
            GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA ledger TO pg_monitor";
        execute(&url, grants).await.unwrap();
        let options = PgConnectOptions::clone(&pool.connect_options());
        pool.set_connect_options(options.options([("role", "pg_monitor")]));
        races(share(SqlxLedger::new(pool))).await;
    }
}

async fn take_over(pool: &PgPool, ledger: impl RewardReader, token: u64) {
    let paused = Rewards::unfenced(SqlxLedger::new(pool.clone()));
    let mut tx = pool.begin().await.unwrap();
    let joined = paused.join(&mut tx);
    joined.raise_fence(fence(token)).await.unwrap();
    joined.grant(42, "rank-2", GOLD).await.unwrap();
    drop(joined);

    let rewards = Rewards::unfenced(ledger);
    rewards.raise_fence(fence(token + 1)).await.unwrap();
    paused.commit(tx).await.unwrap_err();
    assert_eq!(rewards.balance(42, "gold").await.unwrap(), 0);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn raising_a_fence_ends_the_transaction_of_a_paused_holder() {
    let (_, pool, ledger) = with_balances().await;
    take_over(&pool, ledger, 101).await;
    take_over(&pool, SqlxLedger::new(pool.clone()), 103).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_joined_fence_commits_with_its_transaction_for_which_a_co_holder_waits() {
    let (url, pool, _) = with_balances().await;
    let rewards = Rewards::unfenced(SqlxLedger::new(pool.clone()));
    let mut tx = pool.begin().await.unwrap();
    rewards.join(&mut tx).raise_fence(fence(103)).await.unwrap();
    tx.rollback().await.unwrap();
    rewards.raise_fence(fence(101)).await.unwrap();

    let mut tx = pool.begin().await.unwrap();
    rewards.join(&mut tx).raise_fence(fence(102)).await.unwrap();
    let commit = async {
        wait_for_a_second_try(&url).await;
        rewards.commit(tx).await
    };
    tokio::try_join!(rewards.raise_fence(fence(102)), commit).unwrap();
    expect_stale(rewards.raise_fence(fence(101)).await);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_request_that_raises_a_fence_cannot_also_grant() {
    let (url, _, _) = with_balances().await;
    let call = r#"SELECT concat_ws(' ', outcome, error_code) FROM ledger.ledger_grant_many('[
        {"player": 7, "event": "quest", "items": {"gold": 5}, "resource": "a", "token": 2},
        {"raise_fence": true, "resource": "b", "token": 2, "player": 8, "event": "quest", "items": {"gold": 5}},
        {"raise_fence": true, "resource": "c"},
        {"raise_fence": true, "token": 2},
        {"raise_fence": true, "resource": "d", "token": 2}]')"#;
    let outcomes = [
        "applied",
        "refused 23514",
        "refused FN002",
        "refused 23514",
        "applied",
    ];
    assert_eq!(execute(&url, call).await.unwrap(), outcomes);
}
