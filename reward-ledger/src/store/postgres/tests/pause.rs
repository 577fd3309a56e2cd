//! One request, or one application that pauses in its transaction, affects only the work that depends on it.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use lease_core::{Fence, FenceToken, LeaseName};
use tokio::task::JoinSet;
use tokio_postgres::Client;

use super::hazard::until_somebody_waits;
use super::{database, gold, is_sound, ledger};
use crate::clock::Clock;
use crate::event_id::RewardEventId;
use crate::ledger::Ledger;
use crate::outbox::{Answer, PublishPolicy, Publisher, Status, Target, TargetFuture, Territory};
use crate::store::postgres::{PostgresConfig, PostgresStore};
use crate::testing::conformance::gateway;
use crate::testing::server::{connect, execute};
use crate::types::{Amount, AttemptId, Delivery, Item, OrderId, PaymentStart, Reason, UnixMillis};

const PAUSE: &str = r#"BEGIN; SELECT FROM ledger_grant(0, 'paused', '{"gold": 5}', 'lock:reward:0', 1)"#;

async fn claim(ledger: &Ledger, player: i64, event: &str) {
    let told = ledger.claim(gold(1, player, event).build().unwrap()).await;
    assert!(told.unwrap().is_accepted());
}

async fn pay(ledger: &Ledger, player: i64, order: &str) {
    let resource = LeaseName::new(format!("lock:reward:{player}")).unwrap();
    let start = PaymentStart::for_order(
        OrderId::new(order).unwrap(),
        Fence::new(resource, FenceToken::new(1).unwrap()),
        Item::new("EUR").unwrap(),
        Amount::new(5).unwrap(),
        gateway(),
    )
    .with_attempt(AttemptId::new(order).unwrap());
    let _started = ledger.start_payment(start).await.unwrap();
}

async fn void(ledger: &Ledger, player: i64, event: &str) {
    let (event, reason) = (
        RewardEventId::parse(event).unwrap(),
        Reason::new("refund").unwrap(),
    );
    let _voided = ledger.void(player, &event, reason).await.unwrap();
}

/// If unrelated requests queued behind the blocked ones, those would run out of patience first.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn requests_that_wait_for_a_paused_caller_do_not_starve_the_others() {
    let url = database().await;
    let config = PostgresConfig::builder(&url).patience(Duration::from_secs(120));
    let ledger = Ledger::open(PostgresStore::open_with(config.build().unwrap()).await.unwrap());
    let paused = connect(&url).await.unwrap();
    paused.batch_execute(PAUSE).await.unwrap();
    let mut blocked = JoinSet::new();
    for number in 0..150 {
        let (ledger, name) = (ledger.clone(), format!("blocked-{number}"));
        blocked.spawn(async move {
            match number % 3 {
                0 => claim(&ledger, 0, &name).await,
                1 => pay(&ledger, 0, &name).await,
                _ => void(&ledger, 0, &name).await,
            }
        });
    }
    until_somebody_waits(&connect(&url).await.unwrap()).await;
    for player in 1..=10 {
        claim(&ledger, player, "a").await;
        pay(&ledger, player, &format!("order-{player}")).await;
        void(&ledger, player, "a").await;
    }
    assert!(blocked.try_join_next().is_none());

    paused.batch_execute("COMMIT").await.unwrap();
    blocked.join_all().await;
    let report = ledger.audit().await.unwrap();
    assert!(report.is_clean(), "{:?}", report.violations);
    assert_eq!((report.claims, report.payments, report.reversals), (61, 60, 10));
}

#[derive(Debug)]
struct SetClock(Arc<AtomicU64>);

impl Clock for SetClock {
    fn now(&self) -> UnixMillis {
        UnixMillis::new(self.0.load(Ordering::SeqCst))
    }
}

/// Lets an application pause while the first delivery, which is of player 0, is in flight. It has no status route.
#[derive(Debug)]
struct Pausing {
    session: Arc<Client>,
    players: Arc<Mutex<Vec<i64>>>,
}

impl Target for Pausing {
    fn deliver<'a>(&'a self, delivery: &'a Delivery) -> TargetFuture<'a, Answer> {
        Box::pin(async move {
            if self.players.lock().unwrap().is_empty() {
                self.session.batch_execute(PAUSE).await.unwrap();
            }
            self.players.lock().unwrap().push(delivery.receipt.player().key());
            Answer::Done
        })
    }

    fn status<'a>(&'a self, _: &'a Delivery) -> TargetFuture<'a, Status> {
        Box::pin(async { Status::Unknown("no status".into()) })
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_paused_caller_neither_stops_other_deliveries_nor_repeats_one() {
    // The second pause outlasts the row's lease.
    for pause_ms in [0, 60_000] {
        let url = database().await;
        let now = Arc::new(AtomicU64::new(1_000_000));
        let store = PostgresStore::open(&url).await.unwrap();
        let ledger = Ledger::builder(store).clock(SetClock(Arc::clone(&now))).open();
        let session = Arc::new(connect(&url).await.unwrap());
        let players = Arc::new(Mutex::new(Vec::new()));
        let target = Pausing {
            session: Arc::clone(&session),
            players: Arc::clone(&players),
        };
        claim(&ledger, 0, "a").await;
        let policy = PublishPolicy::builder(Duration::from_secs(3_600))
            .build()
            .unwrap();
        let publisher = Publisher::start(ledger.clone(), target, policy, Territory::everything());
        publisher
            .published_until(|_| !players.lock().unwrap().is_empty())
            .await
            .unwrap();

        claim(&ledger, 1, "a").await;
        publisher.published_until(|it| it.delivered == 1).await.unwrap();
        now.fetch_add(pause_ms, Ordering::SeqCst);
        session.batch_execute("ROLLBACK").await.unwrap();
        publisher.published_until(|it| it.delivered == 2).await.unwrap();
        assert_eq!(publisher.stop().await.superseded, 0);
        assert_eq!(*players.lock().unwrap(), [0, 1]);
        assert_eq!(ledger.standing().await.unwrap().outbox_open, 0);
        is_sound(&ledger).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_users_constraint_or_trigger_fails_only_the_claim_that_it_refuses() {
    for rule in [
        "CREATE TABLE player (id bigint PRIMARY KEY); INSERT INTO player SELECT generate_series(1, 20); \
         ALTER TABLE reward_ledger ADD FOREIGN KEY (player_id) REFERENCES player",
        "CREATE FUNCTION ban() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'banned'; END $$; \
         CREATE TRIGGER ban BEFORE INSERT ON reward_ledger FOR EACH ROW WHEN (NEW.player_id = 0) EXECUTE FUNCTION ban()",
    ] {
        let url = database().await;
        let ledger = ledger(&url).await;
        execute(&url, rule).await.unwrap();
        let claims = JoinSet::from_iter((0..=20).map(|player| {
            let (ledger, claim) = (ledger.clone(), gold(1, player, "a").build().unwrap());
            async move { (player, ledger.claim(claim).await) }
        }));
        for (player, told) in claims.join_all().await {
            assert_eq!(told.is_ok(), player != 0, "{player}: {told:?}");
        }
    }
}
