//! Ledgers, exports and a PostgreSQL kit written by release 0.2.0 (commit `564680c`) open whole.
//!
//! The `generate` scripts beside the fixtures list their contents. `scripts/compat sql` opens the MariaDB kit's dump.

use std::process::Command;

use reward_ledger::testing::server::{execute, installed_or_skip};
use serde_json::{Value, json};

use crate::contradictions::{is_conflict, report};
use crate::program::{Serving, run};
use crate::spellings::{claim, is_refused_for, on_each_store, pay, post};
use crate::{database, done};

const KIT: [&str; 3] = [
    include_str!("../../sql/postgres.sql"),
    include_str!("../../sql/postgres_reward.sql"),
    include_str!("../../sql/postgres_payment.sql"),
];

fn fixture(name: &str) -> String {
    format!("{}/tests/data/0.2.0/{name}", env!("CARGO_MANIFEST_DIR"))
}

fn read(name: &str) -> String {
    std::fs::read_to_string(fixture(name)).unwrap()
}

/// The first line of an export has its time, so it is not compared.
fn assert_same_export(store: &str, export: &str) {
    assert_eq!(
        Vec::from_iter(run(store, &["export"]).stdout.lines().skip(1)),
        Vec::from_iter(read(export).lines().skip(1))
    );
}

/// The sorted rows of an export. Deliveries are reduced to their state, because an import marks pending ones as possibly sent.
fn rows(export: &str) -> Vec<String> {
    let mut rows = Vec::new();
    for line in export.lines().skip(1) {
        let mut row: Value = serde_json::from_str(line).unwrap();
        for field in ["delivery", "reversal_delivery"] {
            row[field] = row[field]["state"].take();
        }
        rows.push(row.to_string());
    }
    rows.sort_unstable();
    rows
}

fn assert_claims_are_enforced(service: &Serving) {
    let (status, receipt) = claim(service, 42, "s34:player-42:Rank-1");
    assert_eq!((status, &receipt["claim_id"]), (200, &json!("1")));
    is_refused_for(service, 42, "s34:player-42:rank-1", "s34:player-42:Rank-1");
    for (player, token, event, source_key, expected) in [
        ("42", "6", "stale", "unused", "stale-token"),
        ("42", "7", "voided", "unused", "voided"),
        ("42", "7", "refunded", "refunded-first", "voided"),
        // Only the stored receipts say `source_once`.
        ("42", "7", "pack-again", "paid", "conflict"),
        ("43", "7", "last-again", "paid-last", "conflict"),
    ] {
        let body = json!({
            "resource": "lock:42", "fence_token": token, "player_id": player, "reward_event_id": event,
            "source_key": source_key, "item": "gold", "amount": "500", "attempt_id": event,
        });
        let (_, problem) = post(service, "/v1/claims", &body);
        assert_eq!(
            problem["type"],
            format!("urn:reward-ledger:problem:{expected}"),
            "{event}"
        );
    }
    assert_eq!(claim(service, 42, "new").0, 201);
}

fn assert_payments_are_enforced(service: &Serving) {
    is_conflict(pay(service, "order-1", "new"), "order-has-active-attempt");
    // These attempts have a stale approval, which a failure contradicts.
    for number in [2, 3] {
        let order = format!("order-{number}");
        assert_eq!(
            report(service, &format!("{order}/pay-{number}"), "failed", "").0,
            200
        );
        let blocking = is_conflict(pay(service, &order, "new"), "payment-contradicted");
        assert_eq!(
            blocking["contradiction"]["finding"]["note"],
            format!("charge-{number}")
        );
    }
}

fn assert_rows_are_enforced(store: &str) {
    done(&run(store, &["audit"]), "5 claims of 3 players, 2 reversals");
    let service = Serving::start(store);
    assert_claims_are_enforced(&service);
    assert_payments_are_enforced(&service);
}

#[test]
fn a_sled_ledger_of_the_third_release_opens_whole() {
    let dir = tempfile::tempdir().unwrap();
    let mut unpack = Command::new("tar");
    unpack.arg("-xzf").arg(fixture("sled.tar.gz")).current_dir(&dir);
    assert!(unpack.status().unwrap().success());
    let store = format!("sled:{}", dir.path().display());
    assert_same_export(&store, "sled.jsonl");
    assert_rows_are_enforced(&store);
}

#[tokio::test]
async fn a_database_of_the_third_release_opens_whole() {
    if !installed_or_skip() {
        return;
    }
    let store = database().await;
    execute(&store, &read("postgres.sql")).await.unwrap();
    assert_eq!(run(&store, &["migrate"]).code, Some(0));
    assert_same_export(&store, "postgres.jsonl");
    assert_rows_are_enforced(&store);
    for (event, outcome) in [("last", "replayed"), ("next", "applied")] {
        let claim =
            format!("SELECT outcome FROM ledger_claim('lock:43', 7, 43, '{event}', 'gold', 500, '{event}')");
        assert_eq!(execute(&store, &claim).await.unwrap(), [outcome]);
    }
}

#[tokio::test]
async fn exports_of_the_third_release_import_into_each_store() {
    for export in ["sled.jsonl", "postgres.jsonl"] {
        on_each_store(|store| {
            done(
                &run(store, &["import", "--from", &fixture(export)]),
                "rows imported",
            );
            assert_eq!(rows(&run(store, &["export"]).stdout), rows(&read(export)));
            assert_rows_are_enforced(store);
        })
        .await;
    }
}

#[tokio::test]
async fn a_kit_of_the_third_release_keeps_its_rows_and_waiting_approvals() {
    if !installed_or_skip() {
        return;
    }
    let url = database().await;
    execute(&url, &read("kits/postgres.sql")).await.unwrap();
    execute(&url, &KIT.concat()).await.unwrap();
    assert_eq!(
        execute(&url, &read("kits/postgres-check.sql")).await.unwrap(),
        Vec::from_iter(read("kits/postgres-check.out").lines())
    );
}
