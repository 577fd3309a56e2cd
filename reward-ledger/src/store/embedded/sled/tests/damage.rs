//! Seeded damage to each file of ledgers that span several of sled's segments. No export may change.

use std::path::{Path, PathBuf};

use lease_core::{Fence, FenceToken, LeaseName};
use test_servers::sweep::{is_whole, sample};

use super::{Image, dir_of, event, image_of, noise, numbers};
use crate::Rewards;
use crate::archive::Exporter;
use crate::error::OpenError;
use crate::ledger::Ledger;
use crate::outbox::{MemoryTarget, PublishPolicy, Publisher, Territory};
use crate::store::embedded::sled::{SledConfig, SledStore};
use crate::types::Claim;

const SEGMENT_BYTES: usize = 128 * 1_024;
const BLOCK_BYTES: usize = 4_096;
const CLAIMS: u64 = 160;
/// For each ledger and seed.
const CASES: usize = 100;

pub(super) fn try_open(dir: &Path) -> Result<Ledger, OpenError> {
    let config = SledConfig::builder(dir)
        .segment_bytes(SEGMENT_BYTES)
        .checkpoint_bytes(3_000);
    SledStore::open_files(config.build().unwrap()).map(Ledger::open)
}

/// The lines of an export, except the first, which has its time.
pub(super) async fn exported(ledger: &Ledger) -> Result<String, crate::StoreError> {
    let (mut exporter, mut text) = (Exporter::new(ledger.clone()), String::new());
    exporter.next().await?;
    while let Some(page) = exporter.next().await? {
        text += &page;
    }
    Ok(text)
}

/// Grants purchases with source keys, and refunds three of five.
pub(super) async fn purchase(ledger: &Ledger, numbers: std::ops::Range<u64>) {
    ledger.keep_balances().await.unwrap();
    let rewards = Rewards::unfenced(ledger.clone());
    for number in numbers.clone() {
        let grant = rewards.grant(number % 50, format!("pack-{number}"), [("gems", 5)]);
        grant.source_key(noise(number, 200)).await.unwrap();
    }
    for number in numbers.filter(|number| number % 5 < 3) {
        let refund = rewards.void_source(noise(number, 200), "refund");
        refund.await.unwrap();
    }
}

