//! Simulates power cuts, after which the disk may have any subset of the writes since the last barrier.
//!
//! The files are copied just after one barrier, and again just before the next. A simulated cut combines the first copy
//! with any of the pages that differ in the second, and with either length. The ledger must then have every
//! acknowledged write, and all or nothing of the interrupted group.
//!
//! The same applies to a sync of the journal. Each group is checkpointed separately, and segments are small, so that
//! sled constantly fills and reuses them. The index is omitted, so that each ledger is read from sled.

use std::path::Path;
use std::sync::{Arc, Mutex, mpsc};

use lease_core::{Fence, FenceToken, LeaseName};
use test_servers::sweep::sample;

use super::{Image, dir_of, event, image_of, numbers};
use crate::core::{BatchOutcome, Protection, Protections};
use crate::ledger::Ledger;
use crate::store::embedded::sled::progress::Step;
use crate::store::embedded::sled::{SledConfig, SledStore, Stage, directory};
use crate::types::{Claim, Receipt};

/// What a disk writes in one go.
const PAGE_BYTES: usize = 4_096;
/// With room for the pages of these rows.
const SEGMENT_BYTES: usize = 128 * 1_024;
const GROUPS: u64 = 12;
const CLAIMS_A_GROUP: i64 = 128;
/// More than opening a ledger takes.
const SYNCS_MAX: usize = 16;
/// The first groups only grow the log; cuts begin when it is written over.
const FIRST_CUT: u64 = 4;

/// What a cut leaves of the pages that were written since the last barrier.
#[derive(Debug, Clone, Copy)]
enum Cut {
    /// Of four about so many, and the new length as likely.
    SomeOfFour(u64),
    /// All but the first of each segment: those that say how far the log was stable.
    NoHeaders,
    /// All that lie within the old length, and that length: a file system that had not noted the new one yet.
    OldLength,
}

const CUTS: [Cut; 5] = [
    Cut::SomeOfFour(1),
    Cut::SomeOfFour(2),
    Cut::SomeOfFour(3),
    Cut::NoHeaders,
    Cut::OldLength,
];

impl Cut {
    fn leaves_length(self, random: &mut impl FnMut() -> u64) -> bool {
        match self {
            Self::SomeOfFour(odds) => random() % 4 < odds,
            Self::NoHeaders => true,
            Self::OldLength => false,
        }
    }

    fn leaves_page(self, at: usize, random: &mut impl FnMut() -> u64) -> bool {
        match self {
            Self::SomeOfFour(odds) => random() % 4 < odds,
            Self::NoHeaders => !at.is_multiple_of(SEGMENT_BYTES),
            Self::OldLength => true,
        }
    }

    /// What is there after it.
    fn left(self, synced: &Image, written: &Image, random: &mut impl FnMut() -> u64) -> Image {
        let mut left = synced.clone();
        for (name, new) in written {
            let old = left.entry(name.clone()).or_default();
            if self.leaves_length(random) {
                old.resize(new.len(), 0);
            }
            let pages = old.chunks_mut(PAGE_BYTES).zip(new.chunks(PAGE_BYTES));
            for (page, (old, new)) in pages.enumerate() {
                if old != new && self.leaves_page(page * PAGE_BYTES, random) {
                    let len = old.len().min(new.len());
                    old[..len].copy_from_slice(&new[..len]);
                }
            }
        }
        left
    }
}

/// The durable files, and the files right before the next sync.
type Unsynced = (Image, Image);

fn record_of(dir: &Path) -> Image {
    let mut image = image_of(dir);
    image.retain(|name, _| !name.starts_with("index"));
    image
}

fn without_journal(image: &Image) -> Image {
    let mut image = image.clone();
    image.retain(|name, _| name.starts_with("sled"));
    image.insert("accept-loss".into(), Vec::new());
    image
}

