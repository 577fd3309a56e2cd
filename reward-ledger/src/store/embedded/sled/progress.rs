//! What the writer is doing, for the watchdog to see.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use crate::clock::monotonic_now;
use crate::mutex::lock;

/// The stages of a group commit, in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, derive_more::Display)]
#[display(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Stage {
    /// Waits for requests.
    Idle,
    /// Reads rows and decides.
    Deciding,
    /// Applies the group's writes to the index.
    Applying,
    /// Writes the group to the journal.
    Flushing,
    /// Waits until the journal is on the disk.
    Syncing,
    /// Records progress and returns the results.
    Answering,
    /// Closes the files.
    Closing,
    /// Waits for a checkpoint, because the journal is full or the ledger is closing.
    Checkpointing,
}

/// The points of a checkpoint, a merge or a rebuild at which tests interrupt it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    SyncingDatabase,
    DatabaseSynced,
    WritingRun,
    Merging,
    RemovingRun,
}

#[derive(Debug)]
pub(super) struct Progress(Mutex<(Stage, Instant)>);

impl Progress {
    pub(super) fn new() -> Self {
        Self(Mutex::new((Stage::Idle, monotonic_now())))
    }

    pub(super) fn enter(&self, stage: Stage) {
        *lock(&self.0) = (stage, monotonic_now());
    }

    /// A writer that waits for a checkpoint is not stuck while that advances.
    pub(super) fn checkpoint_advanced(&self) {
        if let (Stage::Checkpointing, since) = &mut *lock(&self.0) {
            *since = monotonic_now();
        }
    }

    /// The stage, and for how long it lasts already.
    pub(super) fn look(&self) -> (Stage, Duration) {
        let (stage, since) = *lock(&self.0);
        (stage, monotonic_now().saturating_duration_since(since))
    }
}
