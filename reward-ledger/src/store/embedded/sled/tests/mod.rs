//! Tests beyond the conformance suite, and their helpers.

mod audit;
mod backlog;
pub(crate) mod corrupt;
mod crash;
#[cfg(feature = "server")]
mod damage;
#[cfg(feature = "server")]
mod export;
#[cfg(target_os = "linux")]
mod growth;
#[cfg(target_os = "linux")]
mod host;
mod journal;
mod layout;
mod mixture;
mod power;
mod rebuild;
mod recovery;
mod repair;
mod writer;

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

use lease_core::{Fence, FenceToken, LeaseName};

use crate::core::ClaimOutcome;
use crate::event_id::RewardEventId;
use crate::ledger::Ledger;
use crate::store::embedded::sled::progress::Step;
use crate::store::embedded::sled::{SledConfigBuilder, SledStore};
use crate::types::{Claim, Receipt};

pub(super) fn event(name: &str) -> RewardEventId {
    RewardEventId::parse(name).unwrap()
}

pub(super) fn claim(name: &str) -> Claim {
    let fence = Fence::new(LeaseName::new("lock").unwrap(), FenceToken::new(7).unwrap());
    Claim::builder(fence, 42, event(name), 500)
        .item("gold")
        .build()
        .unwrap()
}

pub(super) fn open(dir: &Path) -> Ledger {
    Ledger::open(SledStore::open(dir).unwrap())
}

pub(super) async fn grant(ledger: &Ledger, name: &str) -> Receipt {
    match ledger.claim(claim(name)).await.unwrap() {
        ClaimOutcome::Applied(receipt) => receipt,
        other @ (ClaimOutcome::Replayed(_)
        | ClaimOutcome::Stale { .. }
        | ClaimOutcome::Conflict { .. }
        | ClaimOutcome::SpellingConflict { .. }
        | ClaimOutcome::Voided(_)
        | ClaimOutcome::Rejected { .. }) => {
            panic!("{other:?}")
        }
    }
}

/// The contents of files, by their relative paths.
pub(super) type Image = BTreeMap<PathBuf, Vec<u8>>;

/// All files at one moment. Other threads may change them, so they are read until two readings agree.
pub(super) fn image_of(dir: &Path) -> Image {
    assert!(dir.is_dir());
    loop {
        if let (Ok(first), Ok(second)) = (read_all(dir, dir), read_all(dir, dir))
            && first == second
        {
            return first;
        }
    }
}

fn read_all(root: &Path, dir: &Path) -> io::Result<Image> {
    let mut image = Image::new();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() {
            image.append(&mut read_all(root, &path)?);
        } else {
            image.insert(path.strip_prefix(root).unwrap().into(), fs::read(&path)?);
        }
    }
    Ok(image)
}

fn write_image(image: &Image, dir: &Path) {
    for (name, bytes) in image {
        fs::create_dir_all(dir.join(name).parent().unwrap()).unwrap();
        fs::write(dir.join(name), bytes).unwrap();
    }
}

pub(super) fn dir_of(image: &Image) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    write_image(image, dir.path());
    dir
}

pub(super) fn without(image: &Image, folder: &str) -> Image {
    let mut image = image.clone();
    image.retain(|name, _| !name.starts_with(folder));
    image
}

/// Takes one folder or file from another image.
pub(super) fn mixed(image: &Image, folder: &str, other: &Image) -> Image {
    let mut image = without(image, folder);
    image.extend(
        other
            .clone()
            .into_iter()
            .filter(|(name, _)| name.starts_with(folder)),
    );
    image
}

pub(super) fn copy_dir(from: &Path, to: &Path) {
    write_image(&image_of(from), to);
}

/// A copy of an open ledger, as a kill would leave it.
pub(super) fn killed(dir: &Path) -> tempfile::TempDir {
    dir_of(&image_of(dir))
}

