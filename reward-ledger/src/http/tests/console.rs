//! What the console needs of the service. `tests/browser` tests the page itself.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use serde_json::{Value, json};

use super::{Running, serve};
use crate::clock::Clock;
use crate::http::{Access, BearerTokens, Service, ServiceError};
use crate::ledger::Ledger;
use crate::store::MemoryStore;
use crate::types::UnixMillis;

#[derive(Debug, Clone)]
struct SetClock(Arc<AtomicU64>);

impl Clock for SetClock {
    fn now(&self) -> UnixMillis {
        UnixMillis::new(self.0.load(Ordering::Relaxed))
    }
}

async fn open(access: Access) -> Running {
    serve(Ledger::open(MemoryStore::new()), access).await
}

#[tokio::test]
async fn every_file_that_the_page_names_is_served_without_a_token() {
    let service = open(Access::Roles {
        operator: BearerTokens::new(Vec::new()),
        application: BearerTokens::new(Vec::new()),
    })
    .await;
    let (mut unread, mut read) = (vec![String::new()], Vec::new());
    while let Some(path) = unread.pop() {
        let response = service
            .send(reqwest::Method::GET, &format!("/{path}"), None)
            .await;
        assert_eq!(response.status(), 200, "{path}");
        let policy = response.headers()["content-security-policy"].to_str().unwrap();
        assert!(policy.starts_with("default-src 'none'; script-src 'self';"));
        read.push(path);
        let text = response.text().await.unwrap().replace("\"./", "\"console/");
        let named = text.split('"').filter(|it| it.starts_with("console/"));
        // The types are only for the type checker.
        let named = named.filter(|it| *it != "console/types.js").map(str::to_owned);
        unread.extend(named.filter(|it| !read.contains(it)));
    }
    assert!(read.iter().any(|it| it == "console/charts.js"), "{read:?}");
}

#[tokio::test]
async fn without_tokens_a_page_can_post_only_queries() {
    for access in [Access::LoopbackOnly, Access::Everybody] {
        let service = open(access).await;
        let (_, api) = service.get("/openapi.json").await;
        let mut admitted = Vec::new();
        for (path, item) in api["paths"].as_object().unwrap() {
            let url = format!("{}{}", service.url, path.replace(['{', '}'], ""));
            let request = service.client.post(url).header("origin", &service.url);
            if item.get("post").is_some() && request.send().await.unwrap().status() != 401 {
                admitted.push(path.as_str());
            }
        }
        assert_eq!(admitted, ["/v1/purchases", "/v1/statements"]);
    }
}

#[tokio::test]
async fn a_support_token_is_refused_where_every_client_can_write() {
    for access in [Access::LoopbackOnly, Access::Everybody] {
        let (ledger, address) = (
            Ledger::open(MemoryStore::new()),
            SocketAddr::from(([127, 0, 0, 1], 0)),
        );
        let service = Service::bind(ledger, address, access).await.unwrap();
        let refusal = service.support_tokens(BearerTokens::new(Vec::new()));
        assert!(matches!(refusal, Err(ServiceError::SupportWithoutRoles)));
    }
}

#[tokio::test]
async fn each_payment_that_needs_an_operator_is_listed_once_and_without_its_card() {
    let clock = SetClock(Arc::new(AtomicU64::new(1_800_000_000_000)));
    let ledger = Ledger::builder(MemoryStore::new()).clock(clock.clone()).open();
    let service = serve(ledger, Access::LoopbackOnly).await;
    let report = |result: &str, amount: &str, is_recorded: bool| json!({ "result": result, "fence_token": "7", "reference": "ch_1", "amount": amount, "recorded": is_recorded });
    let (approved, failed) = (report("approved", "499", false), report("failed", "499", false));
    for (order, key_lifetime_ms, reports) in [
        ("approved", "86400000", vec![report("approved", "499", true)]),
        ("contradicted", "86400000", vec![approved.clone(), failed.clone()]),
        ("expired", "0", vec![]),
        ("failed", "86400000", vec![failed]),
        ("mismatched", "86400000", vec![report("approved", "500", false)]),
        ("unknown", "86400000", vec![]),
        ("unrecorded", "86400000", vec![approved]),
    ] {
        let start = json!({
            "order_id": order, "attempt_id": order, "resource": order, "fence_token": "7", "amount": "499",
            "data": "card-token", "gateway": { "name": "a", "key_lifetime_ms": key_lifetime_ms },
        });
        assert_eq!(service.post("/v1/payments", &start).await.0, 201);
        for report in &reports {
            service
                .post(&format!("/v1/payments/{order}/{order}/report"), report)
                .await;
        }
        let (_, found) = service.get(&format!("/v1/payment-states?order_id={order}")).await;
        assert_eq!(found["attempts"][0]["state"], order, "{found}");
        #[cfg(all(feature = "sqlx", feature = "leases"))]
        assert_eq!(
            found["attempts"][0]["needs_operator"],
            checkout_needs_operator(order)
        );
        assert!(!found.to_string().contains("card-token"), "{found}");
    }
    let mut states = vec!["contradicted", "expired", "mismatched"];
    assert_eq!(listed(&service).await, json!([states, "2"]));
    clock.0.fetch_add(15 * 60 * 1000, Ordering::Relaxed);
    states.push("unrecorded");
    let (_, found) = service.get("/v1/payment-states").await;
    assert_eq!(found["others"][0]["state"], "unknown");
    assert!(!found.to_string().contains("card-token"), "{found}");
    assert_eq!(listed(&service).await, json!([states, "1"]));
}

/// The states that are listed for an operator, and the number of unlisted attempts.
async fn listed(service: &Running) -> Value {
    let (_, found) = service.get("/v1/payment-states").await;
    let attempts = found["attempts"].as_array().unwrap();
    json!([
        Vec::from_iter(attempts.iter().map(|it| &it["state"])),
        found["unlisted"]
    ])
}

#[cfg(all(feature = "sqlx", feature = "leases"))]
fn checkout_needs_operator(state: &str) -> bool {
    let result = crate::CheckoutResult {
        outcome: serde_json::from_value(state.into()).unwrap(),
        attempt: None,
        action: None,
        recorded: false,
        cause: None,
    };
    result.group() == crate::PaymentGroup::NeedsOperator
}
