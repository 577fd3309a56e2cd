//! Checkpoints and the index: no interruption loses a claim, and no damage pays one twice.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use super::corrupt::tamper;
use super::{
    Gate, Image, STUCK_SOON, assert_paid, continued, dir_of, image_of, killed, mixed, open, open_acting,
    open_with, pay,
};
use crate::store::embedded::sled::progress::Step;
use crate::store::embedded::sled::{SledConfig, SledConfigBuilder};
use crate::{Ledger, Rewards};

/// Checkpoints after every five grants or so.
fn eager(dir: &Path) -> SledConfigBuilder {
    SledConfig::builder(dir).checkpoint_bytes(1_000)
}

fn runs(image: &Image) -> Vec<PathBuf> {
    image
        .keys()
        .filter(|name| name.starts_with("index"))
        .cloned()
        .collect()
}

#[tokio::test]
async fn an_intact_index_is_kept_after_a_kill() {
    let closed = continued(&Image::new(), 0..40).await;
    let dir = dir_of(&closed);
    let ledger = open(dir.path());
    pay(&ledger, 40..41).await;
    let dir = killed(dir.path());
    let _ledger = open(dir.path());
    assert!(runs(&closed).iter().all(|run| dir.path().join(run).exists()));
    assert_paid(killed(dir.path()).path(), 41, "killed twice").await;
}

#[tokio::test]
async fn a_missing_or_corrupt_run_is_rebuilt() {
    let image = continued(&continued(&Image::new(), 0..10).await, 10..13).await;
    assert!(runs(&image).len() >= 2);
    for run in runs(&image) {
        let whole = &image[&run];
        let mut cases = vec![None, Some(Vec::new()), Some(whole[..whole.len() / 2].to_vec())];
        for from_end in [1, 8, 20, 70, 130, whole.len() / 2, whole.len() - 20] {
            let mut bytes = whole.clone();
            bytes[whole.len() - from_end] ^= 4;
            cases.push(Some(bytes));
        }
        for (case, bytes) in cases.into_iter().enumerate() {
            let mut damaged = image.clone();
            damaged.remove(&run);
            damaged.extend(bytes.map(|bytes| (run.clone(), bytes)));
            assert_paid(dir_of(&damaged).path(), 13, &format!("case {case}")).await;
        }
    }
}

#[tokio::test]
async fn an_older_index_is_rebuilt() {
    let earlier = continued(&Image::new(), 0..5).await;
    // The journal of a single later run would bring the index up to date.
    let later = continued(&continued(&earlier, 5..7).await, 7..8).await;
    let image = mixed(&later, "index", &earlier);
    assert_paid(dir_of(&image).path(), 8, "an older index").await;
}

/// Overwrites the middle of a file in place.
fn damage(path: &Path, offsets: impl Iterator<Item = u64>) {
    use std::io::{Seek as _, Write as _};
    let mut file = fs::File::options().write(true).open(path).unwrap();
    for offset in offsets {
        file.seek(io::SeekFrom::Start(offset)).unwrap();
        file.write_all(b"damage").unwrap();
    }
}

#[tokio::test]
async fn a_run_that_is_damaged_while_in_use_stops_the_ledger_and_is_rebuilt() {
    let image = continued(&Image::new(), 0..40).await;
    let dir = dir_of(&image);
    let rewards = Rewards::unfenced(open(dir.path()));
    let run = &runs(&image)
        .into_iter()
        .max_by_key(|run| image[run].len())
        .unwrap();
    damage(&dir.path().join(run), (0..image[run].len() as u64).step_by(16));
    let error = rewards.grant(42, "quest-25", [("gold", 1)]).await.unwrap_err();
    assert!(
        lease_core::error_chain(&error).contains("the next start rebuilds it"),
        "{error:?}"
    );
    let restarted = killed(dir.path());
    assert!(restarted.path().join(run).exists());
    assert_paid(restarted.path(), 40, "restarted").await;
    assert!(!restarted.path().join(run).exists());
}

#[tokio::test]
async fn an_audit_repairs_damage_to_sled_that_requests_do_not_read() {
    let image = continued(&Image::new(), 0..700).await;
    let dir = dir_of(&image);
    let ledger = open(dir.path());
    let len = image[Path::new("sled/db")].len() as u64;
    damage(&dir.path().join("sled/db"), (500..len).step_by(500));
    assert_eq!(pay(&ledger, 0..1).await, 0);
    assert!(ledger.audit().await.unwrap().is_clean());
    assert_eq!(ledger.store().repairs(), 1);
    ledger.close().await.unwrap();
    fs::remove_dir_all(dir.path().join("index")).unwrap();
    assert_paid(dir.path(), 700, "repaired").await;
}

