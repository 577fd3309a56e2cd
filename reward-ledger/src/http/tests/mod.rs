//! Tests the service over real sockets: status codes, errors that name the invalid field, and identical responses to a
//! repeated claim.

mod bent;
mod connections;
mod console;
mod dead_letters;
mod golden;
mod query;
#[cfg(all(feature = "sled", feature = "postgres"))]
mod report;
mod request;
#[cfg(all(feature = "sled", feature = "postgres"))]
mod rewards;
#[cfg(all(feature = "postgres", feature = "sled"))]
mod sql;
mod whole;

use std::net::SocketAddr;

use reqwest::{Client, Method, Response};
use rustls::crypto::CryptoProvider;
use serde_json::{Value, json};
use tokio::sync::oneshot;

use super::{Access, Service, ServiceError};
use crate::ledger::Ledger;
use crate::store::MemoryStore;

/// A service of a test; it ends with it.
pub(super) struct Running {
    pub(super) url: String,
    pub(super) client: Client,
    _stop: oneshot::Sender<()>,
}

pub(super) async fn serve(ledger: Ledger, access: Access) -> Running {
    let _chosen = CryptoProvider::clone(&lease_tls::provider()).install_default();
    let service = Service::bind(ledger, SocketAddr::from(([127, 0, 0, 1], 0)), access)
        .await
        .unwrap();
    let url = format!("http://{}", service.address());
    let (stop, stopped) = oneshot::channel::<()>();
    crate::outbox::spawn(service.run(async move {
        let _gone = stopped.await;
    }));
    Running {
        url,
        client: Client::builder().build().unwrap(),
        _stop: stop,
    }
}

async fn open() -> Running {
    serve(Ledger::open(MemoryStore::new()), Access::LoopbackOnly).await
}

impl Running {
    pub(super) async fn send(&self, method: Method, path: &str, body: Option<&str>) -> Response {
        let mut request = self.client.request(method, format!("{}{path}", self.url));
        if let Some(body) = body {
            request = request
                .header("content-type", "application/json")
                .body(body.to_owned());
        }
        request.send().await.unwrap()
    }

    pub(super) async fn get(&self, path: &str) -> (u16, Value) {
        read(self.send(Method::GET, path, None).await).await
    }

    pub(super) async fn post(&self, path: &str, body: &Value) -> (u16, Value) {
        read(self.send(Method::POST, path, Some(&body.to_string())).await).await
    }
}

pub(super) async fn read(response: Response) -> (u16, Value) {
    let status = response.status().as_u16();
    let kind = response.headers()["content-type"].to_str().unwrap().to_owned();
    let body: Value = serde_json::from_str(&response.text().await.unwrap()).unwrap();
    if status >= 400 {
        assert_eq!(kind, "application/problem+json");
        assert_eq!(body["status"], status);
        for field in ["type", "title", "detail"] {
            assert!(body[field].is_string(), "{body}");
        }
    }
    (status, body)
}

pub(super) fn claim(token: &str, attempt: &str) -> Value {
    json!({
        "resource": "lock:reward:player-42",
        "fence_token": token,
        "player_id": "42",
        "reward_event_id": "season-2026-week-34:player-42:rank-3",
        "item": "gold",
        "amount": "500",
        "attempt_id": attempt,
    })
}

#[tokio::test]
async fn a_claim_is_created_replayed_byte_for_byte_refused_as_stale_and_in_conflict() {
    let service = open().await;
    let first = service
        .send(Method::POST, "/v1/claims", Some(&claim("102", "b").to_string()))
        .await;
    assert_eq!(first.status(), 201);
    let first = first.bytes().await.unwrap();
    let again = service
        .send(Method::POST, "/v1/claims", Some(&claim("103", "c").to_string()))
        .await;
    assert_eq!(again.status(), 200);
    assert_eq!(again.bytes().await.unwrap(), first);
    let receipt: Value = serde_json::from_slice(&first).unwrap();
    for (field, value) in claim("102", "b").as_object().unwrap() {
        assert_eq!(
            receipt[field], *value,
            "every field of the claim is in its receipt"
        );
    }

    let (status, stale) = service.post("/v1/claims", &claim("101", "a")).await;
    assert_eq!(
        (status, &stale["type"]),
        (409, &json!("urn:reward-ledger:problem:stale-token"))
    );
    assert_eq!(stale["highest_fence_token"], "103");
    assert_eq!(stale["applied"], receipt);
    let mut other = claim("103", "d");
    other["amount"] = json!("501");
    let (status, conflict) = service.post("/v1/claims", &other).await;
    assert_eq!((status, &conflict["fields"]), (422, &json!(["amount"])));

    let (status, record) = service
        .get("/v1/claims/42/season-2026-week-34:player-42:rank-3")
        .await;
    assert_eq!((status, &record["receipt"]), (200, &receipt));
    assert_eq!(record["delivery"]["state"], "pending");
    let (status, found) = service.get("/v1/claims?player_id=42&limit=1").await;
    assert_eq!((status, found["claims"].as_array().unwrap().len()), (200, 1));
    let (status, fence) = service.get("/v1/fences/lock:reward:player-42").await;
    assert_eq!((status, &fence["highest_fence_token"]), (200, &json!("103")));
    let (status, report) = service.get("/v1/audit").await;
    assert_eq!(
        (status, &report["clean"], &report["claims"]),
        (200, &json!(true), &json!("1"))
    );
}

