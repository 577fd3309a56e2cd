//! How hard a publisher with default settings drives slow and failing targets, in paused time.
#![expect(
    clippy::disallowed_methods,
    reason = "the clock of the tests is the paused one"
)]

use std::future::{pending, ready};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use test_servers::sweep::sample;
use tokio::time::{Instant, sleep, sleep_until};

use super::tests::{claim, ledger};
use super::{
    Answer, PublishPolicy, PublishPolicyBuilder, Publisher, Reply, Status, Target, TargetFuture, Territory,
};
use crate::ledger::Ledger;
use crate::types::{Delivery, Partition, PlayerId};

/// A target with a fixed number of workers. It finishes queued requests even if their caller has given up.
#[derive(Debug, Clone)]
struct Server {
    takes: Duration,
    load: Arc<Mutex<Load>>,
}

#[derive(Debug)]
struct Load {
    free_at: Vec<Instant>,
    requests: u64,
    /// When the token bucket of a rate limiter is full again.
    refilled_at: Instant,
}

impl Server {
    fn new(workers: usize, takes_ms: u64) -> Self {
        let load = Load {
            free_at: vec![Instant::now(); workers],
            requests: 0,
            refilled_at: Instant::now(),
        };
        Self {
            takes: Duration::from_millis(takes_ms),
            load: Arc::new(Mutex::new(load)),
        }
    }

    fn requests(&self) -> u64 {
        self.load.lock().unwrap().requests
    }

    fn publisher(&self, ledger: &Ledger, policy: PublishPolicyBuilder) -> Publisher {
        let policy = policy.build().unwrap();
        Publisher::start(ledger.clone(), self.clone(), policy, Territory::everything())
    }
}

impl Target for Server {
    fn deliver<'a>(&'a self, _: &'a Delivery) -> TargetFuture<'a, Answer> {
        unreachable!("the publisher asks for hints")
    }

    fn status<'a>(&'a self, _: &'a Delivery) -> TargetFuture<'a, Status> {
        Box::pin(ready(Status::NotDone))
    }

    /// The event id selects the response.
    fn deliver_with_hints<'a>(&'a self, delivery: &'a Delivery) -> TargetFuture<'a, Reply> {
        let mut load = self.load.lock().unwrap();
        load.requests += 1;
        let now = Instant::now();
        let wait = load.free_at.iter().min().unwrap().saturating_duration_since(now);
        let busy = Reply::from(Answer::Busy("status 429".into()));
        let reply = match delivery.receipt.event().as_str() {
            "hangs" => return Box::pin(pending()),
            "forbidden" => Reply {
                unauthorized: true,
                ..Answer::Unreachable("status 403".into()).into()
            },
            "busy" => busy,
            "limited" if wait > 10 * self.takes => busy,
            "unqueued" if wait > self.takes => busy,
            // The kernel ignores a connection beyond the listen backlog.
            "backlog" if wait > 6 * self.takes => return Box::pin(pending()),
            "bucket" if load.refilled_at > now + 10 * self.takes => busy,
            "bucket" => {
                load.refilled_at = now.max(load.refilled_at) + self.takes;
                Answer::Done.into()
            }
            _ => {
                let worker = load.free_at.iter_mut().min().unwrap();
                *worker = Instant::now().max(*worker) + self.takes;
                let done = *worker;
                return Box::pin(async move {
                    sleep_until(done).await;
                    Answer::Done.into()
                });
            }
        };
        Box::pin(async {
            sleep(Duration::from_millis(2)).await;
            reply
        })
    }
}

fn defaults() -> PublishPolicyBuilder {
    PublishPolicy::builder(Duration::from_secs(86_400))
}

/// The milliseconds until `rows` are delivered.
async fn delivered_in(publisher: &Publisher, rows: u64) -> u128 {
    let start = Instant::now();
    let delivered = publisher.published_until(|published| published.delivered >= rows);
    let waited = tokio::time::timeout(Duration::from_secs(200), delivered).await;
    assert!(waited.is_ok(), "{:?}", publisher.published());
    start.elapsed().as_millis()
}

async fn backlog(players: u64, events: &[&str]) -> Ledger {
    let ledger = ledger();
    for event in events {
        for player in 0..players {
            claim(&ledger, player.cast_signed(), event).await;
        }
    }
    ledger
}

