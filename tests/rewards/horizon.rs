//! How long a publisher retries, and what it may do once the downstream service may have forgotten a key. The tests run
//! on every store, with a wall clock that they advance.

use std::sync::Arc;
use std::time::Duration;

use examples::outside::Switches;
use reward_ledger::testing::{MemoryTarget, Mood};
use reward_ledger::{
    Amended, Answer, Delivery, DeliveryState, Doubt, OutboxQuery, PublishPolicy, PublishPolicyBuilder,
    Publisher, Reason, Status, Target, TargetFuture, Territory,
};

use crate::books::applied;
use crate::desk::{Desk, Opening, Place, Wall};
use crate::outside::until;
use crate::outside_server::OutsideServer;
use crate::stage::{PLAYER, claim, fence, gold, quest_9, rank_3};

/// How long the downstream service remembers a key.
const WINDOW: Duration = Duration::from_secs(24 * 3_600);
/// How long one request may take.
const PATIENCE: Duration = Duration::from_millis(400);

fn policy() -> PublishPolicyBuilder {
    PublishPolicy::builder(WINDOW)
        .request_timeout(PATIENCE)
        .lease_for(PATIENCE * 4)
        .poll_every(Duration::from_millis(5))
}

async fn granted(place: Place, wall: &Wall) -> Desk {
    let ledger = place.open(Opening::usual().by(wall)).await;
    applied(claim(&ledger, gold(fence(101), rank_3())).await);
    ledger
}

fn publish(ledger: &Desk, target: impl Target) -> Publisher {
    ledger.publish(target, policy().build().unwrap(), Territory::everything())
}

async fn first_row(ledger: &Desk) -> Delivery {
    let rows = ledger.ask(async |ledger| ledger.deliveries(OutboxQuery::All, None, 1).await);
    rows.await.unwrap().deliveries.remove(0)
}

/// A target whose deduplication window passes while it answers a status query.
#[derive(Debug, Clone)]
struct SlowToTell {
    wall: Wall,
    items: Arc<MemoryTarget>,
}

impl Target for SlowToTell {
    fn deliver<'a>(&'a self, delivery: &'a Delivery) -> TargetFuture<'a, Answer> {
        self.items.deliver(delivery)
    }

    fn status<'a>(&'a self, _: &'a Delivery) -> TargetFuture<'a, Status> {
        self.wall.pass(WINDOW);
        self.items.forget_everything();
        Box::pin(std::future::ready(Status::NotDone))
    }
}

/// Tests that depend on a worker's or publisher's request timeout.
mod timed {
    use super::*;

    /// An outage of almost twelve hours needs no operator.
    #[tokio::test]
    async fn an_outage_that_is_shorter_than_the_horizon_needs_no_hand() {
        for place in Place::all() {
            let wall = Wall::default();
            let (ledger, items) = (granted(place, &wall).await, OutsideServer::of_items().await);
            applied(claim(&ledger, gold(fence(101), quest_9())).await);
            items.switch(Switches {
                busy: true,
                ..Switches::default()
            });
            let publisher = publish(&ledger, items.target());
            for tries in 1..=70 {
                until(&publisher, |published| published.again >= tries).await;
                wall.pass(Duration::from_secs(600));
            }
            items.switch(Switches::default());
            // Longer than the maximum backoff.
            wall.pass(Duration::from_secs(120));
            let published = until(&publisher, |published| published.delivered == 2).await;
            assert_eq!(published.dead, 0, "{place:?}: {published:?}");
            let in_order = [rank_3(), quest_9()].map(|event| format!("grant/{PLAYER}/{event}"));
            assert_eq!(items.effects(), in_order, "{place:?}");
        }
    }

    /// The service applied a delivery, its reply was lost, and it forgot the key before answering a status query. Its
    /// "not done" then proves nothing, so the item is resent only if an operator gives a reason.
    #[tokio::test]
    async fn a_delivery_that_the_target_may_have_forgotten_stays_unknown_until_resent_with_a_reason() {
        for place in Place::all() {
            let wall = Wall::default();
            let (ledger, items) = (granted(place, &wall).await, OutsideServer::of_items().await);
            items.switch(Switches {
                lose_answers: u64::MAX,
                no_status: true,
                ..Switches::default()
            });
            let publisher = publish(&ledger, items.target());
            until(&publisher, |published| published.again >= 1).await;
            wall.pass(WINDOW);
            until(&publisher, |published| published.dead == 1).await;
            items.switch(Switches {
                forget_keys: true,
                forget_status: true,
                ..Switches::default()
            });

            let row = first_row(&ledger).await;
            assert_eq!(row.progress.doubt(), Doubt::Unknown, "{place:?}: {row:?}");
            let id = row.id;
            let retried = ledger.ask(async move |ledger| ledger.retry_delivery(id).await);
            assert!(matches!(retried.await, Ok(Amended::Done(_))), "{place:?}");
            until(&publisher, |published| published.dead == 2).await;
            let row = first_row(&ledger).await;
            assert_eq!(row.progress.doubt(), Doubt::Unknown, "{place:?}: {row:?}");
            assert_eq!(items.effects().len(), 1, "{place:?}: nothing was sent");

            let reason = Reason::new("the player says that it never came").unwrap();
            let why = reason.clone();
            let resent = ledger.ask(async move |ledger| ledger.resend_delivery(id, why).await);
            assert!(matches!(resent.await, Ok(Amended::Done(_))), "{place:?}");
            until(&publisher, |published| published.delivered == 1).await;
            assert_eq!(items.effects().len(), 2, "{place:?}: the person was wrong");
            let row = first_row(&ledger).await;
            assert!(matches!(row.progress.state(), DeliveryState::Delivered { .. }));
            assert_eq!(row.progress.resend_reason(), Some(&reason), "{place:?}");
        }
    }

    /// The retry horizon passes during a status query, so the delivery that would follow it is not sent.
    #[tokio::test]
    async fn behind_a_question_that_took_past_the_horizon_nothing_is_sent() {
        for place in Place::all() {
            let target = SlowToTell {
                wall: Wall::default(),
                items: Arc::new(MemoryTarget::new()),
            };
            target.items.be(Mood::LosesAnswers);
            let ledger = granted(place, &target.wall).await;
            let publisher = publish(&ledger, target.clone());
            until(&publisher, |published| published.dead >= 1).await;
            assert_eq!(target.items.requests(), 1, "{place:?}");
            assert_eq!(first_row(&ledger).await.progress.doubt(), Doubt::Unknown);
        }
    }
}
