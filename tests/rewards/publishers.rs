//! Publishers that divide the partitions using leases from the real store.

use std::sync::Arc;
use std::time::Duration;

use fence_client::FenceClient;
use lease_store::{LeaseStore, StoreConfig};
use reward_ledger::testing::MemoryTarget;
use reward_ledger::{
    Answer, Claim, Clock, Delivery, LeaseGuard, Ledger, MemoryStore, Partition, PublishPolicy, Publisher,
    RewardEventId, Status, Target, TargetFuture, Territory, UnixMillis,
};
use tests::clock::SOON;

use crate::books::applied;
use crate::desk::{Desk, Opening, Place};
use crate::outside::until;
use crate::outside_server::OutsideServer;
use crate::real_time::in_real_time;
use crate::stage::{GOLD, Stage, fence};

/// Enough players that each partition has some.
const PLAYERS: i64 = 64;

fn partitions() -> usize {
    Partition::all().count()
}

/// A wall clock that follows tokio's paused clock.
#[derive(Debug)]
struct PausedWall(tokio::time::Instant);

impl PausedWall {
    #[expect(clippy::disallowed_methods, reason = "the paused time is this clock")]
    fn new() -> Self {
        Self(tokio::time::Instant::now())
    }
}

impl Clock for PausedWall {
    fn now(&self) -> UnixMillis {
        UnixMillis::new(1_000_000).after(self.0.elapsed())
    }
}

/// A target that the test can inspect.
#[derive(Debug, Clone, Default)]
struct Seen(Arc<MemoryTarget>);

impl Target for Seen {
    fn deliver<'a>(&'a self, delivery: &'a Delivery) -> TargetFuture<'a, Answer> {
        self.0.deliver(delivery)
    }

    fn status<'a>(&'a self, delivery: &'a Delivery) -> TargetFuture<'a, Status> {
        self.0.status(delivery)
    }
}

fn policy() -> PublishPolicy {
    let hour = Duration::from_secs(3_600);
    PublishPolicy::builder(hour).build().unwrap()
}

fn reward(player: i64, rank: i64) -> Claim {
    let event = RewardEventId::builder("season-2026-week-34", player, format!("rank-{rank}"));
    let claim = Claim::builder(fence(101), player, event.build().unwrap(), GOLD);
    claim.item("gold").build().unwrap()
}

fn all() -> u64 {
    u64::try_from(PLAYERS).unwrap()
}

/// Starts a guard, and waits until it holds at least this many partitions.
async fn guard(client: FenceClient, partitions: usize) -> LeaseGuard {
    let guard = LeaseGuard::start(client, "rewards");
    let held = tokio::time::timeout(SOON, guard.wait_until_held(partitions)).await;
    held.unwrap();
    guard
}

/// Returns an in-memory ledger on the paused clock, and A's publisher after it has delivered each player's first
/// reward.
async fn first_half(a: Territory) -> (Ledger, Publisher) {
    let ledger = Ledger::builder(MemoryStore::new())
        .clock(PausedWall::new())
        .open();
    let of_a = Publisher::start(ledger.clone(), Seen::default(), policy(), a);
    for player in 0..PLAYERS {
        applied(ledger.claim(reward(player, 1)).await.unwrap());
    }
    until(&of_a, |published| published.delivered == all()).await;
    (ledger, of_a)
}

/// L14, for whole partitions: a publisher that was paused past its leases gets no more rows, although it believes that
/// it still holds them. Its successor delivers everything.
#[tokio::test(start_paused = true)]
async fn l14_a_publisher_whose_leases_have_moved_on_is_given_nothing_more() {
    let stage = Stage::start().await;
    let (a, b) = (stage.worker("a"), stage.worker("b"));
    let of_a = guard(a.client.clone(), partitions()).await;
    let (ledger, of_a) = first_half(Territory::Guarded(of_a)).await;

    a.kit.pause();
    let of_b = guard(b.client.clone(), partitions()).await;
    let of_b = Publisher::start(
        ledger.clone(),
        Seen::default(),
        policy(),
        Territory::Guarded(of_b),
    );
    // Wait until B has presented its tokens.
    until(&of_b, |published| published.idle_rounds > 0).await;
    let rounds_of_a = of_a.published().idle_rounds;
    for player in 0..PLAYERS {
        applied(ledger.claim(reward(player, 2)).await.unwrap());
    }
    until(&of_b, |published| published.delivered == all()).await;
    until(&of_a, |published| published.idle_rounds > rounds_of_a).await;
    assert_eq!(of_a.published().delivered, all(), "nothing of the second half");
    let report = ledger.audit().await.unwrap();
    assert!(report.is_clean() && report.outbox_open == 0, "{report:?}");
}

