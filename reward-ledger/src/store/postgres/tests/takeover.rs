//! Which transactions `ledger_take_over` ends, and which it leaves alone.

use serde_json::json;
use tokio_postgres::Client;

use super::application::{opened, run};
use super::checkout;
use super::hazard::until_somebody_waits;
use super::{is_sound, ledger};
use crate::testing::server::{connect, execute};

/// A session that runs `call` in a transaction, and then pauses.
async fn paused_after(url: &str, call: &str) -> Client {
    let session = connect(url).await.unwrap();
    session
        .batch_execute(&format!("BEGIN; SELECT {call}"))
        .await
        .unwrap();
    session
}

async fn is_open(session: &Client) -> bool {
    run(session, "SELECT 1").await == "1"
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn only_a_lower_token_is_ended() {
    const HIGH: i64 = 1 << 32;
    let (url, _ledger, session) = opened().await;
    for (held, presented, refusal) in [
        (HIGH - 1, HIGH, None),
        (HIGH / 2 - 1, HIGH / 2, None),
        (i64::MAX - 1, i64::MAX, None),
        (5, 5, Some("FN007")),
        (HIGH + 1, 2, Some("FN001")),
    ] {
        let paused = paused_after(&url, &format!("ledger_take_over('r{held}', {held})")).await;
        let wait = refusal.map_or("1 minute", |_| "0");
        let result = run(
            &session,
            &format!("SELECT ledger_take_over('r{held}', {presented}, '{wait}')"),
        )
        .await;
        assert_eq!(result, refusal.unwrap_or(&presented.to_string()), "{held}");
        assert_eq!(is_open(&paused).await, refusal.is_some(), "{held}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn other_resources_and_ledgers_are_left_alone() {
    let (url, first, session) = opened().await;
    execute(&url, "CREATE SCHEMA other").await.unwrap();
    let config = crate::store::postgres::PostgresConfig::builder(&url)
        .schema("other")
        .build()
        .unwrap();
    let _second = crate::store::postgres::PostgresStore::for_test_with(config)
        .await
        .unwrap();
    let (elsewhere, ..) = opened().await;
    let bystanders = [
        paused_after(&url, "ledger_take_over('R', 1)").await,
        paused_after(&url, "other.ledger_take_over('r', 1)").await,
        paused_after(&elsewhere, "ledger_take_over('r', 1)").await,
    ];
    let job = |token| {
        format!(
            r#"ledger_take_over('r', {token}); SELECT outcome FROM ledger_grant(1, 'a', '{{"gold": 1}}', 'r', {token})"#
        )
    };
    let paused = paused_after(&url, &job(1)).await;

    assert_eq!(run(&session, &format!("SELECT {}", job(2))).await, "applied");
    assert!(!is_open(&paused).await);
    for bystander in &bystanders {
        assert!(is_open(bystander).await);
    }
    is_sound(&first).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_transaction_that_has_not_opted_in_or_has_raised_its_token_is_left_alone() {
    let (url, _ledger, session) = opened().await;
    for call in [
        "ledger_fence('r', 1)",
        "ledger_take_over('r', 1), ledger_take_over('r', 3)",
    ] {
        let paused = paused_after(&url, call).await;
        assert_eq!(
            run(&session, "SELECT ledger_take_over('r', 2, '0')").await,
            "FN007",
            "{call}"
        );
        paused.batch_execute("ROLLBACK").await.unwrap();
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_holder_that_is_busy_in_a_statement_is_ended_too() {
    let (url, _ledger, session) = opened().await;
    let busy = paused_after(&url, "ledger_take_over('r', 1)").await;
    run(&session, "SELECT pg_advisory_lock(7)").await;
    let results = tokio::join!(run(&busy, "SELECT pg_advisory_lock(7)"), async {
        until_somebody_waits(&session).await;
        run(&session, "SELECT ledger_take_over('r', 2)").await
    });
    assert_eq!(results, ("57P01".to_owned(), "2".to_owned()));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_role_that_may_not_signal_the_holder_gets_an_error_with_the_remedy() {
    let (url, ..) = opened().await;
    let (_, database) = url.rsplit_once('=').unwrap();
    let [old, new] = ["old", "new"].map(|role| format!("{database}_{role}"));
    let roles = format!(
        "CREATE ROLE {old} LOGIN; CREATE ROLE {new} LOGIN; GRANT EXECUTE ON FUNCTION ledger_fence TO {old}, {new}"
    );
    execute(&url, &roles).await.unwrap();
    let paused = paused_after(&format!("{url} user={old}"), "ledger_take_over('r', 1)").await;
    let successor = connect(&format!("{url} user={new}")).await.unwrap();

    let error = successor
        .batch_execute("SELECT ledger_take_over('r', 2)")
        .await
        .unwrap_err();
    assert_eq!(error.code().unwrap().code(), "FN007");
    assert!(is_open(&paused).await);
    let (_, remedy) = error
        .as_db_error()
        .unwrap()
        .message()
        .split_once("or run: ")
        .unwrap();
    execute(&url, remedy).await.unwrap();
    assert_eq!(run(&successor, "SELECT ledger_take_over('r', 2)").await, "2");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_stale_worker_that_pauses_in_its_report_is_ended() {
    let (url, _, session) = opened().await;
    assert_eq!(
        run(&session, &checkout::call(2, &json!({}))).await,
        "charge unknown"
    );
    let approval = checkout::call(1, &json!({ "result": "approved", "reference": "pi_1" }));
    let report = format!("ledger_take_over('o', 1, allow_stale => true); {approval}");
    let paused = paused_after(&url, &report).await;
    assert_eq!(run(&session, "SELECT ledger_take_over('o', 2)").await, "2");
    assert!(!is_open(&paused).await);
    is_sound(&ledger(&url).await).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_callers_settings_are_unchanged() {
    let (_, _ledger, session) = opened().await;
    let settings = "SELECT name, setting FROM pg_settings";
    let before = run(&session, &format!("BEGIN; DO 'BEGIN END'; {settings}")).await;
    assert_eq!(
        run(&session, &format!("SELECT ledger_take_over('r', 1); {settings}")).await,
        before
    );
}
