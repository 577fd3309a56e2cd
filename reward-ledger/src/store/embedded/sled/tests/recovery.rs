//! Opening a ledger either recovers all of its data or returns a typed error.
#![expect(clippy::disallowed_methods, reason = "tests run on a runtime of their own")]

use std::fs;

use lease_core::{Fence, FenceToken, LeaseName};
use test_servers::sweep::{is_whole, sample};

use super::corrupt::{raw, tamper};
use super::{copy_dir, event, grant, killed, noise, open};
use crate::error::OpenError;
use crate::ledger::Ledger;
use crate::store::embedded::sled::SledStore;
use crate::store::embedded::sled::database::FORMAT_KEY;
use crate::types::{Claim, Receipt};

/// sled keeps large pages in files of their own, which it neither syncs nor removes safely: none may come to be.
#[tokio::test]
async fn the_largest_rows_stay_in_the_log() {
    let dir = tempfile::tempdir().unwrap();
    let ledger = open(dir.path());
    let tasks: Vec<_> = (0..1_500_i64)
        .map(|number| {
            let name = format!("{number:04}{}", noise(number.cast_unsigned(), 1_020));
            let fence = Fence::new(LeaseName::new(name).unwrap(), FenceToken::new(1).unwrap());
            let claim = Claim::builder(fence, number, event(&"e".repeat(256)), i64::MAX)
                .item("i".repeat(128))
                .attempt(format!("{number:04}{}", "a".repeat(124)))
                .build()
                .unwrap();
            let ledger = ledger.clone();
            tokio::spawn(async move { ledger.claim(claim).await })
        })
        .collect();
    for task in tasks {
        assert!(task.await.unwrap().unwrap().is_accepted());
    }
    ledger.close().await.unwrap();
    let blobs = fs::read_dir(dir.path().join("sled/blobs")).unwrap().count();
    assert_eq!(blobs, 0);
    fs::remove_dir_all(dir.path().join("index")).unwrap();
    let ledger = open(dir.path());
    assert!(ledger.audit().await.unwrap().is_clean());
}

#[tokio::test]
async fn another_format_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    open(dir.path()).close().await.unwrap();
    let db = raw(dir.path());
    db.insert(FORMAT_KEY, &14_u32.to_be_bytes()).unwrap();
    db.flush().unwrap();
    drop(db);
    let refused = SledStore::open(dir.path()).unwrap_err();
    assert!(
        matches!(
            refused,
            OpenError::Format {
                found: 14,
                known: 13,
                ..
            }
        ),
        "{refused:?}"
    );
}

#[tokio::test]
async fn an_old_copy_without_the_index_is_refused_beside_a_newer_witness() {
    let dir = tempfile::tempdir().unwrap();
    let ledger = open(dir.path());
    grant(&ledger, "a").await;
    ledger.close().await.unwrap();
    let old = tempfile::tempdir().unwrap();
    copy_dir(&dir.path().join("sled"), old.path());

    let ledger = open(dir.path());
    grant(&ledger, "b").await;
    ledger.close().await.unwrap();
    fs::remove_dir_all(dir.path().join("sled")).unwrap();
    copy_dir(old.path(), &dir.path().join("sled"));
    fs::remove_dir_all(dir.path().join("index")).unwrap();
    let refused = SledStore::open(dir.path()).unwrap_err();
    assert!(
        matches!(
            refused,
            OpenError::LostCommits {
                found: 1,
                acknowledged: 2,
                ..
            }
        ),
        "{refused:?}"
    );

    fs::write(dir.path().join("accept-loss"), "").unwrap();
    let accepted = open(dir.path());
    assert!(accepted.get(42, &event("b")).await.unwrap().is_none());
}

/// A start that is killed, or finds the disk full, leaves some of the snapshot that it was writing.
#[tokio::test]
async fn a_ledger_opens_after_an_interrupted_start() {
    let snapshot = |dir: &std::path::Path| {
        let mut files = fs::read_dir(dir.join("sled")).unwrap().map(Result::unwrap);
        files.find(|file| file.file_name().to_string_lossy().starts_with("snap."))
    };
    let (stopped, mut receipts) = (tempfile::tempdir().unwrap(), Vec::new());
    for name in ["a", "b", "c"] {
        let ledger = open(stopped.path());
        receipts.push(grant(&ledger, name).await);
        ledger.close().await.unwrap();
        let started = tempfile::tempdir().unwrap();
        copy_dir(stopped.path(), started.path());
        open(started.path()).close().await.unwrap();
        let next = snapshot(started.path()).unwrap();
        let whole = fs::read(next.path()).unwrap();
        let zeros = vec![0; whole.len()];
        let parts = [0, 1, 12, 13, whole.len() - 12, whole.len() - 1, whole.len()].map(|len| &whole[..len]);
        for written in parts.into_iter().chain([zeros.as_slice()]) {
            let dir = tempfile::tempdir().unwrap();
            copy_dir(stopped.path(), dir.path());
            let name = format!("sled/{}.generating", next.file_name().display());
            fs::write(dir.path().join(name), written).unwrap();
            for _start in 0..2 {
                let ledger = open(dir.path());
                assert_readable(&ledger, &receipts, written.len()).await;
                assert_eq!(ledger.store().repairs(), 0);
                ledger.close().await.unwrap();
            }
        }
    }
}