#[tokio::test]
async fn an_audit_finds_damage_to_a_run_that_is_too_large_to_verify_at_opening() {
    let image = continued(&Image::new(), 0..1_500).await;
    let run = runs(&image)
        .into_iter()
        .max_by_key(|run| image[run].len())
        .unwrap();
    let dir = dir_of(&image);
    damage(&dir.path().join(&run), [20].into_iter());
    let ledger = open(dir.path());
    assert_eq!(ledger.store().repairs(), 0);
    assert!(ledger.audit().await.unwrap_err().must_stop());
    assert_paid(killed(dir.path()).path(), 1_500, "restarted").await;
}

/// Pays quests until one fails, and returns how many were acknowledged.
async fn pay_until_error(ledger: &Ledger, quests_max: i64) -> i64 {
    ledger.keep_balances().await.unwrap();
    let rewards = Rewards::unfenced(ledger.clone());
    for quest in 0..quests_max {
        if rewards
            .grant(42, format!("quest-{quest}"), [("gold", 1)])
            .await
            .is_err()
        {
            return quest;
        }
    }
    quests_max
}

async fn assert_survives_a_kill(dir: &Path, acknowledged: i64) {
    let dir = killed(dir);
    let ledger = open(dir.path());
    // The outcome of the failed call was unknown.
    pay(&ledger, acknowledged..acknowledged + 1).await;
    ledger.close().await.unwrap();
    assert_paid(dir.path(), acknowledged + 1, "killed").await;
}

#[tokio::test]
async fn a_full_disk_at_any_step_of_a_checkpoint_or_a_merge_loses_nothing() {
    for (step, stops) in [
        (Step::SyncingDatabase, true),
        (Step::DatabaseSynced, true),
        (Step::WritingRun, true),
        (Step::Merging, false),
        (Step::RemovingRun, false),
    ] {
        let (dir, passed) = (tempfile::tempdir().unwrap(), AtomicUsize::new(0));
        let ledger = open_acting(eager(dir.path()), step, move || {
            match passed.fetch_add(1, Ordering::SeqCst) {
                0 => Ok(()),
                _ => Err(io::ErrorKind::StorageFull.into()),
            }
        });
        let acknowledged = pay_until_error(&ledger, 50).await;
        assert_eq!(acknowledged < 50, stops, "{step:?}");
        assert_survives_a_kill(dir.path(), acknowledged).await;
    }
}

#[tokio::test]
async fn grants_continue_during_a_checkpoint_until_the_other_journal_file_is_full() {
    let (dir, gate) = (tempfile::tempdir().unwrap(), Gate::default());
    let held = gate.clone();
    let config = eager(dir.path()).stuck_after(STUCK_SOON);
    let ledger = open_acting(config, Step::SyncingDatabase, move || {
        held.wait_in_writer();
        Ok(())
    });
    let acknowledged = pay_until_error(&ledger, 50).await;
    assert!((8..=14).contains(&acknowledged), "{acknowledged}");
    assert_survives_a_kill(dir.path(), acknowledged).await;
    gate.open();
}

#[tokio::test]
async fn a_kill_at_any_step_of_a_recovery_or_an_upgrade_loses_nothing() {
    let closed = continued(&Image::new(), 0..6).await;
    let older = dir_of(&continued(&closed, 6..12).await);
    tamper(older.path(), |rows| {
        drop(rows.insert(b"mformat".to_vec(), 7_u32.to_be_bytes().to_vec()))
    });
    let running = dir_of(&closed);
    let ledger = open(running.path());
    pay(&ledger, 6..12).await;
    let (crashed, unindexed) = (killed(running.path()), killed(running.path()));
    fs::remove_dir_all(unindexed.path().join("index")).unwrap();

    for dir in [older, crashed, unindexed] {
        let images = Arc::new(Mutex::new(Vec::new()));
        let (path, taken) = (dir.path().to_owned(), Arc::clone(&images));
        let config = eager(dir.path()).on_step(move |step| {
            if step != Step::SyncingDatabase {
                taken.lock().unwrap().push((step, image_of(&path)));
            }
            Ok(())
        });
        open_with(config).close().await.unwrap();
        let images = std::mem::take(&mut *images.lock().unwrap());
        assert!(images.iter().any(|(step, _)| *step == Step::WritingRun));
        for (step, image) in images {
            assert_paid(dir_of(&image).path(), 12, &format!("{step:?}")).await;
        }
    }
}
