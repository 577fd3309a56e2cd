//! The program `reward-ledger` as people and scripts run it: a process, on sled and on a PostgreSQL server of the tests'
//! own.
#![expect(
    clippy::unwrap_used,
    clippy::string_slice,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

mod arguments;
mod audit;
mod claim;
mod create;
mod export;
mod frameworks;
mod migrate;
mod moving;
mod operator_log;
mod outbox;
mod outside;
mod own_network;
mod payments;
mod payout;
mod postgres;
mod program;
mod releases;
mod remote;
mod report;
mod reverse;
mod rules;
mod serve;
mod settings;
mod sled;
mod spend;
mod sql_files;
mod stores;
mod support;
mod void;

use std::io::{Read as _, Write as _};
use std::path::Path;
use std::process::Stdio;

use reward_ledger::SledStore;
use reward_ledger::testing::server::PostgresServer;

use program::{Exit, Serving, program, run};

const EVENT: &str = "season-2026-week-34:player-42:rank-3";
const LOCK: &str = "lock:reward:player-42";

/// A claim over HTTP under `token`.
fn body(token: u64) -> String {
    format!(
        r#"{{"resource": "{LOCK}", "fence_token": "{token}", "player_id": "42", "amount": "500", "item": "gold",
            "reward_event_id": "{EVENT}", "attempt_id": "message-{token}"}}"#
    )
}

/// The same claim on the command line, for any event.
fn claim(store: &str, token: &str, event: &str, amount: &str) -> Exit {
    let attempt = format!("{event}/{token}");
    let words = [
        "claim",
        "--resource",
        LOCK,
        "--fence-token",
        token,
        "--player",
        "42",
        "--event",
        event,
        "--item",
        "gold",
        "--amount",
        amount,
        "--attempt",
        &attempt,
    ];
    run(store, &words)
}

/// A new database, as `--store` takes it.
async fn database() -> String {
    let server = PostgresServer::shared().await;
    server.uri("postgres", database_name(&server.database().await))
}

/// Like [`database`], with an empty ledger in `public`, where a test's own SQL finds it.
async fn postgres_ledger() -> String {
    let server = PostgresServer::shared().await;
    server.uri(
        "postgres",
        database_name(&server.database_with_public_ledger().await),
    )
}

/// Like [`database`], with an empty ledger in the schema `ledger`.
async fn ledger_in_own_schema() -> String {
    let server = PostgresServer::shared().await;
    server.uri("postgres", database_name(&server.database_with_ledger().await))
}

/// The name of the database in a connection string or a URI.
fn database_name(address: &str) -> &str {
    address.rsplit(['=', '/']).next().unwrap()
}

/// Creates the store's ledger, with the outbox. On PostgreSQL it is in `public`, where a test's own SQL finds it.
fn created(store: String) -> String {
    match store.strip_prefix("sled:") {
        Some(dir) => SledStore::create_with_outbox(dir).unwrap(),
        None => done(
            &run(&store, &["migrate", "--outbox", "--schema", "public"]),
            "up to date",
        ),
    }
    store
}

/// Creates a ledger in `dir`, and returns it as `--store` takes it.
fn sled_ledger(dir: &Path) -> String {
    created(format!("sled:{}", dir.display()))
}

/// The rows of an export, but for its moment, and for deliveries: what was open may have been done since.
fn rows(export: &str) -> Vec<String> {
    let lines = export.lines().map(|line| serde_json::from_str(line).unwrap());
    let mut rows: Vec<_> = lines
        .filter(|row: &serde_json::Value| row["row"] != "begin")
        .map(|mut row| {
            row["delivery"].take();
            row.to_string()
        })
        .collect();
    rows.sort_unstable();
    rows
}

fn done(exit: &Exit, words: &str) {
    assert!(
        exit.code == Some(0) && exit.stdout.contains(words),
        "{words:?}: {exit:#?}"
    );
}

fn refused(exit: &Exit, words: &str) {
    assert!(
        exit.code == Some(3) && exit.stdout.contains(words),
        "{words:?}: {exit:#?}"
    );
}