/// L01 and L07: one 201, 63 times 200 with the same bytes, and no 5xx.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn l01_l07_sixty_four_callers_with_one_event_at_once_get_one_receipt() {
    let service = open().await;
    let mut callers = tokio::task::JoinSet::new();
    for number in 0..64 {
        let (client, url) = (service.client.clone(), format!("{}/v1/claims", service.url));
        let body = claim("7", &format!("try-{number}")).to_string();
        callers.spawn(async move {
            let request = client.post(url).header("content-type", "application/json");
            let response = request.body(body).send().await.unwrap();
            (response.status().as_u16(), response.bytes().await.unwrap())
        });
    }
    let answers = callers.join_all().await;
    let created = answers.iter().filter(|(status, _)| *status == 201);
    assert_eq!(created.count(), 1);
    assert!(
        answers
            .iter()
            .all(|(status, body)| matches!(status, 200 | 201) && *body == answers[0].1)
    );
}

#[tokio::test]
async fn a_malformed_request_gets_a_problem_that_names_the_field() {
    let service = open().await;
    for (field, value, named) in [
        ("player_id", json!(42.5), "player_id"),
        ("amount", json!(1_u64 << 53), "amount"),
        ("metadata", json!({ "a": 1 }), "metadata.a"),
        ("metadata", json!({ "a": "x".repeat(1_024) }), "metadata"),
        ("source_key", json!("padded "), "source_key"),
        ("player_id", json!("042"), "player_id"),
        ("player_id", json!("43"), "player_id"),
        ("amount", json!("0"), "amount"),
        ("amount", json!("9223372036854775808"), "amount"),
        ("amount", json!("5.0"), "amount"),
        ("amount", json!(5.5), "amount"),
        ("fence_token", json!("0"), "fence_token"),
        ("fence_token", Value::Null, "fence_token"),
        ("resource", json!(""), "resource"),
        ("item", json!("a\u{0}b"), "item"),
        ("attempt_id", json!("x".repeat(129)), "attempt_id"),
        ("attempt_id", json!([]), "attempt_id"),
        (
            "reward_event_id",
            json!("0b8f9c1e-7a52-4a60-9d52-3f6d1f2f9a10"),
            "reward_event_id",
        ),
        ("surprise", json!(1), "surprise"),
    ] {
        let mut body = claim("7", "a");
        body[field] = value.clone();
        let (status, problem) = service.post("/v1/claims", &body).await;
        assert_eq!(
            (status, &problem["field"]),
            (400, &json!(named)),
            "{field} = {value}: {problem}"
        );
    }
    for body in ["", "{", "[]", "null", "\"x\""] {
        let (status, problem) = read(service.send(Method::POST, "/v1/claims", Some(body)).await).await;
        assert_eq!((status, &problem["field"]), (400, &json!("body")), "{body}");
    }
    let batch = json!({ "mode": "each", "claims": [claim("7", "a"), { "player_id": "1" }] });
    let (status, problem) = service.post("/v1/claims/batch", &batch).await;
    assert_eq!(status, 400);
    assert_eq!(problem["field"], "claims[1].reward_event_id");
    let (status, problem) = service
        .post("/v1/reversals", &json!({ "filter": {}, "reason": "all" }))
        .await;
    assert_eq!((status, &problem["field"]), (400, &json!("filter")));
    let (status, problem) = service.get("/v1/claims?limit=0").await;
    assert_eq!((status, &problem["field"]), (400, &json!("limit")));
    let (status, _) = service.get("/v1/nothing").await;
    assert_eq!(status, 404);
    let (status, _) = read(service.send(Method::DELETE, "/v1/claims", None).await).await;
    assert_eq!(status, 405);
    let unlabelled = service
        .client
        .post(format!("{}/v1/claims", service.url))
        .body(claim("7", "a").to_string());
    assert_eq!(read(unlabelled.send().await.unwrap()).await.0, 415);
    let large = format!("{{\"item\":\"{}\"}}", "x".repeat(super::BODY_BYTES_MAX));
    let (status, problem) = read(service.send(Method::POST, "/v1/claims", Some(&large)).await).await;
    assert_eq!((status, &problem["field"]), (413, &json!("body")));
    assert_eq!(
        service.get("/v1/audit").await.1["claims"],
        "0",
        "nothing was applied"
    );
}

