//! Opening a ledger never creates one, and accepts only a whole one.

use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::process::Stdio;

use reward_ledger::{
    Ledger, OpenError, OpenPostgresError, PostgresConfig, PostgresStore, Rewards, SledConfig, SledStore,
};

use crate::export::import::fails;
use crate::payout::sheets::pay;
use crate::program::{Serving, program, run};
use crate::{EVENT, claim, database, done};

const EXPORT: &str = include_str!("../../data/0.6.0/balances.jsonl");
const SERVE: [&str; 3] = ["serve", "--listen", "127.0.0.1:0"];

fn store(dir: &Path) -> String {
    format!("sled:{}", dir.display())
}

/// Twice, because a refusal must not leave anything that the next start accepts.
#[track_caller]
fn assert_refused(dir: &Path, cause: &str) {
    let error = SledStore::open_existing(dir).unwrap_err();
    assert!(
        error.to_string().contains(cause) && !error.is_retryable(),
        "{error}"
    );
    assert_writers_fail(&store(dir), cause);
}

#[track_caller]
fn assert_writers_fail(store: &str, cause: &str) {
    fails(&claim(store, "7", EVENT, "500"), 1, cause);
    fails(&pay(store, "", "1,s34,gold,5"), 1, cause);
    fails(
        &run(store, &["settings", "--player-id-type", "integer"]),
        1,
        cause,
    );
    fails(&run(store, &SERVE), 1, cause);
}

/// Starts the service twice, and checks that a reward is paid once.
fn assert_usable(store: &str) {
    for (options, outcome) in [(&[][..], "applied"), (&["--existing"], "replayed")] {
        assert_eq!(Serving::start_with(store, options).stop(), Some(0));
        done(&claim(store, "7", EVENT, "500"), outcome);
    }
}

async fn gold(dir: &Path, player: u64) -> i64 {
    let ledger = Ledger::open(SledStore::open_existing(dir).unwrap());
    let gold = Rewards::unfenced(ledger.clone()).balance(player, "gold").await;
    ledger.close().await.unwrap();
    gold.unwrap()
}

#[test]
fn a_missing_or_empty_directory_is_refused_and_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    assert_refused(dir.path(), "there is no ledger");
    assert_refused(&dir.path().join("missing"), "there is no ledger");
    let config = SledConfig::builder(dir.path()).build().unwrap();
    assert!(matches!(
        SledStore::open_with(config),
        Err(OpenError::NoLedger { .. })
    ));
    assert_eq!(fs::read_dir(&dir).unwrap().count(), 0);
}

#[tokio::test]
async fn a_ledger_is_created_once() {
    let dir = tempfile::tempdir().unwrap();
    SledStore::create(dir.path()).unwrap();
    let ledger = Ledger::open(SledStore::open_existing(dir.path()).unwrap());
    ledger.keep_balances().await.unwrap();
    let rewards = Rewards::unfenced(ledger.clone());
    rewards.grant(42, "quest", [("gold", 500)]).await.unwrap();
    ledger.close().await.unwrap();

    let again = SledStore::create(dir.path());
    assert!(matches!(again, Err(OpenError::AlreadyExists { .. })), "{again:?}");
    assert_eq!(gold(dir.path(), 42).await, 500);
}