/// A ledger that checkpoints every group, and reports each sync of the journal or of sled when it is done.
fn open_copying(dir: &Path) -> (Ledger, mpsc::Receiver<Unsynced>) {
    let (sender, syncs) = mpsc::sync_channel(SYNCS_MAX);
    let (path, images) = (dir.to_owned(), Mutex::new(Unsynced::default()));
    let copy = Arc::new(move |step| {
        let (synced, written) = &mut *images.lock().unwrap();
        if step == Step::SyncingDatabase {
            *written = record_of(&path);
        } else if step == Step::DatabaseSynced {
            let before = std::mem::replace(synced, record_of(&path));
            drop(sender.send((before, written.clone())));
        }
        Ok(())
    });
    let of_journal = Arc::clone(&copy);
    let config = config(dir)
        .checkpoint_bytes(1)
        .on_step(move |step| copy(step))
        .on_stage(move |stage| match stage {
            Stage::Syncing => of_journal(Step::SyncingDatabase),
            Stage::Answering => of_journal(Step::DatabaseSynced),
            Stage::Idle
            | Stage::Deciding
            | Stage::Applying
            | Stage::Flushing
            | Stage::Closing
            | Stage::Checkpointing => Ok(()),
        });
    let ledger = Ledger::open(SledStore::open_files(config.build().unwrap()).unwrap());
    syncs.try_iter().for_each(drop);
    (ledger, syncs)
}

fn config(dir: &Path) -> crate::store::embedded::sled::SledConfigBuilder {
    SledConfig::builder(dir)
        .segment_bytes(SEGMENT_BYTES)
        .checkpoint_bytes(1 << 20)
}

/// New events of the same players, and raised fences. Their source keys make the pages large.
async fn grant_group(ledger: &Ledger, number: u64) -> Vec<Receipt> {
    let claims = (0..CLAIMS_A_GROUP).map(|player| {
        let fence = Fence::new(
            LeaseName::new(format!("lock-{player}")).unwrap(),
            FenceToken::new(number + 1).unwrap(),
        );
        Claim::builder(fence, player, event(&format!("e-{number}")), 500)
            .item("i".repeat(128))
            .source_key(format!("{player}-{number}-{}", "k".repeat(480)))
            .build()
            .unwrap()
    });
    match ledger.claim_all(claims.collect()).await.unwrap() {
        BatchOutcome::Accepted(granted) => granted
            .iter()
            .map(|outcome| outcome.receipt().unwrap().clone())
            .collect(),
        BatchOutcome::Refused(refused) => panic!("{refused:?}"),
    }
}

/// Where the ledger's entries go.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Mode {
    #[default]
    Outbox,
    Balances,
}

/// How ledgers fared that a cut had left.
#[derive(Debug, Default)]
struct Fared {
    mode: Mode,
    with_the_group: u64,
    without_it: u64,
    broken: Vec<String>,
}

impl Fared {
    /// Opens what a cut left and looks for all that was acknowledged.
    async fn look(&mut self, image: &Image, acknowledged: &[Receipt], cut_off: &[Receipt], context: &str) {
        match judge(image, acknowledged, cut_off, self.mode).await {
            Ok(0) => self.with_the_group += 1,
            Ok(missing) if missing == cut_off.len() => self.without_it += 1,
            Ok(missing) => self.broken.push(format!("{context}: {missing} of a group")),
            Err(what) => self.broken.push(format!("{context}: {what}")),
        }
    }
}

