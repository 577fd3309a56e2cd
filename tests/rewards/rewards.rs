//! [`Rewards`] with real leases: dropped calls, contention and the embedded clock.

use std::future::poll_fn;
use std::task::Poll;

use fence_client::testing::TestStore;
use fence_client::{AcquireError, FenceClient, ShortDurations as _};
use lease_store::{LeaseStore, StoreConfig};
use reward_ledger::{Ledger, Rewards, SledStore};
use tokio::task::JoinSet;
use tokio::time::sleep;

const GOLD: [(&str, i64); 1] = [("gold", 1)];

/// The TTL exceeds a call's wait, so a lease that is not released fails the next call.
async fn on_sled() -> (Rewards, tempfile::TempDir) {
    let dir = tempfile::tempdir().unwrap();
    SledStore::create(dir.path()).unwrap();
    let ledger = Ledger::open(SledStore::open_existing(dir.path()).unwrap());
    ledger.keep_balances().await.unwrap();
    let store = LeaseStore::start(StoreConfig::in_memory()).await.unwrap();
    let client = FenceClient::builder().default_ttl(120.secs()).embedded(store);
    (Rewards::new(ledger, client.unwrap()), dir)
}

/// Returns whether the call was still pending after `polls` polls.
async fn drop_after(mut polls: i64, call: impl IntoFuture) -> bool {
    let mut call = Box::pin(call.into_future());
    poll_fn(|context| {
        polls -= 1;
        match call.as_mut().poll(context) {
            Poll::Pending if polls > 0 => Poll::Pending,
            Poll::Pending => Poll::Ready(true),
            Poll::Ready(_) => Poll::Ready(false),
        }
    })
    .await
}

#[tokio::test]
async fn callers_that_hang_up_and_retry_are_credited_and_charged_once() {
    let (rewards, _dir) = on_sled().await;
    let callers = JoinSet::from_iter((0..100).map(|player| {
        let rewards = rewards.clone();
        async move {
            let grant = rewards.grant(player, "pack", [("gold", 500)]);
            let was_dropped = drop_after(1 + player % 5, grant.clone()).await;
            grant.await.unwrap();
            let spend = rewards.spend(player, "shop", [("gold", 100)]).items([("axe", 1)]);
            drop_after(1 + player % 5, spend.clone()).await;
            spend.await.unwrap();
            assert_eq!(rewards.balance(player, "gold").await.unwrap(), 400);
            assert_eq!(rewards.balance(player, "axe").await.unwrap(), 1);
            was_dropped
        }
    }));
    assert!(callers.join_all().await.contains(&true));
    assert_eq!(rewards.ledger().audit().await.unwrap().violations, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_ok_of_one_player_is_paid_and_no_spend_overdraws() {
    let (rewards, _dir) = on_sled().await;
    let grants = (0..50).map(|quest| rewards.grant(42, format!("quest:{quest}"), GOLD).into_future());
    for granted in JoinSet::from_iter(grants).join_all().await {
        assert!(granted.unwrap().fenced);
    }
    assert_eq!(rewards.balance(42, "gold").await.unwrap(), 50);

    let spends = (0..20).map(|order| {
        rewards
            .spend(42, format!("shop:{order}"), [("gold", 7)])
            .into_future()
    });
    let spent = JoinSet::from_iter(spends).join_all().await;
    assert_eq!(spent.iter().flatten().count(), 7);
    assert_eq!(rewards.balance(42, "gold").await.unwrap(), 1);
}

#[tokio::test(start_paused = true)]
async fn an_embedded_client_and_its_store_agree_on_the_time() {
    let store = TestStore::start().await;
    for (name, client) in [("plain", store.client()), ("kit", store.client_with_kit().0)] {
        let first = client.lease(name).acquire().await.unwrap();
        sleep(11.secs()).await;
        let second = store.client().lease(name).acquire().await;
        assert!(first.is_valid());
        assert!(matches!(second, Err(AcquireError::Held { .. })), "{second:?}");

        // A jump leaves no time to renew.
        tokio::time::advance(11.secs()).await;
        assert!(!first.is_valid());
        assert!(!std::thread::spawn(move || first.is_valid()).join().unwrap());
    }
}
