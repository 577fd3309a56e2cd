//! Exports are complete or fail, and imports take what 0.1.0 wrote, however it was saved.

use std::fs;
use std::path::Path;

use reward_ledger::testing::server::execute;
use serde_json::Value;
use test_servers::sweep::sample;

use crate::program::{Exit, Serving, run};
use crate::{database, done};

/// Written by 0.1.0: four claims, two reversals and two payments. The grant of reversal 5 is a dead letter.
const OLD: &str = include_str!("../../data/0.1.0/export.jsonl");

pub(crate) fn sled(dir: &Path) -> String {
    format!("sled:{}/ledger", dir.display())
}

fn import(store: &str, export: impl AsRef<[u8]>) -> Exit {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("backup.jsonl");
    fs::write(&file, export).unwrap();
    run(store, &["import", "--from", file.to_str().unwrap()])
}

/// Fills a ledger with the export of 0.1.0, and settles its one violation.
pub(crate) fn fill(store: &str) {
    done(&import(store, OLD), "16 rows");
    done(
        &run(
            store,
            &["outbox", "discard", "3", "--reason", "the wallet was corrected"],
        ),
        "",
    );
}

/// The text as editors and shells save it.
pub(crate) fn saved_forms(text: &str) -> [Vec<u8>; 5] {
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    [
        text.trim_end().into(),
        format!("\n{}\n", text.replace('\n', " \n\t\n")).into(),
        windows.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        windows.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        windows.into(),
    ]
}

#[track_caller]
pub(crate) fn fails(exit: &Exit, code: i32, words: &str) {
    assert!(
        exit.code == Some(code) && exit.stderr.contains(words),
        "{words:?}: {exit:#?}"
    );
}

/// The rows of an export, with only the state of their deliveries.
fn rows(export: &str) -> Vec<String> {
    let lines = export
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap());
    let rows = lines.filter(|row| row["row"] != "begin" && row["row"] != "end");
    let mut rows = Vec::from_iter(rows.map(|mut row| {
        row["checksum"] = Value::Null;
        for name in ["delivery", "reversal_delivery"] {
            row[name] = row[name]["state"].clone();
        }
        if let Some(payment) = row["payment"].as_object_mut() {
            payment.retain(|_, value| !value.is_null());
        }
        row.to_string()
    }));
    rows.sort_unstable();
    rows
}

