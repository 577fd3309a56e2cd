//! Corrupts a consistent ledger with SQL, once for each violation that an audit checks.

use super::{database, gold};
use crate::audit::{AuditReport, Expectations, OutsideRecords};
use crate::core::ClaimOutcome;
use crate::ledger::Ledger;
use crate::store::postgres::PostgresStore;
use crate::testing::server::connect;

/// Claims 1 and 2 of player 1, claim 3 of player 2; a claim with a lower token, which is shown claim 1.
async fn sound(url: &str) -> Ledger {
    let ledger = Ledger::open(PostgresStore::open(url).await.unwrap());
    for (player, name) in [(1, "week-1"), (1, "week-2"), (2, "week-1")] {
        let claim = gold(7, player, name).attempt(format!("{player}-{name}"));
        assert!(ledger.claim(claim.build().unwrap()).await.unwrap().is_accepted());
    }
    let late = gold(6, 1, "week-1").attempt("late").build().unwrap();
    let told = ledger.claim(late).await.unwrap();
    assert!(matches!(told, ClaimOutcome::Stale { applied: Some(_), .. }));
    ledger
}

fn checks_of(report: &AuditReport) -> Vec<&'static str> {
    let mut checks: Vec<_> = report.violations.iter().map(|found| found.check()).collect();
    checks.sort_unstable();
    checks.dedup();
    checks
}

/// Lets the tables accept anything. Each change commits alone, or it could deadlock with the store's health probe.
pub(super) const NO_CHECKS: &str = "DO $$ DECLARE c record; BEGIN \
     FOR c IN SELECT conrelid::regclass AS of, conname FROM pg_constraint WHERE contype = 'c' AND conrelid <> 0 \
       AND connamespace = 'public'::regnamespace \
     LOOP EXECUTE format('ALTER TABLE %s DROP CONSTRAINT %I', c.of, c.conname); COMMIT; END LOOP; END $$";
const NO_KEYS: &str = "ALTER TABLE reward_claim DROP CONSTRAINT reward_claim_once; \
     DROP INDEX reward_ledger_once, reward_ledger_reversed_once; DROP INDEX reward_claim_spelled_once; \
     ALTER TABLE payment_attempt DROP CONSTRAINT payment_attempt_one_active";