/// Pays player 42 one gold for each of these quests, and returns how many were new.
pub(super) async fn pay(ledger: &Ledger, quests: std::ops::Range<i64>) -> i64 {
    ledger.keep_balances().await.unwrap();
    let (rewards, mut applied) = (crate::Rewards::unfenced(ledger.clone()), 0);
    for quest in quests {
        let result = rewards.grant(42, format!("quest-{quest}"), [("gold", 1)]).await;
        applied += i64::from(result.unwrap().outcome == crate::RewardOutcome::Applied);
    }
    applied
}

/// Checks that the ledger in `dir` has exactly the first `quests` of [`pay`].
pub(super) async fn assert_paid(dir: &Path, quests: i64, context: &str) {
    let ledger = Ledger::open(SledStore::open(dir).unwrap_or_else(|error| panic!("{context}: {error:?}")));
    assert_eq!(pay(&ledger, 0..quests).await, 0, "{context}: paid twice");
    let balance = crate::Rewards::unfenced(ledger.clone()).balance(42, "gold").await;
    assert_eq!(balance.unwrap(), quests, "{context}");
    assert!(ledger.audit().await.unwrap().is_clean(), "{context}");
    ledger.close().await.unwrap();
}

pub(super) fn open_with(config: SledConfigBuilder) -> Ledger {
    Ledger::open(SledStore::open_files(config.build().unwrap()).unwrap())
}

/// The files of a closed ledger after it has paid more quests.
pub(super) async fn continued(image: &Image, quests: std::ops::Range<i64>) -> Image {
    let dir = dir_of(image);
    let ledger = open(dir.path());
    pay(&ledger, quests).await;
    ledger.close().await.unwrap();
    image_of(dir.path())
}

/// A ledger that calls `act` at each `step` after it has opened.
pub(super) fn open_acting(
    config: SledConfigBuilder,
    step: Step,
    act: impl Fn() -> io::Result<()> + Send + Sync + 'static,
) -> Ledger {
    let is_open = Arc::new(AtomicBool::new(false));
    let is_armed = Arc::clone(&is_open);
    let ledger = open_with(
        config.on_step(move |now| match now == step && is_armed.load(Ordering::SeqCst) {
            true => act(),
            false => Ok(()),
        }),
    );
    is_open.store(true, Ordering::SeqCst);
    ledger
}

/// Text that does not compress.
pub(super) fn noise(seed: u64, len: usize) -> String {
    let letters =
        std::iter::repeat_with(numbers(seed)).map(|number| b'a' + u8::try_from(number % 26).unwrap());
    letters.take(len).map(char::from).collect()
}

/// A stream of numbers from a seed.
pub(super) fn numbers(mut seed: u64) -> impl FnMut() -> u64 {
    move || {
        seed = seed
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        seed >> 33
    }
}

/// For a test that waits until a writer at its [`Gate`] is reported as stuck. Other steps must outlast a stall of the host.
pub(super) const STUCK_SOON: Duration = Duration::from_secs(5);

/// A gate that the writer waits at and the test opens.
#[derive(Debug, Clone, Default)]
pub(super) struct Gate(Arc<(Mutex<GateState>, Condvar)>);

#[derive(Debug, Default, PartialEq, Eq)]
enum GateState {
    #[default]
    NobodyYet,
    WriterWaits,
    Open,
}

impl Gate {
    pub(super) fn wait_in_writer(&self) {
        let (state, changed) = &*self.0;
        let mut state = state.lock().unwrap();
        if *state == GateState::NobodyYet {
            *state = GateState::WriterWaits;
            changed.notify_all();
        }
        while *state != GateState::Open {
            state = changed.wait(state).unwrap();
        }
    }

    pub(super) fn wait_for_writer(&self) {
        let (state, changed) = &*self.0;
        let mut state = state.lock().unwrap();
        while *state == GateState::NobodyYet {
            state = changed.wait(state).unwrap();
        }
    }

    pub(super) fn open(&self) {
        let (state, changed) = &*self.0;
        *state.lock().unwrap() = GateState::Open;
        changed.notify_all();
    }
}
