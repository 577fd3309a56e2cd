//! A game or a service that requires an existing ledger starts only on a whole one.

use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::process::Stdio;

use reward_ledger::{Ledger, OpenError, Rewards, SledConfig, SledStore};

use crate::archive::fails;
use crate::program::{Serving, program, run};
use crate::{database, done};

const EXPORT: &str = include_str!("../data/0.6.0/balances.jsonl");
const SERVE: [&str; 4] = ["serve", "--existing", "--listen", "127.0.0.1:0"];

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
    fails(&run(&store(dir), &SERVE), 1, cause);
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
    let config = SledConfig::builder(dir.path()).existing().build().unwrap();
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

fn assert_migrate_creates(store: &str) {
    fails(&run(store, &SERVE), 1, "no ledger");
    for _ in 0..2 {
        done(&run(store, &["migrate"]), "up to date");
        assert_eq!(Serving::start_with(store, &["--existing"]).stop(), Some(0));
    }
}

#[test]
fn on_sled_migrate_creates_what_the_service_requires() {
    assert_migrate_creates(&store(tempfile::tempdir().unwrap().path()));
    fails(&run("memory:", &SERVE), 2, "--existing requires");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn on_postgres_migrate_creates_what_the_service_requires() {
    assert_migrate_creates(&database().await);
}

/// An import creates the directories, then the files, and only then records that it has begun.
#[tokio::test]
async fn files_without_a_commit_are_not_a_ledger() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.path().join("sled")).unwrap();
    assert_refused(dir.path(), "there is no ledger");
    Ledger::open(SledStore::open(dir.path()).unwrap())
        .close()
        .await
        .unwrap();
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