async fn checks_after(spoil: &str) -> Vec<&'static str> {
    let url = database().await;
    let ledger = sound(&url).await;
    assert!(ledger.audit().await.unwrap().is_clean());
    let admin = connect(&url).await.unwrap();
    admin.batch_execute(NO_CHECKS).await.unwrap();
    for statement in NO_KEYS.split(';') {
        admin.batch_execute(statement).await.unwrap();
    }
    admin.batch_execute(spoil).await.unwrap();
    checks_of(&ledger.audit().await.unwrap())
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn whatever_is_spoiled_by_hand_is_found_by_its_check() {
    for (spoil, expected) in [
        (
            "INSERT INTO reward_claim SELECT 9, player_id, reward_event_id, resource, fence_token, item, amount, \
               attempt_id, status, recorded_at_ms, updated_at, receipt FROM reward_claim WHERE claim_id = 1; \
             INSERT INTO reward_ledger SELECT 9, player_id, reward_event_id, item, amount, created_at \
               FROM reward_ledger WHERE id = 1",
            &["C1", "C4", "sequence"][..],
        ),
        ("DELETE FROM reward_claim WHERE claim_id = 1", &["C2", "C4", "C7"]),
        (
            "UPDATE claim_attempt SET amount = 6 WHERE attempt_id = '2-week-1'",
            &["C3"],
        ),
        ("DELETE FROM reward_outbox WHERE claim_id = 2", &["C4"]),
        ("DELETE FROM reward_ledger WHERE id = 2", &["C4", "C7"]),
        (
            "UPDATE reward_ledger SET amount = 501 WHERE id = 2",
            &["C4", "C7"],
        ),
        (
            "INSERT INTO reward_ledger SELECT 9, player_id, reward_event_id, item, -amount, created_at \
               FROM reward_ledger WHERE id = 1",
            &["C7", "sequence"],
        ),
        // A partition whose publisher does not look for this player.
        (
            "UPDATE reward_outbox SET part = (part + 1) % 16 WHERE claim_id = 2",
            &["C8"],
        ),
        ("DELETE FROM reward_outbox_head WHERE player_id = 1", &["C8"]),
        ("UPDATE reward_outbox_head SET claim_id = claim_id + 1", &["C8"]),
        ("UPDATE reward_outbox_head SET due_ms = due_ms + 1", &["C8"]),
        (
            "UPDATE resource_fence SET token = 6 WHERE resource = 'lock:reward:2'",
            &["F1"],
        ),
        (
            "INSERT INTO payment_attempt (attempt_id, order_id, order_key, status, resource, fencing_token, currency, \
               amount, started_at_ms, active_key) SELECT n, 'order-1', 'order-1', 'READY', 'lock'::bytea, 1, 'EUR', 1, 0, 'active' \
               FROM unnest(ARRAY['a', 'b']) AS n",
            &["F1", "payment"],
        ),
        (
            "UPDATE reward_claim SET receipt = 'junk' WHERE claim_id = 3",
            &["read"],
        ),
        (
            "UPDATE reward_outbox SET due_ms = NULL WHERE claim_id = 3",
            &["read"],
        ),
        (
            "UPDATE claim_answer SET seen = 5 WHERE outcome = 'accepted'",
            &["read"],
        ),
    ] {
        let checks = checks_after(spoil).await;
        if expected == ["read"] {
            assert!(checks.contains(&"read"), "{spoil}: {checks:?}");
        } else {
            assert_eq!(checks, expected, "{spoil}");
        }
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_audit_does_not_trust_derived_columns() {
    for (spoil, expected) in [
        // Columns that agree with each other, but not with the receipt.
        (
            "INSERT INTO claim_attempt SELECT 'other', resource, player_id, reward_event_id, item, amount \
               FROM claim_attempt WHERE attempt_id = '2-week-1'; \
             UPDATE claim_answer SET attempt_id = 'other' WHERE attempt_id = '2-week-1'; \
             UPDATE reward_claim SET attempt_id = 'other' WHERE claim_id = 3",
            &["C3"],
        ),
        (
            "UPDATE claim_attempt SET resource = 'lock:reward:1' WHERE attempt_id = '2-week-1'; \
             UPDATE reward_claim SET resource = 'lock:reward:1' WHERE claim_id = 3",
            &["C3"],
        ),
        (
            "UPDATE claim_answer SET fence_token = 6 WHERE attempt_id = '2-week-1'; \
             UPDATE reward_claim SET fence_token = 6 WHERE claim_id = 3",
            &["C3"],
        ),
        // Two spellings of one order, of which 0.1.0 wrote the second.
        (
            "INSERT INTO payment_attempt (attempt_id, order_id, order_key, status, resource, fencing_token, currency, \
               amount, started_at_ms, active_key) SELECT *, 'READY', 'lock:reward:1'::bytea, 1, 'EUR', 1, 0, 'active' \
               FROM (VALUES ('a', 'order-1', 'order-1'), ('b', 'Order-1', 'order-1')) AS spellings",
            &["payment"],
        ),
    ] {
        assert_eq!(checks_after(spoil).await, expected, "{spoil}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn downstream_records_are_compared_with_the_ledger() {
    let url = database().await;
    let ledger = sound(&url).await;
    let admin = connect(&url).await.unwrap();
    let deliver =
        "UPDATE reward_outbox SET state = 'delivered', due_ms = NULL, ended_ms = 1 WHERE player_id = 1";
    admin.batch_execute(deliver).await.unwrap();
    let (one, two) = ("grant/1/week-1", "grant/1/week-2");
    for (keys, expected) in [
        (&[one, two][..], &[][..]),
        (&[one, two, one], &["C5"]),
        (&[one], &["C5"]),
        (&[one, two, "grant/1/week-3"], &["C6"]),
        (&[one, one, "grant/3/week-1"], &["C5", "C6"]),
    ] {
        let mut outside = OutsideRecords::new();
        keys.iter().for_each(|key| outside.effect(key));
        let none = Expectations::new();
        let report = ledger.audit_with(&none, Some(&outside), |_| {}, |_| {}).await;
        assert_eq!(checks_of(&report.unwrap()), expected, "{keys:?}");
    }
}
