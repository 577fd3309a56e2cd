//! Exports over HTTP and their import into another ledger, and audits against external records.

use reqwest::Method;
use serde_json::json;

use super::{Running, claim, serve};
use crate::archive::{ImportError, import};
use crate::http::Access;
use crate::ledger::Ledger;
use crate::store::MemoryStore;

/// A claim, and a refused one.
async fn service() -> (Ledger, Running) {
    let ledger = Ledger::open(MemoryStore::new());
    let service = serve(ledger.clone(), Access::LoopbackOnly).await;
    assert_eq!(service.post("/v1/claims", &claim("7", "a")).await.0, 201);
    assert_eq!(service.post("/v1/claims", &claim("6", "b")).await.0, 409);
    (ledger, service)
}

async fn export(service: &Running) -> String {
    let exported = service.send(Method::GET, "/v1/export", None).await;
    exported.text().await.unwrap()
}

#[tokio::test]
async fn an_export_over_http_goes_into_another_ledger() {
    let (from, service) = service().await;
    let exported = export(&service).await;
    let into = Ledger::open(MemoryStore::new());
    let rows = import(&into, exported.as_bytes(), |_| {}).await.unwrap();
    assert_eq!(rows, 4, "a claim, two attempts, a fence");
    assert!(into.audit().await.unwrap().is_clean());
    let again = import(&into, exported.as_bytes(), |_| {}).await;
    assert_eq!(again.unwrap(), 0, "it is in already");

    let refused = import(&from, exported.as_bytes(), |_| {}).await.unwrap_err();
    assert!(matches!(refused, ImportError::NotHere { .. }));
    assert_eq!(
        service.post("/v1/claims", &claim("7", "a")).await.0,
        200,
        "it goes on"
    );
}

/// What is not a whole export leaves a ledger that serves nobody, until the whole one is in.
#[tokio::test]
async fn an_export_that_was_cut_off_is_known_and_its_ledger_waits_for_the_rest() {
    let (_, service) = service().await;
    let exported = export(&service).await;
    let (head, _) = exported.trim_end().rsplit_once('\n').unwrap();
    for cut in [
        format!("{head}\n"),
        head.to_owned(),
        format!("{exported}{exported}"),
        exported.replacen("\"lines\":\"5\"", "\"lines\":\"4\"", 1),
    ] {
        let into = Ledger::open(MemoryStore::new());
        let refused = import(&into, cut.as_bytes(), |_| {}).await.unwrap_err();
        assert!(
            matches!(refused, ImportError::CutOff { .. }),
            "{refused:?}: {cut}"
        );
        let waiting = serve(into.clone(), Access::LoopbackOnly).await;
        let (status, problem) = waiting.post("/v1/claims", &claim("7", "a")).await;
        assert_eq!((status, &problem["may_have_applied"]), (503, &false.into()));
        assert!(
            problem["detail"].as_str().unwrap().contains("import"),
            "{problem}"
        );
        assert_eq!(waiting.get("/v1/export").await.0, 503);
        assert_eq!(import(&into, exported.as_bytes(), |_| {}).await.unwrap(), 4);
        assert_eq!(waiting.post("/v1/claims", &claim("7", "a")).await.0, 200);
    }
    let nowhere = Ledger::open(MemoryStore::new());
    let (_, headless) = exported.split_once('\n').unwrap();
    for strange in [
        "",
        headless,
        "{\"row\":\"begin\",\"format\":\"1\",\"at_ms\":\"1\"}\n",
    ] {
        assert!(
            import(&nowhere, strange.as_bytes(), |_| {}).await.is_err(),
            "{strange}"
        );
    }
    assert!(nowhere.standing().await.is_ok(), "nothing was begun");
}

#[tokio::test]
async fn an_audit_compares_the_ledger_with_the_records_in_its_request() {
    let (_, service) = service().await;
    let (_, granted) = service.post("/v1/claims", &claim("7", "a")).await;
    let event = "season-2026-week-34:player-42:rank-3";
    let effect = json!({ "idempotency_key": format!("grant/42/{event}"), "at": "noon" });
    let of_nobody = json!({ "idempotency_key": "grant/7/week-1" });
    let amount = json!({ "reward_event_id": event, "amount": "400" });
    let mut other = granted.clone();
    other["amount"] = "600".into();
    for (books, expected) in [
        (json!([]), vec!["input"]),
        (json!([granted]), vec![]),
        (json!([other]), vec!["C3"]),
        (json!([granted, effect]), vec!["C5"]),
        (json!([of_nobody]), vec!["C6"]),
        (json!([amount, of_nobody]), vec!["amount", "C6"]),
    ] {
        let (status, report) = service.post("/v1/audit", &json!({ "books": books })).await;
        let violations = report["violations"].as_array().unwrap();
        let checks: Vec<_> = violations.iter().map(|found| found["check"].clone()).collect();
        assert_eq!(
            (status, checks),
            (200, expected.into_iter().map(Into::into).collect()),
            "{books}"
        );
    }
    let books = json!({ "books": [of_nobody, { "amount": 5 }] });
    let (status, problem) = service.post("/v1/audit", &books).await;
    assert_eq!((status, &problem["field"]), (400, &"books[1].amount".into()));
    // More than a claim may have.
    let many = vec![of_nobody; 40_000];
    assert_eq!(service.post("/v1/audit", &json!({ "books": many })).await.0, 200);
    let strange = |number: u32| json!({ "idempotency_key": format!("grant/{number}/week-1") });
    let strange: Vec<_> = (0..1_500).map(strange).collect();
    let (_, report) = service.post("/v1/audit", &json!({ "books": strange })).await;
    assert_eq!(report["violations_left_out"], "500");
}

