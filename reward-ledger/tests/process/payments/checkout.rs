//! A payment attempt with a gateway, over HTTP, on the command line and in an export.

use std::cell::RefCell;
use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::contradictions::is_conflict;
use crate::claim::spellings::{pay, post};
use crate::program::{Serving, run};
use crate::stores::on_each_store;

fn top_up(service: &Serving, order: &str, gateway: &str) -> (u16, Value) {
    let body = json!({
        "order_id": order, "kind": "topup", "attempt_id": order, "resource": "lock:a", "fence_token": "7",
        "currency": "usd", "amount": "499", "data": "visa", "gateway": { "name": gateway, "key_lifetime_ms": "0" },
    });
    post(service, "/v1/payments", &body)
}

fn report(service: &Serving, order: &str, mut body: Value) -> (u16, Value) {
    body["fence_token"] = "7".into();
    post(
        service,
        &format!("/v1/payments/topup:{order}/{order}/report"),
        &body,
    )
}

fn close(service: &Serving) -> (u16, Value) {
    post(
        service,
        "/v1/payments/topup:1/1/close",
        &json!({ "reason": "refunded" }),
    )
}

fn audit(service: &Serving) -> String {
    run(&format!("http://{}", service.address), &["audit"]).stderr
}

/// Leaves top-up 1 unrecorded, and top-up 2 recorded.
fn charge_two(service: &Serving) {
    assert_eq!(pay(service, "1", "of-no-kind").0, 201);
    assert_eq!(top_up(service, "1", "Stripe!").0, 400);
    assert_eq!(top_up(service, "1", "stripe").0, 201);
    assert_eq!(top_up(service, "1", "toss").1["fields"], json!(["gateway"]));
    assert_eq!(
        report(service, "1", json!({ "result": "pending", "reference": "pi_1" })).0,
        200
    );
    let expired = is_conflict(top_up(service, "1", "stripe"), "payment-expired");
    assert_eq!(expired["details"]["pending"], true);
    is_conflict(close(service), "payment-unresolved");
    is_conflict(
        report(service, "1", json!({ "result": "approved", "amount": "199" })),
        "payment-mismatched",
    );
    assert!(audit(service).contains("1 is mismatched after"));
    let judgement = json!({ "result": "approved", "reason": "a discount" });
    assert_eq!(
        post(service, "/v1/payments/topup:1/1/judgement", &judgement).0,
        200
    );

    assert_eq!(top_up(service, "2", "stripe").0, 201);
    for (recorded, recording) in [(false, "due"), (true, "done")] {
        let (_, attempt) = report(
            service,
            "2",
            json!({ "result": "approved", "reference": "pi_2", "amount": "499", "recorded": recorded }),
        );
        assert_eq!(attempt["details"]["recording"], recording);
    }
}

#[tokio::test]
async fn a_charge_is_listed_until_it_is_recorded_or_closed() {
    const LINE: &str = "1: 499 in the gateway's unit (such as cents), currency usd, order topup:1; unrecorded, \
        gateway stripe, reference pi_1, charged 199, started at ";
    const UNRECORDED: [&str; 3] = ["payments", "--status", "unrecorded"];
    on_each_store(|store| {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("export").display().to_string();
        let copy = format!("sled:{}/copy", dir.path().display());
        let service = Serving::start(store);
        charge_two(&service);
        assert!(audit(&service).contains("charged but not recorded: 1 (1)"));
        assert!(service.metrics().contains("payments_unrecorded 1\n"));
        let url = format!("http://{}", service.address);
        let line = run(&url, &UNRECORDED).stdout;
        assert!(line.starts_with(LINE) && line.lines().count() == 1, "{line}");
        assert_eq!(
            run(&url, &["payments", "--kind", "topup", "--order", "1"]).stdout,
            line
        );
        assert_eq!(run(&url, &["export", "--to", &file]).code, Some(0));
        for _ in 0..2 {
            assert_eq!(close(&service).1["details"]["closed_reason"], "refunded");
        }
        assert_eq!(service.stop(), Some(0));
        assert_eq!(run(store, &UNRECORDED).stdout, "");
        assert_eq!(run(&copy, &["import", "--from", &file]).code, Some(0));
        assert_eq!(run(&copy, &UNRECORDED).stdout, line);
    })
    .await;
}

#[tokio::test]
async fn each_ledger_makes_its_own_attempt_ids() {
    let ids = RefCell::new(BTreeSet::new());
    let test = |store: &str| {
        let service = Serving::start(store);
        let start = |card: &str| {
            let body = json!({
                "order_id": "1", "resource": "a", "fence_token": "7", "amount": "499", "data": card,
                "gateway": { "name": "a", "key_lifetime_ms": "86400000" },
            });
            post(&service, "/v1/payments", &body)
        };
        let (status, attempt) = start("visa");
        assert_eq!(status, 201);
        assert!(ids.borrow_mut().insert(attempt["attempt_id"].to_string()));
        let (status, again) = start("visa");
        assert_eq!((status, &again["attempt_id"]), (200, &attempt["attempt_id"]));
        assert_eq!(again["status"], "unknown");
        is_conflict(start("amex"), "order-has-active-attempt");
    };
    on_each_store(test).await;
    on_each_store(test).await;
}

/// On sled, the counts are read once and then follow each write.
#[test]
fn the_counts_of_open_payments_follow_every_change() {
    let dir = tempfile::tempdir().unwrap();
    let store = crate::created(crate::export::import::sled(dir.path()));
    let counts = |service: &Serving| {
        ["payments_unresolved", "payments_unrecorded"]
            .map(|name| crate::serve::monitoring::metric(service, name).to_string())
    };
    let service = Serving::start(&store);
    assert_eq!(counts(&service), ["0", "0"]);
    for order in ["1", "2", "3"] {
        assert_eq!(top_up(&service, order, "stripe").0, 201);
    }
    assert_eq!(counts(&service), ["3", "0"]);
    for (order, result, expected) in [
        (
            "1",
            json!({ "result": "pending", "reference": "pi_1" }),
            ["3", "0"],
        ),
        ("2", json!({ "result": "failed" }), ["2", "0"]),
        (
            "1",
            json!({ "result": "approved", "amount": "499", "recorded": false }),
            ["1", "1"],
        ),
        ("3", json!({ "result": "unknown" }), ["1", "1"]),
    ] {
        assert_eq!(report(&service, order, result).0, 200);
        assert_eq!(counts(&service), expected);
    }
    assert_eq!(service.stop(), Some(0));

    let service = Serving::start(&store);
    assert_eq!(counts(&service), ["1", "1"]);
    assert_eq!(close(&service).0, 200);
    assert_eq!(counts(&service), ["1", "0"]);
}