#[tokio::test]
async fn an_object_in_a_list_is_checked_and_named_by_its_place() {
    let service = open().await;
    for (second, named) in [
        (json!(["gems", "5"]), "items[1]"),
        (json!({ "item": "gems" }), "items[1].amount"),
        (json!({ "item": "gems", "amount": "0" }), "items[1].amount"),
        (
            json!({ "item": "gems", "amount": "5", "count": 2 }),
            "items[1].count",
        ),
    ] {
        let body = json!({ "items": [{ "item": "gold", "amount": "5" }, second] });
        let (status, problem) = service.post("/v1/bundles", &body).await;
        assert_eq!((status, &problem["field"]), (400, &json!(named)), "{problem}");
    }
}

#[tokio::test]
async fn batches_reversals_payments_and_fences_have_their_routes() {
    let service = open().await;
    let mut second = claim("6", "b");
    second["reward_event_id"] = json!("season-2026-week-35:player-42:rank-1");
    let claims = [claim("7", "a"), second];
    let (status, refused) = service
        .post("/v1/claims/batch", &json!({ "mode": "all", "claims": claims }))
        .await;
    assert_eq!((status, &refused["refused"][0]["index"]), (422, &json!(1)));
    let (status, each) = service
        .post("/v1/claims/batch", &json!({ "mode": "each", "claims": claims }))
        .await;
    assert_eq!(status, 200);
    assert_eq!(each["results"][0]["outcome"], "applied");
    assert_eq!(each["results"][1]["outcome"], "stale-token");

    let path = "/v1/claims/42/season-2026-week-34:player-42:rank-3/reversal";
    let reason = json!({ "reason": "a chargeback" });
    let (status, reversal) = service.post(path, &reason).await;
    assert_eq!(status, 201);
    assert_eq!(service.post(path, &reason).await, (200, reversal));
    assert_eq!(service.post(path, &json!({ "reason": "" })).await.0, 400);

    let start = json!({ "order_id": "order-1", "attempt_id": "pay-1", "resource": "lock:order-1",
        "fence_token": "101", "currency": "EUR-cent", "amount": "1999",
        "gateway": { "name": "a", "key_lifetime_ms": "86400000" } });
    assert_eq!(service.post("/v1/payments", &start).await.0, 201);
    let mut other = start.clone();
    other["attempt_id"] = json!("pay-2");
    assert_eq!(service.post("/v1/payments", &other).await.0, 409);
    let report = json!({ "result": "unknown", "fence_token": "101", "note": "no answer" });
    let (status, attempt) = service.post("/v1/payments/order-1/pay-1/report", &report).await;
    assert_eq!((status, &attempt["status"]), (200, &json!("unknown")));
    let judged = json!({ "result": "approved", "reason": "the statement lists it", "reference": "ch_1" });
    let (status, attempt) = service
        .post("/v1/payments/order-1/pay-1/judgement", &judged)
        .await;
    assert_eq!((status, &attempt["status"]), (200, &json!("approved")));
    assert_eq!(
        service
            .post("/v1/payments/order-2/pay-1/judgement", &judged)
            .await
            .0,
        404
    );
    let (_, all) = service.get("/v1/payments/order-1").await;
    assert_eq!(all["attempts"].as_array().unwrap().len(), 1);

    let reset = json!({ "fence_token": "5", "reason": "the issuer lost its counter" });
    let (status, fence) = service.post("/v1/fences/lock:order-1/reset", &reset).await;
    assert_eq!(
        (status, &fence["last_reset"]["from_fence_token"]),
        (200, &json!("101"))
    );
    let (status, listed) = service.get("/v1/outbox?state=all").await;
    assert_eq!((status, listed["deliveries"].as_array().unwrap().len()), (200, 2));
    for status in [200, 409] {
        assert_eq!(service.post("/v1/outbox/1/discard", &reason).await.0, status);
    }
    assert_eq!(service.post("/v1/outbox/99/discard", &reason).await.0, 404);
    assert_eq!(service.get("/v1/audit").await.1["clean"], true);
}

