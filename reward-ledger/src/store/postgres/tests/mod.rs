//! Tests the store on a real server: the conformance suite, many workers, lost connections and replies, and migrations.

mod application;
mod audit;
mod balances;
mod checkout;
mod checkout_attempts;
mod checkout_ending;
mod crash;
#[cfg(feature = "sled")]
mod differential;
mod failover;
mod grant;
mod growth;
mod guard;
mod guard_key;
mod hazard;
mod job;
mod json_calls;
mod kept_guard;
mod lock_order;
mod migration;
#[cfg(feature = "server")]
mod open;
mod ordered_cost;
mod pause;
mod queue;
mod refund;
mod refusal_rows;
mod report;
mod rewards;
mod scan;
mod settings;
#[cfg(feature = "sled")]
mod spelling;
mod spend;
mod sql_case;
mod takeover;
mod tls;
mod wait;
mod wallet;
mod worker;

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use lease_core::{Fence, FenceToken, LeaseName};

use crate::core::{ClaimOutcome, Protections};
use crate::error::{ClaimError, StoreError};
use crate::event_id::RewardEventId;
use crate::ledger::Ledger;
use crate::outbox::{MemoryTarget, PublishPolicy, Publisher, Territory};
use crate::store::Health;
use crate::store::postgres::{OpenPostgresError, PostgresConfig, PostgresStage, PostgresStore};
use crate::testing::conformance;
use crate::testing::server::{PostgresServer, connect};
use crate::types::{Claim, ClaimBuilder, Receipt};
use audit::NO_CHECKS;

/// For a test that waits until the store gives up. The test's other calls must still outlast a stall of the host.
const SHORT_PATIENCE: Duration = Duration::from_secs(4);

pub(super) fn gold(token: u64, player: i64, event: &str) -> ClaimBuilder {
    let name = LeaseName::new(format!("lock:reward:{player}")).unwrap();
    let fence = Fence::new(name, FenceToken::new(token).unwrap());
    Claim::builder(fence, player, RewardEventId::parse(event).unwrap(), 500).item("gold")
}

pub(super) fn applied(outcome: ClaimOutcome) -> Receipt {
    assert!(matches!(outcome, ClaimOutcome::Applied(_)), "{outcome:?}");
    outcome.receipt().unwrap().clone()
}

/// The URL of a new database, which has an empty ledger in the schema `public`.
async fn database() -> String {
    PostgresServer::shared().await.database_with_public_ledger().await
}

pub(super) async fn ledger(url: &str) -> Ledger {
    Ledger::open(PostgresStore::open(url).await.unwrap())
}

/// Like [`ledger`], but first installs or upgrades it.
async fn installed(url: &str) -> Ledger {
    Ledger::open(PostgresStore::for_test(url).await.unwrap())
}

pub(super) async fn is_sound(ledger: &Ledger) {
    let report = ledger.audit().await.unwrap();
    assert!(report.is_clean(), "{:#?}", report.violations);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_postgres_store_passes_the_suite() {
    let open = async |protections: Protections| {
        let config = PostgresConfig::builder(database().await)
            .protections(protections)
            .build()
            .unwrap();
        Ledger::builder(PostgresStore::open_with(config).await.unwrap())
    };
    conformance::check(open).await;
}

/// L01, with callers spread over workers that know nothing of each other, under locks of their own.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn of_sixty_four_callers_of_four_workers_one_is_granted_and_all_get_the_same_bytes() {
    let url = database().await;
    let mut callers = tokio::task::JoinSet::new();
    for worker in 0..4 {
        let ledger = ledger(&url).await;
        for caller in 0..16 {
            let ledger = ledger.clone();
            let name = LeaseName::new(format!("lock-{worker}-{caller}")).unwrap();
            let fence = Fence::new(name, FenceToken::new(7).unwrap());
            let event = RewardEventId::parse("week-34").unwrap();
            let claim = Claim::builder(fence, 42, event, 500)
                .item("gold")
                .build()
                .unwrap();
            callers.spawn(async move { ledger.claim(claim).await.unwrap() });
        }
    }
    let told = callers.join_all().await;
    let granted = told
        .iter()
        .filter(|told| matches!(told, ClaimOutcome::Applied(_)))
        .count();
    assert_eq!(granted, 1, "the others are replayed, none sees an error");
    let mut receipts: Vec<_> = told.iter().filter_map(ClaimOutcome::receipt).collect();
    assert_eq!(receipts.len(), 64);
    receipts.dedup();
    assert_eq!(receipts.len(), 1);
    is_sound(&ledger(&url).await).await;
}

