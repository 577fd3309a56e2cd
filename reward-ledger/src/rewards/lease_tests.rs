//! The player's lease: holders, pauses and outages.

use fence_client::ShortDurations as _;
use fence_client::testing::{LeaseVerb, TestStore};
use tokio::time::{sleep, timeout};

use crate::{Ledger, RewardError, Rewards};

const GOLD: [(&str, i64); 1] = [("gold", 1)];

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
async fn a_holder_passes_its_fence_and_the_ledger_follows_the_paused_clock() {
    let (rewards, store) = Rewards::for_test().await;
    let lease = store.client().lease("lock:player-42").acquire().await.unwrap();
    let start = rewards.ledger().now();
    sleep(60.secs()).await;
    let granted = rewards
        .grant(42, "pack", GOLD)
        .fence(lease.fence())
        .await
        .unwrap();
    assert_eq!((granted.fenced, granted.balances["gold"]), (true, 1));
    let record = rewards.get(42, "pack").await.unwrap().unwrap();
    assert_eq!(record.granted_at, Some(start.after(60.secs())));
}
