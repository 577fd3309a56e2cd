//! The passing of time: expiring leases and waiters, and pruning the records of ended ones.

use super::tables::Slot;
use super::{Effect, EntryState, State};
use crate::format::snapshot::DeadlineSetBy;
use crate::limits::{
    ENDINGS_BYTES_MAX, FENCE_COUNTER_KEEP_MS, FENCE_COUNTER_PREFIX, PRUNE_RECORDS_MAX, SWEEP_RECORDS_MAX,
};
use crate::types::{LeaseKey, LeaseName, MachineVersion, Timestamp};

impl State {
    /// Advances the time to that of a new entry.
    pub(crate) fn open_entry(&mut self, at: Timestamp, wall_ms: Option<i64>) {
        self.now = self.now.max(at.min(Timestamp::LAST));
        self.entry = EntryState {
            wall_ms,
            ..EntryState::default()
        };
        self.prune();
    }

    /// Finds a name after bringing it up to date: its lease is ended if due, and its head waiter granted.
    pub(crate) fn touch(&mut self, key: &LeaseKey, effects: &mut Vec<Effect>) -> Option<Slot> {
        let slot = self.leases.find(key)?;
        self.settle(slot, effects);
        self.leases.get(slot).map(|_| slot)
    }

    /// Ends a lease if it is due.
    pub(crate) fn settle(&mut self, slot: Slot, effects: &mut Vec<Effect>) {
        if let Some(hold) = self.leases.hold(slot).filter(|hold| hold.is_due(self.now)) {
            let reason = hold.expiry_reason();
            if !self.keep_fence_counter(slot) {
                self.end_and_serve(slot, reason, effects);
            }
        }
    }

    /// Serves deferred waits and ends what is due, waits before leases, up to the bound of one entry.
    pub(crate) fn sweep(&mut self, effects: &mut Vec<Effect>) {
        self.resume_waits(effects);
        while self.entry.swept < SWEEP_RECORDS_MAX {
            if let Some((at, wait)) = self.waits.next_deadline()
                && at <= self.now
                && self.may_serve(wait)
            {
                self.end_wait(wait, effects);
            } else if let Some((at, slot)) = self.leases.next_deadline()
                && at <= self.now
            {
                self.settle(slot, effects);
            } else {
                return;
            }
            self.entry.swept = self.entry.swept.saturating_add(1);
            self.serve_deferred(effects);
        }
    }

    /// Evicts the oldest endings beyond their limits.
    pub(crate) fn bound_endings(&mut self) {
        let endings_max = usize::try_from(self.limits.endings_max).unwrap_or(usize::MAX);
        self.endings
            .prune_to(endings_max, ENDINGS_BYTES_MAX, PRUNE_RECORDS_MAX);
    }

    /// Removes the requests, endings and cached outcomes whose retention period has passed.
    fn prune(&mut self) {
        self.bound_endings();
        self.sessions.prune(self.now, PRUNE_RECORDS_MAX);
        let Some(horizon) = self.now.as_millis().checked_sub(self.limits.request_memory_ms) else {
            return;
        };
        self.requests
            .prune(Timestamp::from_millis(horizon), PRUNE_RECORDS_MAX);
        self.endings
            .prune(Timestamp::from_millis(horizon), PRUNE_RECORDS_MAX);
    }

    /// Extends an overdue fence counter whose lock is held, since the holder may still read it. Returns whether it did.
    fn keep_fence_counter(&mut self, slot: Slot) -> bool {
        let is_in_use = self.leases.get(slot).is_some_and(|record| {
            let Some(name) = record.key.name.as_bytes().strip_prefix(FENCE_COUNTER_PREFIX) else {
                return false;
            };
            // Redisson puts the lock's name in braces, unless it contains one.
            let bare = name.strip_prefix(b"{").and_then(|name| name.strip_suffix(b"}"));
            let names = [Some(name), bare].into_iter().flatten();
            let mut locks = names.filter_map(|name| LeaseName::redis_key(name).ok());
            // A TTL shows that a client chose the deadline.
            record.hold.as_ref().is_some_and(|hold| hold.ttl().is_none())
                && self.version >= MachineVersion::COLLECTIONS
                && locks.any(|name| {
                    self.leases
                        .find(&LeaseKey::new(record.key.database, name))
                        .is_some()
                })
        });
        if is_in_use {
            let deadline = self.now.after_millis(FENCE_COUNTER_KEEP_MS);
            self.leases
                .set_deadline(slot, deadline, None, DeadlineSetBy::Holder);
        }
        is_in_use
    }
}
