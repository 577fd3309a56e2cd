//! Ledgers written by 0.1.0 open whole, and their rows get the checks that 0.1.0 lacked. `generate` lists their contents.

use std::path::{Path, PathBuf};
use std::process::Command;

use reward_ledger::testing::server::execute;
use serde_json::Value;

use crate::claim::spellings::{claim, is_refused_for, pay};
use crate::database;
use crate::payments::contradictions::{is_conflict, report};
use crate::program::{Serving, run};
use crate::report::assert_report_sums;
use crate::sql_files::{installer, read_dump};
use crate::stores::on_each_store;

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/data/0.1.0")
        .join(name)
}

async fn old_database() -> String {
    let store = database().await;
    execute(&store, &read_dump("0.1.0/postgres")).await.unwrap();
    store
}

/// Whether `new` has every field of `old`, with the same value.
fn includes(new: &Value, old: &Value) -> bool {
    match old.as_object() {
        Some(fields) => fields.iter().all(|(name, old)| includes(&new[name], old)),
        None => new == old,
    }
}

/// Checks that the ledger has every row of an export by 0.1.0.
fn has_all_of(store: &str, old_export: &str) {
    let exported = run(store, &["export"]);
    assert_eq!(exported.code, Some(0), "{exported:?}");
    let rows = |text: &str| {
        let mut rows: Vec<Value> = text
            .lines()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect();
        rows.pop();
        rows.split_off(1)
    };
    let (old, new) = (
        rows(&std::fs::read_to_string(fixture(old_export)).unwrap()),
        rows(&exported.stdout),
    );
    assert_eq!((old.len(), new.len()), (25, 25));
    for (old, new) in old.iter().zip(&new) {
        assert!(includes(new, old), "{old}\n{new}");
    }
    assert_report_sums(store, &format!("0.1.0/{old_export}"));
}

/// The audit finds the event that was paid three times and the two active payments, but not the reversed spelling.
fn has_double_payments(store: &str) {
    let audit = run(store, &["audit", "--json"]);
    let report: Value = serde_json::from_str(&audit.stdout).unwrap();
    let violations = report["violations"].as_array().unwrap().iter();
    let checks: Vec<_> = violations.map(|violation| &violation["check"]).collect();
    assert_eq!(checks, ["C1", "C1", "payment", "payment"], "{report}");
}

/// Sends only requests that grant and start nothing.
fn old_rows_are_protected(service: &Serving) {
    is_refused_for(service, 42, "s34:player-42:Rank-1", "s34:player-42:rank-1");
    is_refused_for(service, 42, "s34:player-42:rank-2", "S34:Player-042:rank-2:V1");
    is_refused_for(service, 42, "s34:player-42:rank-3::", "s34:player-42:Rank-3");
    is_refused_for(service, 43, "s34:player-43:Rank-3", "s34:player-43:rank-3");
    for (event, number) in [
        ("s34:player-42:Rank-3", "3"),
        ("s34:player-42:rank-3", "4"),
        ("s34:player-42:RANK-3:", "5"),
        ("daily-a", "9"),
        ("Daily-A", "10"),
    ] {
        let (status, receipt) = claim(service, 42, event);
        assert_eq!((status, receipt["claim_id"].as_str()), (200, Some(number)));
    }
    assert_eq!(service.get("/v1/claims/44/S34:player-45:rank-1").0, 200);
    let (_, both) = service.get("/v1/payments/order-1");
    assert!(both.contains("pay-1") && both.contains("pay-2"), "{both}");
    assert_eq!(report(service, "order-1/pay-1", "failed", "").0, 200);
    for (order, active) in [("order-1", "pay-2"), ("order-2", "pay-3")] {
        let blocked = is_conflict(pay(service, order, "new"), "order-has-active-attempt");
        assert_eq!(blocked["attempt_id"], active);
    }
    is_conflict(
        report(service, "order-3/pay-4", "approved", ""),
        "payment-is-final",
    );
    is_conflict(pay(service, "order-3", "new"), "payment-contradicted");
}

#[tokio::test]
async fn a_sled_ledger_is_converted_and_can_be_moved_to_any_store() {
    let dir = tempfile::tempdir().unwrap();
    let mut unpack = Command::new("tar");
    unpack.arg("-xzf").arg(fixture("sled.tar.gz")).current_dir(&dir);
    assert!(unpack.status().unwrap().success());
    let store = format!("sled:{}", dir.path().display());
    has_all_of(&store, "sled.jsonl");
    has_double_payments(&store);
    old_rows_are_protected(&Serving::start(&store));

    let export = dir.path().join("export.jsonl");
    std::fs::write(&export, run(&store, &["export"]).stdout).unwrap();
    for (file, is_contradicted) in [(fixture("sled.jsonl"), false), (export, true)] {
        on_each_store(|store| {
            let imported = run(store, &["import", "--from", file.to_str().unwrap()]);
            assert_eq!(imported.code, Some(0), "{imported:?}");
            let service = Serving::start(store);
            if is_contradicted {
                is_conflict(pay(&service, "order-3", "new"), "payment-contradicted");
            }
            old_rows_are_protected(&service);
        })
        .await;
    }
}

