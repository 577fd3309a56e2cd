//! Outbox cases on every store, with a real downstream service. Several workers claim and publish at once.

use std::ops::Range;
use std::time::Duration;

use examples::outside::Switches;
use reward_ledger::{Claim, PublishPolicy, Publisher, RewardEventId, Territory};
use tests::sweep::is_whole;

use crate::books::applied;
use crate::desk::{Desk, Home, Opening, Place, Point};
use crate::ledger_cases::held_at;
use crate::outside::{both_agree, until};
use crate::outside_server::OutsideServer;
use crate::stage::{GOLD, claim, fence, gold, in_background, rank_3};

const PLAYERS: i64 = 12;

/// Starts a publisher with a short backoff, and a timeout that is long enough for a busy host.
fn publisher(ledger: &Desk, items: &OutsideServer) -> Publisher {
    publisher_with_timeout(ledger, items, Duration::from_secs(5))
}

fn publisher_with_timeout(ledger: &Desk, items: &OutsideServer, timeout: Duration) -> Publisher {
    let policy = PublishPolicy::builder(Duration::from_secs(3_600))
        .request_timeout(timeout)
        .backoff(Duration::from_millis(5), Duration::from_millis(50))
        .poll_every(Duration::from_millis(10));
    ledger.publish(items.target(), policy.build().unwrap(), Territory::everything())
}

/// Grants a reward for each player and week, with one commit per week.
async fn grant(ledger: &Desk, weeks: Range<u64>) {
    for week in weeks {
        let event = RewardEventId::parse(format!("week-{week}")).unwrap();
        let claim = |player| {
            Claim::builder(fence(101), player, event.clone(), GOLD)
                .build()
                .unwrap()
        };
        let claims = (0..PLAYERS).map(claim).collect();
        ledger
            .ask(async move |ledger| ledger.claim_each(claims).await.unwrap())
            .await;
    }
}

/// Waits until the outbox is drained, and asserts that each player's rewards were applied once and in order.
async fn all_arrive_in_order(ledger: &Desk, publisher: &Publisher, items: &OutsideServer, weeks: u64) {
    let drained = async {
        while ledger
            .ask(async |ledger| ledger.standing().await.unwrap())
            .await
            .outbox_open
            > 0
        {
            let before = publisher.published();
            until(publisher, |published| *published != before).await;
        }
    };
    tokio::time::timeout(tests::clock::SOON * 4, drained)
        .await
        .unwrap();
    for player in 0..PLAYERS {
        let prefix = format!("grant/{player}/");
        let mut done = items.effects();
        done.retain(|key| key.starts_with(&prefix));
        assert_eq!(
            done,
            Vec::from_iter((0..weeks).map(|week| format!("{prefix}week-{week}")))
        );
    }
    let report = ledger.audit_with(items.books()).await;
    assert!(report.is_clean(), "{:?}", report.violations);
    assert_eq!(report.delivered, weeks * PLAYERS.unsigned_abs());
}

/// L10: the outbox appears empty while a row's transaction is in flight.
#[tokio::test]
async fn l10_a_row_that_is_written_while_the_outbox_looks_empty_is_delivered_after_its_commit() {
    for place in Place::durable() {
        let (opening, there, go_on) = held_at(Point::Written);
        let (ledger, items) = (place.open(opening).await, OutsideServer::of_items().await);
        let other = ledger.of_another_worker(Opening::usual()).await;
        let publisher = publisher(&other, &items);
        until(&publisher, |published| published.idle_rounds > 0).await;
        let worker = ledger.clone();
        let told = in_background(async move { claim(&worker, gold(fence(101), rank_3())).await });
        there.await.unwrap();
        // On sled, no read runs while a group is being written.
        if place == Place::Postgres {
            let before = publisher.published().idle_rounds;
            until(&publisher, |published| published.idle_rounds > before + 1).await;
        }
        assert_eq!(items.effects(), [""; 0], "{place:?}");
        go_on.send(()).unwrap();
        applied(told.await.unwrap());
        until(&publisher, |published| published.delivered == 1).await;
        both_agree(&ledger, &items).await;
    }
}

/// L11: three workers drain the same rows while more arrive and replies are lost.
#[tokio::test]
async fn l11_parallel_drains_and_retries_deliver_once_and_in_each_players_order() {
    let weeks = if is_whole() { 30 } else { 6 };
    for place in Place::all() {
        let (ledger, items) = (place.ledger().await, OutsideServer::of_items().await);
        items.switch(Switches {
            lose_answers: 10,
            no_status: true,
            ..Switches::default()
        });
        grant(&ledger, 0..weeks / 3).await;
        let mut publishers = Vec::new();
        for _ in 0..3 {
            let worker = ledger.of_another_worker(Opening::usual()).await;
            // Each lost reply costs a whole timeout. A needless timeout is only one more retry.
            let publisher = publisher_with_timeout(&worker, &items, Duration::from_millis(500));
            publishers.push((publisher, worker));
        }
        grant(&ledger, weeks / 3..weeks).await;
        let (first, _) = publishers.first().unwrap();
        all_arrive_in_order(&ledger, first, &items, weeks).await;
    }
}

/// L13: many rows share a commit, and a new publisher has only the database to tell where the last one stopped.
#[tokio::test]
async fn l13_a_new_publisher_goes_on_from_the_rows_alone_and_the_counts_match() {
    for place in Place::durable() {
        let (home, items) = (Home::new(place).await, OutsideServer::of_items().await);
        // The service would apply any redelivery again.
        items.switch(Switches {
            forget_keys: true,
            ..Switches::default()
        });
        let ledger = home.open(Opening::usual()).await;
        grant(&ledger, 0..3).await;
        let first = publisher(&ledger, &items);
        until(&first, |published| published.delivered > 0).await;
        first.stop().await;
        grant(&ledger, 3..6).await;
        ledger.close().await;

        let ledger = home.open(Opening::usual()).await;
        all_arrive_in_order(&ledger, &publisher(&ledger, &items), &items, 6).await;
    }
}