/// One attempt id under two locks at once: the fences do not order them, the attempt's own key does.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn one_attempt_id_used_at_once_for_two_events_is_granted_once() {
    let url = database().await;
    let workers = [ledger(&url).await, ledger(&url).await];
    for round in 0..20_i64 {
        let told = tokio::join!(
            workers[0].claim(
                gold(1, 2 * round, "a")
                    .attempt(format!("try-{round}"))
                    .build()
                    .unwrap()
            ),
            workers[1].claim(
                gold(1, 2 * round + 1, "b")
                    .attempt(format!("try-{round}"))
                    .build()
                    .unwrap()
            ),
        );
        let told = [told.0.unwrap(), told.1.unwrap()];
        assert_eq!(
            told.iter().filter(|told| told.is_accepted()).count(),
            1,
            "{told:?}"
        );
        assert!(
            told.iter()
                .any(|told| matches!(told, ClaimOutcome::Conflict { .. })),
            "{told:?}"
        );
    }
    is_sound(&workers[0]).await;
}

/// Workers that claim the same things in every order: nobody waits in a circle for long, and all agree.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn workers_that_claim_the_same_events_in_any_order_all_agree() {
    let url = database().await;
    let mut callers = tokio::task::JoinSet::new();
    for worker in 0..3_i64 {
        let ledger = ledger(&url).await;
        for number in 0..60_i64 {
            let ledger = ledger.clone();
            let player = (number * [1, 7, 13][usize::try_from(worker).unwrap()]) % 60;
            callers.spawn(async move {
                let outcome = ledger
                    .claim(gold(1, player, "week-34").build().unwrap())
                    .await
                    .unwrap();
                (player, outcome.receipt().unwrap().as_bytes().to_vec())
            });
        }
    }
    let mut told = callers.join_all().await;
    told.sort();
    told.dedup();
    assert_eq!(told.len(), 60, "one receipt a player, whoever asked");
    let ledger = ledger(&url).await;
    is_sound(&ledger).await;
    assert_eq!(ledger.audit().await.unwrap().claims, 60);
}

