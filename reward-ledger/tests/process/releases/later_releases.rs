//! Ledgers, exports and a PostgreSQL kit written by releases 0.2.0 (`564680c`), 0.3.0 (`6750c7f8`), 0.4.0 (`17620861`),
//! 0.5.0 (`71ea69cd`), 0.6.0 (`5ef9e05f`), 0.7.0 (`234d8572`), 0.8.0 (`5a9de869`), 0.9.0 (`b67d7022`) and 0.10.0 open whole.
//!
//! The `generate` scripts in `tests/data` list their contents.

use std::process::Command;

use reward_ledger::testing::server::execute;
use serde_json::{Value, json};
use tempfile::TempDir;
use test_servers::sweep::sample;

use crate::claim::spellings::{claim, is_refused_for, pay, post};
use crate::payments::contradictions::{is_conflict, report};
use crate::program::{Serving, run};
use crate::report::assert_report_sums;
use crate::sql_files::read_dump;
use crate::stores::import_each;
use crate::{database, done, refused};

pub(crate) const RELEASES: [&str; 9] = [
    "0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0", "0.9.0", "0.10.0",
];
/// The export of the ledger that also has the rows of `calls.sql`.
const WITH_SQL_CALLS: &str = "0.3.0/postgres.jsonl";
/// The export of the ledger with a wallet function, settings, checkouts and a dead reversal.
const WITH_WALLET: &str = "0.4.0/postgres.jsonl";
/// The releases whose PostgreSQL ledger also has spends, an opening balance and a guard, and that have a sled ledger with
/// balances.
const SINCE_SPENDS: [&str; 6] = ["0.5.0", "0.6.0", "0.7.0", "0.8.0", "0.9.0", "0.10.0"];
/// The releases whose wallet function also took a partial refund.
const SINCE_PARTS: [&str; 3] = ["0.8.0", "0.9.0", "0.10.0"];
/// The PostgreSQL ledger from `generate-kept-balances`, without the file extension.
const WITH_KEPT_BALANCES: &str = "0.7.0/kept-balances";

pub(crate) fn fixture(name: &str) -> String {
    format!("{}/tests/data/{name}", env!("CARGO_MANIFEST_DIR"))
}

fn read(name: &str) -> String {
    std::fs::read_to_string(fixture(name)).unwrap()
}