#[tokio::test]
async fn the_token_is_required_and_a_service_without_one_listens_only_on_loopback() {
    let token = "a-token-of-some-length";
    let ledger = Ledger::open(MemoryStore::new());
    let access = Access::Roles {
        operator: crate::BearerTokens::new(vec![token.to_owned()]),
        application: crate::BearerTokens::new(Vec::new()),
    };
    let service = serve(ledger.clone(), access).await;
    assert_eq!(service.get("/v1/audit").await.0, 401);
    let with = |shown: &str| {
        service
            .client
            .get(format!("{}/v1/audit", service.url))
            .bearer_auth(shown)
    };
    assert_eq!(with("a-token-of-some-lengtH").send().await.unwrap().status(), 401);
    assert_eq!(with(token).send().await.unwrap().status(), 200);
    assert_eq!(service.send(Method::GET, "/healthz", None).await.status(), 200);
    let anywhere = SocketAddr::from(([0, 0, 0, 0], 0));
    let refused = Service::bind(ledger, anywhere, Access::LoopbackOnly).await;
    assert!(matches!(refused, Err(ServiceError::Open { .. })));
}

#[tokio::test]
async fn a_store_that_is_down_gives_503_and_says_whether_it_may_have_applied() {
    let ledger = Ledger::builder(MemoryStore::new().rows_max(0)).open();
    let service = serve(ledger, Access::LoopbackOnly).await;
    let (status, problem) = service.post("/v1/claims", &claim("7", "a")).await;
    assert_eq!((status, &problem["may_have_applied"]), (503, &json!(false)));
    let metrics = service
        .send(Method::GET, "/metrics", None)
        .await
        .text()
        .await
        .unwrap();
    assert!(
        metrics.contains("reward_ledger_http_responses_total{class=\"5xx\"} 1"),
        "{metrics}"
    );
    assert!(metrics.contains("reward_ledger_outbox_open 0"));
}

/// Each described route is served with exactly the described methods.
#[tokio::test]
async fn the_description_and_the_routes_agree() {
    let service = open().await;
    let (status, description) = service.get("/openapi.json").await;
    assert_eq!(status, 200);
    assert_eq!(description["openapi"], "3.1.0");
    let paths = description["paths"].as_object().unwrap();
    assert!(paths.contains_key("/v1/claims") && paths.contains_key("/healthz"));
    for (path, item) in paths {
        let concrete = path
            .replace("{player_id}", "1")
            .replace("{delivery_id}", "1")
            .replace(['{', '}'], "");
        for method in [
            Method::GET,
            Method::POST,
            Method::PUT,
            Method::PATCH,
            Method::DELETE,
        ] {
            let is_described = item.get(method.as_str().to_lowercase()).is_some();
            let status = service.send(method.clone(), &concrete, None).await.status();
            assert_eq!(status != 405, is_described, "{method} {path}: {status}");
        }
    }
}

/// Programs are generated from the description: each operation has a name of its own, and each refusal is a problem.
#[tokio::test]
async fn every_operation_has_a_name_and_every_refusal_is_a_problem() {
    let (_, description) = open().await.get("/openapi.json").await;
    let mut names = std::collections::BTreeSet::new();
    for (path, item) in description["paths"].as_object().unwrap() {
        for (method, operation) in item.as_object().unwrap() {
            let name = operation["operationId"].as_str().unwrap().to_owned();
            assert!(names.insert(name), "{method} {path}");
            assert!(operation["summary"].is_string(), "{method} {path}");
            for (status, response) in operation["responses"].as_object().unwrap() {
                let is_problem = &response["content"]["application/problem+json"]["schema"]["$ref"]
                    == "#/components/schemas/Problem";
                // Probes read words.
                let is_refusal = status.starts_with(['4', '5']) && path != "/healthz";
                assert_eq!(is_problem, is_refusal, "{method} {path} {status}");
            }
        }
    }
}

#[tokio::test]
async fn every_reference_in_the_description_resolves() {
    let (_, description) = open().await.get("/openapi.json").await;
    let text = description.to_string();
    let references: Vec<_> = text.split("\"$ref\":\"#").skip(1).collect();
    assert!(!references.is_empty());
    for rest in references {
        let target = rest.split('"').next().unwrap();
        assert!(description.pointer(target).is_some(), "{target}");
    }
    let retry = &description["paths"]["/v1/outbox/{delivery_id}/retry"]["post"]["requestBody"];
    assert_ne!(retry["required"], true);
    assert!(retry["content"]["application/json"]["schema"]["$ref"].is_string());
}
