//! Grants over HTTP: the cases of `tests/data/reward-cases.json`, and their metrics.

use serde_json::{Value, json};
use test_servers::sweep::sample;

use super::{Running, serve};
use crate::http::Access;
use crate::json::{merged, without_nulls};
use crate::rewards::tests::wallet::{check_and_clear, register_wallet};
use crate::rewards::tests::{Case, Cost, Step, fence};
use crate::testing::server::{PostgresServer, execute};
use crate::{Amounts, Ledger, MemoryStore, Rewards, SledStore};

fn as_text(amounts: &Amounts) -> Value {
    amounts
        .iter()
        .map(|(item, amount)| (item.clone(), amount.to_string()))
        .collect()
}

/// Turns the API's decimal strings into the table's numbers.
fn with_numbers(value: Value) -> Value {
    if let Value::Object(fields) = value {
        return fields
            .into_iter()
            .map(|(name, inner)| (name, with_numbers(inner)))
            .collect();
    }
    let number = value.as_str().and_then(|text| text.parse::<i64>().ok());
    number.map_or(value, Value::from)
}

pub(super) async fn send(service: &Running, step: &Step) -> (u16, Value) {
    let event = format!("/v1/rewards/{}/{}", step.player, step.event.replace('#', "%23"));
    let cost = match &step.cost {
        Cost::Plain(cost) => as_text(cost),
        Cost::Ordered { amount, from } => json!({ "amount": amount.to_string(), "from": from }),
    };
    let write = json!({
        "resource": "lock:player-42",
        "fence_token": 1,
        "player_id": step.player,
        "reward_event_id": step.event,
        "items": as_text(&step.items),
        "cost": (step.call == "spend").then_some(cost),
        "source_key": step.source_key,
        "source_once": step.source_once,
        "metadata": step.metadata,
    });
    let void = json!({ "source_key": step.source_key, "reason": "refunded" });
    let (path, body) = match step.call.as_str() {
        "grant" => ("/v1/grants".to_owned(), write),
        "spend" => ("/v1/spends".to_owned(), write),
        "void_source" => ("/v1/refunds".to_owned(), void),
        "refund_part" => {
            let total = json!({ "refunded": step.refunded.to_string(), "price": step.price.to_string() });
            ("/v1/partial-refunds".to_owned(), merged(void, total))
        }
        "void_event" => (format!("{event}/void"), void),
        "retry_owed" => ("/v1/refunds/retry".to_owned(), step.subject()),
        "get_purchase" => {
            let key = step.source_key.as_ref().unwrap();
            return service.get(&format!("/v1/rewards?source_key={key}")).await;
        }
        _ => return service.get(&event).await,
    };
    service.post(&path, &without_nulls(body)).await
}

fn problem_name(body: &Value) -> Option<&str> {
    body["type"].as_str()?.rsplit(':').next()
}

async fn reply(service: &Running, step: &Step) -> Value {
    let (status, mut body) = send(service, step).await;
    assert_eq!(
        status == 201,
        body["outcome"] == "applied" && step.call != "refund_part"
    );
    assert_eq!(
        body["reversals"].as_str() > Some("0"),
        body["outcome"] == "reversed"
    );
    match (status, problem_name(&body)) {
        (404, _) => body = Value::Null,
        (400, _) => body["error"] = json!("invalid"),
        (_, Some(name)) => body["error"] = json!(name.replace('-', "_")),
        (_, None) => {
            // The table has a player's id as text.
            let ids = json!({ "player": body["player_id"], "event": body["reward_event_id"] });
            return merged(ids, with_numbers(merged(json!({ "refunded": {} }), body)));
        }
    }
    with_numbers(body)
}

async fn run(service: &Running, case: &Case) {
    for step in &case.steps {
        step.run_with(async |step| reply(service, step).await).await;
    }
}

async fn check_balances(service: &Running, case: &Case) {
    for (item, balance) in &case.balances {
        let found = service.get(&format!("/v1/players/42/balances/{item}")).await;
        assert_eq!(found, (200, json!({ "balance": balance.to_string() })));
    }
}

