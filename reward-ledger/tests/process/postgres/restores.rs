//! Restored databases, whose pending rows a target may have applied and forgotten.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use reward_ledger::testing::SystemClock;
use reward_ledger::testing::server::PostgresServer;
use reward_ledger::{Claim, Clock, Ledger, PostgresStore, RewardEventId, UnixMillis};

use super::{Service, claim, empty_database, own_server, run, sql, wait_for_value};
use crate::done;
use crate::outside::{Mood, Outside};
use crate::sql_files::read_dump;

const RUNBOOK: &str = include_str!("../../../../docs/operate/backups.md");
const OPEN: &str = "SELECT count(*) FROM reward_outbox WHERE due_ms IS NOT NULL";
const HELD: &str = "SELECT count(*) FROM reward_outbox WHERE state = 'dead' AND in_doubt";

/// Longer ago than the target retains its keys.
#[derive(Debug)]
struct TwoDaysAgo;

impl Clock for TwoDaysAgo {
    fn now(&self) -> UnixMillis {
        SystemClock.now().before(Duration::from_secs(2 * 86_400))
    }
}

/// Creates a ledger with old pending rows of players 1 to 5, and returns the name of its database.
async fn backlog(server: &PostgresServer) -> String {
    let name = server.restricted_database().await;
    let store = PostgresStore::open(server.url(&name)).await.unwrap();
    let ledger = Ledger::builder(store).clock(TwoDaysAgo).open();
    let fence = lease_core::Fence::new(
        lease_core::LeaseName::new("lock").unwrap(),
        lease_core::FenceToken::new(7).unwrap(),
    );
    for player in 1..=5 {
        let event = RewardEventId::parse(format!("s34:player-{player}:rank-3")).unwrap();
        let claim = Claim::builder(fence.clone(), player, event, 500).build().unwrap();
        assert!(ledger.claim(claim).await.unwrap().is_accepted());
    }
    ledger.close().await.unwrap();
    name
}

/// Runs a script with the server's own programs, on a database, and returns its output.
pub(crate) async fn shell(server: &PostgresServer, database: &str, dir: &Path, script: &str) -> String {
    let programs = sql(
        &server.url("postgres"),
        "SELECT setting FROM pg_config WHERE name = 'BINDIR'",
    )
    .await;
    let ledger = Path::new(env!("CARGO_BIN_EXE_reward-ledger")).parent().unwrap();
    let output = Command::new("/bin/sh")
        .args(["-euc", script])
        .current_dir(dir)
        .env_clear()
        .env(
            "PATH",
            format!("{}:{}:/usr/bin:/bin", ledger.display(), programs[0]),
        )
        .env("REWARD_LEDGER_STORE", server.uri("postgres", database))
        .output()
        .unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// The first block of the runbook that has this text.
pub(super) fn step(text: &str) -> &'static str {
    let mut blocks = RUNBOOK
        .split("```sh\n")
        .skip(1)
        .map(|rest| rest.split_once("```").unwrap().0);
    blocks.find(|block| block.contains(text)).unwrap()
}

fn publisher(store: &str, target: &Outside) -> Service {
    Service::start(
        store,
        &format!(
            "--target http://{}/items --target-remembers 86400 --target-no-status",
            target.address
        ),
    )
}

