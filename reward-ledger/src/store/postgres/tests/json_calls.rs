//! `ledger_call`: its refusals, its privileges, and the store's use of it. `http/tests/sql.rs` compares its results.

use super::application::run;
use super::balances::{AS_GAME, keeping};
use super::job::expect;
use super::spend::{BALANCES, BUY, NEVER_NEGATIVE, shop};
use crate::store::postgres::link::{BEGIN, Link};
use crate::store::postgres::rewards;
use crate::types::{Reason, SourceVoid, UnixMillis, VoidSubject};
use crate::{Amounts, PostgresConfig, RefundOutcome, RewardDelivery, Rewards};

/// Selects one field of the result.
fn call(field: &str, request: &str) -> String {
    format!("SELECT ledger_call('{request}') ->> '{field}'")
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_bad_request_is_a_refusal_that_leaves_the_transaction_usable() {
    let (_, _ledger, session) = keeping().await;
    expect(
        &session,
        &[
            (AS_GAME, ""),
            ("BEGIN; SET LOCAL search_path = public, pg_catalog", ""),
        ],
    )
    .await;
    for (request, code) in [
        ("null", "23514"),
        ("[]", "23514"),
        (r#"{"call": "grant"}"#, "23514"),
        (r#"{"call": "get"}"#, "23514"),
        (r#"{"call": "get", "player_id": 7}"#, "23514"),
        (r#"{"call": "get", "player_id": 7, "event": "pack"}"#, "23514"),
        (
            r#"{"call": "get", "player_id": 7, "source_key": "pi_1"}"#,
            "23514",
        ),
        (r#"{"call": "get", "source_key": "pi:undefined"}"#, "23514"),
        (r#"{"call": "void", "source_key": "pi_1"}"#, "23514"),
        (r#"{"call": "void", "reason": "r"}"#, "23514"),
        (
            r#"{"call": "void", "source_key": "pi_1", "reason": "r", "wait": "soon"}"#,
            "22007",
        ),
        (
            r#"{"call": "refund_part", "source_key": "pi_1", "refunded": 0.5, "price": 2, "reason": "r"}"#,
            "22P02",
        ),
        (
            r#"{"call": "refund_part", "source_key": "pi_9", "refunded": 1, "price": 2, "reason": "r"}"#,
            "FN012",
        ),
        (r#"{"call": "retry_owed"}"#, "23514"),
        (r#"{"call": "balance", "player_id": 7}"#, "23514"),
        (r#"{"call": "balances"}"#, "23514"),
        (r#"{"call": "history", "player_id": 7, "limit": 501}"#, "23514"),
    ] {
        assert_eq!(
            run(&session, &call("error_code", request)).await,
            code,
            "{request}"
        );
    }
    let gold = call(
        "balance",
        r#"{"call": "balance", "player_id": 7, "item": "gold"}"#,
    );
    expect(
        &session,
        &[(&gold, "500"), ("SHOW search_path", "public, pg_catalog")],
    )
    .await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_reader_needs_no_writable_transaction_and_cannot_refund() {
    let (_, _ledger, session) = keeping().await;
    let reader = "GRANT EXECUTE ON FUNCTION ledger_internal_record TO pg_monitor; SET ROLE pg_monitor";
    let get = call("player_id", r#"{"call": "get", "source_key": "pi_1"}"#);
    let void = call(
        "outcome",
        r#"{"call": "void", "source_key": "pi_1", "reason": "r"}"#,
    );
    let steps = [
        (reader, ""),
        (&void, "42501"),
        ("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY", ""),
        (&get, "7"),
    ];
    expect(&session, &steps).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn rust_collects_what_a_purchase_owes() {
    let (_, ledger, session) = shop().await;
    expect(&session, &[(NEVER_NEGATIVE, ""), (BUY, "applied")]).await;
    let (rewards, owed) = (
        Rewards::unfenced(ledger),
        Amounts::from([("gold".to_owned(), 500)]),
    );
    assert_eq!(rewards.void_source("pi_1", "refund").await.unwrap().owed, owed);
    assert_eq!(rewards.get_purchase("pi_1").await.unwrap().unwrap().owed, owed);
    assert_eq!(rewards.retry_owed_event(7, "pack").await.unwrap().owed, owed);

    rewards.grant(7, "gift", [("gold", 100)]).await.unwrap();
    let retry = rewards.retry_owed_source("pi_1").await.unwrap();
    assert_eq!(
        (retry.outcome, retry.reversals, retry.delivery, retry.owed.len()),
        (RefundOutcome::Retried, 1, Some(RewardDelivery::Wallet), 0)
    );
    assert_eq!(run(&session, BALANCES).await, "axe 1");
}

/// The store prepares each statement with parameters that it runs.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_store_voids_and_reads_a_debt_with_one_statement() {
    let (url, _ledger, session) = shop().await;
    expect(&session, &[(NEVER_NEGATIVE, ""), (BUY, "applied")]).await;
    let link = Link::open(&PostgresConfig::builder(&url).build().unwrap())
        .await
        .unwrap();
    link.begin_with(BEGIN, "SET LOCAL search_path = public")
        .await
        .unwrap();
    let void = SourceVoid {
        source_key: "pi_1".to_owned(),
        recorded_at: UnixMillis::new(0),
        reason: Reason::new("refund").unwrap(),
    };
    let voided = rewards::refund_source(&link, &void).await.unwrap().unwrap();
    let subject = VoidSubject::SourceKey(void.source_key);
    let record = rewards::get(&link, &subject).await.unwrap().unwrap().unwrap();
    assert_eq!((voided.owed["gold"], record.owed["gold"]), (500, 500));

    let state = "SELECT count(*), current_setting('search_path') FROM pg_prepared_statements";
    let row = link.last_row("count the statements", state).await.unwrap();
    assert_eq!((row.get(0), row.get(1)), (Some("1"), Some("public")));
}