/// The 0.1.0 fixture after the build of sled format 3 and export format 3 had opened it.
#[tokio::test]
async fn a_sled_ledger_and_an_export_of_format_3_open_whole() {
    let dir = tempfile::tempdir().unwrap();
    let mut unpack = Command::new("tar");
    unpack
        .arg("-xzf")
        .arg(fixture("../format-3/sled.tar.gz"))
        .current_dir(&dir);
    assert!(unpack.status().unwrap().success());
    let is_whole = |store: &str| {
        has_double_payments(store);
        let ready = run(store, &["payments", "--status", "ready"]).stdout;
        assert_eq!(
            Vec::from_iter(ready.lines().map(|line| &line[..5])),
            ["pay-1", "pay-2"]
        );
        old_rows_are_protected(&Serving::start(store));
    };
    let store = format!("sled:{}", dir.path().display());
    has_all_of(&store, "../format-3/sled.jsonl");
    is_whole(&store);
    on_each_store(|store| {
        let file = fixture("../format-3/sled.jsonl");
        assert_eq!(
            run(store, &["import", "--from", file.to_str().unwrap()]).code,
            Some(0)
        );
        is_whole(store);
    })
    .await;
}

/// Both were written by `format-4/generate`: with each row stored by itself, and with packed grants.
#[test]
fn sled_ledgers_of_formats_4_and_5_open_whole() {
    for format in ["../format-4", "../format-5"] {
        let dir = tempfile::tempdir().unwrap();
        let mut unpack = Command::new("tar");
        unpack
            .arg("-xzf")
            .arg(fixture(format).join("sled.tar.gz"))
            .current_dir(&dir);
        assert!(unpack.status().unwrap().success());
        let store = format!("sled:{}", dir.path().display());
        let export = std::fs::read_to_string(fixture(format).join("sled.jsonl")).unwrap();
        for _restart in 0..2 {
            let exported = run(&store, &["export"]).stdout;
            assert_eq!(
                Vec::from_iter(exported.lines().skip(1)),
                Vec::from_iter(export.lines().skip(1))
            );
            crate::done(&run(&store, &["audit"]), "4 claims of 2 players, 1 reversal");
            assert_report_sums(&store, &format!("0.1.0/{format}/sled.jsonl"));
        }
        let service = Serving::start(&store);
        is_refused_for(&service, 42, "s34:player-42:rank-1", "s34:player-42:Rank-1");
        assert_eq!(claim(&service, 42, "s34:player-42:rank-2").0, 201);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_database_is_migrated_by_its_owner_and_served_without_new_grants() {
    let owner = old_database().await;
    let (_, role) = owner.rsplit_once('/').unwrap();
    let grants = format!(
        "CREATE ROLE {role} LOGIN; ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC; \
         GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO {role}; \
         REVOKE UPDATE, DELETE ON reward_claim FROM {role}; \
         GRANT USAGE, SELECT ON ALL SEQUENCES IN SCHEMA public TO {role}"
    );
    execute(&owner, &grants).await.unwrap();
    let app = owner.replace("postgres@", &format!("{role}@"));
    let pending = run(&app, &["audit"]);
    assert!(pending.stderr.contains("reward-ledger migrate"), "{pending:?}");
    assert_eq!(run(&owner, &["migrate"]).code, Some(0));
    let unkeyed = "SELECT attempt_id FROM payment_attempt WHERE order_key IS NULL";
    assert_eq!(execute(&owner, unkeyed).await.unwrap(), [""; 0]);
    has_all_of(&app, "postgres.jsonl");
    has_double_payments(&app);
    let service = Serving::start(&app);
    old_rows_are_protected(&service);
    assert_eq!(claim(&service, 42, "s34:player-42:Rank-4").0, 201);
    assert_eq!(pay(&service, "order-4", "pay-5").0, 201);
    assert_eq!(
        service
            .post("/v1/claims/42/refunded/void", r#"{"reason": "refund"}"#)
            .0,
        200
    );
    assert_eq!(claim(&service, 42, "refunded").0, 422);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn payments_that_the_sql_file_left_without_order_keys_are_not_missed() {
    let store = old_database().await;
    execute(&store, &installer()).await.unwrap();
    let of_order = ["payments", "--order", "order-1"];
    for command in [&of_order[..], &["audit"]] {
        let exit = run(&store, command);
        let names_remedy = exit.stderr.contains("0.1.0") && exit.stderr.contains("reward-ledger migrate");
        assert!(exit.code == Some(1) && names_remedy, "{exit:?}");
    }
    assert_eq!(run(&store, &["migrate"]).code, Some(0));
    for attempt in ["pay-1", "pay-2"] {
        crate::done(&run(&store, &of_order), attempt);
    }
    has_double_payments(&store);
}

/// Written by `migration-5/generate`.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_database_at_migration_5_keeps_its_receipts_and_takes_claims_in_sql() {
    let store = database().await;
    execute(&store, &read_dump("migration-5/postgres")).await.unwrap();
    assert_eq!(run(&store, &["migrate"]).code, Some(0));
    let old = std::fs::read_to_string(fixture("../migration-5/postgres.jsonl")).unwrap();
    let new = run(&store, &["export"]).stdout;
    assert_eq!(
        Vec::from_iter(new.lines().skip(1)),
        Vec::from_iter(old.lines().skip(1))
    );
    for (player, event, expected) in [
        ("42", "s34:player-42:Rank-1", Some("replayed 1")),
        ("5f0c4a7e-8a44-4c0e-9a53-0d8f5c9b2a11", "pack", Some("replayed 3")),
        ("43", "s34:player-43:rank-1", Some("replayed 4")),
        ("42", "s34:player-42:rank-1", None),
        ("42", "refunded", Some("voided")),
        ("42", "new", Some("applied 6")),
    ] {
        let claim = format!(
            r#"SELECT concat_ws(' ', outcome, claim_id) FROM ledger_grant('{player}', '{event}', '{{"gold": 500}}', 'lock', 7)"#
        );
        let told = execute(&store, &claim).await;
        assert_eq!(
            told.ok().map(|rows| rows.concat()).as_deref(),
            expected,
            "{event}"
        );
    }
    crate::done(&run(&store, &["audit"]), "5 claims");
}