/// The first line of an export has its time, so it is not compared. The report must also add up to its rows.
pub(crate) fn assert_same_export(store: &str, export: &str) {
    assert_eq!(
        Vec::from_iter(run(store, &["export"]).stdout.lines().skip(1)),
        Vec::from_iter(read(export).lines().skip(1))
    );
    assert_report_sums(store, export);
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

fn assert_wallet_rows_are_kept(store: &str) {
    for (command, expected) in [
        ("settings", "name = game"),
        ("settings", "wallet = public.credit"),
        ("get 44 credited", "store=web"),
        ("totals 45", "500 still owed"),
        (
            "payments --status unresolved",
            "pending, gateway stripe, reference pi_5",
        ),
        ("payments --status unrecorded", "reference pi_6"),
    ] {
        done(&run(store, &Vec::from_iter(command.split(' '))), expected);
    }
    refused(
        &run(store, &["void", "45", "owed", "--reason", "again"]),
        "still owed: 500 gold",
    );
}

fn assert_rows_are_enforced(store: &str, export: &str) {
    let is_of = |releases: &[&str]| releases.iter().any(|it| export == format!("{it}/postgres.jsonl"));
    let has_spends = is_of(&SINCE_SPENDS);
    let summary = match export {
        WITH_SQL_CALLS => "10 claims of 4 players, 3 reversals, 7 deliveries open",
        WITH_WALLET => "9 claims of 5 players, 4 reversals, 0 deliveries open, 1 dead",
        _ if is_of(&SINCE_PARTS) => "17 claims of 8 players, 6 reversals, 0 deliveries open, 1 dead",
        _ if has_spends => "15 claims of 7 players, 6 reversals, 0 deliveries open, 1 dead",
        _ => "5 claims of 3 players, 2 reversals",
    };
    done(&run(store, &["audit"]), summary);
    // sled calls no wallet function, so such an import has no destination yet.
    if store.starts_with("sled:") && (has_spends || export == WITH_WALLET) {
        done(&run(store, &["settings", "--outbox"]), "outbox = on");
    }
    let service = Serving::start(store);
    assert_claims_are_enforced(&service);
    if has_spends || export == WITH_WALLET {
        assert_wallet_rows_are_kept(&format!("http://{}", service.address));
    } else {
        assert_eq!(claim(&service, 42, "new").0, 201);
    }
    assert_payments_are_enforced(&service);
}

/// Returns the directory of a sled ledger, and its URL.
pub(crate) fn unpack(archive: &str) -> (TempDir, String) {
    let dir = tempfile::tempdir().unwrap();
    let mut tar = Command::new("tar");
    tar.arg("-xzf").arg(fixture(archive));
    assert!(tar.current_dir(&dir).status().unwrap().success());
    let store = format!("sled:{}", dir.path().display());
    (dir, store)
}

#[test]
fn a_sled_ledger_opens_whole() {
    for release in RELEASES {
        let (_dir, store) = unpack(&format!("{release}/sled.tar.gz"));
        let export = format!("{release}/sled.jsonl");
        assert_same_export(&store, &export);
        assert_rows_are_enforced(&store, &export);
    }
}

#[test]
fn a_sled_ledger_keeps_its_balances() {
    SINCE_SPENDS.into_iter().for_each(assert_balances_are_kept);
}

fn assert_balances_are_kept(release: &str) {
    let (dir, opened) = unpack(&format!("{release}/balances.tar.gz"));
    let export = format!("{release}/balances.jsonl");
    assert_same_export(&opened, &export);
    let imported = format!("sled:{}", dir.path().join("imported").display());
    done(
        &run(&imported, &["import", "--from", &fixture(&export)]),
        "rows imported",
    );
    for store in [opened, imported] {
        done(&run(&store, &["audit"]), "the wallet was checked");
        let service = Serving::start(&store);
        let spend = |event: &str| {
            let body = json!({
                "resource": "lock:46", "fence_token": "7", "player_id": "46", "reward_event_id": event,
                "cost": {"gold": 100}, "items": {"sword": 1},
            });
            post(&service, "/v1/spends", &body).1
        };
        assert_eq!(spend("shop:1")["outcome"], "replayed");
        assert_eq!(spend("shop:3")["balances"], json!({"gold": "300", "sword": "2"}));
    }
}

/// Returns a service on a ledger from `generate-killed`, after checking its rows before and after the recovery.
fn recover_killed(release: &str, name: &str, audit: &str) -> (TempDir, Serving) {
    let (dir, store) = unpack(&format!("{release}/{name}.tar.gz"));
    let export = format!("{release}/{name}.jsonl");
    assert_same_export(&store, &export);
    let service = Serving::start(&store);
    let url = format!("http://{}", service.address);
    assert_same_export(&url, &export);
    done(&run(&url, &["audit"]), audit);
    for (player, event, source_key, expected) in [
        (44, "purchase:pi_5", "pi_5", 200),
        // Source keys from sled and from the journal.
        (43, "again", "pi_2", 422),
        (42, "again", "pi_3", 422),
    ] {
        let body = json!({
            "resource": format!("lock:{player}"), "fence_token": "7", "player_id": player, "reward_event_id": event,
            "items": {"gold": 200}, "source_key": source_key, "metadata": {"store": "web"},
        });
        assert_eq!(post(&service, "/v1/grants", &body).0, expected, "{source_key}");
    }
    (dir, service)
}

#[test]
fn a_killed_sled_ledger_opens_with_the_commits_of_its_journal() {
    for release in ["0.6.0", "0.7.0", "0.8.0", "0.9.0", "0.10.0"] {
        assert_journal_is_replayed(release);
    }
}

fn assert_journal_is_replayed(release: &str) {
    recover_killed(release, "killed", "8 claims of 4 players, 2 reversals");

    let (_dir, service) = recover_killed(release, "killed-balances", "the wallet was checked");
    for (player, gold) in [(42, "600"), (43, "200"), (44, "200")] {
        let (_, body) = service.get(&format!("/v1/players/{player}/balances/gold"));
        assert_eq!(serde_json::from_str::<Value>(&body).unwrap()["balance"], gold);
    }
}

pub(crate) async fn upgraded_database(release: &str) -> String {
    upgraded_dump(&format!("{release}/postgres")).await
}

/// Loads and upgrades a database, whose export must then be the one that its release wrote.
pub(crate) async fn upgraded_dump(name: &str) -> String {
    let (store, export) = (database().await, format!("{name}.jsonl"));
    execute(&store, &read_dump(name)).await.unwrap();
    assert_eq!(run(&store, &["migrate"]).code, Some(0));
    assert_same_export(&store, &export);
    store
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_database_opens_whole() {
    for release in ["0.2.0", "0.3.0"] {
        let store = upgraded_database(release).await;
        assert_rows_are_enforced(&store, &format!("{release}/postgres.jsonl"));
        for (event, outcome) in [("last", "replayed"), ("next", "applied")] {
            let claim = format!(
                r#"SELECT outcome FROM ledger_grant(43, '{event}', '{{"gold": 500}}', 'lock:43', 7)"#
            );
            assert_eq!(execute(&store, &claim).await.unwrap(), [outcome]);
        }
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn what_the_sql_functions_wrote_is_not_paid_again() {
    let store = upgraded_database("0.3.0").await;
    for (query, expected) in [
        (
            r#"outcome FROM ledger_grant(44, 'credited', '{"gold": 500, "gems": 5}', 'lock:44', 7)"#,
            "replayed",
        ),
        ("reversals FROM ledger_void_source_key('receipt', 'refund')", "0"),
        (
            "reward_event_id FROM reward_outbox WHERE due_ms IS NOT NULL AND (player_id = 44 OR claim_id = 1)",
            "pending",
        ),
        (
            "payment ->> 'state' FROM ledger_order_payments('order-4')",
            "approved",
        ),
    ] {
        let rows = execute(&store, &format!("SELECT {query}")).await.unwrap();
        assert_eq!(rows, [expected], "{query}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_database_with_a_wallet_opens_whole() {
    let store = upgraded_database("0.4.0").await;
    assert_rows_are_enforced(&store, WITH_WALLET);
    for (event, outcome) in [("credited", "replayed"), ("next", "applied")] {
        let grant = format!(
            r#"SELECT outcome FROM ledger_grant(44, '{event}', '{{"gold": 500, "gems": 5}}', 'lock:44', 7)"#
        );
        assert_eq!(execute(&store, &grant).await.unwrap(), [outcome]);
    }

    // The application's own spend is the only difference.
    let audit = run(&store, &["audit", "--wallet", "wallet"]);
    assert_eq!(
        Vec::from_iter(audit.stderr.lines().filter(|line| line.starts_with("wallet:"))),
        [r#"wallet: player 45 has 100 "gold" in the wallet; the ledger has 500"#]
    );
    execute(&store, "UPDATE wallet SET balance = 500 WHERE player = '45'")
        .await
        .unwrap();
    done(&run(&store, &["outbox", "retry", "--all"]), "credited");
    let gold = "SELECT balance FROM wallet WHERE player IN ('44', '45') AND item = 'gold' ORDER BY player";
    assert_eq!(execute(&store, gold).await.unwrap(), ["1000", "0"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_database_with_spends_and_a_guard_opens_whole() {
    for release in SINCE_SPENDS {
        assert_spends_and_guard_are_kept(release).await;
    }
}

async fn assert_spends_and_guard_are_kept(release: &str) {
    let store = upgraded_database(release).await;
    assert_rows_are_enforced(&store, &format!("{release}/postgres.jsonl"));
    for (event, outcome) in [("shop:1", "replayed"), ("shop:3", "applied")] {
        let spend = format!(
            r#"SELECT outcome FROM ledger_spend(46, '{event}', '{{"gold": 100}}', '{{"sword": 1}}', 'lock:46', 7)"#
        );
        assert_eq!(execute(&store, &spend).await.unwrap(), [outcome]);
    }
    let stray = execute(&store, "UPDATE wallet SET balance = 9").await;
    assert!(format!("{stray:?}").contains("only the ledger may write"));
    let gold = "SELECT balance FROM wallet WHERE player IN ('46', '47') AND item = 'gold' ORDER BY player";
    assert_eq!(execute(&store, gold).await.unwrap(), ["300", "70"]);
    let differing = execute(&store, "SELECT player FROM ledger_audit_wallet('wallet')").await;
    assert_eq!(differing.unwrap(), ["45"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_wallet_gives_up_only_the_rest_of_a_partial_refund() {
    let void = "SELECT balances ->> 'gold' FROM ledger_void_source_key('in-part', 'chargeback')";
    for release in sample(1, SINCE_PARTS) {
        let store = upgraded_database(release).await;
        assert_eq!(execute(&store, void).await.unwrap(), ["0"], "{release}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_database_keeps_its_balances() {
    assert_kept_balances_continue(&upgraded_dump(WITH_KEPT_BALANCES).await).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn kept_balances_are_rebuilt_from_an_export() {
    let (store, export) = (database().await, fixture(&format!("{WITH_KEPT_BALANCES}.jsonl")));
    done(
        &run(&store, &["import", "--schema", "ledger", "--from", &export]),
        "rows imported",
    );
    execute(&store, "SELECT ledger.ledger_keep_balances()")
        .await
        .unwrap();
    assert_kept_balances_continue(&store).await;
}

async fn kept_balances(store: &str) -> Vec<String> {
    let query =
        "SELECT concat_ws(' ', player, item, balance) FROM ledger.ledger_kept_balances ORDER BY player, item";
    execute(store, query).await.unwrap()
}

/// Checks the balances of `generate-kept-balances`, before and after further grants and spends.
async fn assert_kept_balances_continue(store: &str) {
    assert_eq!(
        kept_balances(store).await,
        [
            "46 gems 5",
            "46 gold 400",
            "46 shield 0",
            "46 sword 1",
            "47 gold -400",
            "47 sword 1",
            "5f0c4a7e-8a44-4c0e-9a53-0d8f5c9b2a11 gold 50",
        ]
    );
    for (call, outcome) in [
        (r#"grant(46, 'pack', '{"gold": 500, "gems": 5}'"#, "replayed"),
        (
            r#"spend(46, 'shop:1', '{"gold": 100}', '{"sword": 1}'"#,
            "replayed",
        ),
        (r#"grant(46, 'quest', '{"gold": 25}'"#, "applied"),
        (
            r#"spend(46, 'shop:3', '{"gold": 100}', '{"sword": 1}'"#,
            "applied",
        ),
        (r#"grant(47, 'quest', '{"gold": 150}'"#, "applied"),
        (
            r#"grant('5F0C4A7E-8A44-4C0E-9A53-0D8F5C9B2A11', 'quest:3', '{"gold": 7}'"#,
            "applied",
        ),
    ] {
        let query = format!("SELECT outcome FROM ledger.ledger_{call}, 'lock:new', 7)");
        assert_eq!(execute(store, &query).await.unwrap(), [outcome], "{call}");
    }
    // The grant paid off only part of the debt.
    let spend = r#"SELECT ledger.ledger_spend(47, 'shop:2', '{"gold": 1}', unfenced => true)"#;
    let refusal = format!("{:?}", execute(store, spend).await);
    assert!(refusal.contains("FN010"), "{refusal}");
    assert_eq!(
        kept_balances(store).await,
        [
            "46 gems 5",
            "46 gold 325",
            "46 shield 0",
            "46 sword 2",
            "47 gold -250",
            "47 sword 1",
            "5f0c4a7e-8a44-4c0e-9a53-0d8f5c9b2a11 gold 57",
        ]
    );
    done(&run(store, &["audit"]), "the wallet was checked");
}

#[tokio::test]
async fn exports_import_into_each_store() {
    let exports =
        RELEASES.map(|release| ["sled", "postgres"].map(|source| format!("{release}/{source}.jsonl")));
    import_each(exports.as_flattened(), |store, export| {
        assert_eq!(rows(&run(store, &["export"]).stdout), rows(&read(export)));
        assert_rows_are_enforced(store, export);
    })
    .await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_installed_kit_keeps_its_rows_and_its_fence_when_the_ledger_beside_it_is_upgraded() {
    let url = database().await;
    for dump in ["0.2.0/kits/postgres", "0.8.0/postgres"] {
        execute(&url, &read_dump(dump)).await.unwrap();
    }
    assert_eq!(run(&url, &["migrate"]).code, Some(0));
    let checked = execute(&url, &read("0.2.0/kits/postgres-check.sql")).await;
    assert_eq!(
        checked.unwrap(),
        Vec::from_iter(read("0.2.0/kits/postgres-check.out").lines())
    );
    // The check has taken over with token 8.
    let stale = execute(&url, "SELECT reward_grant_once('lock', 7, 42, 'late', 500)").await;
    assert!(format!("{stale:?}").contains("FN001"), "{stale:?}");
}
