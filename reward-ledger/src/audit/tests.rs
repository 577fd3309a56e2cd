//! Produces each violation by corrupting one row of a consistent ledger. These tests cover memory and sled, which have
//! the same rows. The PostgreSQL store has its own, which corrupt rows with SQL.

use std::collections::BTreeMap;

use lease_core::{Fence, FenceToken, LeaseName};

use super::{Against, AuditReport, Expectations, OutsideRecords, Violation, audit};
use crate::core::ClaimOutcome;
use crate::event_id::RewardEventId;
use crate::ledger::Ledger;
use crate::store::codec::{decode, encode};
use crate::store::outbox_records::{OutboxRow, ReversalRow, StateRow};
use crate::store::payment_records::{FindingRow, FoundByRow, PaymentRow, PaymentStatusRow};
use crate::store::records::{FenceRow, LedgerRow};
use crate::store::schema::{Index, Key};
use crate::store::{BatchRequest, MemoryStore, Store};
use crate::types::{Amount, AttemptId, Claim, ClaimId, OrderId, PlayerId, UnixMillis};

type Rows = BTreeMap<Vec<u8>, Vec<u8>>;

const PLAYER: PlayerId = PlayerId::new(1);

fn event(text: &str) -> RewardEventId {
    RewardEventId::parse(text).unwrap()
}

fn lock(player: i64) -> LeaseName {
    LeaseName::new(format!("lock-{player}")).unwrap()
}

async fn sound_store() -> MemoryStore {
    let store = MemoryStore::new();
    fill(&store).await;
    store
}

/// Claims 1 and 2 of player 1, claim 3 of player 2, five gold each; and a claim with a lower token, which is shown claim 1.
async fn fill(store: &dyn Store) {
    for (player, name) in [(1, "week-1"), (1, "week-2"), (2, "week-1")] {
        let told = ask(store, 7, player, name).await;
        assert!(told.is_accepted());
    }
    let told = ask(store, 6, 1, "week-1").await;
    assert!(matches!(told, ClaimOutcome::Stale { applied: Some(_), .. }));
}

async fn ask(store: &dyn Store, token: u64, player: i64, name: &str) -> ClaimOutcome {
    let fence = Fence::new(lock(player), FenceToken::new(token).unwrap());
    let claim = Claim::builder(fence, player, event(name), 5)
        .item("gold")
        .attempt(format!("{player}-{name}"))
        .build()
        .unwrap();
    let request = BatchRequest {
        claims: vec![claim],
        at: UnixMillis::new(0),
        forget_before: UnixMillis::new(0),
    };
    store.claim_each(request).await.unwrap().remove(0)
}

async fn report(store: &dyn Store, expectations: &Expectations) -> AuditReport {
    let against = Against {
        expectations: &[expectations],
        outside: None,
        now: UnixMillis::new(0),
    };
    audit(store, against, |_| {}, |_| {}).await.unwrap()
}

/// The checks that complain, in order, each once.
fn checks_of(report: &AuditReport) -> Vec<&'static str> {
    for violation in &report.violations {
        assert!(!violation.to_string().is_empty());
    }
    let mut checks: Vec<_> = report.violations.iter().map(Violation::check).collect();
    checks.sort_unstable();
    checks.dedup();
    checks
}

/// The checks that complain once the rows of a sound ledger are changed so; in memory and on sled they are the same.
async fn complaints(change: impl Fn(&mut Rows)) -> Vec<&'static str> {
    let store = sound_store().await;
    assert!(report(&store, &Expectations::default()).await.is_clean());
    store.tamper(&change);
    let checks = checks_of(&report(&store, &Expectations::default()).await);
    #[cfg(feature = "sled")]
    assert_eq!(on_sled(change).await, checks, "on sled");
    checks
}

#[cfg(feature = "sled")]
async fn on_sled(change: impl Fn(&mut Rows)) -> Vec<&'static str> {
    use crate::store::{SledStore, tamper};

    let dir = tempfile::tempdir().unwrap();
    let store = SledStore::open(dir.path()).unwrap();
    fill(&store).await;
    Store::close(&store).await.unwrap();
    tamper(dir.path(), change);
    let store = SledStore::open(dir.path()).unwrap();
    let checks = checks_of(&report(&store, &Expectations::default()).await);
    Store::close(&store).await.unwrap();
    checks
}

fn claim_key() -> Vec<u8> {
    Key::claim(PLAYER, &event("week-1")).encode()
}

#[tokio::test]
async fn a_claim_under_another_key_is_found() {
    let checks = complaints(|rows| {
        let claim = rows.remove(&claim_key()).unwrap();
        rows.insert(Key::claim(PlayerId::new(9), &event("week-1")).encode(), claim);
    });
    // The claim, the rows that now have none, the attempt, and the sums of two players.
    assert_eq!(checks.await, ["C1", "C2", "C4", "C7"]);
}

