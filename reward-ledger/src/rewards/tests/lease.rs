//! The player's lease: holders, pauses and outages.

use std::time::Duration;

use fence_client::ShortDurations as _;
use fence_client::testing::{LeaseVerb, ManualClock, TestStore};
use futures_util::FutureExt as _;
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
        let clock = ManualClock::new();
        let refused = closed.grant(42, "first", GOLD).await;
        assert!(clock.elapsed() <= limit);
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

/// Returns rewards that have seen an outage, just as the store is back.
async fn after_an_outage() -> Rewards {
    let (client, kit) = TestStore::start().await.client_with_kit();
    let rewards = Rewards::new(Ledger::in_memory(), client);
    kit.lose_leader();
    let refused = rewards.grant(42, "pack", GOLD).await;
    assert!(matches!(refused, Err(RewardError::LeaseStoreUnavailable)));
    kit.elect_leader();
    rewards
}

#[tokio::test(start_paused = true)]
async fn an_outage_ends_for_a_handler_that_retries_without_a_pause() {
    let rewards = after_an_outage().await;
    let mut tries = 0;
    while rewards.grant(42, "pack", GOLD).await.is_err() {
        tries += 1;
        assert!(tries < 1_000, "the outage has not ended");
        // Time passes, but no other task runs.
        tokio::time::advance(Duration::from_millis(1)).now_or_never();
    }
    assert_eq!(rewards.balance(42, "gold").await.unwrap(), 1);
}

#[test]
fn an_outage_ends_for_a_game_whose_runtime_runs_only_during_its_calls() {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.enable_all().start_paused(true).build().unwrap();
    let (client, kit) = runtime.block_on(async { TestStore::start().await.client_with_kit() });
    let rewards = Rewards::new(Ledger::in_memory(), client);
    let grant_a_minute_later = || {
        runtime.block_on(async {
            tokio::time::advance(60.secs()).now_or_never();
            rewards.grant(42, "pack", GOLD).await
        })
    };
    kit.lose_leader();
    for _ in 0..2 {
        assert!(matches!(
            grant_a_minute_later(),
            Err(RewardError::LeaseStoreUnavailable)
        ));
    }
    kit.elect_leader();
    // A real store takes time to answer.
    kit.delay_next_answer(LeaseVerb::Acquire, Duration::from_millis(50));
    assert_eq!(grant_a_minute_later().unwrap().balances["gold"], 1);
}

#[tokio::test]
async fn a_closed_ledger_is_retryable_and_its_consumer_can_be_stopped() {
    let rewards = Rewards::unfenced(Ledger::in_memory());
    rewards.close().await.unwrap();
    let consumer = async {
        for _ in 0..1_000 {
            let error = rewards.grant(42, "pack", GOLD).await.unwrap_err();
            assert!(error.is_retryable() && !error.may_have_applied(), "{error:?}");
        }
    };
    tokio::select! {
        biased;
        () = consumer => panic!("the consumer never yielded"),
        _ = rewards.ended() => {}
    }
    assert!(
        rewards
            .void_source("pi_1", "refunded")
            .await
            .unwrap_err()
            .is_retryable()
    );
}

#[tokio::test(start_paused = true)]
async fn a_stale_fence_of_the_caller_succeeds_only_under_a_new_lease() {
    let (rewards, store) = Rewards::for_test().await;
    let acquire = || store.client().lease("lock:player-42").wait(1.secs()).acquire();
    let stale = acquire().await.unwrap().fence();
    rewards.grant(42, "first", GOLD).await.unwrap();
    for _ in 0..2 {
        let late = rewards.grant(42, "second", GOLD).fence(stale.clone()).await;
        assert!(matches!(&late, Err(error @ RewardError::StaleToken { .. }) if error.is_retryable()));
    }
    let lease = acquire().await.unwrap();
    let granted = lease
        .run(rewards.grant(42, "second", GOLD).fence(lease.fence()))
        .await;
    assert_eq!(granted.unwrap().unwrap().balances["gold"], 2);
}

#[tokio::test(start_paused = true)]
async fn a_grant_that_would_wait_for_the_lease_that_it_runs_under_is_refused_at_once() {
    let (rewards, _store) = Rewards::for_test().await;
    let lease = rewards.client().unwrap().lease("lock:player-42").acquire();
    let (lease, clock) = (lease.await.unwrap(), ManualClock::new());
    let refused = lease
        .run(rewards.grant(42, "pack", GOLD))
        .await
        .unwrap()
        .unwrap_err();
    assert!(clock.elapsed().is_zero() && !refused.is_retryable());
    assert!(refused.to_string().contains(".fence(lease.fence())"), "{refused}");
    lease.run(rewards.grant(43, "pack", GOLD)).await.unwrap().unwrap();
    assert_eq!(rewards.balance(42, "gold").await.unwrap(), 0);
}

#[tokio::test(start_paused = true)]
async fn the_ledger_takes_any_duration() {
    use crate::outbox::MemoryTarget;
    use crate::{MemoryStore, PublishPolicy, Publisher, Territory};

    let time = Duration::MAX;
    let ledger = Ledger::builder(MemoryStore::new()).refusals_kept(time).open();
    let rewards = Rewards::new(ledger.clone(), TestStore::start().await.client()).wait(time);
    rewards.grant(42, "pack", GOLD).await.unwrap();

    let policy = PublishPolicy::builder(time)
        .status_window(time)
        .clocks_within(time);
    let policy = policy.give_up_after(time).request_timeout(time).lease_for(time);
    let policy = policy.backoff(time, time).poll_every(time).build().unwrap();
    let publisher = Publisher::start(
        ledger.clone(),
        MemoryTarget::new(),
        policy,
        Territory::everything(),
    );
    let published = publisher.published_until(|published| published.delivered == 1);
    timeout(60.secs(), published).await.unwrap().unwrap();
    publisher.stop().await;
    ledger.prune_outbox(time, None).await.unwrap();
}