/// Fails the given stage on its first `times` passes.
pub(super) fn failing(stage: PostgresStage, times: u32) -> impl Fn(PostgresStage) -> io::Result<()> {
    let left = AtomicU32::new(times);
    move |at| {
        let fails = at == stage
            && left
                .fetch_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1))
                .is_ok();
        if fails {
            Err(io::Error::other("cut"))
        } else {
            Ok(())
        }
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_connection_that_is_cut_at_any_stage_is_reopened_and_the_claim_is_granted_once() {
    let stages = [
        PostgresStage::BeforeTransaction,
        PostgresStage::BeforeWrites,
        PostgresStage::BeforeCommit,
        PostgresStage::AfterCommit,
    ];
    for (stage, pipelines) in stages.into_iter().flat_map(|it| [(it, true), (it, false)]) {
        let url = database().await;
        let config = PostgresConfig::builder(&url)
            .on_stage(failing(stage, 2))
            .pipelines(pipelines)
            .build()
            .unwrap();
        let ledger = Ledger::open(PostgresStore::open_with(config).await.unwrap());
        let claim = gold(1, 42, "week-34").build().unwrap();
        let receipt = applied(ledger.claim(claim.clone()).await.unwrap());
        assert_eq!(
            ledger.claim(claim).await.unwrap(),
            ClaimOutcome::Replayed(receipt),
            "{stage}"
        );
        let report = ledger.audit().await.unwrap();
        assert!(report.is_clean() && report.claims == 1, "{stage}: {report:?}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_server_that_cannot_be_reached_is_unavailable_and_nothing_was_applied() {
    let url = database().await;
    let config = PostgresConfig::builder(&url)
        .patience(SHORT_PATIENCE)
        .on_stage(failing(PostgresStage::BeforeCommit, u32::MAX))
        .pipelines(true)
        .build()
        .unwrap();
    let cut_off = Ledger::open(PostgresStore::open_with(config).await.unwrap());
    let error = cut_off
        .claim(gold(1, 42, "week-34").build().unwrap())
        .await
        .unwrap_err();
    assert!(!error.may_have_applied() && error.is_retryable(), "{error:?}");
    let ledger = ledger(&url).await;
    assert_eq!(ledger.audit().await.unwrap().claims, 0);
}

/// The server ends every session under load. No caller gets an error, and nothing is granted twice.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn sessions_that_the_server_ends_are_reopened_under_load() {
    let url = database().await;
    let ledger = ledger(&url).await;
    let admin = connect(&url).await.unwrap();
    let mut callers = tokio::task::JoinSet::new();
    for player in 0..16_i64 {
        let ledger = ledger.clone();
        callers.spawn(async move {
            for week in 0..30 {
                applied(
                    ledger
                        .claim(gold(1, player, &format!("week-{week}")).build().unwrap())
                        .await
                        .unwrap(),
                );
            }
        });
    }
    let end_sessions = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity \
        WHERE datname = current_database() AND pid <> pg_backend_pid()";
    let mut ended = 0;
    while !callers.is_empty() {
        ended += admin.query(end_sessions, &[]).await.unwrap().len();
        callers.join_next().await.unwrap().unwrap();
    }
    assert!(ended > 3, "{ended}");
    is_sound(&ledger).await;
    assert_eq!(ledger.audit().await.unwrap().claims, 16 * 30);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn many_processes_open_an_empty_database_at_once_and_a_newer_one_is_refused() {
    let url = PostgresServer::shared().await.database().await;
    let opened = Arc::new(AtomicU32::new(0));
    let mut openers = tokio::task::JoinSet::new();
    for _ in 0..8 {
        let (url, opened) = (url.clone(), Arc::clone(&opened));
        openers.spawn(async move {
            let ledger = installed(&url).await;
            opened.fetch_add(1, Ordering::SeqCst);
            ledger.close().await.unwrap();
        });
    }
    openers.join_all().await;
    assert_eq!(opened.load(Ordering::SeqCst), 8);

    let admin = connect(&url).await.unwrap();
    let applied = admin
        .query("SELECT version FROM reward_migration ORDER BY 1", &[])
        .await
        .unwrap();
    assert_eq!(
        applied.len(),
        crate::store::postgres::migrations::MIGRATIONS.len()
    );
    admin
        .batch_execute("INSERT INTO reward_migration (version, name) VALUES (9999, 'later')")
        .await
        .unwrap();
    let refused = PostgresStore::open(&url).await.unwrap_err();
    assert!(
        matches!(refused, OpenPostgresError::Newer { found: 9_999, .. }),
        "{refused:?}"
    );
}

/// Another program writes invalid data into the ledger's tables: the audit reports it, and other players are served.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_row_that_does_not_read_back_is_named_by_the_audit_and_hurts_nobody_else() {
    let url = database().await;
    let ledger = ledger(&url).await;
    for player in 1..=3 {
        applied(
            ledger
                .claim(gold(1, player, "week-34").build().unwrap())
                .await
                .unwrap(),
        );
    }
    let admin = connect(&url).await.unwrap();
    let refused = admin
        .execute("UPDATE reward_claim SET amount = 7 WHERE player_id = 2", &[])
        .await;
    assert!(refused.is_err(), "columns must say what the receipt says");
    admin
        .batch_execute("ALTER TABLE reward_claim DROP CONSTRAINT reward_claim_agrees")
        .await
        .unwrap();
    admin
        .batch_execute("UPDATE reward_claim SET receipt = 'junk' WHERE player_id = 1")
        .await
        .unwrap();
    let told = tokio::join!(
        ledger.claim(gold(1, 1, "week-34").build().unwrap()),
        ledger.claim(gold(1, 3, "week-35").build().unwrap()),
    );
    let error = told.0.unwrap_err();
    assert!(!error.is_retryable() && !error.may_have_applied(), "{error:?}");
    applied(told.1.unwrap());
    let report = ledger.audit().await.unwrap();
    let text = format!("{:?}", report.violations);
    assert!(text.contains("UnreadableRow"), "{text}");
}

/// Tables grow faster than the server looks at them: a plan that was made while they were empty must not read them whole.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn claims_never_read_a_table_whole() {
    let url = database().await;
    let ledger = ledger(&url).await;
    for player in 1..=40 {
        applied(
            ledger
                .claim(gold(1, player, "week-34").build().unwrap())
                .await
                .unwrap(),
        );
    }
    assert_eq!(ledger.standing().await.unwrap().outbox_open, 40);
    ledger.close().await.unwrap();
    let admin = connect(&url).await.unwrap();
    let counted = "SELECT sum(n_tup_ins) FILTER (WHERE relname = 'reward_claim')::bigint, \
         string_agg(relname, ', ') FILTER (WHERE seq_tup_read > 0 AND relname <> 'reward_lane') \
         FROM pg_stat_user_tables";
    loop {
        // A session's counts are there once it has ended.
        let row = admin.query_one(counted, &[]).await.unwrap();
        if row.get::<_, Option<i64>>(0) == Some(40) {
            assert_eq!(row.get::<_, Option<&str>>(1), None, "tables that were read whole");
            break;
        }
    }
}