/// How many claims of the group that was cut off are missing, or what else is wrong.
async fn judge(
    image: &Image,
    acknowledged: &[Receipt],
    cut_off: &[Receipt],
    mode: Mode,
) -> Result<usize, String> {
    let dir = dir_of(image);
    let store = SledStore::open_files(config(dir.path()).build().unwrap());
    let ledger = Ledger::open(store.map_err(|error| format!("{error:?}"))?);
    for receipt in acknowledged {
        let found = ledger.get(receipt.player(), receipt.event()).await;
        if found.map_err(|error| format!("{error:?}"))?.as_ref() != Some(receipt) {
            return Err(format!("lost: {receipt:?}"));
        }
    }
    let mut missing = 0;
    for receipt in cut_off {
        let found = ledger.get(receipt.player(), receipt.event()).await;
        missing += usize::from(found.map_err(|error| format!("{error:?}"))?.is_none());
    }
    if mode == Mode::Balances {
        let claims = i64::try_from(acknowledged.len() + cut_off.len() - missing).unwrap();
        let rewards = crate::Rewards::unfenced(ledger.clone());
        let balance = rewards.balance(0, "i".repeat(128)).await.unwrap();
        if balance != 500 * claims / CLAIMS_A_GROUP {
            return Err(format!("a balance of {balance} after {claims} claims"));
        }
    }
    let report = ledger.audit().await.map_err(|error| format!("{error:?}"))?;
    // The audit also compares each balance with the claims that survived.
    if !report.is_clean() || report.wallet_checked != (mode == Mode::Balances) {
        return Err(format!("{:?}", report.violations));
    }
    ledger.close().await.map_err(|error| format!("{error:?}"))?;
    Ok(missing)
}

/// The cuts to check, each as its group and its place among that group's cuts.
fn choose_cuts(groups: u64) -> Vec<(u64, usize)> {
    let of_sled = (FIRST_CUT..groups).flat_map(|number| (0..CUTS.len()).map(move |place| (number, place)));
    let with_journal =
        (FIRST_CUT..FIRST_CUT + 2).flat_map(|number| [0, 1].map(|extra| (number, CUTS.len() + extra)));
    let mut chosen = [sample(2, of_sled), sample(1, with_journal)].concat();
    // This one leaves the fewest pages, so it loses its group.
    chosen.push((FIRST_CUT, 0));
    chosen
}

/// Cuts the power in every group once it is written and not yet synced, until something is broken.
async fn under_cuts(seed: u64, mode: Mode) -> Fared {
    let dir = tempfile::tempdir().unwrap();
    let (ledger, syncs) = open_copying(dir.path());
    let syncs_of_group = || [(); 2].map(|()| syncs.recv().unwrap());
    if mode == Mode::Balances {
        ledger.keep_balances().await.unwrap();
        syncs_of_group();
    }
    let mut random = numbers(seed);
    let mut fared = Fared {
        mode,
        ..Fared::default()
    };
    let mut receipts = Vec::new();
    let groups = match mode {
        Mode::Outbox => GROUPS,
        Mode::Balances => FIRST_CUT + 3,
    };
    let chosen = choose_cuts(groups);
    for number in 0..groups {
        let group = grant_group(&ledger, number).await;
        let [of_journal, of_sled] = syncs_of_group();
        let earlier = receipts.len();
        receipts.extend(group);
        // Most cuts of sled are checked without the journal, which would repair some of its losses.
        let alone = (without_journal(&of_sled.0), without_journal(&of_sled.1));
        let mut cuts = Vec::from(CUTS.map(|cut| (cut, &alone, earlier)));
        if number < FIRST_CUT + 2 {
            cuts.push((Cut::SomeOfFour(3), &of_journal, earlier));
            cuts.push((Cut::SomeOfFour(3), &of_sled, receipts.len()));
        }
        for (place, (cut, (before, written), acknowledged)) in cuts.into_iter().enumerate() {
            if !chosen.contains(&(number, place)) {
                continue;
            }
            let (acknowledged, cut_off) = receipts.split_at(acknowledged);
            let left = cut.left(before, written, &mut random);
            let context = format!("seed {seed}, group {number}, {cut:?}");
            fared.look(&left, acknowledged, cut_off, &context).await;
            if !fared.broken.is_empty() {
                return fared;
            }
        }
    }
    ledger.close().await.unwrap();
    fared
}

#[tokio::test]
async fn a_power_cut_loses_nothing_acknowledged_and_tears_no_group() {
    let fared = under_cuts(11_030, Mode::Outbox).await;
    assert_eq!(fared.broken, Vec::<String>::new());
    // An answer that had not waited for its barrier would have been a lie.
    assert!(fared.without_it > 0, "the cuts were real: {fared:?}");
}