/// The service replays a repeated claim, and stops on request despite an idle connection. The grant persists.
fn serves_and_stops(store: &str) {
    let serving = Serving::start(store);
    let mut idle = serving.connect();
    idle.write_all(b"GET /healthz HTTP/1.1\r\nhost: ledger\r\n\r\n")
        .unwrap();
    idle.read_exact(&mut [0; 12]).unwrap();
    let (status, first) = serving.post("/v1/claims", &body(102));
    assert_eq!(status, 201, "{first}");
    assert_eq!(serving.post("/v1/claims", &body(102)), (200, first));
    let (status, told) = serving.post("/v1/claims", &body(101));
    assert_eq!(status, 409, "{told}");
    assert_eq!(serving.stop(), Some(0));
    done(&run(store, &["get", "42", EVENT]), EVENT);
    done(&run(store, &["fence", "get", LOCK]), "102");
}

/// Each command that needs no service, and its exit code.
fn every_command_does_its_work(store: &str) {
    done(&claim(store, "102", EVENT, "500"), "applied: ");
    done(&claim(store, "102", EVENT, "500"), "replayed: ");
    refused(&claim(store, "101", EVENT, "500"), "102");
    refused(&claim(store, "102", EVENT, "501"), "conflict: ");
    done(&run(store, &["get", "42", EVENT]), "pending");
    refused(&run(store, &["get", "43", EVENT]), "no such claim");
    done(&run(store, &["fence", "get", LOCK, "--json"]), r#""102""#);
    refused(&run(store, &["fence", "get", "lock:other"]), "no token");
    done(&run(store, &["outbox", "list", "--all"]), "grant/42/");
    let none = run(store, &["outbox", "list"]);
    assert_eq!((none.code, none.stdout.as_str()), (Some(0), ""), "{none:#?}");
    done(&run(store, &["audit"]), "1 claim of 1 player");
    let export = run(store, &["export"]);
    done(&export, EVENT);
    done(
        &run(
            store,
            &["fence", "reset", LOCK, "--reason", "the counter was lost"],
        ),
        "the counter was lost",
    );
    let unheard = run(store, &["claim", "--player", "42"]);
    assert_eq!(unheard.code, Some(2), "{unheard:#?}");
}

#[test]
fn on_sled_it_serves_replays_and_stops_on_request() {
    let dir = tempfile::tempdir().unwrap();
    serves_and_stops(&sled_ledger(dir.path()));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn on_postgresql_it_serves_replays_and_stops_on_request() {
    serves_and_stops(&postgres_ledger().await);
}

#[test]
fn on_sled_every_command_does_its_work() {
    let dir = tempfile::tempdir().unwrap();
    every_command_does_its_work(&sled_ledger(dir.path()));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn on_postgresql_every_command_does_its_work() {
    every_command_does_its_work(&postgres_ledger().await);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn on_postgresql_a_ledger_that_is_served_is_used_by_other_processes_too() {
    let store = postgres_ledger().await;
    let serving = Serving::start(&store);
    done(&claim(&store, "102", EVENT, "500"), "applied: ");
    let (status, told) = serving.post("/v1/claims", &body(101));
    assert_eq!(status, 409, "{told}");
    let (status, told) = serving.post("/v1/claims", &body(103));
    assert_eq!(status, 200, "{told}");
    done(&run(&store, &["audit"]), "no violation");
    assert_eq!(serving.stop(), Some(0));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_ledger_moves_from_sled_to_postgresql_through_a_pipe() {
    let dir = tempfile::tempdir().unwrap();
    let (from, to) = (sled_ledger(dir.path()), database().await);
    let serving = Serving::start(&from);
    let url = format!("http://{}", serving.address);
    for rank in 1..=20 {
        let event = format!("season-2026-week-34:player-42:rank-{rank}");
        done(&claim(&url, "102", &event, "500"), "applied: ");
    }
    assert_eq!(serving.stop(), Some(0));
    let mut export = program(&from, &["export"])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let lines = export.stdout.take().unwrap();
    let import = program(&to, &["import"]).stdin(lines).output().unwrap();
    assert!(
        export.wait().unwrap().success() && import.status.success(),
        "{import:?}"
    );

    let (before, after) = (run(&from, &["export"]), run(&to, &["export"]));
    assert_eq!(before.code, Some(0), "{before:#?}");
    assert!(before.stdout.lines().count() > 20, "{before:#?}");
    // The order of a table's rows is the store's own.
    assert_eq!(rows(&before.stdout), rows(&after.stdout));
    done(&run(&to, &["audit"]), "no violation");
    // It goes on where the other was.
    done(&claim(&to, "102", EVENT, "500"), "replayed: ");
    refused(
        &claim(&to, "101", "season-2026-week-34:player-42:quest-9", "1"),
        "102",
    );
}

/// More rows than one transaction of an import holds: answers rest on claims that came in an earlier one.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_ledger_of_many_pages_is_imported_into_postgresql() {
    let dir = tempfile::tempdir().unwrap();
    let (from, to) = (sled_ledger(&dir.path().join("ledger")), database().await);
    let serving = Serving::start(&from);
    for batch in 0..3 {
        let claim = |at| {
            body(102)
                .replace("rank-3", &format!("rank-{batch}-{at}"))
                .replace("message-", &format!("try-{batch}-{at}-"))
        };
        let claims = Vec::from_iter((0..200).map(claim)).join(",");
        let (status, told) = serving.post(
            "/v1/claims/batch",
            &format!(r#"{{"mode": "all", "claims": [{claims}]}}"#),
        );
        assert_eq!(status, 200, "{told}");
    }
    assert_eq!(serving.stop(), Some(0));
    let file = dir.path().join("export").display().to_string();
    done(&run(&from, &["export", "--to", &file]), "");
    done(&run(&to, &["import", "--from", &file]), "1201 rows");
    done(&run(&to, &["audit"]), "600 claims");
    assert_eq!(
        rows(&run(&from, &["export"]).stdout),
        rows(&run(&to, &["export"]).stdout)
    );
}

/// A nightly audit or backup of a mistyped store must not pass.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_ledger_that_is_not_there_is_not_made_by_looking_at_it() {
    let dir = tempfile::tempdir().unwrap();
    for store in [
        format!("sled:{}/mistyped", dir.path().display()),
        database().await,
    ] {
        for words in [
            &["audit"][..],
            &["export"],
            &["outbox", "list"],
            &["get", "42", EVENT],
        ] {
            let exit = run(&store, words);
            assert!(
                exit.code == Some(1) && exit.stderr.contains("no ledger"),
                "{exit:#?}"
            );
        }
    }
    assert!(!dir.path().join("mistyped").exists());
}

/// Also those that a report has no room for.
#[test]
fn an_audit_names_every_violation_in_json_too() {
    let dir = tempfile::tempdir().unwrap();
    let books = dir.path().join("books");
    let strange = |number: u32| format!("{{\"idempotency_key\": \"grant/{number}/week-1\"}}\n");
    let lines: String = (0..1_500).map(strange).collect();
    std::fs::write(&books, lines).unwrap();
    let words = ["audit", "--json", "--outside", books.to_str().unwrap()];
    let exit = run("memory:", &words);
    let report: serde_json::Value = serde_json::from_str(&exit.stdout).unwrap();
    let named = report["violations"].as_array().unwrap();
    assert_eq!((exit.code, named.len()), (Some(4), 1_500));
    assert_eq!(report["violations_found"], "1500");
    done(&run("memory:", &["audit", "--json"]), r#""violations":[]"#);
}

#[test]
fn a_database_that_is_not_there_is_an_error_that_shows_no_password() {
    // Port 1 of loopback: nobody listens there.
    let store = "postgres://ledger:hunter2@127.0.0.1:1/rewards?connect_timeout=2";
    let exit = run(store, &["audit"]);
    assert_eq!(exit.code, Some(1), "{exit:#?}");
    assert!(exit.stderr.contains("could not connect"), "{exit:#?}");
    assert!(!exit.stderr.contains("hunter2"), "{exit:#?}");
}
