//! Every wait for a lock ends, and none hides a deadlock.

use tokio_postgres::Client;

use super::application::run;
use super::job::expect;
use super::spend::{AUDIT, BALANCES, shop};
use crate::testing::server::connect;

const VOID: &str = "SELECT ledger_void_event(7, 'other', 'refund')";
const GRANT: &str = r#"SELECT outcome FROM ledger_grant(7, 'a', '{"gold": 1}', 'lock:player-7', 5)"#;
/// Turns a wait that would not end into the error 57014.
const GIVE_UP: &str = "SET statement_timeout = '30s'";

async fn open_transaction(url: &str, statement: &str) -> Client {
    let session = connect(url).await.unwrap();
    let begin = format!("{GIVE_UP}; BEGIN; {statement}");
    session.batch_execute(&begin).await.unwrap();
    session
}

pub(super) async fn shorten_the_default_wait(session: &Client) {
    let shorten = "CREATE OR REPLACE FUNCTION reward_default_lock_wait() RETURNS interval \
        LANGUAGE sql AS $$ SELECT interval '50 ms' $$";
    expect(session, &[(GIVE_UP, ""), (shorten, "")]).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_wait_of_a_takeover_covers_a_locked_player() {
    let (url, _ledger, session) = shop().await;
    let _void = open_transaction(&url, VOID).await;
    let take_over = "SELECT ledger_take_over('lock:player-7', 5, wait => '2 seconds')";
    expect(&session, &[(GIVE_UP, ""), (take_over, "FN007")]).await;
    shorten_the_default_wait(&session).await;
    expect(&session, &[(GRANT, "FN007"), (BALANCES, "gold 500")]).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_takeover_accepts_the_longest_interval() {
    let (url, _ledger, session) = shop().await;
    let take_over = "SELECT ledger_take_over('lock:player-7', 6, wait => '178000000 years')";
    let _paused = open_transaction(&url, "SELECT ledger_take_over('lock:player-7', 5)").await;
    expect(&session, &[(take_over, "6"), (BALANCES, "gold 500")]).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn by_default_a_grant_outlasts_the_idle_timeout_of_its_blocker() {
    let (url, _ledger, session) = shop().await;
    // Longer than the wait for a fence.
    let idle = format!("SET idle_in_transaction_session_timeout = '7s'; {VOID}");
    let _void = open_transaction(&url, &idle).await;
    let steps = [
        (GRANT, "applied"),
        (BALANCES, "gold 501"),
        ("SELECT reward_default_lock_wait()", "00:01:30"),
    ];
    expect(&session, &steps).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn every_write_stops_waiting_and_keeps_the_lock_timeout_of_its_caller() {
    let (url, _ledger, session) = shop().await;
    shorten_the_default_wait(&session).await;
    let calls = [
        r#"ledger_grant(7, 'a', '{"gold": 1}', unfenced => true)"#,
        r#"ledger_spend(7, 'b', '{"gold": 3}', unfenced => true)"#,
        r#"ledger_record_paid(8, 'c', '{"gold": 1}')"#,
        r#"ledger_try_grant('{"player": 9, "event": "a", "items": {"gems": 1}, "unfenced": true}')"#,
        "ledger_fence('r', 1)",
        "ledger_lock_player(7)",
        "ledger_mark_credited('{}')",
        "ledger_has_wallet()",
        r#"ledger_payment_step('r', 1, '{"intent": "finish", "order_id": "o", "gateway": "a", "key_lifetime_ms": 0}')"#,
    ];
    for call in calls {
        let blocker = open_transaction(&url, "SELECT reward_lock_settings()").await;
        assert_eq!(run(&session, &format!("SELECT {call}")).await, "55P03", "{call}");
        blocker.batch_execute("ROLLBACK").await.unwrap();
        for timeout in ["0", "1min"] {
            let script = format!("SET LOCAL lock_timeout = '{timeout}'; SELECT {call}; SHOW lock_timeout");
            assert_eq!(run(&session, &script).await, timeout, "{call}");
        }
    }
    let _writer = open_transaction(&url, "UPDATE wallet SET note = ''").await;
    let steps = [
        (&*GRANT.replace("'a'", "'e'"), "55P03"),
        (BALANCES, "gold 498, gems 1"),
    ];
    expect(&session, &steps).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn locks_in_opposite_order_are_a_deadlock() {
    let (url, _ledger, session) = shop().await;
    let grant = |fields: &str| {
        let request = format!(r#"[{{{fields}, "items": {{"gold": 1}}, "unfenced": true}}]"#);
        format!("SELECT outcome FROM ledger_grant_many('{request}')")
    };
    for (call, success) in [
        (grant(r#""player": LOCK, "event": "by-SESSION""#), "applied"),
        (
            grant(r#""player": 1SESSION, "event": "pack-LOCK", "source_key": "key-LOCK""#),
            "applied",
        ),
        ("SELECT ledger_take_over('r-LOCK', 5)".to_owned(), "5"),
    ] {
        let call = |session, lock| call.replace("SESSION", session).replace("LOCK", lock);
        let one = open_transaction(&url, &call("1", "1")).await;
        let two = open_transaction(&url, &call("2", "2")).await;
        let finish = async |session: &Client, call: String| {
            let mut result = run(session, &call).await;
            // As a client does. A try that the server has delayed can miss the other one.
            let mut retries = 0;
            while result == "blocked" && retries < 5 {
                result = run(session, &call).await;
                retries += 1;
            }
            session.batch_execute("ROLLBACK").await.unwrap();
            result
        };
        let results = tokio::join!(finish(&one, call("1", "2")), finish(&two, call("2", "1")));
        let results = [results.0.as_str(), results.1.as_str()];
        assert!(
            results.contains(&"40P01") && results.contains(&success),
            "{results:?}"
        );
    }
    expect(&session, &[(BALANCES, "gold 500"), (AUDIT, "")]).await;
}
