//! Requests that would change more than their sender meant if a part of them were ignored.

use serde_json::json;

use super::{Running, claim, serve};
use crate::http::Access;
use crate::ledger::Ledger;
use crate::store::MemoryStore;

/// A service that has granted the event `a` to player 42.
async fn granted() -> Running {
    let service = serve(Ledger::open(MemoryStore::new()), Access::LoopbackOnly).await;
    let mut body = claim("1", "a");
    body["reward_event_id"] = json!("a");
    assert_eq!(service.post("/v1/claims", &body).await.0, 201);
    service
}

#[tokio::test]
async fn every_write_refuses_a_dry_run_parameter_that_it_lacks() {
    let service = granted().await;
    let (_, api) = service.get("/openapi.json").await;
    let paths = api["paths"].as_object().unwrap().iter();
    let writes = paths.filter(|(path, item)| {
        item.get("post").is_some() && !["/v1/audit", "/v1/payouts"].contains(&path.as_str())
    });
    let writes = Vec::from_iter(writes.map(|(path, _)| path.replace(['{', '}'], "")));
    assert!(writes.len() >= 14, "{writes:?}");
    for path in writes {
        for name in ["dry_run", "dry-run", "dryRun"] {
            let (status, problem) = service.post(&format!("{path}?{name}=true"), &json!({})).await;
            assert_eq!((status, &problem["field"]), (400, &json!(name)), "{path}");
        }
    }
    assert_eq!(service.post("/v1/claims?trace=1", &claim("1", "b")).await.0, 201);
}

#[tokio::test]
async fn a_reversal_or_void_takes_only_path_values_in_its_query() {
    let (service, body) = (granted().await, json!({ "reason": "refund" }));
    for action in ["reversal", "void"] {
        for (event, query, field) in [
            ("a", "dry_run=true", "dry_run"),
            ("a", "preview=1", "preview"),
            ("a", "reward_event_id=b", "reward_event_id"),
            ("-", "reward_event_id=a&item=gold", "item"),
        ] {
            let path = format!("/v1/claims/42/{event}/{action}?{query}");
            let (status, problem) = service.post(&path, &body).await;
            assert_eq!((status, &problem["field"]), (400, &json!(field)), "{path}");
        }
    }
    for (action, status) in [("reversal", 201), ("void", 200)] {
        let path = format!("/v1/claims/-/-/{action}?player_id=42&reward_event_id=a");
        assert_eq!(service.post(&path, &body).await.0, status);
    }
}

#[tokio::test]
async fn a_null_in_a_bulk_reversal_is_refused_without_advice_to_omit_it() {
    let service = granted().await;
    let body = json!({ "filter": { "item": "gold" }, "reason": "refund", "dry_run": null });
    let (status, problem) = service.post("/v1/reversals", &body).await;
    assert_eq!((status, &problem["field"]), (400, &json!("dry_run")));
    let body = json!({ "filter": { "item": "gold", "player_id": null }, "reason": "refund" });
    let (status, problem) = service.post("/v1/reversals", &body).await;
    assert_eq!((status, &problem["field"]), (400, &json!("filter.player_id")));
    assert!(!problem.to_string().contains("omit"), "{problem}");
    let body = json!({ "reason": "refund" });
    assert_eq!(service.post("/v1/claims/42/a/reversal", &body).await.0, 201);
}
