//! Runs the code of `docs/start/rust.md` that takes any ledger, and a void, on every backend.

use std::error::Error;

use super::empty_database;
use crate::{
    Access, Ledger, RemoteLedger, RewardError, RewardReader, Rewards, Service, SledStore, SqlxLedger,
    VoidResult,
};

async fn run(
    rewards: &Rewards<impl RewardReader>,
    game: impl Future<Output = ()>,
) -> Result<(), Box<dyn Error>> {
    tokio::select! {
        () = game => Ok(rewards.close().await?),
        health = rewards.ended() => Err(health.to_string().into()),
    }
}

#[tokio::test]
async fn a_late_grant_is_refused() -> Result<(), Box<dyn Error>> {
    grant_late(Ledger::in_memory()).await
}

#[cfg(test)]
async fn grant_late(ledger: impl RewardReader) -> Result<(), Box<dyn Error>> {
    let store = fence_client::testing::TestStore::start().await;
    let rewards = Rewards::new(ledger, store.client());
    let lease = store.client().lease("lock:player-42").acquire().await?;
    store.client().force("lock:player-42", "expired").await?;
    rewards.grant(42, "rank-3", [("gold", 500)]).await?;

    let late = rewards.grant(42, "rank-2", [("gold", 900)]).fence(lease.fence());
    assert!(matches!(late.await, Err(RewardError::StaleToken { .. })));
    assert_eq!(rewards.balance(42, "gold").await?, 500);
    Ok(())
}

async fn check_voids(rewards: &Rewards<impl RewardReader>) {
    let named = |void: Result<VoidResult, RewardError>| {
        let void = void.unwrap();
        serde_json::json!([void.player, void.event, void.events]).to_string()
    };
    for event in ["pass:2", "pass:1", "pass:3"] {
        let grant = rewards.grant(7, event, [("gold", 5), ("gems", 1)]);
        grant.shared_source_key("pi_1").await.unwrap();
    }
    let void = rewards.void_event(7, "pass:1", "refunded").await;
    assert_eq!(named(void), r#"["7","pass:1",["pass:1"]]"#);
    let void = rewards.void_source("pi_1", "refunded").await;
    assert_eq!(named(void), r#"["7","pass:2",["pass:2","pass:3"]]"#);
    let repeated = rewards.void_source("pi_1", "refunded").await;
    assert_eq!(named(repeated), r#"["7","pass:2",[]]"#);
    let early = rewards.void_event(7, "pass:4", "refunded").await;
    assert_eq!(named(early), "[null,null,[]]");
    assert_eq!(rewards.balance(7, "gold").await.unwrap(), 0);
}

async fn check(ledger: impl RewardReader) {
    grant_late(ledger.clone()).await.unwrap();
    let store = fence_client::testing::TestStore::start().await;
    let rewards = Rewards::new(ledger, store.client());
    run(&rewards, check_voids(&rewards)).await.unwrap();
    assert!(store.client().get("lock:player-7").await.unwrap().is_none());
}

async fn check_opened(ledger: Ledger) {
    ledger.keep_balances().await.unwrap();
    check(ledger.clone()).await;
    let ended = run(&Rewards::unfenced(ledger), std::future::pending()).await;
    assert_eq!(ended.unwrap_err().to_string(), crate::Health::Closed.to_string());
}

#[tokio::test]
async fn a_game_runs_on_sled_and_on_a_service() {
    let dir = tempfile::tempdir().unwrap();
    SledStore::create(dir.path()).unwrap();
    check_opened(Ledger::open(SledStore::open_existing(dir.path()).unwrap())).await;
    let service = Service::bind(
        Ledger::in_memory(),
        ([127, 0, 0, 1], 0).into(),
        Access::LoopbackOnly,
    );
    let address = service.await.unwrap().spawn();
    check(RemoteLedger::new(format!("http://{address}")).unwrap()).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_game_runs_on_both_drivers() {
    let ledger = SqlxLedger::new(empty_database(2).await.1);
    ledger.install_schema().await.unwrap();
    ledger.keep_balances().await.unwrap();
    check(ledger).await;

    let (url, pool) = empty_database(1).await;
    SqlxLedger::new(pool).install_schema().await.unwrap();
    check_opened(Ledger::on_postgres(url).await.unwrap()).await;
}
