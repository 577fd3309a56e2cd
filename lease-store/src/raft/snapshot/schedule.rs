//! Decides when a node takes its next snapshot.

/// A snapshot is due after this many entries, however short, because the log's index is kept in memory.
const ENTRIES_MAX: u64 = 1_000_000;

/// Each snapshot is due earlier by a random percentage below this, so that a cluster's nodes write theirs at different times.
const JITTER_PERCENT: u64 = 30;

/// Counts what was applied since the last snapshot began.
#[derive(Debug)]
pub(in crate::raft) struct Schedule {
    due_percent: u64,
    entries: u64,
    bytes: u64,
    requested_at_bytes: Option<u64>,
}

impl Schedule {
    pub(in crate::raft) fn new(random: u64) -> Self {
        Self {
            due_percent: 100 - random % JITTER_PERCENT,
            entries: 0,
            bytes: 0,
            requested_at_bytes: None,
        }
    }

    pub(in crate::raft) fn count_entry(&mut self, bytes: u64) {
        self.entries = self.entries.saturating_add(1);
        self.bytes = self.bytes.saturating_add(bytes);
    }

    /// Returns whether to request a snapshot now: after `after_bytes`, or after the last snapshot's size if that is larger.
    ///
    /// The request is repeated at intervals, because Raft ignores it while another snapshot is being written.
    pub(in crate::raft) fn poll(&mut self, after_bytes: u64, last_bytes: impl FnOnce() -> u64) -> bool {
        let has_reached = |count: u64, threshold: u64| {
            count.saturating_mul(100) >= threshold.saturating_mul(self.due_percent)
        };
        let may_request = self
            .requested_at_bytes
            .is_none_or(|requested| self.bytes >= requested.saturating_add(after_bytes / 8));
        let is_due = may_request
            && (has_reached(self.entries, ENTRIES_MAX)
                || (has_reached(self.bytes, after_bytes) && has_reached(self.bytes, last_bytes())));
        if is_due {
            self.requested_at_bytes = Some(self.bytes);
        }
        is_due
    }
}