#[test]
fn on_sled_only_create_makes_a_ledger() {
    let dir = tempfile::tempdir().unwrap();
    let store = store(dir.path());
    assert_writers_fail(&store, "volume is mounted");
    fails(
        &pay(&store, "--dry-run", "1,s34,gold,5"),
        1,
        "reward-ledger create",
    );
    fails(&run(&store, &["migrate"]), 2, "reward-ledger create");
    assert_eq!(fs::read_dir(&dir).unwrap().count(), 0);

    done(&run(&store, &["create", "--outbox"]), "created");
    fails(&run(&store, &["create"]), 1, "already a ledger");
    assert_usable(&store);
    fails(
        &run("memory:", &[&SERVE[..], &["--existing"]].concat()),
        2,
        "--existing requires",
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn on_postgres_only_migrate_makes_a_ledger() {
    let store = database().await;
    assert_writers_fail(&store, "reward-ledger migrate");
    fails(&pay(&store, "--dry-run", "1,s34,gold,5"), 1, "no ledger");
    fails(&run(&store, &["create"]), 2, "reward-ledger migrate");
    for _ in 0..2 {
        done(&run(&store, &["migrate", "--outbox"]), "up to date");
    }
    assert_usable(&store);
    let mistyped = [&SERVE[..], &["--schema", "legder"]].concat();
    fails(&run(&store, &mistyped), 1, "pass --schema ledger");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_library_opens_only_a_ledger_that_was_installed() {
    let url = database().await;
    let opened = Ledger::on_postgres(&url).await;
    assert!(matches!(opened, Err(OpenPostgresError::NoLedger)), "{opened:?}");
    let opened = PostgresStore::open(&url).await;
    assert!(matches!(opened, Err(OpenPostgresError::NoLedger)), "{opened:?}");

    let config = PostgresConfig::builder(&url).build().unwrap();
    PostgresStore::install_schema(config).await.unwrap();
    let ledger = Ledger::on_postgres(&url).await.unwrap();
    ledger.keep_balances().await.unwrap();
    let rewards = Rewards::unfenced(ledger);
    rewards.grant(42, "quest", [("gold", 500)]).await.unwrap();
    let other = Rewards::unfenced(Ledger::open(PostgresStore::open(&url).await.unwrap()));
    assert_eq!(other.balance(42, "gold").await.unwrap(), 500);
}

/// An import creates the directories, then the files, and only then records that it has begun.
#[test]
fn files_without_a_commit_are_not_a_ledger() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.path().join("sled")).unwrap();
    assert_refused(dir.path(), "there is no ledger");
    fs::write(dir.path().join("sled/db"), "").unwrap();
    assert_refused(dir.path(), "there is no ledger");
    SledStore::create(dir.path()).unwrap();
    SledStore::open_existing(dir.path()).unwrap();
}

#[tokio::test]
async fn a_failed_import_is_refused_until_it_is_repeated() {
    let header = EXPORT.split_inclusive('\n').next().unwrap();
    for (damaged, cause) in [
        ("", "there is no ledger"),
        (&EXPORT[1..], "there is no ledger"),
        (header, "was not finished"),
        (&EXPORT[..EXPORT.len() - 9], "was not finished"),
        (&EXPORT.replacen("lock:46", "lock:64", 1), "was not finished"),
    ] {
        let scratch = tempfile::tempdir().unwrap();
        let (dir, file) = (scratch.path().join("ledger"), scratch.path().join("backup"));
        let import = |export| {
            fs::write(&file, export).unwrap();
            run(&store(&dir), &["import", "--from", file.to_str().unwrap()])
        };
        fails(&import(damaged), 1, "cannot import");
        assert_refused(&dir, cause);
        done(&import(EXPORT), "rows imported");
        assert_eq!(gold(&dir, 46).await, 400);
    }
}

/// The kills follow the files that opening creates, so that they fall before and after the import's first commit.
#[test]
fn a_killed_import_is_refused() {
    for file in ["sled", "lock", "sled/db", "witness", "journal-0", "journal-1"] {
        let dir = tempfile::tempdir().unwrap();
        let mut command = program(&store(dir.path()), &["import"]);
        let mut import = command.stdin(Stdio::piped()).spawn().unwrap();
        let part = &EXPORT.as_bytes()[..EXPORT.len() / 2];
        import.stdin.as_ref().unwrap().write_all(part).unwrap();
        while !dir.path().join(file).exists() {
            assert!(import.try_wait().unwrap().is_none(), "{file}");
            std::thread::yield_now();
        }
        import.kill().unwrap();
        import.wait().unwrap();
        for _ in 0..2 {
            assert!(SledStore::open_existing(dir.path()).is_err(), "{file}");
        }
    }
}
