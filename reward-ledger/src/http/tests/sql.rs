//! `ledger_call` returns the JSON of the HTTP API.

use serde_json::{Value, json};
use test_servers::sweep::sample;

use super::rewards::send;
use super::serve;
use crate::http::Access;
use crate::json::merged;
use crate::rewards::tests::{Case, Step};
use crate::testing::server::{PostgresServer, execute};
use crate::{Ledger, Rewards};

/// PostgreSQL skips the ids of refused calls, and has its own clock.
const UNEQUAL: [&str; 6] = [
    "claim_id",
    "id",
    "reverses",
    "next",
    "granted_at_ms",
    "recorded_at_ms",
];

fn masked(value: Value) -> Value {
    let field = |(name, inner): (String, Value)| match UNEQUAL.contains(&name.as_str()) && inner.is_string() {
        true => (name, json!("digits")),
        false => (name, masked(inner)),
    };
    match value {
        Value::Object(fields) => fields.into_iter().map(field).collect(),
        Value::Array(values) => values.into_iter().map(masked).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value,
    }
}

/// `None` for a grant or a spend.
fn request(step: &Step) -> Option<Value> {
    let fields = match step.call.as_str() {
        "void_event" | "void_source" => json!({ "call": "void", "reason": "refunded" }),
        "refund_part" => {
            json!({ "call": "refund_part", "refunded": step.refunded, "price": step.price, "reason": "refunded" })
        }
        "retry_owed" => json!({ "call": "retry_owed" }),
        "get" | "get_purchase" => json!({ "call": "get" }),
        _ => return None,
    };
    Some(merged(fields, step.subject()))
}

async fn compare(url: &str, request: Value, (status, body): (u16, Value)) {
    let query = format!("SELECT ledger.ledger_call($request${request}$request$)");
    let result: Value = execute(url, &query).await.unwrap()[0].parse().unwrap();
    match status {
        200 => assert_eq!(masked(result), masked(body), "{request}"),
        404 => assert_eq!(result, Value::Null, "{request}"),
        _ => assert_eq!(result["outcome"], "refused", "{request}: {body}"),
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn ledger_call_returns_the_json_of_the_service() {
    let url = PostgresServer::shared().await.database_with_ledger().await;
    let postgres = Ledger::on_postgres(&url).await.unwrap();
    postgres.keep_balances().await.unwrap();
    let rewards = Rewards::unfenced(postgres);
    for case in sample(6, Case::all()) {
        let clear = "SELECT ledger.ledger_clear_for_test(current_database())";
        execute(&url, clear).await.unwrap();
        let service = serve(Ledger::in_memory(), Access::LoopbackOnly).await;
        for step in &case.steps {
            let expected = send(&service, step).await;
            match request(step) {
                Some(request) => compare(&url, request, expected).await,
                None => drop(step.reply(&rewards).await),
            }
        }
        for (route, fields) in [
            ("balances/gold", json!({ "call": "balance", "item": "gold" })),
            ("balances", json!({ "call": "balances" })),
            ("history", json!({ "call": "history" })),
            ("history?limit=1", json!({ "call": "history", "limit": 1 })),
        ] {
            let expected = service.get(&format!("/v1/players/42/{route}")).await;
            compare(&url, merged(fields, json!({ "player_id": "42" })), expected).await;
        }
    }
}
