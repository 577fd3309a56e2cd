//! The open payment attempts of every release finish once, including those that were started without a gateway.

use reward_ledger::testing::server::execute;
use serde_json::{Value, json};
use test_servers::sweep::sample;

use super::later_releases::{RELEASES, unpack, upgraded_database};
use crate::claim::spellings::post;
use crate::payments::contradictions::is_conflict;
use crate::program::Serving;

/// Continues an attempt as a checkout whose order stays unpaid, and whose gateway has the charge. Returns the last step.
async fn finish(store: &str, attempt: &Value) -> String {
    let mut request = json!({
        "intent": "finish", "order_id": attempt["order_id"], "kind": attempt["kind"], "attempt_id": attempt["attempt_id"],
        "gateway": "stripe", "key_lifetime_ms": 86_400_000, "currency": attempt["currency"], "amount": attempt["amount"],
    });
    let resource = attempt["resource"].as_str().unwrap();
    let step = async |request: &Value| {
        let select = format!("SELECT step FROM ledger_payment_step('{resource}', 100, '{request}')");
        execute(store, &select).await.unwrap().remove(0)
    };
    let first = step(&request).await;
    if first != "look_up" {
        return first;
    }
    request["after"] = first.into();
    request["result"] = "approved".into();
    request["charged_amount"] = attempt["amount"].clone();
    request["reference"] = attempt["reference"].as_str().unwrap_or("ch_1").into();
    step(&request).await
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_checkout_records_each_once() {
    const OPEN: &str = "SELECT payment::text FROM ledger_open_payments('-1 year')";
    for release in sample(1, RELEASES) {
        let store = upgraded_database(release).await;
        let open = execute(&store, OPEN).await.unwrap();
        assert!(open.len() >= 2, "{release}: {open:?}");
        for attempt in open {
            let attempt: Value = serde_json::from_str(&attempt).unwrap();
            assert_eq!(finish(&store, &attempt).await, "record", "{release}: {attempt}");
            assert_eq!(finish(&store, &attempt).await, "done", "{release}: {attempt}");
        }
        assert_eq!(execute(&store, OPEN).await.unwrap(), [""; 0], "{release}");
    }
}

#[test]
fn a_worker_gives_each_its_key_lifetime_and_has_its_approval_listed() {
    // Since 0.9.0, every attempt is started with its key lifetime.
    for release in sample(2, RELEASES.into_iter().take_while(|&release| release != "0.9.0")) {
        let (_dir, store) = unpack(&format!("{release}/sled.tar.gz"));
        let service = Serving::start(&store);
        let start = json!({
            "order_id": "order-2", "resource": "lock:order", "fence_token": "8", "currency": "EUR-cent", "amount": "1999",
            "gateway": { "name": "stripe", "key_lifetime_ms": "0" },
        });
        is_conflict(post(&service, "/v1/payments", &start), "payment-expired");
        for (recorded, recording) in [(false, "due"), (true, "done")] {
            let approval = json!({
                "result": "approved", "fence_token": "8", "reference": "ch_1", "amount": "1999", "recorded": recorded,
            });
            let (_, attempt) = post(&service, "/v1/payments/order-2/pay-2/report", &approval);
            assert_eq!(attempt["details"]["recording"], recording, "{release}: {attempt}");
        }
    }
}