/// Control: the leases move in the same way, but no publisher presents its tokens to the ledger.
#[tokio::test(start_paused = true)]
async fn l14_without_tokens_the_publisher_that_stopped_goes_on_in_its_successors_partitions() {
    let stage = Stage::start().await;
    let (a, b) = (stage.worker("a"), stage.worker("b"));
    let of_a = guard(a.client.clone(), partitions()).await;
    let (ledger, publisher_of_a) = first_half(Territory::everything()).await;
    a.kit.pause();
    let of_b = guard(b.client.clone(), partitions()).await;
    assert_eq!(
        (of_a.partitions().len(), of_b.partitions().len()),
        (partitions(), partitions())
    );
    for player in 0..PLAYERS {
        applied(ledger.claim(reward(player, 2)).await.unwrap());
    }
    until(&publisher_of_a, |published| published.delivered == 2 * all()).await;
}

/// Starts an HTTP publisher in real time, which holds at least this many leases from `store`.
async fn publisher(ledger: &Desk, store: &LeaseStore, items: &OutsideServer, leases: usize) -> Publisher {
    let store = store.clone();
    let guard = in_real_time(async move {
        let client = FenceClient::builder().embedded(store).unwrap();
        guard(client, leases).await
    });
    ledger.publish(items.target(), policy(), Territory::Guarded(guard.await))
}

/// Waits until both have delivered `count` rows in total, and returns each one's count.
async fn together(a: &Publisher, b: &Publisher, count: u64) -> (u64, u64) {
    let enough = async {
        loop {
            let (by_a, by_b) = (a.published().delivered, b.published().delivered);
            if by_a + by_b >= count {
                return (by_a, by_b);
            }
            tokio::select! {
                _more = a.published_until(|published| published.delivered > by_a) => {}
                _more = b.published_until(|published| published.delivered > by_b) => {}
            }
        }
    };
    tokio::time::timeout(SOON, enough).await.unwrap()
}

async fn claim_all(ledger: &Desk, rank: i64) {
    for player in 0..PLAYERS {
        applied(ledger.claim(reward(player, rank)).await.unwrap());
    }
}

/// Two publishers divide the partitions, each with its own connection where the store allows. One stops, and the other
/// takes over its share. Every row is delivered once.
#[tokio::test]
async fn publishers_share_the_partitions_by_leases_and_one_takes_over_what_the_other_leaves() {
    for place in Place::durable() {
        let (ledger, items) = (place.ledger().await, OutsideServer::of_items().await);
        let other = ledger.of_another_worker(Opening::usual()).await;
        let store = in_real_time(LeaseStore::start(StoreConfig::in_memory()))
            .await
            .unwrap();
        let a = publisher(&ledger, &store, &items, partitions()).await;
        // A hands over half of its partitions.
        let b = publisher(&other, &store, &items, partitions() / 2).await;
        claim_all(&ledger, 1).await;
        let (by_a, by_b) = together(&a, &b, all()).await;
        assert!(by_a > 0 && by_b > 0, "{place:?}: {by_a} and {by_b}");

        a.stop().await;
        claim_all(&ledger, 2).await;
        until(&b, |published| published.delivered == by_b + all()).await;
        let report = ledger.audit_with(items.books()).await;
        assert!(
            report.is_clean() && report.outbox_open == 0,
            "{place:?}: {report:?}"
        );
        assert_eq!(report.delivered, 2 * all());
    }
}
