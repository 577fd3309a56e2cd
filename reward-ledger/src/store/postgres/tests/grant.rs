//! `ledger_grant` and `ledger_grant_many`: validation, separate outcomes, and what they store.

use super::application::{event, opened, run};
use super::job::expect;
use super::wallet::{TOTAL, with_wallet};
use super::worker::AS_SUPERUSER;
use super::{gold, is_sound};
use crate::testing::server::connect;

/// One statement that grants 500 gold for each player, event and token.
fn group(requests: &[(i64, &str, u64)], blocked_ms: u64) -> String {
    let requests = Vec::from_iter(requests.iter().map(|(player, event, token)| {
        format!(
            r#"{{"player": {player}, "event": "{event}", "items": {{"gold": 500}},
                "resource": "lock:reward:{player}", "token": {token}, "blocked_ms": {blocked_ms}}}"#
        )
    }));
    format!(
        "SELECT concat_ws(' ', outcome, error_code, balances ->> 'gold', nullif(takeovers, 0)) FROM ledger_grant_many('[{}]')",
        requests.join(",")
    )
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn each_request_of_a_group_has_its_own_outcome() {
    let (url, ledger, session) = with_wallet().await;
    run(&session, &group(&[(1, "a", 5), (2, "a", 5)], 0)).await;
    let frozen = connect(&url).await.unwrap();
    run(&frozen, "BEGIN; SELECT FROM wallet WHERE player = 4 FOR UPDATE").await;
    let cases = [
        ((999, "a", 5), "refused FN008"),
        ((1, "a", 6), "replayed"),
        ((1, "b", 6), "applied 1000"),
        ((2, "b", 4), "refused FN001"),
        ((3, "a", 5), "applied 500"),
        ((3, "a", 5), "replayed"),
        ((4, "a", 5), "blocked"),
        ((5, "quest:NaN", 5), "refused 23514"),
        ((6, "a", 5), "applied 500"),
    ];
    let steps = [
        (
            &*group(&cases.map(|it| it.0), 0),
            &*cases.map(|it| it.1).join(", "),
        ),
        (&group(&[(1, "c", 5)], 0), "refused FN001"),
        (TOTAL, "2500"),
        (
            "SELECT sum(amount), (SELECT count(*) FROM resource_fence) FROM reward_ledger",
            "2500 4",
        ),
    ];
    expect(&session, &steps).await;
    is_sound(&ledger).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_blocked_request_takes_over_after_half_a_second() {
    let (url, _ledger, session) = with_wallet().await;
    let paused = connect(&url).await.unwrap();
    run(&paused, "BEGIN; SELECT ledger_take_over('lock:reward:1', 5)").await;
    run(&session, AS_SUPERUSER).await;
    for (token, blocked_ms, expected) in [
        (6, 499, "blocked"),
        (5, 500, "blocked"),
        (4, 500, "refused FN001"),
        (6, 500, "blocked 1"),
    ] {
        assert_eq!(
            run(&session, &group(&[(1, "a", token)], blocked_ms)).await,
            expected
        );
    }
    let grant = r#"SELECT outcome FROM ledger_grant(1, 'a', '{"gold": 500}', 'lock:reward:1', 6)"#;
    assert_eq!(run(&session, grant).await, "applied");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_grant_stores_no_attempt_until_a_caller_reuses_its_id() {
    let (_, ledger, session) = with_wallet().await;
    let rows = "SELECT (SELECT count(*) FROM claim_attempt), (SELECT count(*) FROM claim_answer), \
         (SELECT count(*) FROM reward_outbox), (SELECT count(*) FROM reward_outbox_pruned)";
    for token in [5, 6] {
        run(&session, &group(&[(1, "a", token), (2, "a", token)], 0)).await;
        assert_eq!(run(&session, rows).await, "0 0 0 1");
    }
    let receipt = ledger.get(1, &event("a")).await.unwrap().unwrap();
    for (player, expected) in [(3, "conflict"), (1, "replayed")] {
        let claim = gold(5, player, "a").attempt(receipt.attempt().clone());
        assert_eq!(
            ledger.claim(claim.build().unwrap()).await.unwrap().name(),
            expected
        );
    }
    is_sound(&ledger).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn ids_from_missing_values_and_grants_without_a_token_are_refused() {
    let (_, ledger, session) = opened().await;
    let grant = async |event: &str, more: &str| {
        let text = format!(r#"SELECT outcome FROM ledger_grant(7, '{event}', '{{"gold": 1}}' {more})"#);
        run(&session, &text).await
    };
    for id in "quest-undefined quest:NaN purchase: :a quest- quest-:a day-NaN-NaN-3 a:null:b a_None undefined"
        .split(' ')
    {
        assert_eq!(grant(id, ", unfenced => true").await, "23514", "{id}");
    }
    for id in ["slay-the-null-dragon", "annulled", "quests::7", "NaNoWriMo"] {
        assert_eq!(grant(id, ", unfenced => true").await, "applied", "{id}");
    }
    for (id, more, expected) in [
        ("a", "", "FN002"),
        ("a", ", token => 1", "23514"),
        (
            "a",
            ", unfenced => true, source_key => 'stripe:undefined'",
            "23514",
        ),
        ("a", r#", unfenced => true, metadata => '{"a": 1}'"#, "23514"),
        (
            "a",
            ", unfenced => true, metadata => jsonb_build_object('a', repeat('b', 1024))",
            "23514",
        ),
        ("buy:d5a3f0c19b7e2468", ", unfenced => true", "23514"),
        (
            "buy:d5a3f0c19b7e2468-",
            ", unfenced => true, source_key => 'd5a3f0c19b7e2468-'",
            "applied",
        ),
        (
            "추석-출석-2026",
            r#", unfenced => true, metadata => '{"b": "", "aa": "é"}'"#,
            "applied",
        ),
    ] {
        assert_eq!(grant(id, more).await, expected, "{id} {more}");
    }
    let receipt = ledger.get(7, &event("추석-출석-2026")).await.unwrap().unwrap();
    assert_eq!(receipt.metadata()["aa"], "é");
    let read = "SELECT metadata, delivery FROM ledger_get(7, '추석-출석-2026')";
    assert_eq!(run(&session, read).await, r#"{"b": "", "aa": "é"} outbox"#);
    assert_eq!(ledger.audit().await.unwrap().unfenced, 6);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_group_that_meets_locks_writes_each_claim_at_most_twice() {
    let (url, _ledger, session) = with_wallet().await;
    let other = connect(&url).await.unwrap();
    run(
        &other,
        "BEGIN; SELECT FROM wallet WHERE player % 4 = 0 FOR UPDATE",
    )
    .await;
    run(
        &session,
        &group(&Vec::from_iter((1..=64).map(|player| (player, "a", 1))), 0),
    )
    .await;
    expect(
        &session,
        &[
            (TOTAL, "24000"),
            ("SELECT last_value FROM reward_claim_number", "128"),
        ],
    )
    .await;
}