#[tokio::test]
async fn an_event_that_was_granted_twice_is_found() {
    let checks = complaints(|rows| {
        let line = rows[&Key::Ledger(PLAYER.key(), ClaimId::new(1)).encode()].clone();
        rows.insert(Key::Ledger(PLAYER.key(), ClaimId::new(2)).encode(), line);
    });
    // Line 2 now says week-1, which is claim 1.
    assert_eq!(checks.await, ["C1", "C4"]);
}

#[tokio::test]
async fn a_missing_claim_is_found() {
    let checks = complaints(|rows| {
        rows.remove(&claim_key()).unwrap();
    });
    // Two were answered with its receipt.
    assert_eq!(checks.await, ["C2", "C4", "C7"]);
}

#[tokio::test]
async fn a_missing_ledger_row_is_found() {
    let checks = complaints(|rows| {
        rows.remove(&Key::Ledger(PLAYER.key(), ClaimId::new(1)).encode())
            .unwrap();
    });
    assert_eq!(checks.await, ["C4", "C7"]);
}

#[tokio::test]
async fn a_changed_amount_is_found() {
    let checks = complaints(|rows| {
        let line = rows
            .get_mut(&Key::Ledger(PLAYER.key(), ClaimId::new(1)).encode())
            .unwrap();
        let mut row: LedgerRow = decode(line).unwrap();
        row.amount += 1;
        *line = encode(&row).unwrap();
    });
    assert_eq!(checks.await, ["C4", "C7"]);
}

#[tokio::test]
async fn a_ledger_row_of_nothing_is_found() {
    let checks = complaints(|rows| {
        let mut row: LedgerRow = decode(&rows[&Key::Ledger(PLAYER.key(), ClaimId::new(1)).encode()]).unwrap();
        row.event = "week-9".to_owned();
        rows.insert(Key::Ledger(77, ClaimId::new(3)).encode(), encode(&row).unwrap());
    });
    assert_eq!(checks.await, ["C4", "C7"]);
}

#[tokio::test]
async fn a_missing_outbox_row_is_found() {
    let checks = complaints(|rows| {
        rows.remove(&Key::Outbox(ClaimId::new(2)).encode()).unwrap();
    });
    assert_eq!(checks.await, ["C4"]);
}

#[tokio::test]
async fn an_outbox_row_of_nothing_is_found() {
    let checks = complaints(|rows| {
        let row = rows[&Key::Outbox(ClaimId::new(2)).encode()].clone();
        rows.insert(Key::Outbox(ClaimId::new(99)).encode(), row);
    });
    assert_eq!(checks.await, ["C4", "C8"]);
}

#[tokio::test]
async fn an_outbox_row_for_another_player_is_found() {
    let checks = complaints(|rows| {
        let stored = rows.get_mut(&Key::Outbox(ClaimId::new(2)).encode()).unwrap();
        let mut row: OutboxRow = decode(stored).unwrap();
        row.player = 2;
        *stored = encode(&row).unwrap();
    });
    assert_eq!(checks.await, ["C4", "C8"]);
}

#[tokio::test]
async fn a_fallen_fence_is_found() {
    for row in [None, Some(6)] {
        let checks = complaints(|rows| {
            rows.remove(&Key::Fence(lock(2)).encode()).unwrap();
            if let Some(token) = row {
                let row = FenceRow {
                    token,
                    last_reset: None,
                };
                rows.insert(Key::Fence(lock(2)).encode(), encode(&row).unwrap());
            }
        });
        assert_eq!(checks.await, ["F1"], "{row:?}");
    }
}

#[tokio::test]
async fn an_accepted_attempt_that_would_be_answered_otherwise_is_found() {
    let checks = complaints(|rows| {
        let attempt = AttemptId::new("2-week-1").unwrap();
        let token = FenceToken::new(7).unwrap();
        let key = Key::Attempt(attempt.clone(), Some(token)).encode();
        let mut row: crate::store::records::AttemptRow = decode(&rows[&key]).unwrap();
        row.amount = 6;
        rows.insert(key, encode(&row).unwrap());
    });
    assert_eq!(checks.await, ["C3"]);
}

#[tokio::test]
async fn rows_that_do_not_read_back_are_named_and_the_audit_goes_on() {
    let store = sound_store().await;
    store.tamper(|rows| {
        for (key, value) in rows.iter_mut() {
            if matches!(key[0], b'c' | b'l' | b'o' | b'a') {
                value[0] = 200;
            }
        }
        rows.insert(b"c-short".to_vec(), Vec::new());
        rows.insert(b"czzzzzzzz\xff".to_vec(), Vec::new());
    });
    let report = report(&store, &Expectations::default()).await;
    let unreadable = report.violations.iter().filter(|v| v.check() == "read").count();
    assert_eq!(unreadable, 4 * 3 + 1 + 2, "{:#?}", report.violations);
}

