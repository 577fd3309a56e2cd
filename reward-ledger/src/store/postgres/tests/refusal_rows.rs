//! `ledger_try_grant` and the refunds of `ledger_call`, whose refusals leave the caller's transaction usable.

use super::application::{opened, run};
use super::balances::{AS_GAME, KEPT, keeping};
use super::is_sound;
use super::job::{expect, race};
use super::spend::{AUDIT, BALANCES, BUY, NEVER_NEGATIVE, shop};
use crate::{RewardError, Rewards};

const RETRY: &str = r#"SELECT r ->> 'reversals', r ->> 'delivery', r -> 'balances'
    FROM ledger_call('{"call": "retry_owed", "source_key": "pi_1"}') r"#;

/// A grant or spend of player 7 under the token 5.
fn grant(fields: &str) -> String {
    let request = format!(r#"{{"player": 7, "resource": "r", "token": 5, {fields}}}"#);
    format!("SELECT coalesce(error_code, outcome) FROM ledger_try_grant('{request}')")
}

fn refund(call: &str, fields: &str) -> String {
    let request = format!(r#"{{"call": "{call}", "reason": "refund", {fields}}}"#);
    format!("SELECT coalesce(r ->> 'error_code', r ->> 'outcome') FROM ledger_call('{request}') r")
}

fn gift(event: &str, gold: u32) -> String {
    grant(&format!(r#""event": "{event}", "items": {{"gold": {gold}}}"#))
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_refusal_keeps_the_earlier_writes_of_its_transaction() {
    let (_, ledger, session) = shop().await;
    let part = r#""source_key": "pi_1", "refunded": 1, "price": 10"#;
    let pack = r#""player_id": 7, "reward_event_id": "pack""#;
    let steps = [
        ("ALTER TABLE wallet ADD CHECK (item <> 'curse'); BEGIN", ""),
        (&gift("first", 30), "applied"),
        (&refund("refund_part", part), "applied"),
        (&gift("first", 31), "FN003"),
        (&gift("quest:undefined", 1), "23514"),
        (
            &grant(r#""event": "a", "items": {"axe": 1, "curse": 1}"#),
            "FN008",
        ),
        (&grant(r#""event": "a", "cost": {"gold": 900}"#), "FN010"),
        (
            &grant(r#""event": "a", "cost": {"amount": 1, "from": ["gold"]}"#),
            "55000",
        ),
        (&refund("refund_part", &part.replace("pi_1", "pi_2")), "FN012"),
        (&refund("refund_part", &part.replace("10", "0")), "23514"),
        (&refund("void", &pack.replace("pack", "s:player-8:a")), "23514"),
        (
            &refund("void", &format!(r#"{pack}, "source_key": "pi_1""#)),
            "23514",
        ),
        (&refund("forgive", pack), "23514"),
        ("COMMIT", ""),
        (BALANCES, "gold 480"),
        (AUDIT, ""),
    ];
    expect(&session, &steps).await;
    is_sound(&ledger).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_refused_grant_holds_its_fence_and_a_stale_one_aborts() {
    let (url, _ledger, session) = shop().await;
    assert_eq!(
        race(&url, &gift("pack", 1), "SELECT ledger_fence('r', 6)").await,
        "6"
    );
    let steps = [
        ("BEGIN", ""),
        (BUY, "applied"),
        (&gift("late", 1), "FN001"),
        (BALANCES, "25P02"),
        ("COMMIT", ""),
        (BALANCES, "gold 500"),
    ];
    expect(&session, &steps).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_ordered_cost_reports_its_split() {
    let (_, _ledger, session) = keeping().await;
    let spend = grant(r#""event": "a", "cost": {"amount": 9, "from": ["free", "gold"]}"#)
        .replace("coalesce(error_code, outcome)", "balances");
    let balances = r#"{"split": {"gold": "9"}, "balances": {"gold": "491"}}"#;
    expect(&session, &[(AS_GAME, ""), (&spend, balances), (KEPT, "gold 491")]).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_void_names_its_player_and_the_events_that_it_reversed() {
    let (_, _ledger, session) = keeping().await;
    let void = |subject| {
        let request = format!(r#"{{"call": "void", "reason": "r", {subject}}}"#);
        format!(
            "SELECT r ->> 'player_id', r ->> 'reward_event_id', r -> 'events' FROM ledger_call('{request}') r"
        )
    };
    let pass = r#"SELECT count(*) FROM unnest('{a,b,c}'::text[]) tier,
        ledger_grant('ann', tier, '{"gems": 1, "gold": 2}', unfenced => true, source_key => 'pass', source_once => false)"#;
    let steps = [
        (AS_GAME, ""),
        (pass, "3"),
        (
            &void(r#""player_id": "ann", "reward_event_id": "b""#),
            r#"ann b ["b"]"#,
        ),
        (&void(r#""source_key": "pass""#), r#"ann a ["a", "c"]"#),
        (&void(r#""source_key": "pass""#), "ann a []"),
        (&void(r#""source_key": "unpaid""#), "null null []"),
        ("SELECT sum(balance) FROM ledger_kept_balances('ann')", "0"),
    ];
    expect(&session, &steps).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_owed_refund_is_collected_once_when_the_wallet_can_pay() {
    let (url, ledger, session) = shop().await;
    let steps = [
        (NEVER_NEGATIVE, ""),
        (&BUY.replace("100", "450"), "applied"),
        (
            &refund(
                "refund_part",
                r#""source_key": "pi_1", "refunded": 2, "price": 5"#,
            ),
            "applied",
        ),
        (&refund("void", r#""source_key": "pi_1""#), "reversed"),
        (RETRY, "2 dead_letter {}"),
        (&gift("a", 200), "applied"),
        (RETRY, r#"2 dead_letter {"gold": "50"}"#),
        ("SELECT amount FROM ledger_owed()", "-300"),
        (&gift("b", 700), "applied"),
    ];
    expect(&session, &steps).await;
    assert_eq!(race(&url, RETRY, RETRY).await, "0 wallet {}");
    expect(&session, &[(BALANCES, "axe 1, gold 450"), (AUDIT, "")]).await;
    is_sound(&ledger).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_client_can_check_the_schema_and_the_guard_as_it_starts() {
    let (_, _ledger, session) = shop().await;
    let problem = "SELECT problem ~ 'has no guard' FROM ledger_wallet_guard()";
    let steps = [
        (problem, "null"),
        ("SELECT ledger_set_wallet('credit', guarded => true)", "0"),
        (problem, "t"),
        ("SET ROLE pg_monitor; SELECT ledger_check_schema(3)", ""),
        ("SELECT ledger_check_schema(4)", "55000 schema"),
    ];
    expect(&session, &steps).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn only_a_wallet_retries_an_owed_refund() {
    let (_, ledger, session) = opened().await;
    let retry = r#"SELECT r ->> 'error_code', r ->> 'error_constraint'
        FROM ledger_call('{"call": "retry_owed", "player_id": 7, "reward_event_id": "pack"}') r"#;
    assert_eq!(run(&session, retry).await, "55000 kept_balances");
    let refused = Rewards::unfenced(ledger).retry_owed_event(7, "pack").await;
    assert!(
        matches!(refused, Err(RewardError::NoBalances { .. })),
        "{refused:?}"
    );
}