/// Empties the outbox into a target that knows no key, and returns the number of rows that it applied.
async fn publish(store: &str) -> usize {
    let target = Outside::start(Mood::Well);
    let _service = Service::start(
        store,
        &format!(
            "--target http://{}/items --target-remembers 86400",
            target.address
        ),
    );
    wait_for_value(store, OPEN, "0").await;
    target.done(0).len()
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_runbook_restores_a_ledger_without_paying_again() {
    let server = PostgresServer::shared().await;
    let (name, copy, dir) = (
        backlog(server).await,
        empty_database(server).await,
        tempfile::tempdir().unwrap(),
    );
    shell(server, &name, dir.path(), step("pg_dump")).await;
    let failing = format!("if {}then exit 1; fi", step("pg_dump"));
    shell(server, "missing", dir.path(), &failing).await;
    shell(server, &copy, dir.path(), step("pg_restore")).await;
    let marked = shell(server, &copy, dir.path(), step("mark-restored")).await;
    assert!(marked.contains("5 undelivered rows"), "{marked}");
    let store = server.uri(&name, &copy);
    assert_eq!(publish(&store).await, 0);
    std::fs::write(
        dir.path().join("effects.jsonl"),
        r#"{"idempotency_key": "grant/1/s34:player-1:rank-3"}"#,
    )
    .unwrap();
    shell(server, &copy, dir.path(), step("--outside")).await;
    shell(server, &copy, dir.path(), step("outbox discard")).await;
    assert_eq!(publish(&store).await, 1);
    assert_eq!(sql(&store, HELD).await, ["3"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_restored_dump_is_detected_and_later_claims_are_not_doubted() {
    let server = PostgresServer::shared().await;
    let (name, copy, dir) = (
        backlog(server).await,
        empty_database(server).await,
        tempfile::tempdir().unwrap(),
    );
    shell(server, &name, dir.path(), step("pg_dump")).await;
    sql(
        &server.url(&name),
        "VACUUM (FULL, FREEZE) reward_outbox, reward_origin",
    )
    .await;
    assert_eq!(publish(&server.uri(&name, &name)).await, 5);

    shell(server, &copy, dir.path(), step("pg_restore")).await;
    let store = server.uri(&name, &copy);
    for reader in ["audit", "export"] {
        assert!(run(&store, reader).stderr.contains("undelivered rows up to 5"));
    }
    done(&run(&store, &claim(6)), "applied");
    let service = publisher(&store, &Outside::start(Mood::Refuses));
    wait_for_value(&store, OPEN, "0").await;
    service.wait_for_log("the database was restored").await;
    assert_eq!(sql(&store, HELD).await, ["5"]);
    done(&run(&store, "outbox list --outcome not-done"), "grant/6/");
    assert_eq!(run(&store, "audit").stderr, "");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_restore_under_a_running_service_is_detected() {
    let server = PostgresServer::shared().await;
    let (name, dir, target) = (
        backlog(server).await,
        tempfile::tempdir().unwrap(),
        Outside::start(Mood::Well),
    );
    shell(server, &name, dir.path(), step("pg_dump")).await;
    let store = server.uri(&name, &name);
    let service = publisher(&store, &target);
    service.grants_all(10..30);
    wait_for_value(&store, OPEN, "0").await;

    shell(
        server,
        &name,
        dir.path(),
        r#"pg_restore --clean --dbname "$REWARD_LEDGER_STORE" ledger.dump"#,
    )
    .await;
    wait_for_value(&store, OPEN, "0").await;
    assert_eq!(sql(&store, HELD).await, ["5"]);
    service.grants_all(30..50);
    let applied = target.done(45);
    assert!(
        applied.len() == 45 && applied.values().all(|(times, _)| *times == 1),
        "{applied:?}"
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_dump_of_the_third_release_is_detected() {
    let server = PostgresServer::shared().await;
    let store = server.uri("postgres", &empty_database(server).await);
    sql(&store, &read_dump("0.2.0/postgres")).await;
    done(&run(&store, "migrate"), "up to date");
    let _service = publisher(&store, &Outside::start(Mood::Refuses));
    wait_for_value(&store, OPEN, "0").await;
    assert_ne!(sql(&store, HELD).await, ["0"]);
    assert_eq!(run(&store, "outbox list --outcome not-done").stdout, "");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_new_timeline_holds_old_rows_unless_a_publisher_was_just_working() {
    let primary = own_server().await;
    let (recovered, failed_over) = (backlog(&primary).await, backlog(&primary).await);
    let store = primary.uri("postgres", &failed_over);
    sql(
        &store,
        "UPDATE reward_outbox SET due_ms = 2 * due_ms WHERE claim_id > 1",
    )
    .await;
    let service = publisher(&store, &Outside::start(Mood::Well));
    wait_for_value(&store, OPEN, "4").await;
    drop(service);
    sql(&store, "UPDATE reward_outbox SET due_ms = due_ms / 2").await;

    let standby = primary.standby().await.unwrap();
    assert!(
        !run(&standby.uri(&recovered, &recovered), "audit")
            .stderr
            .contains("restored")
    );
    sql(&standby.url("postgres"), "SELECT pg_promote()").await;
    assert_eq!(publish(&standby.uri(&recovered, &recovered)).await, 0);
    assert_eq!(publish(&standby.uri(&failed_over, &failed_over)).await, 4);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_command_marks_a_backlog_of_several_steps_without_any_sign_of_a_restore() {
    let server = PostgresServer::shared().await;
    let store = server.uri("postgres", &backlog(server).await);
    let claims =
        r#"SELECT ledger_grant(n, 'launch', '{"gold": 1}', 'lock', 7) FROM generate_series(1, 2000) n"#;
    sql(&store, claims).await;
    done(&run(&store, "outbox mark-restored"), "2005 undelivered rows");
    assert_eq!(sql(&store, &format!("{OPEN} AND in_doubt")).await, ["2005"]);
    assert_eq!(run("memory:", "outbox mark-restored").code, Some(2));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_role_that_cannot_detect_a_recovery_is_sent_to_the_runbook() {
    let server = PostgresServer::shared().await;
    let name = server.restricted_database().await;
    let (admin, store) = (server.uri("postgres", &name), server.uri(&name, &name));
    sql(
        &admin,
        "REVOKE EXECUTE ON FUNCTION pg_current_wal_lsn FROM PUBLIC",
    )
    .await;
    let warning = "restore detection is off";
    done(&run(&store, "migrate --check --json"), warning);
    assert!(
        run(&store, "migrate --check")
            .stderr
            .contains("docs/operate/backups.md")
    );
    Service::start(&store, "").wait_for_log(warning).await;
    done(&run(&admin, "migrate --check --json"), r#""warnings":[]"#);
}
