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
    /// Hands the group's writes to the database, as one batch.
    Applying,
    /// Waits until the database has written its buffers to the files.
    Flushing,
    /// Waits until the files are on the disk.
    Syncing,
    /// Records progress and returns the results.
    Answering,
    /// Closes the files.
    Closing,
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

    /// The stage, and for how long it lasts already.
    pub(super) fn look(&self) -> (Stage, Duration) {
        let (stage, since) = *lock(&self.0);
        (stage, monotonic_now().saturating_duration_since(since))
    }
}