#[tokio::test(start_paused = true)]
async fn a_slow_target_gets_each_row_once_at_its_full_speed() {
    let many = ["a", "b", "c", "d", "e", "f", "g", "h"];
    let loads = [
        (400, 1, 1, 30),
        (4_000, 1, 1, 30),
        (100, 8, 1, 30),
        (400, 1, 1, 250),
        (400, 1, 4, 500),
    ];
    for (players, each, workers, takes_ms) in sample(2, loads) {
        let (ledger, server) = (
            backlog(players, &many[..each]).await,
            Server::new(workers, takes_ms),
        );
        let rows = players * each as u64;
        let took = delivered_in(&server.publisher(&ledger, defaults()), rows).await;
        assert_eq!(server.requests(), rows, "{server:?}");
        let least = u128::from(rows * takes_ms) / workers as u128;
        assert!(took <= least + 500, "{took} ms, {server:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_distant_target_gets_many_requests_at_once() {
    let (ledger, server) = (backlog(2_000, &["a"]).await, Server::new(256, 200));
    let took = delivered_in(&server.publisher(&ledger, defaults()), 2_000).await;
    assert!(took <= 3_000, "{took} ms; 16 at a time would take 25 s");
}

#[tokio::test(start_paused = true)]
async fn a_fixed_concurrency_is_reached_and_not_exceeded() {
    for (concurrency, rounds) in [(1, 120), (3, 40), (60, 2)] {
        let (ledger, server) = (backlog(120, &["a"]).await, Server::new(256, 1_000));
        let publisher = server.publisher(&ledger, defaults().concurrency(concurrency));
        assert_eq!(delivered_in(&publisher, 120).await / 1_000, rounds);
    }
    for refused in [0, 1_025] {
        assert!(defaults().concurrency(refused).build().is_err());
    }
}

#[tokio::test(start_paused = true)]
async fn a_backlog_in_one_partition_does_not_starve_the_others() {
    let partition = |player| Partition::of(PlayerId::new(player));
    for other in (1..=32).filter(|other| partition(*other) != partition(0)) {
        let (ledger, server) = (ledger(), Server::new(1, 10));
        for row in 0..40 {
            claim(&ledger, 0, &format!("quest-{row}")).await;
        }
        claim(&ledger, other, "forbidden").await;
        let publisher = server.publisher(&ledger, defaults().concurrency(1));
        let tried = publisher.published_until(|published| published.again > 0).await;
        assert!(tried.unwrap().delivered <= 16, "player {other}: {tried:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_rate_limited_target_is_not_flooded() {
    for event in ["limited", "unqueued", "bucket"] {
        let (ledger, server) = (backlog(400, &[event]).await, Server::new(1, 30));
        let took = delivered_in(&server.publisher(&ledger, defaults()), 400).await;
        let requests = server.requests();
        assert!(
            took <= 15_000 && requests <= 800,
            "{event}: {took} ms, {requests} requests"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn the_listen_backlog_of_a_single_threaded_target_does_not_overflow() {
    let loads = [(400, 30), (4_000, 30), (400, 20), (400, 100)];
    for (rows, takes_ms) in sample(1, loads) {
        let (ledger, server) = (backlog(rows, &["backlog"]).await, Server::new(1, takes_ms));
        let took = delivered_in(&server.publisher(&ledger, defaults()), rows).await;
        assert_eq!(server.requests(), rows, "{takes_ms} ms each");
        assert!(took <= u128::from(rows * takes_ms) + 500, "{took} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn a_target_that_has_become_distant_gets_many_requests_at_once() {
    let (ledger, server) = (backlog(20, &["bucket"]).await, Server::new(256, 200));
    let publisher = server.publisher(&ledger, defaults());
    delivered_in(&publisher, 20).await;
    sleep(Duration::from_secs(3)).await;
    for player in 0..2_000 {
        claim(&ledger, player, "a").await;
    }
    let took = delivered_in(&publisher, 2_020).await;
    assert!(took <= 5_000, "{took} ms; 16 at a time would take 25 s");
}

#[tokio::test(start_paused = true)]
async fn blocked_players_delay_nobody_else() {
    let blocked = [("forbidden", 20), ("forbidden", 200), ("busy", 20), ("hangs", 20)];
    for (event, players) in sample(2, blocked) {
        let (ledger, server) = (backlog(players, &[event, "a"]).await, Server::new(256, 10));
        let publisher = server.publisher(&ledger, defaults());
        sleep(Duration::from_secs(11)).await;
        for row in 1..=100 {
            claim(&ledger, -1, &format!("quest-{row}")).await;
            let took = delivered_in(&publisher, row).await;
            assert!(took <= 120, "{players} {event}: row {row} took {took} ms");
            sleep(Duration::from_millis(130)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn rejected_credentials_limit_the_rate_of_requests() {
    let (ledger, server) = (backlog(3_000, &["forbidden"]).await, Server::new(1, 1));
    let _publisher = server.publisher(&ledger, defaults());
    sleep(Duration::from_secs(10)).await;
    assert!(server.requests() <= 3_300, "{}", server.requests());
}
