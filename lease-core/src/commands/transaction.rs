//! Runs commands atomically: no waiter is granted a freed key until the last change is made.

use super::engine::Engine;
use crate::format::{Outcome, Refusal, StepRef, Watched};
use crate::limits::{KEYS_PER_CHANGE_MAX, REPLY_VALUES_BYTES_MAX, TRANSACTION_COMMANDS_MAX};
use crate::state::keyspace::Keyspace;

impl<K: Keyspace> Engine<'_, K> {
    /// Runs one command that may change several keys.
    pub(super) fn atomically(&mut self, step: StepRef<'_>) -> Result<Outcome, K::Stop> {
        self.expire_overdue(step)?;
        self.keys.begin_atomic();
        let outcome = self.execute(step);
        self.keys.end_atomic();
        outcome
    }

    pub(super) fn transaction<'p>(
        &mut self,
        watched: &[Watched],
        steps: impl ExactSizeIterator<Item = StepRef<'p>> + Clone,
    ) -> Result<Outcome, K::Stop> {
        let keys = steps.clone().map(StepRef::key_count);
        if keys.fold(watched.len(), usize::saturating_add) > KEYS_PER_CHANGE_MAX
            || steps.len() > TRANSACTION_COMMANDS_MAX
        {
            return Ok(too_many_keys());
        }
        let mut is_unchanged = true;
        for Watched { key, seen } in watched {
            is_unchanged &= self.keys.get(key)?.map(|current| current.sighting()) == *seen;
        }
        if !is_unchanged {
            return Ok(Outcome::WatchFailed);
        }
        steps.clone().try_for_each(|step| self.expire_overdue(step))?;
        if self.scanned_bytes(steps.clone())? > REPLY_VALUES_BYTES_MAX {
            let max = REPLY_VALUES_BYTES_MAX as u64;
            return Ok(Outcome::Refused(Refusal::TransactionTooLarge { max }));
        }
        self.keys.begin_atomic();
        let outcomes: Result<_, _> = steps.map(|step| self.execute(step)).collect();
        self.keys.end_atomic();
        outcomes.map(Outcome::Transaction)
    }

    /// An upper bound for the members that a transaction visits or returns. It cannot be undone or deferred once it has begun.
    fn scanned_bytes<'p>(&mut self, steps: impl Iterator<Item = StepRef<'p>>) -> Result<usize, K::Stop> {
        let (mut scans, mut largest, mut added) = (0_usize, 0_usize, 0_usize);
        for step in steps {
            if step.scans() {
                scans = scans.saturating_add(1);
                for key in step.keys() {
                    largest = largest.max(self.keys.get(&key)?.map_or(0, |current| current.value.bytes()));
                }
            } else {
                added = added.saturating_add(step.added_bytes());
            }
        }
        Ok(scans.saturating_mul(largest.saturating_add(added)))
    }

    /// Expires a command's overdue keys beforehand, so that their waiters come first.
    fn expire_overdue(&mut self, step: StepRef<'_>) -> Result<(), K::Stop> {
        step.try_each_key(|key| self.keys.get(key).map(drop))
    }
}

pub(super) const fn too_many_keys() -> Outcome {
    Outcome::Refused(Refusal::TooManyKeys {
        max: KEYS_PER_CHANGE_MAX as u64,
    })
}