/// Of two charges for one order, one is for an attempt that has failed here.
#[tokio::test]
async fn payments_are_compared_with_the_gateways_records() {
    let (_, service) = service().await;
    for (attempt, result) in [("pay-1", "failed"), ("pay-2", "approved")] {
        let start = json!({
            "order_id": "order-1",
            "attempt_id": attempt,
            "resource": "lock:order-1",
            "fence_token": "5",
            "currency": "EUR-cent",
            "amount": "1999",
            "gateway": { "name": "a", "key_lifetime_ms": "86400000" },
        });
        assert_eq!(service.post("/v1/payments", &start).await.0, 201);
        let path = format!("/v1/payments/order-1/{attempt}/report");
        let report = json!({ "result": result, "fence_token": "5", "reference": attempt, "amount": "1999" });
        assert_eq!(service.post(&path, &report).await.0, 200);
    }
    for (charged, violations) in [
        (&["pay-2"][..], 0),
        (&["pay-1", "pay-2"], 1),
        (&["pay-2", "pay-2"], 1),
        (&["pay-3"], 2),
    ] {
        let charge = |attempt: &&str| json!({ "payment_attempt_id": attempt });
        let books: Vec<_> = charged.iter().map(charge).collect();
        let (status, report) = service.post("/v1/audit", &json!({ "books": books })).await;
        let found = report["violations"].as_array().unwrap();
        assert_eq!((status, found.len()), (200, violations), "{report}");
        assert!(found.iter().all(|found| found["check"] == "payment"));
    }
}

#[tokio::test]
async fn a_streamed_audit_shows_progress_names_every_violation_and_says_how_it_ended() {
    let (_, service) = service().await;
    for batch in 0..10 {
        let claims = (0..250).map(|at| {
            let mut claim = claim("7", &format!("try-{batch}-{at}"));
            claim["reward_event_id"] = json!(format!("week-{batch}-{at}"));
            claim
        });
        let batch = json!({ "mode": "all", "claims": Vec::from_iter(claims) });
        assert_eq!(service.post("/v1/claims/batch", &batch).await.0, 200);
    }
    let strange = (0..1_500).map(|player| json!({ "idempotency_key": format!("grant/{player}/never") }));
    let books = json!({ "books": Vec::from_iter(strange) }).to_string();
    let request = service.client.post(format!("{}/v1/audit", service.url));
    let request = request
        .header("accept", "application/jsonl")
        .header("content-type", "application/json");
    let text = request
        .body(books.clone())
        .send()
        .await
        .unwrap()
        .text()
        .await
        .unwrap();
    let lines: Vec<serde_json::Value> = text
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    assert_eq!(lines[0], json!({ "progress": { "rows": "10000" } }));
    assert_eq!(
        lines
            .iter()
            .filter(|line| line["violation"]["check"] == "C6")
            .count(),
        1_500
    );
    let report = &lines.last().unwrap()["report"];
    assert_eq!(
        (&report["clean"], &report["claims"]),
        (&json!(false), &json!("2501"))
    );
}

/// A page can post without a body unasked, and do anything once its own name resolves to this machine.
#[tokio::test]
async fn without_a_token_no_page_in_a_browser_is_served() {
    let (_, service) = service().await;
    for (header, value, status) in [
        ("origin", "https://evil.example", 401),
        ("host", "evil.example:7430", 401),
        ("host", "127.0.0.1.evil.example", 401),
        ("host", "localhost:7430", 404),
        ("host", "[::1]:7430", 404),
    ] {
        let request = service.client.post(format!("{}/v1/outbox/9/retry", service.url));
        assert_eq!(
            request.header(header, value).send().await.unwrap().status(),
            status,
            "{value}"
        );
    }
}