#[tokio::test]
async fn an_audit_lists_a_bounded_number_of_violations_and_counts_all() {
    let store = sound_store().await;
    store.tamper(|rows| {
        for number in 0..1_500_u64 {
            rows.insert(Key::Outbox(ClaimId::new(1_000 + number)).encode(), vec![0]);
        }
    });
    let mut handed_over = 0;
    let against = Against {
        expectations: &[],
        outside: None,
        now: UnixMillis::new(0),
    };
    let report = audit(&store, against, |_| handed_over += 1, |_| {})
        .await
        .unwrap();
    assert_eq!((report.violations.len(), report.violations_found), (1_000, 1_500));
    assert_eq!(handed_over, 1_500);
}

#[tokio::test]
async fn declared_amounts_are_compared_the_event_before_its_kind() {
    let amount = |value| Amount::new(value).unwrap();
    let id = "s:player-3:rank-1:weekly";
    let store = sound_store().await;
    let claim = Claim::unfenced_builder(3, event(id), 5).build().unwrap();
    let request = BatchRequest {
        claims: vec![claim],
        at: UnixMillis::new(0),
        forget_before: UnixMillis::new(0),
    };
    assert!(store.claim_each(request).await.unwrap()[0].is_accepted());
    for (expectations, violations) in [
        (Expectations::new().kind("weekly", amount(5)).unwrap(), 0),
        (Expectations::new().kind("weekly", amount(6)).unwrap(), 1),
        (Expectations::new().kind("daily", amount(6)).unwrap(), 1),
        (Expectations::new().event(event("week-9"), amount(5)).unwrap(), 1),
        (
            Expectations::new()
                .kind("weekly", amount(6))
                .unwrap()
                .event(event(id), amount(5))
                .unwrap(),
            0,
        ),
        // Two players have this one.
        (Expectations::new().event(event("week-1"), amount(4)).unwrap(), 2),
    ] {
        let found = report(&store, &expectations).await.violations;
        assert_eq!(found.len(), violations, "{expectations:?}: {found:?}");
        assert!(found.iter().all(|violation| violation.check() == "amount"));
    }
}

#[tokio::test]
async fn two_amounts_for_one_event_are_reported_even_if_the_last_is_right() {
    let expect =
        |set: Expectations, amount| set.event(event("week-2"), Amount::new(amount).unwrap()).unwrap();
    let store = sound_store().await;
    for (amounts, checks) in [([5, 5], &[][..]), ([6, 5], &["input"])] {
        let expectations = amounts.into_iter().fold(Expectations::new(), expect);
        assert_eq!(checks_of(&report(&store, &expectations).await), checks);
    }
}

#[tokio::test]
async fn an_outbox_row_that_nobody_would_find_is_found() {
    let unlisted = complaints(|rows| {
        rows.remove(&Key::Index(Index::Open(PLAYER.key(), ClaimId::new(2))).encode())
            .unwrap();
    });
    assert_eq!(unlisted.await, ["C8"]);
    // sled does not store this index.
    let headless = sound_store().await;
    headless.tamper(|rows| {
        rows.remove(&Key::Index(Index::Due(UnixMillis::new(0), PLAYER.key())).encode())
            .unwrap();
    });
    assert_eq!(
        checks_of(&report(&headless, &Expectations::default()).await),
        ["C8"]
    );
    let dead = complaints(|rows| {
        let stored = rows.get_mut(&Key::Outbox(ClaimId::new(1)).encode()).unwrap();
        let mut row: OutboxRow = decode(stored).unwrap();
        row.state = StateRow::Dead { at_ms: 1 };
        *stored = encode(&row).unwrap();
    });
    assert_eq!(dead.await, ["C8"], "a dead letter that is not listed was dropped");
}

#[tokio::test]
async fn a_reversal_without_its_rows_is_found() {
    let checks = complaints(|rows| {
        let row = ReversalRow {
            id: 3,
            player: PLAYER.key(),
            event: "week-1".to_owned(),
            at_ms: 0,
            reason: "a chargeback".to_owned(),
        };
        rows.insert(Key::Reversal(ClaimId::new(1)).encode(), encode(&row).unwrap());
    });
    assert_eq!(checks.await, ["C4", "C7"]);
}

/// What is taken back is taken back once, by its reversal.
#[tokio::test]
async fn a_ledger_row_that_takes_back_without_a_reversal_is_found() {
    let checks = complaints(|rows| {
        let mut row: LedgerRow = decode(&rows[&Key::Ledger(PLAYER.key(), ClaimId::new(1)).encode()]).unwrap();
        row.amount = -row.amount;
        rows.insert(
            Key::Ledger(PLAYER.key(), ClaimId::new(9)).encode(),
            encode(&row).unwrap(),
        );
    });
    assert_eq!(checks.await, ["C7"]);
}