/// Records claims with metadata, and then delivers them all.
async fn deliver(ledger: &Ledger, numbers: std::ops::Range<u64>) {
    for number in numbers.clone() {
        let name = LeaseName::new(format!("lock-{}", number % 50)).unwrap();
        let fence = Fence::new(name, FenceToken::new(1 + number).unwrap());
        let player = (number % 50).cast_signed();
        let claim = Claim::builder(fence, player, event(&format!("week-{number}")), 500);
        let claim = claim.metadata("match", noise(number, 100)).build().unwrap();
        assert!(ledger.claim(claim).await.unwrap().is_accepted());
    }
    let policy = PublishPolicy::builder(std::time::Duration::from_secs(3_600));
    let target = MemoryTarget::new();
    let publisher = Publisher::start(
        ledger.clone(),
        target,
        policy.build().unwrap(),
        Territory::everything(),
    );
    let count = numbers.end - numbers.start;
    publisher
        .published_until(|published| published.delivered == count)
        .await
        .unwrap();
    publisher.stop().await;
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Ending {
    Closed,
    Killed,
}

/// The files and the export of a ledger that was restarted once, so that sled has a snapshot and a log after it.
async fn ledger_of(work: impl AsyncFn(&Ledger, std::ops::Range<u64>), ending: Ending) -> (Image, String) {
    let dir = tempfile::tempdir().unwrap();
    let ledger = try_open(dir.path()).unwrap();
    work(&ledger, 0..CLAIMS / 4).await;
    ledger.close().await.unwrap();
    let ledger = try_open(dir.path()).unwrap();
    work(&ledger, CLAIMS / 4..CLAIMS).await;
    let (export, killed) = (exported(&ledger).await.unwrap(), image_of(dir.path()));
    ledger.close().await.unwrap();
    let image = match ending {
        Ending::Closed => image_of(dir.path()),
        Ending::Killed => killed,
    };
    let segments = image[Path::new("sled/db")].len().div_ceil(SEGMENT_BYTES);
    assert!(segments >= 3, "{segments} segments");
    (image, export)
}

/// Damages one file, and returns what it did.
fn damage(image: &mut Image, name: &Path, random: &mut impl FnMut() -> u64) -> String {
    let mut below = |bound: usize| usize::try_from(random()).unwrap() % bound;
    let bytes = image.get_mut(name).unwrap();
    // Most zeros are padding, so some places are drawn again.
    let places = [(); 8].map(|()| below(bytes.len()));
    let at = places.into_iter().find(|at| bytes[*at] != 0).unwrap_or(places[0]);
    let len = bytes.len();
    let block_at = |at: usize, size: usize| at / size * size..len.min((at / size + 1) * size);
    let kind = match below(13) {
        0..6 => {
            bytes[at] ^= 1 << below(8);
            "a flipped bit"
        }
        6 | 7 => {
            bytes[block_at(at, BLOCK_BYTES)].fill(0);
            "a zeroed block"
        }
        8 | 9 => {
            let (from, to) = (block_at(below(len), BLOCK_BYTES), block_at(at, BLOCK_BYTES));
            bytes.copy_within(from.start..from.start + from.len().min(to.len()), to.start);
            "a misplaced block"
        }
        10 => {
            bytes[block_at(at, SEGMENT_BYTES)].fill(0);
            "a zeroed segment"
        }
        11 => {
            bytes.truncate(at);
            "a truncation"
        }
        _ => {
            image.remove(name);
            "a missing file"
        }
    };
    format!("{kind} at {at} of {}", name.display())
}

/// Opens and exports the ledger, and then audits it, which compares its copies. Returns the number of repairs.
async fn assert_whole(dir: &Path, export: &str, context: &str) -> Result<u64, OpenError> {
    let ledger = try_open(dir)?;
    let read_all = async {
        let found = exported(&ledger).await?;
        assert!(found == export, "{context}: the export has changed");
        assert!(ledger.audit().await?.is_clean(), "{context}");
        let repairs = ledger.store().repairs();
        ledger.close().await.map(|()| repairs)
    };
    match Box::pin(read_all).await {
        Ok(repairs) => Ok(repairs),
        // A block of a large run is verified only when a call or a merge reads it, and the next start rebuilds the index.
        Err(error) => {
            assert!(dir.join("index/suspect").exists(), "{context}: {error:?}");
            Box::pin(assert_whole(super::killed(dir).path(), export, context)).await
        }
    }
}

/// `LEASE_LEDGER_SEEDS` adds seeds.
async fn assert_survives(image: &Image, export: &str, ending: Ending) {
    assert_eq!(
        assert_whole(dir_of(image).path(), export, "undamaged")
            .await
            .unwrap(),
        0
    );
    let files = image.iter().filter(|(_, bytes)| !bytes.is_empty());
    let mut names: Vec<PathBuf> = files.map(|(name, _)| name.clone()).collect();
    names.extend(vec![PathBuf::from("sled/db"); names.len()]);
    let seeds = std::env::var("LEASE_LEDGER_SEEDS").map_or(1, |seeds| seeds.parse().unwrap());
    let (chosen, mut repairs) = (sample(12, 0..CASES), 0);
    for seed in 0..seeds {
        let mut random = numbers(94 + seed);
        for (case, name) in names.iter().cycle().take(CASES).enumerate() {
            let mut damaged = image.clone();
            let context = format!("seed {seed}: {}", damage(&mut damaged, name, &mut random));
            if !chosen.contains(&case) {
                continue;
            }
            // The journal has the only copy of a killed ledger's last commits.
            let is_only_copy = ending == Ending::Killed && name.to_string_lossy().starts_with("journal");
            match assert_whole(dir_of(&damaged).path(), export, &context).await {
                Ok(count) => repairs += count,
                Err(OpenError::Journal { .. }) if is_only_copy => {}
                Err(error) => panic!("{context}: {error:?}"),
            }
        }
    }
    if is_whole() {
        assert!(
            repairs > CASES as u64 / 3,
            "the damage was real: {repairs} repairs"
        );
    }
}

#[tokio::test]
async fn no_damaged_file_changes_a_ledger_of_purchases_and_refunds() {
    let (image, export) = ledger_of(purchase, Ending::Closed).await;
    assert_survives(&image, &export, Ending::Closed).await;
}

#[tokio::test]
async fn no_damaged_file_changes_a_ledger_of_deliveries() {
    let (image, export) = ledger_of(deliver, Ending::Closed).await;
    assert_survives(&image, &export, Ending::Closed).await;
}

#[tokio::test]
async fn no_damaged_file_changes_a_killed_ledger() {
    let (image, export) = ledger_of(purchase, Ending::Killed).await;
    assert_survives(&image, &export, Ending::Killed).await;
}

/// sled alone would open with older versions of some pages, or panic.
#[tokio::test]
async fn without_the_index_a_damaged_database_is_whole_or_is_refused_unchanged() {
    let (mut image, export) = ledger_of(deliver, Ending::Closed).await;
    image.retain(|name, _| !name.starts_with("index") && name != Path::new("lock"));
    let (mut random, mut refused) = (numbers(94), 0);
    for _ in 0..CASES / 4 {
        let mut damaged = image.clone();
        let context = damage(&mut damaged, Path::new("sled/db"), &mut random);
        let dir = dir_of(&damaged);
        match assert_whole(dir.path(), &export, &context).await {
            Ok(_) => {}
            Err(OpenError::Corrupt { .. }) => {
                let mut left = image_of(dir.path());
                left.remove(Path::new("lock"));
                refused += usize::from(left == damaged);
            }
            Err(OpenError::LostCommits { .. } | OpenError::Journal { .. }) => {}
            Err(error) => panic!("{context}: {error:?}"),
        }
    }
    assert!(refused > 0);
}

/// Returns a ledger with `accept-loss` for each block of sled's log, in which that block and the run's first are zeroed.
fn with_two_bad_blocks(image: &Image, run: &Path) -> impl Iterator<Item = Image> {
    let log = Path::new("sled/db");
    let last_block = image[log].iter().rposition(|byte| *byte != 0).unwrap() / BLOCK_BYTES;
    (0..=last_block).map(move |block| {
        let mut damaged = image.clone();
        for (name, number) in [(log, block), (run, 0)] {
            let mut blocks = damaged.get_mut(name).unwrap().chunks_mut(BLOCK_BYTES);
            blocks.nth(number).unwrap().fill(0);
        }
        damaged.insert("accept-loss".into(), Vec::new());
        damaged
    })
}

#[tokio::test]
async fn after_a_bad_block_in_each_copy_what_remains_opens_or_nothing_changes() {
    let (dir, mut exports) = (tempfile::tempdir().unwrap(), Vec::new());
    // Each start that writes adds one run to the index. After the last start, sled's snapshot refers to every page.
    for numbers in [0..20, 20..22, 0..0] {
        let config = SledConfig::builder(dir.path()).segment_bytes(SEGMENT_BYTES);
        let ledger = super::open_with(config.checkpoint_bytes(1 << 20));
        purchase(&ledger, numbers).await;
        exports.push(exported(&ledger).await.unwrap());
        ledger.close().await.unwrap();
    }
    let image = image_of(dir.path());
    let mut runs = Vec::from_iter(image.keys().filter(|name| name.starts_with("index")));
    runs.sort_by_key(|run| image[*run].len());
    let [newer, older] = runs[..] else {
        panic!("{runs:?}");
    };

    for damaged in with_two_bad_blocks(&image, newer) {
        let dir = dir_of(&damaged);
        let ledger = try_open(dir.path()).unwrap();
        let remains = exported(&ledger).await.unwrap();
        assert!(exports.contains(&remains));
        ledger.close().await.unwrap();
        let ledger = try_open(dir.path()).unwrap();
        assert!(exported(&ledger).await.unwrap() == remains);
        ledger.close().await.unwrap();
    }
    let mut refused = 0;
    for damaged in with_two_bad_blocks(&image, older) {
        let dir = dir_of(&damaged);
        match try_open(dir.path()) {
            Ok(ledger) => {
                assert!(exported(&ledger).await.unwrap() == exports[2]);
                ledger.close().await.unwrap();
            }
            Err(error) => {
                assert!(error.to_string().contains("nothing of the ledger"), "{error:?}");
                assert!(image_of(dir.path()) == damaged);
                refused += 1;
            }
        }
    }
    assert!(refused > 0, "some block has a page that sled needs");
}