/// `other` is an empty ledger of the other kind.
fn an_export_of_the_last_release_is_imported_whole(store: &str, other: &str) {
    done(&import(store, OLD), "16 rows");
    let export = run(store, &["export"]).stdout;
    assert_eq!(rows(&export), rows(OLD));

    let audit = run(store, &["audit"]);
    fails(&audit, 4, "C7: reversal 5 was delivered, but its grant 3 is dead");
    assert!(audit.stdout.contains(": 1 violation"), "{audit:#?}");
    done(
        &run(
            store,
            &["outbox", "discard", "3", "--reason", "the wallet was corrected"],
        ),
        "",
    );
    done(&run(store, &["audit"]), "no violation");

    let changed = export.replacen("01f40000", "01f50000", 1);
    fails(&import(other, changed), 1, "backup.jsonl: line 6, checksum");
    fails(&run(other, &["audit"]), 4, "import: ");
    done(&import(other, &export), "16 rows");
    assert_eq!(rows(&run(other, &["export"]).stdout), rows(OLD));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn on_sled_an_export_of_the_last_release_is_imported_whole() {
    let dir = tempfile::tempdir().unwrap();
    an_export_of_the_last_release_is_imported_whole(&sled(dir.path()), &database().await);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn on_postgresql_an_export_of_the_last_release_is_imported_whole() {
    let dir = tempfile::tempdir().unwrap();
    an_export_of_the_last_release_is_imported_whole(&database().await, &sled(dir.path()));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_ledger_that_moved_from_sled_to_postgresql_answers_as_before() {
    let (dir, postgres) = (tempfile::tempdir().unwrap(), database().await);
    let (sled, run) = (sled(dir.path()), |store: &str, words: &str| {
        run(store, &Vec::from_iter(words.split_whitespace()))
    });
    let claim = |store: &str, token: u64, event: &str, key: &str| {
        let words = format!(
            "claim --json --resource lock --fence-token {token} --player ann --event {event} --attempt {event}-{token} \
             --item gold --amount 500 --also gems=5 --source-key {key} --source-once"
        );
        run(store, &words)
    };
    done(&run(&sled, "create --outbox"), "created");
    done(&claim(&sled, 7, "kept", "k1"), "applied");
    done(&claim(&sled, 7, "refunded", "k2"), "applied");
    for void in ["ann refunded", "ann early", "--source-key k3"] {
        done(
            &run(&sled, &format!("void {void} --before-grant --reason refund")),
            "",
        );
    }
    done(&import(&postgres, run(&sled, "export").stdout), "rows imported");

    for (token, event, key, outcome) in [
        (7, "kept", "k1", "replayed"),
        (7, "refunded", "k2", "replayed"),
        (6, "late", "k4", "stale-token"),
        (7, "early", "k5", "voided"),
        (7, "again", "k3", "voided"),
        (7, "twice", "k1", "conflict"),
    ] {
        let moved = claim(&postgres, token, event, key).stdout;
        assert!(moved.contains(outcome), "{event}: {moved}");
        assert_eq!(moved, claim(&sled, token, event, key).stdout);
    }
    done(&claim(&postgres, 8, "new", "k6"), "applied");
    done(&run(&postgres, "totals ann"), "1000 gold (1500 granted");
    done(&run(&postgres, "audit"), "no violation");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_import_stores_no_more_rows_than_its_source_has() {
    let (from, into) = (crate::postgres_ledger().await, crate::postgres_ledger().await);
    let grant = r#"SELECT ledger_keep_balances();
        SELECT ledger_grant(n, 'quest', '{"gold": 500}', 'lock', 7) FROM generate_series(1, 3) n;
        SELECT attempt_id FROM reward_claim WHERE player_id = 2"#;
    let attempt = execute(&from, grant).await.unwrap().pop().unwrap();
    let reuse = format!(
        "claim --resource lock --fence-token 8 --player 2 --event quest --attempt {attempt} --item gold --amount 500"
    );
    done(&run(&from, &Vec::from_iter(reuse.split(' '))), "replayed");
    let export = run(&from, &["export"]).stdout;

    done(&import(&into, &export), "8 rows");

    assert_eq!(rows(&run(&into, &["export"]).stdout), rows(&export));
    let stored = execute(
        &into,
        "SELECT attempt_id || ' ' || fence_token FROM claim_answer ORDER BY 1",
    )
    .await;
    assert_eq!(stored.unwrap(), [7, 8].map(|token| format!("{attempt} {token}")));
    assert_eq!(
        execute(&into, "SELECT count(*) FROM reward_outbox")
            .await
            .unwrap(),
        ["0"]
    );
    done(&run(&into, &["audit"]), "no violation");
}

fn a_damaged_import_fails_every_audit_until_it_is_finished(store: &str) {
    for (start, cause) in [("", "the input is empty"), (&OLD[..20], "cut off")] {
        fails(&import(store, start), 1, cause);
        fails(&run(store, &["audit"]), 1, "no ledger");
    }
    fails(&import(store, &OLD[..OLD.len() / 2]), 1, "cut off");
    fails(&run(store, &["audit"]), 4, "import: an import is unfinished");
    // On sled, the service refuses to start.
    if store.starts_with("postgres") {
        let serving = Serving::start(store);
        let (status, report) = serving.get("/v1/audit");
        assert!(
            status == 200 && report.contains(r#""check":"import""#),
            "{report}"
        );
        assert_eq!(serving.stop(), Some(0));
    }

    let changed = OLD.replacen("01f40000", "01f50000", 1);
    fails(&import(store, changed), 1, "backup.jsonl: line 6, receipt_hex");
    let lowered = OLD.replacen(r#""102","last"#, r#""101","last"#, 1);
    fails(&import(store, lowered), 1, "the fence of lock:player-42 is lower");
    fill(store);
    done(&run(store, &["audit"]), "no violation");
}

#[test]
fn on_sled_a_damaged_import_fails_every_audit_until_it_is_finished() {
    let dir = tempfile::tempdir().unwrap();
    a_damaged_import_fails_every_audit_until_it_is_finished(&sled(dir.path()));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn on_postgresql_a_damaged_import_fails_every_audit_until_it_is_finished() {
    a_damaged_import_fails_every_audit_until_it_is_finished(&database().await);
}

#[test]
fn an_export_is_imported_however_an_editor_saved_it() {
    let dir = tempfile::tempdir().unwrap();
    fill(&sled(dir.path()));
    let current = run(&sled(dir.path()), &["export"]).stdout;
    for saved in saved_forms(OLD).into_iter().chain(saved_forms(&current)) {
        done(&import("memory:", saved), "16 rows");
    }
    let repeated = current.replacen(r#""item":"#, r#""item":"gems","item":"#, 1);
    fails(&import("memory:", repeated), 1, "item: appears more than once");
    let spaced = current.replace('\n', "\n\n").replacen("try-9", "try-8", 1);
    fails(&import("memory:", spaced), 1, "backup.jsonl: line 11, checksum");
    fails(
        &import("memory:", b"\n\x1f\x8b"),
        1,
        "backup.jsonl: line 2, text: not UTF-8",
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn on_postgresql_an_export_is_complete_or_fails_whichever_table_lost_rows() {
    let of_claim =
        "DELETE FROM reward_claim WHERE claim_id = 1; DELETE FROM reward_outbox WHERE claim_id = 1";
    let of_reversal = "DELETE FROM reward_reversal; DELETE FROM reward_outbox WHERE claim_id <> about";
    let all_but_attempts = format!("{of_claim}; DELETE FROM reward_ledger WHERE id = 1");
    let losses = [
        (
            "DELETE FROM reward_outbox WHERE state = 'delivered'",
            Some("outbox row"),
        ),
        ("DELETE FROM reward_outbox WHERE claim_id = 4", Some("outbox row")),
        ("DELETE FROM reward_claim WHERE claim_id = 1", Some("claim")),
        ("DELETE FROM reward_reversal", Some("reversal")),
        (of_claim, Some("outbox row")),
        (of_reversal, Some("outbox row")),
        (&all_but_attempts, Some("claim")),
        (
            "DELETE FROM resource_fence WHERE resource = 'lock:player-42'",
            Some("fence"),
        ),
        (
            "DELETE FROM resource_fence WHERE resource = 'lock:order-1'",
            Some("fence"),
        ),
        ("DELETE FROM claim_answer", Some("attempt")),
        ("DELETE FROM claim_attempt", Some("attempt")),
        // An import rebuilds these from the claims.
        ("DELETE FROM reward_ledger", None),
    ];
    for (loss, missing) in sample(3, losses) {
        let (store, dir) = (crate::postgres_ledger().await, tempfile::tempdir().unwrap());
        fill(&store);
        execute(&store, loss).await.unwrap();
        let file = dir.path().join("export");
        let export = run(&store, &["export", "--to", file.to_str().unwrap()]);
        assert_eq!(run(&store, &["audit"]).code, Some(4), "{loss}");
        let Some(missing) = missing else {
            done(&import(&sled(dir.path()), fs::read(file).unwrap()), "16 rows");
            done(&run(&sled(dir.path()), &["audit"]), "no violation");
            continue;
        };
        let cause = format!("its {missing} is missing");
        fails(&export, 1, &cause);
        assert!(!file.exists(), "{loss}");
        if loss == of_claim {
            let (status, problem) = Serving::start(&store).get("/v1/export");
            assert!(status == 503 && problem.contains(&cause), "{problem}");
        }
    }
}