#[tokio::test]
async fn the_cases_hold_over_http_in_memory_and_on_sled() {
    for case in sample(6, Case::all()) {
        let dir = tempfile::tempdir().unwrap();
        for ledger in [
            Ledger::in_memory(),
            Ledger::open(SledStore::open(dir.path()).unwrap()),
        ] {
            ledger.keep_balances().await.unwrap();
            let service = serve(ledger.clone(), Access::LoopbackOnly).await;
            run(&service, &case).await;
            check_balances(&service, &case).await;
            ledger.close().await.unwrap();
        }
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_cases_hold_over_http_on_postgres_with_the_manuals_wallet() {
    let url = PostgresServer::shared().await.database_with_ledger().await;
    let service = serve(Ledger::on_postgres(&url).await.unwrap(), Access::LoopbackOnly).await;
    register_wallet(&url).await;
    for case in sample(6, Case::on_wallet()) {
        run(&service, &case).await;
        check_and_clear(&url, &case).await;
    }
    let (status, body) = service.get("/v1/players/42/balances/gold").await;
    assert_eq!((status, problem_name(&body)), (409, Some("no-balances")));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_cases_hold_over_http_on_postgres_with_kept_balances() {
    let url = PostgresServer::shared().await.database_with_ledger().await;
    let ledger = Ledger::on_postgres(&url).await.unwrap();
    ledger.keep_balances().await.unwrap();
    let service = serve(ledger.clone(), Access::LoopbackOnly).await;
    for case in sample(6, Case::all()) {
        run(&service, &case).await;
        check_balances(&service, &case).await;
        case.check_balances(&ledger).await;
        let clear = "SELECT ledger.ledger_clear_for_test(current_database())";
        execute(&url, clear).await.unwrap();
    }
}

#[tokio::test]
async fn a_grant_or_spend_needs_a_current_token_unless_the_service_allows_none() {
    let service = serve(Ledger::in_memory(), Access::LoopbackOnly).await;
    let request = |event: &str, entries: &str, fence: Value| {
        merged(
            json!({ "player_id": 42, "reward_event_id": event, entries: { "gold": 5 } }),
            fence,
        )
    };
    let token = |token: u64| json!({ "resource": "lock:player-42", "fence_token": token });
    assert_eq!(
        service
            .post("/v1/grants", &request("pack", "items", token(2)))
            .await
            .0,
        201
    );
    for (path, entries) in [("/v1/grants", "items"), ("/v1/spends", "cost")] {
        for (fence, status, name) in [
            (token(1), 409, "stale-token"),
            (json!({}), 400, "bad-field"),
            (json!({ "unfenced": true, "fence_token": 1 }), 400, "bad-field"),
            (json!({ "unfenced": true }), 403, "unfenced-not-allowed"),
        ] {
            let (found, body) = service.post(path, &request("late", entries, fence)).await;
            assert_eq!((found, problem_name(&body)), (status, Some(name)));
        }
    }
    assert_eq!(
        service.get("/v1/players/42/balances/gold").await.1["balance"],
        "5"
    );

    let ledger = Ledger::builder(MemoryStore::new()).allow_unfenced().open();
    let service = serve(ledger, Access::LoopbackOnly).await;
    let unfenced = request("pack", "items", json!({ "unfenced": true }));
    assert_eq!(
        service.post("/v1/grants", &unfenced).await.1["delivery"],
        "outbox"
    );
}

#[tokio::test]
async fn the_metrics_count_the_calls_of_the_services_own_process_and_each_request_once() {
    let ledger = Ledger::in_memory();
    let service = serve(ledger.clone(), Access::LoopbackOnly).await;
    let rewards = Rewards::unfenced(ledger);
    let grant = |event| rewards.grant(42, event, [("gold", 500)]);
    grant("first").fence(fence(2)).await.unwrap();
    grant("late").fence(fence(1)).await.unwrap_err();
    let request = json!({
        "player_id": "42", "reward_event_id": "first", "items": {"gold": "500"},
        "resource": "lock:player-42", "fence_token": "2",
    });
    assert_eq!(service.post("/v1/grants", &request).await.0, 200);

    let metrics = service.send(reqwest::Method::GET, "/metrics", None).await;
    let metrics = metrics.text().await.unwrap();
    for outcome in ["applied", "stale", "replayed"] {
        assert!(
            metrics.contains(&format!("claims_total{{outcome=\"{outcome}\"}} 1\n")),
            "{metrics}"
        );
    }
    assert!(metrics.contains("claim_seconds_count 3\n"), "{metrics}");
    assert_eq!(rewards.balance(42, "gold").await.unwrap(), 500);
}