#[tokio::test]
async fn a_power_cut_leaves_each_balance_equal_to_its_claims() {
    let fared = under_cuts(11_030, Mode::Balances).await;
    assert_eq!(fared.broken, Vec::<String>::new());
    assert!(fared.without_it > 0, "the cuts were real: {fared:?}");
}

#[tokio::test]
async fn a_power_cut_during_a_repair_loses_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let ledger = Ledger::open(SledStore::open_files(config(dir.path()).build().unwrap()).unwrap());
    let receipts = grant_group(&ledger, 0).await;
    ledger.close().await.unwrap();
    std::fs::remove_dir_all(dir.path().join("sled")).unwrap();

    let (path, images) = (dir.path().to_owned(), Arc::new(Mutex::new(Vec::new())));
    let taken = Arc::clone(&images);
    let repairing = config(dir.path()).on_step(move |step| {
        taken.lock().unwrap().push((step, image_of(&path)));
        Ok(())
    });
    drop(directory::open(&repairing.build().unwrap()).unwrap());
    let images = std::mem::take(&mut *images.lock().unwrap());

    let (mut random, mut fared) = (numbers(94), Fared::default());
    for [(_, synced), (step, written)] in images.array_windows() {
        let cut = CUTS[usize::try_from(random()).unwrap() % CUTS.len()];
        let left = cut.left(synced, written, &mut random);
        fared
            .look(&left, &receipts, &[], &format!("{step:?}, {cut:?}"))
            .await;
    }
    assert_eq!(fared.broken, Vec::<String>::new());
    assert!(fared.with_the_group > 5, "{fared:?}");
}

/// Writes several segments in separate batches between two barriers, which a checkpoint does only now and then. Returns what
/// is broken if a cut loses one of those segments.
fn after_losing_a_segment(protections: Protections) -> Vec<String> {
    let dir = tempfile::tempdir().unwrap();
    let config = config(dir.path()).protections(protections).build().unwrap();
    let (mut opened, _lock) = directory::open(&config).unwrap();
    let row = |number: u64| format!("z{number:04}").into_bytes();
    opened.database.held(|tree| tree.insert(b"synced", &[])).unwrap();
    let synced = image_of(dir.path());
    let work = opened.database.held(|tree| {
        for number in 0..400 {
            tree.apply(vec![(row(number), Some(vec![1; 1_000]))])?;
            // Lets sled's threads catch up, as they do on an idle host. Under the hold, this would wait for ever.
            if !protections.are_with(Protection::LogHold) {
                tree.0.flush().unwrap();
            }
        }
        Ok(())
    });
    work.unwrap();
    let (written, log) = (image_of(dir.path()), Path::new("sled/db"));

    let mut broken = Vec::new();
    for lost in synced[log].len().div_ceil(SEGMENT_BYTES)..written[log].len() / SEGMENT_BYTES {
        // The cut also loses everything after the next segment.
        let mut left = written.clone();
        let bytes = left.get_mut(log).unwrap();
        bytes[lost * SEGMENT_BYTES..][..SEGMENT_BYTES].fill(0);
        bytes.truncate((lost + 2) * SEGMENT_BYTES);
        let dir = dir_of(&left);
        let found = directory::open(&self::config(dir.path()).build().unwrap());
        match found.map(|(opened, _)| opened.database.tree.get(b"synced")) {
            Ok(Ok(Some(_))) => {}
            other => broken.push(format!("segment {lost}: {other:?}")),
        }
    }
    broken
}

/// The negative control: sled takes what it flushed for durable.
#[test]
fn without_the_hold_a_power_cut_loses_what_was_acknowledged() {
    assert_eq!(after_losing_a_segment(Protections::ALL), Vec::<String>::new());
    let unheld = Protections::all_without(Protection::LogHold);
    assert!(!after_losing_a_segment(unheld).is_empty());
}
