//! [`Rewards`] with real leases: dropped calls, contention, pauses and outages.

use std::future::poll_fn;
use std::task::Poll;

use fence_client::testing::{LeaseVerb, TestStore};
use fence_client::{AcquireError, FenceClient, ShortDurations as _};
use lease_store::{LeaseStore, StoreConfig};
use reward_ledger::{Ledger, RewardError, Rewards, SledStore};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

const GOLD: [(&str, i64); 1] = [("gold", 1)];

/// The TTL exceeds a call's wait, so a lease that is not released fails the next call.
async fn on_sled() -> (Rewards, tempfile::TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let ledger = Ledger::open(SledStore::open(dir.path()).unwrap());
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
async fn a_held_lease_is_an_error_even_when_failing_open() {
    let store = TestStore::start().await;
    let rewards = Rewards::new(Ledger::in_memory(), store.client()).unfenced_when_store_unavailable();
    let _held = store.client().lease("lock:player-42").acquire().await.unwrap();
    let refused = rewards.grant(42, "pack", GOLD).await;
    assert!(matches!(refused, Err(RewardError::Lease(_))), "{refused:?}");
    assert_eq!(rewards.balance(42, "gold").await.unwrap(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_call_that_was_paused_past_its_lease_takes_a_new_one() {
    let store = TestStore::start().await;
    let (client, kit) = store.client_with_kit();
    let rewards = Rewards::new(Ledger::in_memory(), client);
    let other = Rewards::new(rewards.ledger().clone(), store.client());
    kit.delay_next_answer(LeaseVerb::Acquire, 1.secs());
    let (paused, ()) = tokio::join!(rewards.grant(42, "first", GOLD).into_future(), async {
        sleep(1.secs() / 2).await;
        kit.pause();
        other.grant(42, "second", GOLD).await.unwrap();
        kit.resume();
    });
    assert_eq!(paused.unwrap().balances["gold"], 2);
}

#[tokio::test(start_paused = true)]
async fn during_an_outage_calls_fail_or_are_unfenced_at_once_until_the_store_is_back() {
    let store = TestStore::start().await;
    let (client, kit) = store.client_with_kit();
    let closed = Rewards::new(Ledger::in_memory(), client);
    let open = closed.clone().unfenced_when_store_unavailable();
    kit.lose_leader();
    for limit in [10.secs(), 0.secs()] {
        let refused = timeout(limit, closed.grant(42, "first", GOLD)).await.unwrap();
        assert!(
            matches!(refused, Err(RewardError::LeaseStoreUnavailable)),
            "{refused:?}"
        );
    }
    assert!(!open.grant(42, "second", GOLD).await.unwrap().fenced);

    kit.elect_leader();
    sleep(5.secs()).await;
    let granted = open.grant(42, "third", GOLD).await.unwrap();
    assert_eq!((granted.fenced, granted.balances["gold"]), (true, 2));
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
