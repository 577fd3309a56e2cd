//! Fuzzed request bodies. Each is accepted, or refused with a reason, and the ledger stays consistent.

use std::sync::Arc;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::Request;
use hyper::service::Service as _;
use hyper_util::service::TowerToHyperService;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use serde_json::{Value, json};

use super::claim;
use crate::http::metrics::Metrics;
use crate::http::{Access, REQUESTS_MAX, State, routes};
use crate::ledger::Ledger;
use crate::store::MemoryStore;
use crate::testing::mutation::{JSON, bent, carry_out, cases};

const REVERSAL: &str = "/v1/claims/42/season-2026-week-34:player-42:rank-3/reversal";

/// A body for every route that takes one. The first two are done before each case.
fn requests() -> Vec<(&'static str, Value)> {
    let reason = json!({ "reason": "a chargeback" });
    let start = json!({ "order_id": "order-1", "attempt_id": "pay-1", "resource": "lock:order-1",
        "fence_token": "101", "currency": "EUR-cent", "amount": "1999",
        "gateway": { "name": "a", "key_lifetime_ms": "86400000" } });
    let report = json!({ "result": "unknown", "fence_token": "101", "note": "no answer" });
    let judged = json!({ "result": "approved", "reason": "the statement lists it", "reference": "ch_1" });
    let reset = json!({ "fence_token": "5", "reason": "the issuer lost its counter" });
    let amount = json!({ "reward_event_id": "season-2026-week-34:player-42:rank-3", "amount": "500" });
    let books = json!([amount, { "idempotency_key": "grant/7/week-1" }]);
    let claims = json!([claim("7", "a"), claim("8", "b")]);
    vec![
        ("/v1/claims", claim("7", "a")),
        ("/v1/payments", start),
        ("/v1/claims", claim("8", "b")),
        ("/v1/claims/batch", json!({ "mode": "each", "claims": claims })),
        ("/v1/claims/batch", json!({ "mode": "all", "claims": claims })),
        (REVERSAL, reason.clone()),
        (
            "/v1/reversals",
            json!({ "filter": { "item": "gold" }, "reason": "a bug", "expect": 1 }),
        ),
        ("/v1/voids", json!({ "source_key": "pi_1", "reason": "a refund" })),
        ("/v1/fences/lock:reward:player-42/reset", reset),
        ("/v1/outbox/1/retry", reason.clone()),
        ("/v1/outbox/1/discard", reason),
        ("/v1/payments/order-1/pay-1/report", report),
        ("/v1/payments/order-1/pay-1/judgement", judged),
        ("/v1/audit", json!({ "books": books })),
    ]
}

/// What a field may hold instead.
fn values() -> Vec<Value> {
    let texts = [
        "",
        "0",
        "-1",
        "007",
        "a\0b",
        "\u{202e}",
        "9223372036854775807",
        "18446744073709551616",
    ];
    let others = [
        Value::Null,
        json!(true),
        json!(-1),
        json!(1e300),
        json!([]),
        json!({}),
        json!([[{}]]),
    ];
    let long = json!("x".repeat(2_000));
    texts
        .map(Value::from)
        .into_iter()
        .chain(others)
        .chain([long])
        .collect()
}

/// A request of which a field is changed, or some bytes, or both, or nothing.
fn request() -> impl Strategy<Value = (&'static str, Vec<u8>)> {
    let change = prop::option::of((any::<Index>(), select(values())));
    (select(requests()), change).prop_flat_map(|((path, mut body), change)| {
        if let Some((at, value)) = change {
            let fields = body.as_object_mut().unwrap();
            let names: Vec<String> = fields.keys().cloned().collect();
            fields.insert(at.get(&names).clone(), value);
        }
        let text = body.to_string().into_bytes();
        let bent = bent(vec![text.clone()], JSON);
        (Just(path), prop_oneof![Just(text), bent])
    })
}

async fn post(router: &Router, path: &str, body: Vec<u8>) -> (u16, Value) {
    let request = Request::post(path).header("content-type", "application/json");
    let request = request.body(Body::from(body)).unwrap();
    let answer = TowerToHyperService::new(router.clone())
        .call(request)
        .await
        .unwrap();
    let status = answer.status().as_u16();
    let body = to_bytes(answer.into_body(), usize::MAX).await.unwrap();
    (status, serde_json::from_slice(&body).unwrap())
}

proptest! {
    #![proptest_config(cases(1_000))]

    #[test]
    fn a_fuzzed_body_is_accepted_or_refused_with_a_reason((path, body) in request()) {
        let (status, answer, report) = carry_out(async {
            let state = State {
                support: None,
tls: None,
                bulk: Default::default(),
                ledger: Ledger::open(MemoryStore::new()),
                access: Arc::new(Access::LoopbackOnly),
                metrics: Arc::new(Metrics::new(REQUESTS_MAX)),
            };
            let router = routes(state.clone());
            for (path, body) in requests().iter().take(2) {
                assert_eq!(post(&router, path, body.to_string().into_bytes()).await.0, 201);
            }
            let (status, answer) = post(&router, path, body).await;
            (status, answer, state.ledger.audit().await.unwrap())
        });
        prop_assert!(status < 500, "{} {}", status, answer);
        prop_assert!(status < 400 || answer["detail"].is_string(), "{}", answer);
        prop_assert!(report.is_clean(), "{:?}", report);
    }
}
