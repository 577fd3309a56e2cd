//! S8 and S9: delivery of the ledger's grants to a downstream service, with a real server and sockets, in real time.

use std::time::Duration;

use examples::outside::Switches;
use reward_ledger::{
    Amended, Doubt, OutboxQuery, PublishPolicy, PublishPolicyBuilder, Published, Publisher, Territory,
};
use tests::child;
use tests::clock::SOON;

use crate::books::{applied, hold_exactly, replayed};
use crate::desk::{Desk, Opening, Place, Point};
use crate::ladder::{Failures, Trial};
use crate::lost_answer::{child_main, claimed_and_killed_at};
use crate::outside_server::OutsideServer;
use crate::stage::{GOLD, PLAYER, claim, fence, gold, quest_9, rank_3};

/// How long one request may take.
const PATIENCE: Duration = Duration::from_millis(400);

/// A short backoff, with unlimited retries.
fn policy() -> PublishPolicyBuilder {
    PublishPolicy::builder(Duration::from_secs(3_600))
        .request_timeout(PATIENCE)
        .lease_for(PATIENCE * 3)
        .tries_max(100)
        .backoff(Duration::from_millis(5), Duration::from_millis(50))
        .poll_every(Duration::from_millis(10))
}

fn publisher(ledger: &Desk, items: &OutsideServer) -> Publisher {
    let policy = policy().build().unwrap();
    ledger.publish(items.target(), policy, Territory::everything())
}

pub(crate) async fn until(publisher: &Publisher, enough: impl FnMut(&Published) -> bool) -> Published {
    let waited = tokio::time::timeout(SOON, publisher.published_until(enough)).await;
    waited
        .unwrap_or_else(|_| panic!("{:?}", publisher.published()))
        .unwrap()
}

async fn granted(place: Place) -> Desk {
    let ledger = place.ledger().await;
    applied(claim(&ledger, gold(fence(101), rank_3())).await);
    ledger
}

fn key() -> String {
    format!("grant/{PLAYER}/{}", rank_3())
}

/// Asserts that the ledger is consistent, and agrees with the downstream service's records.
pub(crate) async fn both_agree(ledger: &Desk, items: &OutsideServer) {
    hold_exactly(ledger, &[(PLAYER, rank_3(), GOLD)]).await;
    let report = ledger.audit_with(items.books()).await;
    assert!(report.is_clean(), "{:?}", report.violations);
    assert_eq!((report.delivered, report.outbox_open), (1, 0));
}

/// Delivers a first reward, so that the status route can be verified. Under these switches, the second gets no reply.
async fn a_second_reward_arrives_once(place: Place, switches: Switches) {
    let (ledger, items) = (granted(place).await, OutsideServer::of_items().await);
    let publisher = publisher(&ledger, &items);
    let first = until(&publisher, |published| published.delivered == 1).await;
    items.switch(switches);
    applied(claim(&ledger, gold(fence(101), quest_9())).await);
    let published = until(&publisher, |published| published.delivered == 2).await;
    assert!(published.again > first.again, "{place:?}: {published:?}");
    publisher.stop().await;
    let second = format!("grant/{PLAYER}/{}", quest_9());
    assert_eq!(items.effects(), [key(), second], "{place:?}");
    let report = ledger.audit_with(items.books()).await;
    assert!(report.is_clean(), "{place:?}: {:?}", report.violations);
    assert_eq!((report.delivered, report.outbox_open), (2, 0));
}

/// Ladder: the item server's first reply is lost. Without an outbox, the worker retries under a new key.
pub(crate) async fn lost_reply_row(trial: Trial) -> Failures {
    let items = OutsideServer::of_items().await;
    items.switch(Switches {
        lose_answers: 1,
        ..Switches::default()
    });
    let a = trial.start_a().await;
    trial.pay(&a).await;
    if let Some(ledger) = trial.records.outbox() {
        deliver_one(ledger, &items).await;
    } else if items.post("request-1", None, PATIENCE).await.is_none() {
        items.post("request-2", None, SOON).await.unwrap();
    }
    Failures::of_effect(items.effects().len())
}

/// Ladder: A pays, and crashes before it calls the item server. The message is redelivered to B.
pub(crate) async fn crash_row(trial: Trial) -> Failures {
    let items = OutsideServer::of_items().await;
    let mut a = trial.start_a().await;
    trial.pay(&a).await;
    a.pause();
    let b = trial.worker("b").acquire().await;
    if trial.pay_if_unpaid(&b).await {
        items.post(&key(), None, SOON).await.unwrap();
    }
    if let Some(ledger) = trial.records.outbox() {
        deliver_one(ledger, &items).await;
    }
    Failures::of_effect(items.effects().len())
}

async fn deliver_one(ledger: &Desk, items: &OutsideServer) {
    let publisher = publisher(ledger, items);
    until(&publisher, |published| published.delivered == 1).await;
    publisher.stop().await;
}

/// Tests that depend on a worker's or publisher's request timeout.
mod timed {
    use super::*;

