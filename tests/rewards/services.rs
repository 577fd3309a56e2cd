//! Ledger services as in production: processes that share one PostgreSQL, and divide the deliveries using leases.

use std::collections::BTreeMap;
use std::time::Duration;

use examples::outside::Switches;
use fence_client::ListReply;
use reward_ledger::{Claim, Partition, RewardEventId};
use tests::clock::{wait_until, wait_within};
use tests::service::Service;
use tests::{Launch, Node};

use crate::books::applied;
use crate::desk::{Desk, Place};
use crate::outside_server::OutsideServer;
use crate::real_time::blocking;
use crate::stage::{GOLD, fence};

const PLAYERS: i64 = 48;
/// Rewards of each player before and after the kill.
const RANKS: i64 = 2;
/// A dead service's partition leases expire within ten seconds, and its row leases within eighteen.
const TAKEN_OVER_WITHIN: Duration = Duration::from_secs(120);

/// How many partitions each owner holds.
fn shares(leases: &Node) -> Vec<usize> {
    let listed = leases
        .client()
        .call("LEASE.LIST PREFIX reward-ledger:rewards:outbox: COUNT 100");
    let mut owners = BTreeMap::new();
    for lease in ListReply::from_reply(listed).unwrap().leases {
        *owners.entry(lease.owner.to_string()).or_insert(0) += 1;
    }
    owners.into_values().collect()
}

async fn claim_all(ledger: &Desk, ranks: std::ops::RangeInclusive<i64>) {
    for rank in ranks {
        for player in 0..PLAYERS {
            let event = RewardEventId::builder("season-2026-week-34", player, format!("rank-{rank}"));
            let claim = Claim::builder(fence(101), player, event.build().unwrap(), GOLD).item("gold");
            applied(ledger.claim(claim.build().unwrap()).await.unwrap());
        }
    }
}

/// Two services share the deliveries; one is killed in the middle of them, and the other takes its share over.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn of_two_services_one_is_killed_and_the_other_delivers_its_share_once_and_in_order() {
    let (ledger, items) = (Place::Postgres.ledger().await, OutsideServer::of_items().await);
    // The item server would apply any redelivery again.
    let working = Switches {
        slow_ms: 40,
        forget_keys: true,
        ..Switches::default()
    };
    items.switch(working);
    let leases = blocking(|| Launch::in_memory().start()).await;
    let (store, target, guard) = (
        ledger.home().store_argument(),
        items.url(),
        leases.resp().to_string(),
    );
    let words = [
        "--target",
        &target,
        "--target-remembers=86400",
        "--target-timeout",
        "3",
        "--publish-guard-name=rewards",
        "--publish-guard",
        &guard,
    ]
    .map(str::to_owned);
    let start = move || {
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        Service::start(&store, &words)
    };
    let (a, b) = (blocking(start.clone()).await, blocking(start).await);
    let half = Partition::all().count() / 2;
    let leases = blocking(move || {
        wait_until("both have half", || {
            (shares(&leases) == [half, half]).then_some(())
        });
        leases
    })
    .await;

    claim_all(&ledger, 1..=1).await;
    let seen = items.outside();
    blocking(move || wait_until("one is told", || (!seen.effects().is_empty()).then_some(()))).await;
    // Deliveries from here on are in flight when A dies.
    items.switch(Switches {
        busy: true,
        ..working
    });
    claim_all(&ledger, 2..=RANKS).await;
    blocking(move || a.kill()).await;
    items.switch(working);
    claim_all(&ledger, RANKS + 1..=2 * RANKS).await;
    let all = usize::try_from(2 * PLAYERS * RANKS).unwrap();
    let seen = items.outside();
    blocking(move || {
        wait_within(TAKEN_OVER_WITHIN, "all are told", || {
            (seen.effects().len() >= all).then_some(())
        });
        wait_until("the other has all partitions", || {
            (shares(&leases) == [2 * half]).then_some(())
        });
    })
    .await;

    assert_in_order(&items.effects());
    let books = items.books();
    drop(b);
    let report = ledger.audit_with(books).await;
    assert!(report.is_clean() && report.outbox_dead == 0, "{report:?}");
}

/// Asserts that each player's grants were delivered once and in order.
fn assert_in_order(told: &[String]) {
    for player in 0..PLAYERS {
        let prefix = format!("grant/{player}/");
        let of_player: Vec<_> = told
            .iter()
            .filter(|key| key.starts_with(&prefix))
            .cloned()
            .collect();
        let in_order =
            (1..=2 * RANKS).map(|rank| format!("{prefix}season-2026-week-34:player-{player}:rank-{rank}"));
        assert_eq!(of_player, in_order.collect::<Vec<_>>());
    }
}
