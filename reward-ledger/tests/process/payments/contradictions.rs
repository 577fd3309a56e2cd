//! A gateway reports a payment as both failed and approved.

use serde_json::{Value, json};

use crate::claim::spellings::{pay, post};
use crate::program::{Serving, run};
use crate::stores::on_each_store;

pub(crate) fn report(service: &Serving, path: &str, result: &str, note: &str) -> (u16, Value) {
    let body =
        json!({ "result": result, "fence_token": "7", "note": note, "reference": path, "amount": "1999" });
    post(service, &format!("/v1/payments/{path}/report"), &body)
}

fn judge(service: &Serving, path: &str, result: &str, reason: &str) -> (u16, Value) {
    let body = json!({ "result": result, "reason": reason });
    post(service, &format!("/v1/payments/{path}/judgement"), &body)
}

#[track_caller]
pub(crate) fn is_conflict((status, problem): (u16, Value), kind: &str) -> Value {
    assert_eq!(status, 409, "{problem}");
    assert_eq!(problem["type"], format!("urn:reward-ledger:problem:{kind}"));
    problem["attempt"].clone()
}

#[track_caller]
fn has_unsettled(service: &Serving, count: u64) {
    let metrics = service.metrics();
    let gauge = format!("\nreward_ledger_payments_contradicted {count}\n");
    assert!(metrics.contains(&gauge), "{metrics}");
}

#[tokio::test]
async fn a_late_approval_blocks_new_attempts_until_it_is_settled() {
    on_each_store(|store| {
        let service = Serving::start(store);
        assert_eq!(pay(&service, "order-1", "a").0, 201);
        assert_eq!(report(&service, "order-1/a", "failed", "declined").0, 200);
        let late = is_conflict(report(&service, "order-1/a", "unknown", ""), "payment-is-final");
        assert_eq!(late["contradiction"], Value::Null);
        let late = is_conflict(
            report(&service, "order-1/a", "approved", "ch_1"),
            "payment-is-final",
        );
        assert_eq!(late["status"], "failed");
        assert_eq!(late["contradiction"]["result"], "approved");
        assert_eq!(late["contradiction"]["finding"]["note"], "ch_1");
        assert_eq!(service.stop(), Some(0));
        let audit = run(store, &["audit"]);
        assert!(
            audit.code == Some(4)
                && audit
                    .stderr
                    .contains("attempt a of order order-1 was reported as both"),
            "{audit:?}"
        );

        let service = Serving::start(store);
        assert_eq!(
            report(&service, "order-1/a", "failed", "again").0,
            200,
            "a worker settles nothing"
        );
        assert_eq!(
            is_conflict(pay(&service, "Order-1 ", "b"), "payment-contradicted"),
            late
        );
        assert_eq!(pay(&service, "order-2", "other").0, 201);
        has_unsettled(&service, 1);

        let (status, settled) = judge(&service, "order-1/a", "failed", "refunded");
        assert_eq!(status, 200);
        assert_eq!(settled["contradiction"]["settled"]["reason"], "refunded");
        assert_eq!(
            is_conflict(
                report(&service, "order-1/a", "approved", "ch_1"),
                "payment-is-final"
            ),
            settled
        );
        has_unsettled(&service, 0);
        assert_eq!(pay(&service, "order-1", "b").0, 201);
        is_conflict(
            report(&service, "order-1/a", "approved", "ch_2"),
            "payment-is-final",
        );
        has_unsettled(&service, 1);
    })
    .await;
}

#[tokio::test]
async fn an_order_that_was_charged_twice_is_settled_with_one_active_attempt() {
    on_each_store(|store| {
        let service = Serving::start(store);
        for (attempt, result) in [("a", "failed"), ("b", "approved")] {
            assert_eq!(pay(&service, "order-1", attempt).0, 201);
            assert_eq!(
                report(&service, &format!("order-1/{attempt}"), result, "first").0,
                200
            );
        }
        is_conflict(
            report(&service, "order-1/a", "approved", "ch_1"),
            "payment-is-final",
        );
        let active = is_conflict(
            judge(&service, "order-1/a", "approved", "paid"),
            "order-has-active-attempt",
        );
        assert_eq!(active["attempt_id"], "b");

        for _retry in 0..2 {
            let opened = is_conflict(
                judge(&service, "order-1/b", "failed", "refunding"),
                "payment-is-final",
            );
            assert_eq!(opened["status"], "approved");
        }
        has_unsettled(&service, 2);
        assert_eq!(
            judge(&service, "order-1/b", "failed", "refunded").1["status"],
            "failed"
        );
        let (_, paid) = judge(&service, "order-1/a", "approved", "paid");
        assert_eq!(
            judge(&service, "order-1/a", "approved", "paid"),
            (200, paid.clone())
        );
        assert_eq!(paid["finding"]["note"], "ch_1");
        assert_eq!(paid["contradiction"]["finding"]["note"], "first");
        is_conflict(
            report(&service, "order-1/a", "failed", "first"),
            "payment-is-final",
        );
        assert_eq!(
            is_conflict(pay(&service, "order-1", "c"), "order-has-active-attempt"),
            paid
        );
        has_unsettled(&service, 0);
        assert_eq!(service.stop(), Some(0));
        assert_eq!(run(store, &["audit"]).code, Some(0));
    })
    .await;
}

#[tokio::test]
async fn a_stale_approval_before_a_failure_blocks_a_second_charge_and_survives_an_export() {
    on_each_store(|store| {
        let service = Serving::start(store);
        assert_eq!(pay(&service, "order-1", "a").0, 201);
        let unknown = json!({ "result": "unknown", "fence_token": "8" });
        assert_eq!(post(&service, "/v1/payments/order-1/a/report", &unknown).0, 200);
        let held = is_conflict(report(&service, "order-1/a", "approved", "ch_1"), "stale-token");
        assert_eq!(held["status"], "unknown");
        assert_eq!(held["contradiction"]["result"], "approved");
        has_unsettled(&service, 0);
        assert_eq!(service.stop(), Some(0));

        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("export").display().to_string();
        let copy = format!("sled:{}/copy", dir.path().display());
        assert_eq!(run(store, &["export", "--to", &file]).code, Some(0));
        assert_eq!(run(&copy, &["import", "--from", &file]).code, Some(0));
        for store in [store, &copy] {
            let service = Serving::start(store);
            let failed = json!({ "result": "failed", "fence_token": "8" });
            assert_eq!(post(&service, "/v1/payments/order-1/a/report", &failed).0, 200);
            let blocking = is_conflict(pay(&service, "order-1", "b"), "payment-contradicted");
            assert_eq!(blocking["contradiction"]["finding"]["note"], "ch_1");
            has_unsettled(&service, 1);
            assert_eq!(service.stop(), Some(0));
            assert_eq!(run(store, &["audit"]).code, Some(4));
        }
    })
    .await;
}
