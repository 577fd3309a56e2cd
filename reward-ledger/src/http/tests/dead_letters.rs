//! Listing and resolving dead letters over HTTP.

use std::time::Duration;

use reqwest::Method;
use serde_json::json;

use super::{claim, read, serve};
use crate::http::Access;
use crate::ledger::Ledger;
use crate::outbox::{HttpTarget, MemoryTarget, Mood, PublishPolicy, Publisher, Territory};
use crate::store::MemoryStore;

/// S8 over a real connection: a closed socket stands in for the downstream service, so the delivery is known not
/// to have been applied.
#[tokio::test]
async fn a_target_that_cannot_be_reached_has_surely_done_nothing() {
    let closed = {
        let socket = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        socket.local_addr().unwrap()
    };
    let ledger = Ledger::open(MemoryStore::new());
    let service = serve(ledger.clone(), Access::LoopbackOnly).await;
    assert_eq!(service.post("/v1/claims", &claim("7", "a")).await.0, 201);
    let target = HttpTarget::builder(format!("http://{closed}/items"))
        .build()
        .unwrap();
    let policy = PublishPolicy::builder(Duration::from_secs(3_600))
        .tries_max(1)
        .build()
        .unwrap();
    let publisher = Publisher::start(ledger, target, policy, Territory::everything());
    publisher
        .published_until(|published| published.dead == 1)
        .await
        .unwrap();
    let (_, dead) = service.get("/v1/outbox").await;
    let delivery = &dead["deliveries"][0];
    assert_eq!(delivery["delivery"]["outcome"], "not-done", "{delivery}");
    assert_eq!(service.post("/v1/outbox/1/retry", &json!({})).await.0, 200);
}

/// With the ledger's service as the target, a 4xx is a permanent refusal, and its message is kept.
#[tokio::test]
async fn what_an_http_target_refuses_is_dead_with_its_words() {
    let ledger = Ledger::open(MemoryStore::new());
    let service = serve(ledger.clone(), Access::LoopbackOnly).await;
    assert_eq!(service.post("/v1/claims", &claim("7", "a")).await.0, 201);
    let target = HttpTarget::builder(format!("{}/v1/nothing", service.url))
        .build()
        .unwrap();
    let policy = PublishPolicy::builder(Duration::from_secs(3_600))
        .build()
        .unwrap();
    let publisher = Publisher::start(ledger, target, policy, Territory::everything());
    publisher
        .published_until(|published| published.dead == 1)
        .await
        .unwrap();
    let (_, dead) = service.get("/v1/outbox").await;
    let note = dead["deliveries"][0]["delivery"]["note"].as_str().unwrap();
    assert!(note.contains("404") && note.contains("no such route"), "{note}");
}

/// What a person has settled is tried again only with a reason, which stays on record.
#[tokio::test]
async fn a_discarded_delivery_is_tried_again_only_with_a_reason() {
    let ledger = Ledger::open(MemoryStore::new());
    let service = serve(ledger.clone(), Access::LoopbackOnly).await;
    assert_eq!(service.post("/v1/claims", &claim("7", "a")).await.0, 201);
    let target = MemoryTarget::new();
    target.be(Mood::Refuses);
    let policy = PublishPolicy::builder(Duration::from_secs(3_600));
    let publisher = Publisher::start(ledger, target, policy.build().unwrap(), Territory::everything());
    let waited = publisher.published_until(|published| published.dead == 1).await;
    assert!(waited.is_some());
    publisher.stop().await;

    let by_hand = json!({ "reason": "given by hand" });
    assert_eq!(service.post("/v1/outbox/1/discard", &by_hand).await.0, 200);
    let nobody = service.send(Method::POST, "/v1/outbox/1/retry", None).await;
    let (status, problem) = read(nobody).await;
    let kind = "urn:reward-ledger:problem:delivery-discarded";
    assert_eq!((status, &problem["type"]), (409, &json!(kind)));
    for (bad, field) in [(json!({ "reason": "" }), "reason"), (json!({ "why": "" }), "why")] {
        let (status, problem) = service.post("/v1/outbox/1/retry", &bad).await;
        assert_eq!((status, &problem["field"]), (400, &json!(field)));
    }
    let mistaken = json!({ "reason": "it was not given after all" });
    let (status, row) = service.post("/v1/outbox/1/retry", &mistaken).await;
    assert_eq!(
        (status, &row["delivery"]["state"]),
        (200, &json!("pending")),
        "{row}"
    );
    assert_eq!(row["delivery"]["resend_reason"], mistaken["reason"]);
}
