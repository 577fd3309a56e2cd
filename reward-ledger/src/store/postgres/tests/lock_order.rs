//! Every write locks a player before a source key or an outbox row, so that none deadlocks with that player's transaction.

use test_servers::clock::eventually;
use tokio_postgres::Client;

use super::application::{refund, run};
use super::is_sound;
use super::job::expect;
use super::spend::{BALANCES, NEVER_NEGATIVE, shop};
use crate::testing::server::connect;
use crate::types::ClaimId;

const LOCK_PLAYER: &str = "BEGIN; SELECT ledger_lock_player(7)";
const VOID: &str = "SELECT outcome FROM ledger_void_source_key('pass', 'refund', '1 min')";
/// Shorter than the time after which the service gives its locks up and tries again.
const IMPATIENT: &str = "SET LOCAL lock_timeout = '20ms'";
const LOCK_KEY: &str = "SELECT ledger_lock_player(7, 'pass')";

fn grant(event: &str) -> String {
    format!(
        r#"SELECT outcome FROM ledger_grant(7, '{event}', '{{"gems": 1}}', unfenced => true, source_key => 'pass',
            source_once => false)"#
    )
}

/// Waits until a write is blocked by the transaction of `holder`.
async fn until_blocked_by(holder: &Client) {
    let blocked = "SELECT FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY (pg_blocking_pids(pid))";
    let is_blocked = || async { (!holder.query(blocked, &[]).await.unwrap().is_empty()).then_some(()) };
    Box::pin(eventually("a write waits for the transaction", is_blocked)).await;
}

/// Runs `write` while player 7 is locked. As it waits, it must not hold the lock that the statement `later` takes.
async fn waits_for_the_player_first<T>(holder: &Client, later: &str, write: impl Future<Output = T>) -> T {
    run(holder, LOCK_PLAYER).await;
    let (result, ()) = tokio::join!(write, async {
        until_blocked_by(holder).await;
        expect(holder, &[(IMPATIENT, ""), (later, "7"), ("COMMIT", "")]).await;
    });
    result
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn every_write_locks_its_player_before_its_source_key() {
    let (url, ledger, session) = shop().await;
    let holder = connect(&url).await.unwrap();
    for (write, expected) in [
        (grant("first").as_str(), "applied"),
        (&grant("second"), "applied"),
        (LOCK_KEY, "7"),
        (VOID, "reversed"),
        (
            "SELECT outcome FROM ledger_refund_part('pass', 1, 2, 'refund')",
            "voided",
        ),
        (
            r#"SELECT ledger_call('{"call": "retry_owed", "source_key": "pass"}') ->> 'outcome'"#,
            "retried",
        ),
    ] {
        let result = waits_for_the_player_first(&holder, LOCK_KEY, run(&session, write)).await;
        assert_eq!(result, expected, "{write}");
    }
    assert_eq!(run(&session, BALANCES).await, "gold 500");
    is_sound(&ledger).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_librarys_void_locks_the_player_before_the_source_key() {
    let (_, ledger, holder) = shop().await;
    assert_eq!(run(&holder, &grant("first")).await, "applied");
    let voided = waits_for_the_player_first(&holder, LOCK_KEY, ledger.void_source("pass", refund())).await;
    assert_eq!(voided.unwrap().reversals.len(), 1);
    assert_eq!(run(&holder, BALANCES).await, "gold 500");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_refund_that_finds_its_player_only_after_the_key_releases_the_key() {
    let (url, _ledger, session) = shop().await;
    let (buyer, holder) = (connect(&url).await.unwrap(), connect(&url).await.unwrap());
    // The void stops just before it locks the key, when it has found no grant.
    let gate = "CREATE FUNCTION gate() RETURNS trigger LANGUAGE plpgsql AS \
           'BEGIN PERFORM pg_advisory_xact_lock_shared(1); RETURN NEW; END'; \
         CREATE TRIGGER gate BEFORE INSERT ON reward_subject_lock FOR EACH ROW \
           WHEN (NEW.hash = reward_subject_hash('pass')) EXECUTE FUNCTION gate(); \
         SELECT FROM pg_advisory_lock(1)";
    assert_eq!(run(&buyer, gate).await, "");
    let (voided, ()) = tokio::join!(run(&session, VOID), async {
        until_blocked_by(&buyer).await;
        assert_eq!(run(&buyer, &grant("first")).await, "applied");
        assert_eq!(run(&holder, LOCK_PLAYER).await, "7");
        run(&buyer, "SELECT pg_advisory_unlock(1)").await;
        until_blocked_by(&holder).await;
        expect(&holder, &[(IMPATIENT, ""), (LOCK_KEY, "7"), ("COMMIT", "")]).await;
    });
    assert_eq!(voided, "reversed");
    assert_eq!(run(&session, BALANCES).await, "gold 500");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_retry_of_a_dead_letter_locks_its_player_before_its_row() {
    let (_, ledger, holder) = shop().await;
    let steps = [
        (NEVER_NEGATIVE, ""),
        ("UPDATE wallet SET balance = 0", ""),
        (
            "SELECT delivery FROM ledger_void_source_key('pi_1', 'refund')",
            "dead_letter",
        ),
        ("UPDATE wallet SET balance = 600", ""),
    ];
    expect(&holder, &steps).await;
    let collect = r#"SELECT ledger_call('{"call": "retry_owed", "source_key": "pi_1", "wait": "20 ms"}') ->> 'player_id'"#;
    let retry = ledger.retry_delivery(ClaimId::new(2));
    let _refused = waits_for_the_player_first(&holder, collect, retry).await.unwrap();
    assert_eq!(run(&holder, BALANCES).await, "gold 100");
}
