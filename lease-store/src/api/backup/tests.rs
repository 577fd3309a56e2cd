//! Backups of a running store, damaged backups, and the tokens of a restored store.

use std::time::Duration;

use lease_core::Database;

use super::restore::RestoreError;
use super::*;
use crate::tests::recorded::recorded;
use crate::tests::{ask, granted, ignore_stalls, in_memory};
use crate::{LeaseStore, StoreConfig, TokenFloor};

async fn grant(store: &LeaseStore, asked: lease_core::wire::AcquireCommand) -> u64 {
    granted(&store.acquire(Database::ZERO, asked).await.unwrap()).get()
}

async fn backup_of(store: &LeaseStore, path: &Path) {
    let backup = store.backup().await.unwrap();
    let file = File::create(path).unwrap();
    backup.write(file).unwrap();
}

#[test]
fn an_empty_backup_has_the_recorded_bytes() {
    let backup = Backup {
        head: Head {
            taken_at_ms: 1_800_000_000_000,
            node: 2,
        },
        view: LeaseMachine::new().view(),
    };
    let mut bytes = Vec::new();
    backup.write(&mut bytes).unwrap();
    let bytes = recorded("stored/backup", &bytes);
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("backup");
    std::fs::write(&path, bytes).unwrap();
    assert_eq!(verify(&path).unwrap().node, 2);
}

#[tokio::test]
async fn a_backup_that_was_cut_or_changed_is_refused() {
    ignore_stalls();
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("backup");
    let store = in_memory().await;
    grant(&store, ask("L", "a", 9_000)).await;
    backup_of(&store, &path).await;
    assert_eq!(verify(&path).unwrap().leases, 1);
    let whole = std::fs::read(&path).unwrap();
    for end in [0, 7, 8, 40, whole.len() - 1] {
        std::fs::write(&path, &whole[..end]).unwrap();
        assert!(
            matches!(verify(&path), Err(BackupError::Damaged { .. })),
            "cut at {end}"
        );
    }
    let mut changed = whole.clone();
    changed[whole.len() / 2] ^= 1;
    std::fs::write(&path, &changed).unwrap();
    assert!(matches!(verify(&path), Err(BackupError::Damaged { .. })));
    store.shutdown().await.unwrap();
}

#[tokio::test]
async fn c32_a_restored_store_is_empty_holds_grants_off_and_issues_above_the_backup() {
    ignore_stalls();
    let directory = tempfile::tempdir().unwrap();
    let (path, target) = (directory.path().join("backup"), directory.path().join("new"));
    let before = in_memory().await;
    for number in 0..20 {
        grant(&before, ask(&format!("L{number}"), "a", 400)).await;
    }
    backup_of(&before, &path).await;
    before.shutdown().await.unwrap();

    let config = RestoreConfig {
        directory: target.clone(),
        node: 7,
        hold_off: Duration::from_millis(400),
        floor: TokenFloor::At(0),
    };
    let restored = restore(&path, config.clone()).await.unwrap();
    assert_eq!(restored.floor, 20);
    assert!(matches!(
        restore(&path, config.clone()).await,
        Err(RestoreError::NotEmpty { .. })
    ));

    // On a busy host, the short hold-off can end before the first request. This one outlasts the test.
    let held_off = directory.path().join("held-off");
    let config = RestoreConfig {
        directory: held_off.clone(),
        hold_off: Duration::from_secs(600),
        ..config
    };
    restore(&path, config).await.unwrap();
    let [held_off, target] = [&held_off, &target].map(|restored| {
        StoreConfig::in_directory(restored)
            .node(7)
            .token_floor(TokenFloor::At(0))
    });
    let store = LeaseStore::start(held_off).await.unwrap();
    assert_eq!(store.stats().leases, 0);
    let refused = store
        .acquire(Database::ZERO, ask("L0", "b", 9_000))
        .await
        .unwrap_err();
    assert_eq!(refused.word(), lease_core::wire::ErrorWord::HoldOff, "{refused}");
    store.shutdown().await.unwrap();

    let store = LeaseStore::start(target).await.unwrap();
    let answer = loop {
        match store.acquire(Database::ZERO, ask("L0", "b", 9_000)).await {
            Ok(answer) => break answer,
            Err(error) => assert!(error.is_retryable(), "{error}"),
        }
        tokio::task::yield_now().await;
    };
    assert_eq!(granted(&answer).get(), 21);
    store.shutdown().await.unwrap();
}

#[tokio::test]
async fn an_interrupted_restore_prevents_a_start_and_can_be_repeated() {
    ignore_stalls();
    let directory = tempfile::tempdir().unwrap();
    let (path, target) = (directory.path().join("backup"), directory.path().join("new"));
    let before = in_memory().await;
    backup_of(&before, &path).await;
    before.shutdown().await.unwrap();
    // The state that a power cut during a restore leaves.
    std::fs::create_dir_all(target.join("restoring/log")).unwrap();
    let refused = LeaseStore::start(StoreConfig::in_directory(&target)).await;
    assert!(refused.is_err());
    let config = RestoreConfig {
        directory: target.clone(),
        node: 1,
        hold_off: Duration::ZERO,
        floor: TokenFloor::WallClock,
    };
    restore(&path, config).await.unwrap();
    let store = LeaseStore::start(StoreConfig::in_directory(&target))
        .await
        .unwrap();
    grant(&store, ask("L", "a", 9_000)).await;
    store.shutdown().await.unwrap();
}