/// Wherever a byte of sled's log changes or it is cut, the ledger opens with every claim.
#[tokio::test]
async fn l17_damage_is_repaired_or_harmless() {
    let dir = tempfile::tempdir().unwrap();
    let config = crate::store::embedded::sled::SledConfig::builder(dir.path()).checkpoint_bytes(1_000);
    let ledger = Ledger::open(SledStore::open_files(config.build().unwrap()).unwrap());
    let mut receipts = Vec::new();
    for number in 0..40 {
        receipts.push(grant(&ledger, &format!("e-{number}")).await);
    }
    // As after a kill: copied while open, so that the log is what recovery reads.
    let whole = tempfile::tempdir().unwrap();
    copy_dir(dir.path(), whole.path());
    ledger.close().await.unwrap();
    let log = fs::read(whole.path().join("sled/db")).unwrap();
    let used = log.iter().rposition(|&byte| byte != 0).unwrap();

    let mut noticed = 0;
    let mut damaged: Vec<Vec<u8>> = (0..40).map(|at| flipped(&log, at * used / 40)).collect();
    damaged.extend((1..8).map(|part| log[..used * part / 8].to_vec()));
    for (case, bytes) in sample(10, damaged.into_iter().enumerate()) {
        let dir = tempfile::tempdir().unwrap();
        copy_dir(whole.path(), dir.path());
        fs::write(dir.path().join("sled/db"), bytes).unwrap();
        let ledger = open(dir.path());
        assert_readable(&ledger, &receipts, case).await;
        noticed += ledger.store().repairs();
        ledger.close().await.unwrap();
    }
    if is_whole() {
        assert!(noticed > 10, "the damage was real: {noticed}");
    }
}

fn flipped(bytes: &[u8], at: usize) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    bytes[at] ^= 0x10;
    bytes
}

async fn assert_readable(ledger: &Ledger, receipts: &[Receipt], case: usize) {
    for receipt in receipts {
        let found = ledger.get(42, receipt.event()).await.unwrap();
        assert_eq!(found.as_ref(), Some(receipt), "case {case}");
    }
}

#[tokio::test]
async fn older_versions_are_shut_out_before_the_journal_has_a_commit() {
    let dir = tempfile::tempdir().unwrap();
    open(dir.path()).close().await.unwrap();
    // Format 9 has a sum, so nothing else in it needs an upgrade.
    let db = raw(dir.path());
    db.insert(FORMAT_KEY, &9_u32.to_be_bytes()).unwrap();
    db.flush().unwrap();
    drop(db);
    let assert_upgraded = async || {
        let ledger = open(dir.path());
        let format = raw(killed(dir.path()).path()).get(FORMAT_KEY).unwrap();
        assert_eq!(format.unwrap(), 13_u32.to_be_bytes());
        ledger.close().await.unwrap();
    };
    assert_upgraded().await;
    tamper(dir.path(), |rows| {
        drop(rows.insert(FORMAT_KEY.to_vec(), 7_u32.to_be_bytes().to_vec()))
    });
    assert_upgraded().await;
}

#[tokio::test]
async fn a_stored_spend_is_not_reversed_into_the_outbox() {
    let dir = tempfile::tempdir().unwrap();
    let ledger = Ledger::builder(SledStore::open(dir.path()).unwrap())
        .allow_unfenced()
        .open();
    let spend = crate::core::spend_tests::sword();
    let _stored = ledger.claim_bundle(&spend).await.unwrap();
    let void = ledger.void(
        7,
        spend.claims()[0].event(),
        crate::Reason::new("refund").unwrap(),
    );
    assert!(!void.await.unwrap_err().is_retryable());
    assert_eq!(ledger.standing().await.unwrap().last.get(), 2);
}

#[cfg(unix)]
#[tokio::test]
async fn files_that_root_creates_belong_to_the_ledgers_owner() {
    use std::os::unix::fs::{MetadataExt as _, chown};
    let dir = tempfile::tempdir().unwrap();
    if rustix::process::geteuid().is_root() {
        chown(dir.path(), Some(65_534), Some(65_534)).unwrap();
    }
    let owner = dir.path().metadata().unwrap().uid();
    for name in ["a", "b"] {
        let ledger = open(dir.path());
        grant(&ledger, name).await;
        ledger.close().await.unwrap();
        let files = super::image_of(dir.path()).into_keys();
        for path in files.chain(["index".into(), "sled".into(), "sled/blobs".into()]) {
            let found = dir.path().join(&path).metadata().unwrap();
            assert_eq!((found.uid(), found.mode() & 0o077), (owner, 0), "{path:?}");
        }
    }
}
