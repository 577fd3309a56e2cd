//! The disk of a simulated node: its durable contents, its unsynced records, and its injected faults.
//!
//! The disk survives a crash of its node, with everything that was synced and possibly a prefix of what was
//! not. Snapshots are stored atomically, as their files are. [`log`] writes the log.

pub(super) mod log;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use openraft::entry::RaftEntry as _;

use super::snapshot::SnapshotStore;
use super::types::{Entry, LogId, Vote, next_index};

/// A simulated disk. Clones share it.
#[derive(Clone)]
pub struct SimulatedDisk {
    shared: Arc<Mutex<Disk>>,
    snapshots: Arc<SnapshotStore>,
}

struct Disk {
    /// The metadata files of the data directory. Real ones are replaced by a rename, so these change
    /// atomically.
    notes: BTreeMap<&'static str, String>,
    synced: LogState,
    /// The records written since the last sync, oldest first.
    unsynced: VecDeque<Record>,
    behaviour: DiskBehaviour,
    counts: DiskCounts,
}

/// The latency and faults of a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskBehaviour {
    /// The shortest duration of a sync.
    pub sync_min: Duration,
    /// The longest duration of a sync.
    pub sync_max: Duration,
    /// Whether syncs succeed.
    pub syncs: Syncs,
}

/// The result of every sync.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Syncs {
    /// Syncs succeed.
    Succeed,
    /// Syncs fail, and their records may or may not be durable.
    Fail,
}

/// Counters of a disk's syncs and crashes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DiskCounts {
    /// Syncs that succeeded.
    pub synced: u64,
    /// Syncs that failed.
    pub failed: u64,
    /// Unsynced records that a crash discarded.
    pub lost: u64,
    /// Unsynced records that survived a crash.
    pub spared: u64,
}

/// One record of the log.
#[derive(Debug, Clone)]
pub(super) enum Record {
    Entry(Entry),
    Commit(LogId),
    Vote(Vote),
    TruncateAfter(Option<LogId>),
    Purge(LogId),
}

/// The state that results from a sequence of records.
#[derive(Debug, Clone, Default)]
pub(super) struct LogState {
    pub(super) entries: BTreeMap<u64, Entry>,
    pub(super) purged: Option<LogId>,
    pub(super) vote: Option<Vote>,
    pub(super) committed: Option<LogId>,
}

impl Default for DiskBehaviour {
    /// A fast disk without errors.
    fn default() -> Self {
        Self {
            sync_min: Duration::from_micros(100),
            sync_max: Duration::from_millis(2),
            syncs: Syncs::Succeed,
        }
    }
}

impl SimulatedDisk {
    /// An empty disk.
    #[must_use]
    pub fn new() -> Self {
        let disk = Disk {
            notes: BTreeMap::new(),
            synced: LogState::default(),
            unsynced: VecDeque::new(),
            behaviour: DiskBehaviour::default(),
            counts: DiskCounts::default(),
        };
        Self {
            shared: Arc::new(Mutex::new(disk)),
            snapshots: Arc::new(SnapshotStore::in_memory()),
        }
    }

    /// An independent disk with what is synced on this one, like a volume snapshot.
    #[must_use]
    pub fn image(&self) -> Self {
        let (image, disk) = (Self::new(), self.lock());
        image.lock().notes.clone_from(&disk.notes);
        image.lock().synced.clone_from(&disk.synced);
        if let Some(snapshot) = self.snapshots.current() {
            image.snapshots.put(&snapshot.meta, snapshot.data, snapshot.bytes);
        }
        image
    }

    /// Sets the disk's latency and faults.
    pub fn behave(&self, behaviour: DiskBehaviour) {
        self.lock().behaviour = behaviour;
    }

    /// Returns the disk's counters.
    #[must_use]
    pub fn counts(&self) -> DiskCounts {
        self.lock().counts
    }

    /// Returns the number of unsynced records.
    #[must_use]
    pub fn unsynced(&self) -> usize {
        self.lock().unsynced.len()
    }

    /// Simulates a power failure: the first `kept` unsynced records survive, and the rest are lost. The node
    /// must already have crashed.
    pub fn lose_unsynced(&self, kept: usize) {
        let mut disk = self.lock();
        let unsynced = std::mem::take(&mut disk.unsynced);
        for (position, record) in unsynced.into_iter().enumerate() {
            if position < kept {
                disk.synced.apply(&record);
                disk.counts.spared = disk.counts.spared.saturating_add(1);
            } else {
                disk.counts.lost = disk.counts.lost.saturating_add(1);
            }
        }
    }

    pub(super) fn snapshots(&self) -> Arc<SnapshotStore> {
        Arc::clone(&self.snapshots)
    }

    pub(super) fn note(&self, name: &'static str) -> Option<String> {
        self.lock().notes.get(name).cloned()
    }

    pub(super) fn put_note(&self, name: &'static str, text: String) {
        self.lock().notes.insert(name, text);
    }

    fn lock(&self) -> MutexGuard<'_, Disk> {
        // No code under this lock can panic half-way through a change.
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Disk {
    /// Makes the oldest unsynced records durable.
    fn sync(&mut self, records: usize) {
        for record in self.unsynced.drain(..records.min(self.unsynced.len())) {
            self.synced.apply(&record);
        }
        self.counts.synced = self.counts.synced.saturating_add(1);
    }
}

impl LogState {
    fn apply(&mut self, record: &Record) {
        match record {
            Record::Entry(entry) => drop(self.entries.insert(entry.index(), entry.clone())),
            Record::Commit(committed) => self.committed = Some(*committed),
            Record::Vote(vote) => self.vote = Some(*vote),
            Record::TruncateAfter(keep) => drop(self.entries.split_off(&next_index(keep.as_ref()))),
            Record::Purge(upto) => {
                self.entries = self.entries.split_off(&next_index(Some(upto)));
                self.purged = self.purged.max(Some(*upto));
            }
        }
    }

    pub(super) fn last(&self) -> Option<LogId> {
        let last = self.entries.last_key_value();
        last.map(|(_, entry)| entry.log_id()).max(self.purged)
    }
}

impl Default for SimulatedDisk {
    fn default() -> Self {
        Self::new()
    }
}

impl fmt::Debug for SimulatedDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SimulatedDisk").finish_non_exhaustive()
    }
}