/// The audit names each key that a downstream service applied twice, without a claim, or never although it is delivered.
/// Keys that match the ledger's rows never hide others.
#[tokio::test]
async fn downstream_records_are_compared_key_by_key() {
    let store = sound_store().await;
    store.tamper(|rows| {
        for (id, state) in [
            (1, StateRow::Delivered { at_ms: 1 }),
            (2, StateRow::Delivered { at_ms: 1 }),
            (3, StateRow::Dead { at_ms: 1 }),
        ] {
            let stored = rows.get_mut(&Key::Outbox(ClaimId::new(id)).encode()).unwrap();
            let mut row: OutboxRow = decode(stored).unwrap();
            row.state = state;
            *stored = encode(&row).unwrap();
        }
        rows.retain(|key, _| !matches!(key[0], b'q' | b'h'));
        rows.insert(Key::Index(Index::Dead(ClaimId::new(3))).encode(), Vec::new());
    });
    let books = async |keys: &[&str]| {
        let mut outside = OutsideRecords::new();
        keys.iter().for_each(|key| outside.effect(key));
        let against = Against {
            expectations: &[],
            outside: Some(&outside),
            now: UnixMillis::new(0),
        };
        let report = audit(&store, against, |_| {}, |_| {}).await.unwrap();
        let found = report.violations.iter().map(|violation| {
            if let Violation::EffectsDiffer { key, times, .. }
            | Violation::EffectWithoutClaim { key, times } = violation
            {
                return (violation.check(), key.clone(), *times);
            }
            panic!("{violation}")
        });
        found.collect::<Vec<_>>()
    };
    let (one, two) = ("grant/1/week-1", "grant/1/week-2");
    assert_eq!(books(&[two, one]).await, []);
    assert_eq!(books(&[one, two, one]).await, [("C5", one.to_owned(), 2)]);
    assert_eq!(books(&[one]).await, [("C5", two.to_owned(), 0)]);
    let refused = "grant/2/week-1";
    assert_eq!(books(&[one, two, refused]).await, [("C5", refused.to_owned(), 1)]);
    let unknown = ["grant/2/week-9", "reverse/1/week-1"];
    assert_eq!(
        books(&[one, unknown[1], two, unknown[0], unknown[0]]).await,
        [("C6", unknown[0].to_owned(), 2), ("C6", unknown[1].to_owned(), 1)]
    );
}

/// Where a claim is gone with all its rows, the ledger agrees with itself: only who was answered knows better.
#[tokio::test]
async fn a_receipt_that_a_caller_holds_is_held_against_the_ledger() {
    let store = MemoryStore::new();
    let receipt = |told: ClaimOutcome| told.receipt().unwrap().clone();
    let held = receipt(ask(&store, 7, 1, "week-1").await);
    let elsewhere = MemoryStore::new();
    let lost = receipt(ask(&elsewhere, 7, 1, "week-2").await);
    let other = receipt(ask(&elsewhere, 7, 1, "week-1").await);

    let ledger = Ledger::open(store);
    let mut report = ledger.audit().await.unwrap();
    ledger.audit_receipts([held], &mut report, |_| {}).await.unwrap();
    assert!(report.is_clean());
    ledger
        .audit_receipts([other, lost], &mut report, |_| {})
        .await
        .unwrap();
    assert_eq!(report.receipts, 3);
    assert_eq!(checks_of(&report), ["C2", "C3"]);
}

#[tokio::test]
async fn two_active_payments_of_an_order_are_found() {
    let checks = complaints(|rows| {
        let order = OrderId::new("order-1").unwrap();
        for (attempt, status) in [
            ("a", PaymentStatusRow::Ready),
            (
                "b",
                PaymentStatusRow::Approved(FindingRow {
                    at_ms: 1,
                    by: FoundByRow::Worker { token: 1 },
                    note: String::new(),
                }),
            ),
        ] {
            let attempt = AttemptId::new(attempt).unwrap();
            let row = PaymentRow {
                contradiction: None,
                details: None,
                order: "order-1".to_owned(),
                resource: b"lock".to_vec(),
                token: 1,
                currency: String::new(),
                amount: 1,
                started_at_ms: 0,
                status,
            };
            rows.insert(Key::Payment(attempt.clone()).encode(), encode(&row).unwrap());
            rows.insert(
                Key::Index(Index::ByOrder(order.canonical(), attempt.clone())).encode(),
                Vec::new(),
            );
        }
    });
    // Their fence was not written either.
    assert_eq!(checks.await, ["F1", "payment"]);
}
