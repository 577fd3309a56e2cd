//! Runs `tests/data/reward-cases.json` as calls of the SQL functions, under a role that has no privilege on the ledger's tables.

use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::{Value, json};
use tokio_postgres::Client;
use tokio_postgres::error::DbError;

use super::application::{opened, run};
use super::balances::AS_GAME;
use super::is_sound;
use super::spend::{AUDIT, shop};
use crate::rewards::tests::{Case, Cost, Step};
use crate::testing::server::connect;

/// Fewer than the callers of a concurrent step.
const SESSIONS: usize = 8;
const ARGUMENTS: &str = "jsonb_to_record($1::text::jsonb) AS step (player text, event text, items jsonb, cost jsonb, \
     amount bigint, from_items text[], source_key text, source_once boolean, metadata jsonb, refunded bigint, price bigint, \
     subject jsonb)";
const GET: &str = "LATERAL (
    SELECT g.status = 'voided' AS voided, g.claim_id, g.source_key, g.metadata, g.delivery, g.reason,
        (SELECT jsonb_object_agg(key, value) FROM jsonb_each_text(g.items) WHERE value::bigint > 0) AS items,
        (SELECT jsonb_object_agg(key, ltrim(value, '-')) FROM jsonb_each_text(g.items) WHERE value::bigint < 0) AS cost,
        (SELECT jsonb_object_agg(item, amount::text) FROM ledger_refunded(player, event)) AS refunded,
        (SELECT jsonb_object_agg(item, amount::text) FROM ledger_owed(player, event)) AS owed
    FROM ledger_get(player, event) g)";

fn function(step: &Step) -> &'static str {
    match (step.call.as_str(), &step.cost) {
        ("grant", _) => {
            "ledger_grant(player, event, items, unfenced => true, source_key => source_key, source_once => source_once, \
             metadata => metadata)"
        }
        ("spend", Cost::Plain(_)) => "ledger_spend(player, event, cost, items, unfenced => true)",
        ("spend", _) => "ledger_spend_in_order(player, event, amount, from_items, items, unfenced => true)",
        ("refund_part", _) => "ledger_refund_part(source_key, refunded, price, 'refunded')",
        ("void_event", _) => "ledger_void_event(player, event, 'refunded')",
        ("void_source", _) => "ledger_void_source_key(source_key, 'refunded')",
        ("get", _) => GET,
        ("get_purchase", _) => r#"ledger_call(subject || '{"call": "get"}')"#,
        ("retry_owed", _) => r#"ledger_call(subject || '{"call": "retry_owed"}')"#,
        (other, _) => panic!("unknown call {other}"),
    }
}

fn arguments(step: &Step) -> String {
    let mut fields = json!({
        "player": step.player,
        "event": step.event,
        "items": step.items,
        "source_key": step.source_key,
        "source_once": step.source_once,
        "metadata": step.metadata,
        "refunded": step.refunded,
        "price": step.price,
        "subject": step.subject(),
    });
    match &step.cost {
        Cost::Plain(cost) => fields["cost"] = json!(cost),
        Cost::Ordered { amount, from } => {
            (fields["amount"], fields["from_items"]) = (json!(amount), json!(from))
        }
    }
    fields.to_string()
}

fn describe(error: &DbError) -> Value {
    match (error.code().code(), error.constraint()) {
        ("23514", _) => json!({ "error": "invalid" }),
        ("FN003", Some("void")) => json!({ "error": "voided" }),
        ("FN003", subject) => json!({ "error": "conflict", "subject": subject }),
        ("FN008", _) => json!({ "error": "rejected" }),
        ("FN010", item) => json!({ "error": "insufficient_balance", "item": item }),
        ("FN012", _) => json!({ "error": "not_granted" }),
        _ => panic!("{error}"),
    }
}

async fn reply(session: &Client, step: &Step) -> Value {
    let query = format!(
        "SELECT to_json(result)::text FROM {ARGUMENTS}, {} result",
        function(step)
    );
    let mut result: Value = match session.query_opt(&query, &[&arguments(step)]).await {
        Ok(Some(row)) => row.get::<_, &str>(0).parse().unwrap(),
        Ok(None) => return Value::Null,
        Err(error) => return describe(error.as_db_error().unwrap()),
    };
    if result.is_null() {
        return result;
    }
    // The functions return amounts as strings, and null for none.
    for name in ["balances", "split", "items", "cost", "refunded", "owed"] {
        let amounts = result[name].as_object().into_iter().flatten();
        let number = |text: &Value| text.as_str().unwrap().parse::<i64>().unwrap();
        result[name] = amounts.map(|(item, text)| (item.clone(), number(text))).collect();
    }
    if let Some(reversals) = result["reversals"].as_str() {
        result["reversals"] = reversals.parse().unwrap();
    } else {
        result["was_granted"] = json!(!result["delivery"].is_null());
    }
    (result["player"], result["event"]) = (result["player_id"].clone(), result["reward_event_id"].clone());
    result
}

/// Runs each case in an empty ledger, and then `check`.
async fn run_cases(url: &str, owner: &Client, cases: Vec<Case>, check: impl AsyncFn(&Case)) {
    let (mut sessions, turn) = (Vec::new(), AtomicUsize::new(0));
    for _ in 0..SESSIONS {
        let session = connect(url).await.unwrap();
        assert_eq!(run(&session, AS_GAME).await, "");
        sessions.push(session);
    }
    for case in cases {
        let clear = "SELECT ledger_clear_for_test(current_database())";
        owner.batch_execute(clear).await.unwrap();
        for step in &case.steps {
            let next = || &sessions[turn.fetch_add(1, Ordering::Relaxed) % SESSIONS];
            step.run_with(async |step| reply(next(), step).await).await;
        }
        check(&case).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_cases_hold_in_sql_with_kept_balances() {
    let (url, ledger, owner) = opened().await;
    ledger.keep_balances().await.unwrap();
    run_cases(&url, &owner, Case::all(), async |case| {
        case.check_balances(&ledger).await
    })
    .await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_cases_hold_in_sql_with_a_wallet_function() {
    let (url, ledger, owner) = shop().await;
    let prepare = "TRUNCATE wallet; GRANT SELECT, INSERT, UPDATE ON wallet TO pg_monitor";
    assert_eq!(run(&owner, prepare).await, "");
    let check = async |case: &Case| {
        for (item, balance) in &case.balances {
            let query = format!(
                "SELECT coalesce(sum(balance), 0) FROM wallet WHERE player = '42' AND item = '{item}'"
            );
            assert_eq!(run(&owner, &query).await, balance.to_string(), "{}", case.name);
        }
        assert_eq!(run(&owner, AUDIT).await, "", "{}", case.name);
        is_sound(&ledger).await;
        assert_eq!(run(&owner, "TRUNCATE wallet").await, "");
    };
    run_cases(&url, &owner, Case::on_wallet(), check).await;
}