    #[tokio::test]
    async fn s09_what_a_worker_had_committed_before_it_died_arrives_all_the_same() {
        child::run_if_child(child_main);
        for place in Place::durable() {
            let home = claimed_and_killed_at(Point::Durable, place).await;
            let items = OutsideServer::of_items().await;
            let ledger = home.open(Opening::usual()).await;
            deliver_one(&ledger, &items).await;
            assert_eq!(items.effects(), [key()], "{place:?}");
            both_agree(&ledger, &items).await;
        }
    }

    /// Control: a worker calls the service itself after committing a new claim. It dies between the two steps, and its
    /// successor sees only a replay.
    #[tokio::test]
    async fn s09_without_the_outbox_the_item_never_arrives() {
        child::run_if_child(child_main);
        for place in Place::durable() {
            let home = claimed_and_killed_at(Point::Durable, place).await;
            let items = OutsideServer::of_items().await;
            let ledger = home.open(Opening::usual()).await;
            replayed(claim(&ledger, gold(fence(102), rank_3())).await);
            assert_eq!(items.has_done(&key()).await, Some(false));
            assert_eq!(items.effects(), [""; 0], "{place:?}");
        }
    }

    #[tokio::test]
    async fn s08_a_lost_answer_is_learnt_by_asking_and_the_item_is_handed_out_once() {
        for place in Place::all() {
            // The service would apply a duplicate, so only the status query prevents one.
            let switches = Switches {
                lose_answers: 1,
                forget_keys: true,
                ..Switches::default()
            };
            a_second_reward_arrives_once(place, switches).await;
        }
    }

    #[tokio::test]
    async fn s08_without_a_status_the_same_key_is_sent_again_and_the_item_is_handed_out_once() {
        for place in Place::all() {
            let (ledger, items) = (granted(place).await, OutsideServer::of_items().await);
            items.switch(Switches {
                lose_answers: 2,
                no_status: true,
                ..Switches::default()
            });
            let publisher = publisher(&ledger, &items);
            let published = until(&publisher, |published| published.delivered == 1).await;
            assert!(published.again >= 2, "{place:?}: {published:?}");
            assert_eq!(items.effects(), [key()], "{place:?}");
            both_agree(&ledger, &items).await;
        }
    }

    /// L03: the service replies only after every timeout, but still applies the request.
    #[tokio::test]
    async fn l03_a_target_that_replies_after_every_timeout_applies_a_delivery_once() {
        for place in Place::all() {
            let switches = Switches {
                slow_ms: u64::try_from(PATIENCE.as_millis()).unwrap() * 2,
                ..Switches::default()
            };
            a_second_reward_arrives_once(place, switches).await;
        }
    }

    /// Control for the three tests above: a service without idempotency keys or a status route applies a delivery
    /// twice, and the audit finds that in its records.
    #[tokio::test]
    async fn s08_a_target_without_keys_and_status_applies_a_delivery_twice_and_the_audit_finds_it() {
        for place in Place::all() {
            let (ledger, items) = (granted(place).await, OutsideServer::of_items().await);
            items.switch(Switches {
                lose_answers: 1,
                no_status: true,
                forget_keys: true,
                ..Switches::default()
            });
            deliver_one(&ledger, &items).await;
            assert_eq!(items.effects(), [key(), key()], "{place:?}");
            let report = ledger.audit_with(items.books()).await;
            let found: Vec<_> = report.violations.iter().map(|found| found.check()).collect();
            assert!(found.contains(&"C5"), "{place:?}: {found:?}");
        }
    }

    /// L32: a permanently refused delivery becomes a dead letter, does not block later ones, and can be retried by an
    /// operator.
    #[tokio::test]
    async fn l32_a_refused_delivery_is_listed_blocks_no_other_and_is_retried_by_hand() {
        for place in Place::all() {
            let (ledger, items) = (granted(place).await, OutsideServer::of_items().await);
            items.switch(Switches {
                refuse: true,
                ..Switches::default()
            });
            let publisher = publisher(&ledger, &items);
            until(&publisher, |published| published.dead == 1).await;
            items.switch(Switches::default());
            applied(claim(&ledger, gold(fence(101), quest_9())).await);
            until(&publisher, |published| published.delivered == 1).await;
            assert_eq!(items.effects(), [format!("grant/{PLAYER}/{}", quest_9())]);

            let dead = ledger.ask(async |ledger| ledger.deliveries(OutboxQuery::Dead, None, 10).await);
            let dead = dead.await.unwrap().deliveries;
            assert_eq!(dead.len(), 1, "{place:?}: {dead:?}");
            assert_eq!(dead[0].progress.doubt(), Doubt::NotDone);
            let id = dead[0].id;
            let retried = ledger
                .ask(async move |ledger| ledger.retry_delivery(id).await)
                .await;
            assert!(matches!(retried, Ok(Amended::Done(_))), "{place:?}: {retried:?}");
            until(&publisher, |published| published.delivered == 2).await;
            assert_eq!(items.effects().len(), 2);
            let report = ledger.audit_with(items.books()).await;
            assert!(report.is_clean(), "{place:?}: {:?}", report.violations);
        }
    }
}
