//! Runs the SQL blocks of the page on moving a live application, and copies the guarded result.

use std::process::Command;

use reward_ledger::testing::server::{PostgresServer, execute};
use tokio::task::JoinSet;

use super::transactions_page::blocks;
use super::{empty_database, run, sql, wait_for_value};
use crate::done;

const PAGE: &str = include_str!("../../../../docs/ledger/own-tables.md");
const POINTS: &str = "SELECT string_agg(points::text, ' ' ORDER BY id) FROM member";
const AUDIT: &str = "SELECT * FROM ledger.ledger_audit_wallet($$ SELECT id, 'points', points FROM member $$)";
const DECLARE: &str = "SELECT ledger.ledger_set_stops_at_zero(true)";
const DECLARE_OPENINGS: &str =
    "SELECT ledger.ledger_set_stops_at_zero(true, opening_prefix => 'opening-balance:')";
const GRANT: &str = r#"SELECT outcome
    FROM ledger.ledger_grant(42, 'quest-1', '{"points": 500}', unfenced => true, source_key => NULL)"#;

async fn step(db: &str, heading: &str) {
    let [block] = blocks(PAGE, heading);
    sql(db, block).await;
}

/// Each of 200 events, most of which have a receipt, reaches both kinds of code, from several connections.
async fn race(db: &str, old_code: &str) {
    let mut workers = JoinSet::new();
    for code in [old_code, GRANT] {
        for first in 0..4 {
            let events = (first..200).step_by(4).map(|n| {
                let receipt = if n % 3 == 0 { "NULL" } else { "'of-quest-1'" };
                let code = code.replace("NULL", receipt);
                code.replace("quest-1", &format!("race-{n}"))
            });
            let script = String::from_iter(events.map(|event| format!("BEGIN; {event}; COMMIT;")));
            let db = db.to_owned();
            workers.spawn(async move { sql(&db, &script).await });
        }
    }
    workers.join_all().await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_live_application_moves_without_paying_twice() {
    let server = PostgresServer::start(&[("wal_level", "logical")]).await.unwrap();
    let db = server.uri("postgres", "postgres");
    let [tables, old_code] = blocks(PAGE, "Moving a live application");
    sql(&db, tables).await;
    sql(&db, "INSERT INTO member VALUES (42, 0), (43, 70), (44, 0)").await;
    sql(&db, &old_code.replace("NULL", "'pi_1'")).await;
    sql(&db, "UPDATE member SET points = points - 300 WHERE id = 42").await;
    sql(&db, "INSERT INTO paid_reward VALUES (44, 'badge', 0)").await;
    done(&run(&db, "migrate --schema ledger"), "");

    step(&db, "1. Connect the old key to the ledger").await;
    // The old code drops a repeat with another amount, and a second event with the same receipt.
    sql(&db, &old_code.replace("500", "900")).await;
    sql(&db, "CREATE UNIQUE INDEX ON paid_reward (receipt)").await;
    sql(
        &db,
        &old_code.replace("'quest-1', 500, NULL", "'again', 900, 'pi_1'"),
    )
    .await;
    step(&db, "2. Record the earlier events").await;
    assert_eq!(sql(&db, GRANT).await, ["replayed"]);
    assert_eq!(sql(&db, POINTS).await, ["200 70 0"]);
    race(&db, old_code).await;
    assert_eq!(sql(&db, POINTS).await, ["100200 70 0"]);

    let later = |event| old_code.replace("quest-1", event);
    sql(&db, &later("quest-2")).await;
    sql(&db, "SELECT ledger.ledger_void_source_key('pi_1', 'refund')").await;
    sql(
        &db,
        "SELECT ledger.ledger_void_event(42, 'quest-' || n, 'refund') FROM generate_series(2, 3) n",
    )
    .await;
    execute(&db, &later("quest-3")).await.unwrap_err();

    step(&db, "4. Add the guard").await;
    execute(&db, &later("quest-4")).await.unwrap_err();
    assert_eq!(sql(&db, AUDIT).await, ["42", "43"]);
    step(&db, "5. Record the opening balances").await;
    assert_eq!(sql(&db, POINTS).await, ["99700 70 0"]);
    assert!(sql(&db, AUDIT).await.is_empty());
    done(&run(&db, "audit --schema ledger"), "no violation");
    copies_pass_the_guard(&server, &db).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn earlier_purchases_are_no_sales_of_the_month_of_the_move() {
    let db = crate::ledger_in_own_schema().await;
    let [tables, old_code] = blocks(PAGE, "Moving a live application");
    let sell = async |key: &str| {
        let sale = old_code
            .replace("quest-1", key)
            .replace("NULL", &format!("'{key}'"));
        sql(&db, &sale).await;
    };
    sql(&db, tables).await;
    sql(&db, "INSERT INTO member VALUES (42, -30)").await;
    for key in ["old", "refunded", "taken", "this-month"] {
        sell(key).await;
    }
    step(&db, "1. Connect the old key to the ledger").await;
    for key in ["live", "unsold"] {
        sell(key).await;
    }
    step(&db, "2. Record the earlier events").await;
    step(&db, "5. Record the opening balances").await;
    sql(
        &db,
        "SELECT ledger.ledger_void_source_key(key, 'refund') FROM unnest('{refunded,taken}'::text[]) key",
    )
    .await;

    let options = "--schema ledger --from 2020-01 --to 2200-01 --csv";
    let report = run(&db, &format!("report {options} --totals"));
    done(&report, "points,0,0,1000,0,0,-1000,0,1970,1970");
    assert!(
        report.stderr.contains(": 2 purchases, 2 refunded purchases"),
        "{report:?}"
    );
    assert_eq!(sql(&db, POINTS).await, ["1970"]);

    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(
        &file,
        "source_key,type\nthis-month,sale\nlive,sale\nrefunded,refund\n",
    )
    .unwrap();
    let compared = run(&db, &format!("reconcile {options} {}", file.path().display()));
    let lines = compared.stdout.lines().skip(1);
    assert_eq!(
        Vec::from_iter(lines.filter_map(|line| Some(line.split_once(",,")?.0))),
        ["taken_back_not_refunded,taken", "granted_not_sold,unsold"],
        "{compared:?}"
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_opening_balance_that_looks_like_a_forgiven_debt_is_recorded() {
    let db = crate::ledger_in_own_schema().await;
    let [tables, _] = blocks(PAGE, "Moving a live application");
    sql(&db, tables).await;
    sql(&db, "INSERT INTO member VALUES (42, 100)").await;
    step(&db, "1. Connect the old key to the ledger").await;
    sql(&db, DECLARE).await;
    let spend = r#"SELECT ledger.ledger_spend(42, 'shop-1', '{"points": 100}', unfenced => true)"#;
    let refund = "SELECT ledger.ledger_void_event(42, 'quest-1', 'refund')";
    for call in [GRANT, spend, refund] {
        sql(&db, call).await;
    }

    step(&db, "5. Record the opening balances").await;
    let opening = "SELECT items ->> 'points' FROM ledger.ledger_get(42, 'opening-balance:points')";
    assert_eq!(sql(&db, opening).await, ["100"]);
    assert_eq!(sql(&db, POINTS).await, ["0"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_refund_before_the_opening_balance_is_no_forgiven_debt() {
    let db = crate::ledger_in_own_schema().await;
    let [tables, _] = blocks(PAGE, "Moving a live application");
    sql(&db, tables).await;
    sql(&db, "INSERT INTO member VALUES (42, 1000)").await;
    let [connect] = blocks(PAGE, "1. Connect the old key to the ledger");
    let stop_at_zero = "CASE ledger.ledger_entry_kind() WHEN 'reversal' THEN greatest(0, points + entry.amount) \
        ELSE points + entry.amount END";
    sql(&db, &connect.replace("points + entry.amount", stop_at_zero)).await;
    sql(&db, DECLARE).await;
    let refund_after_spending = async |event: &str, cost: u32| {
        let calls = format!(
            r#"{}; SELECT ledger.ledger_spend(42, 'with-{event}', '{{"points": {cost}}}', unfenced => true);
            SELECT ledger.ledger_void_event(42, '{event}', 'refund')"#,
            GRANT.replace("quest-1", event)
        );
        sql(&db, &calls).await;
    };

    refund_after_spending("covered", 800).await;
    step(&db, "5. Record the opening balances").await;
    assert_eq!(sql(&db, POINTS).await, ["200"]);
    refund_after_spending("forgiven", 600).await;
    assert_eq!(sql(&db, POINTS).await, ["0"]);

    // No event id has a meaning until it is declared.
    assert_eq!(sql(&db, AUDIT).await, ["42"]);
    assert!(PAGE.contains(DECLARE_OPENINGS));
    assert_eq!(sql(&db, DECLARE_OPENINGS).await, ["1"]);
    assert_eq!(sql(&db, DECLARE_OPENINGS).await, ["0"]);
    assert_eq!(sql(&db, DECLARE).await, ["0"]);
    assert!(sql(&db, AUDIT).await.is_empty());
    sql(&db, "UPDATE member SET points = 400").await;
    assert_eq!(sql(&db, AUDIT).await, ["42"]);
}

async fn copies_pass_the_guard(server: &PostgresServer, db: &str) {
    let copy = server.uri("postgres", &empty_database(server).await);
    for options in ["", "--data-only --table member"] {
        let script = format!(r#"pg_dump {options} "$0" | psql -X -v ON_ERROR_STOP=1 "$1""#);
        let output = Command::new("sh")
            .args(["-c", &script, db, &copy])
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        assert_eq!(sql(&copy, POINTS).await, ["99700 70 0"]);
        execute(&copy, "UPDATE member SET points = 1").await.unwrap_err();
        sql(&copy, "TRUNCATE member").await;
    }

    sql(db, "CREATE PUBLICATION members FOR TABLE member").await;
    sql(
        db,
        "SELECT pg_create_logical_replication_slot('members', 'pgoutput')",
    )
    .await;
    let subscribe = format!(
        "CREATE SUBSCRIPTION members CONNECTION '{db}' PUBLICATION members WITH (create_slot = false)"
    );
    sql(&copy, &subscribe).await;
    wait_for_value(&copy, POINTS, "99700 70 0").await;
    sql(db, &GRANT.replace("42", "44")).await;
    wait_for_value(&copy, POINTS, "99700 70 500").await;
}