/// One player's row in the outbox is nonsense: that player waits for a person, and the others are delivered.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_outbox_row_that_does_not_read_back_holds_up_its_player_alone() {
    let url = database().await;
    let ledger = ledger(&url).await;
    for player in 1..=5 {
        applied(ledger.claim(gold(1, player, "a").build().unwrap()).await.unwrap());
    }
    let admin = connect(&url).await.unwrap();
    admin.batch_execute(NO_CHECKS).await.unwrap();
    let spoil = "UPDATE reward_outbox SET state = 'nonsense' WHERE player_id = 2";
    admin.batch_execute(spoil).await.unwrap();
    let policy = PublishPolicy::builder(Duration::from_secs(3_600))
        .build()
        .unwrap();
    let publisher = Publisher::start(
        ledger.clone(),
        MemoryTarget::new(),
        policy,
        Territory::everything(),
    );
    publisher
        .published_until(|published| published.delivered == 4)
        .await
        .unwrap();
    publisher.stop().await;
    let told = ledger.claim(gold(1, 3, "b").build().unwrap()).await;
    applied(told.unwrap());
    let report = ledger.audit().await.unwrap();
    assert!(report.violations.iter().any(|found| found.check() == "read"));
}

/// Tests in which a claim must commit within a short patience.
mod timed {
    use super::*;

    /// `patience` runs out while the commit's outcome is unknown. The error says so, and a retry returns the
    /// outcome.
    #[tokio::test]
    #[ignore = "needs PostgreSQL"]
    async fn a_commit_of_which_nothing_can_be_learnt_is_unknown_and_its_retry_gets_the_receipt() {
        let url = database().await;
        let config = PostgresConfig::builder(&url)
            .patience(Duration::from_secs(2))
            .on_stage(|stage| match stage {
                PostgresStage::AfterCommit | PostgresStage::BeforeLookUp => Err(io::Error::other("cut")),
                PostgresStage::BeforeTransaction
                | PostgresStage::BeforeWrites
                | PostgresStage::BeforeCommit => Ok(()),
            })
            .pipelines(true)
            .build()
            .unwrap();
        let cut_off = Ledger::open(PostgresStore::open_with(config).await.unwrap());
        let claim = gold(1, 42, "week-34").build().unwrap();
        let error = cut_off.claim(claim.clone()).await.unwrap_err();
        assert!(
            matches!(error, ClaimError::Store(StoreError::Unavailable { .. })),
            "{error:?}"
        );
        assert!(error.may_have_applied() && error.is_retryable());
        assert!(matches!(cut_off.health(), Health::Stalled));

        let ledger = ledger(&url).await;
        let told = ledger.claim(claim).await.unwrap();
        assert!(matches!(told, ClaimOutcome::Replayed(_)), "{told:?}");
        is_sound(&ledger).await;
    }
}
