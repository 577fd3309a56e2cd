//! The keyspace of a script: the state machine, with the script's own changes over it.
//!
//! Changes are held until the script ends. A script that reaches a limit has therefore done nothing, and waiters are
//! granted only once all changes are made.

use std::collections::BTreeMap;

use super::{Entry, Expiry, Keyspace, Value};
use crate::machine::quotas::{Quota, Used};
use crate::machine::{Effect, EndReason, LeaseKey, LeaseMachine, LimitKind, Refusal};
use crate::types::{FenceToken, OwnerId, SharedBytes, Timestamp};

#[derive(Debug)]
enum Change {
    Grant(Value, FenceToken, Expiry),
    End(EndReason),
    Expiry(Expiry),
}

/// The state machine while it applies a script.
#[derive(Debug)]
pub(in crate::machine) struct Overlay<'a> {
    machine: &'a mut LeaseMachine,
    effects: &'a mut Vec<Effect>,
    keys: BTreeMap<LeaseKey, Option<Entry>>,
    changes: Vec<(LeaseKey, Change)>,
    published: Vec<Effect>,
    /// Leases and bytes that the changes add and remove.
    leases: Tally,
    bytes: Tally,
}

#[derive(Debug, Default, Clone, Copy)]
struct Tally {
    more: usize,
    fewer: usize,
}

impl Tally {
    const fn of(self, before: usize) -> usize {
        before.saturating_add(self.more).saturating_sub(self.fewer)
    }
}

impl<'a> Overlay<'a> {
    pub(in crate::machine) const fn new(machine: &'a mut LeaseMachine, effects: &'a mut Vec<Effect>) -> Self {
        Self {
            machine,
            effects,
            keys: BTreeMap::new(),
            changes: Vec::new(),
            published: Vec::new(),
            leases: Tally { more: 0, fewer: 0 },
            bytes: Tally { more: 0, fewer: 0 },
        }
    }

    /// Makes the changes in order, then serves the queues of the changed keys.
    pub(in crate::machine) fn commit(self) {
        let (machine, effects) = (self.machine, self.effects);
        let mut changed: Vec<LeaseKey> = Vec::new();
        for (key, change) in self.changes {
            match change {
                Change::Grant(value, token, expiry) => {
                    let slot = machine.leases.find_or_make(&key);
                    machine.put_value(slot, (value, token), expiry, effects);
                }
                Change::End(reason) => {
                    if let Some(slot) = machine.leases.find(&key) {
                        machine.end_hold(slot, reason, effects);
                    }
                }
                Change::Expiry(expiry) => machine.put_expiry(&key, expiry),
            }
            changed.push(key);
        }
        for key in changed {
            if let Some(slot) = machine.leases.find(&key) {
                machine.serve_queue(slot, effects);
            }
        }
        effects.extend(self.published);
    }

    fn check_room(&self, key: &LeaseKey, before: Option<&Entry>, value: usize) -> Result<(), Refusal> {
        let machine = &self.machine;
        let more = match before {
            Some(before) => value.saturating_sub(before.bytes),
            None => {
                let held = self.leases.of(machine.leases.held());
                machine.check_limit(LimitKind::Leases, held, 1)?;
                machine
                    .leases
                    .quotas()
                    .check(key, Used::Leases, |quota| self.beside(quota))?;
                value.saturating_add(self.name_bytes(key))
            }
        };
        if more == 0 {
            return Ok(());
        }
        machine.check_limit(LimitKind::Bytes, self.bytes.of(machine.bytes()), more)
    }

    /// Leases under a quota that the script has made so far, less those that it has ended.
    fn beside(&self, quota: &Quota) -> i64 {
        let under = self
            .keys
            .iter()
            .filter(|(key, _)| quota.is_of(key.name.as_bytes()));
        under.fold(0, |beside: i64, (key, entry)| {
            let slot = self.machine.leases.find(key);
            let was = slot.is_some_and(|slot| self.machine.leases.hold(slot).is_some());
            let change = i64::from(entry.is_some()).saturating_sub(i64::from(was));
            beside.saturating_add(change)
        })
    }

    /// Bytes of a name that has no record, in the machine or here.
    fn name_bytes(&self, key: &LeaseKey) -> usize {
        let is_new = self.machine.leases.find(key).is_none() && !self.keys.contains_key(key);
        if is_new { key.name.as_bytes().len() } else { 0 }
    }
}

impl Keyspace for Overlay<'_> {
    /// A limit refuses the whole script.
    type Stop = Refusal;

    fn now(&self) -> Timestamp {
        self.machine.now
    }

    /// An overdue key expires and its first waiter is granted, even if the script is then refused.
    fn get(&mut self, key: &LeaseKey) -> Result<Option<Entry>, Refusal> {
        if let Some(entry) = self.keys.get(key) {
            return Ok(entry.clone());
        }
        let slot = self.machine.touch(key, self.effects);
        Ok(self.machine.entry(slot))
    }

    fn grant(
        &mut self,
        key: &LeaseKey,
        value: Value,
        expiry: Expiry,
    ) -> Result<Result<FenceToken, Refusal>, Refusal> {
        let before = self.get(key)?;
        let bytes = value.bytes();
        self.check_room(key, before.as_ref(), bytes)?;
        let token = self.machine.issue_token()?;
        if before.is_some() {
            self.end(key, EndReason::Superseded)?;
        }
        let added = bytes.saturating_add(self.name_bytes(key));
        self.leases.more = self.leases.more.saturating_add(1);
        self.bytes.more = self.bytes.more.saturating_add(added);
        let entry = Entry {
            value: value.clone(),
            token,
            expiry,
            granted_at: self.machine.now,
            waiters: before.map_or(0, |before| before.waiters),
            bytes,
        };
        self.keys.insert(key.clone(), Some(entry));
        self.changes
            .push((key.clone(), Change::Grant(value, token, expiry)));
        Ok(Ok(token))
    }

    /// Nothing to check in advance: a grant that does not fit discards the earlier ones.
    fn admit(&self, _: &[(LeaseKey, OwnerId)]) -> Result<Result<(), Refusal>, Refusal> {
        Ok(Ok(()))
    }

    fn set_expiry(&mut self, key: &LeaseKey, expiry: Expiry) -> Result<(), Refusal> {
        if let Some(entry) = self.get(key)? {
            self.keys.insert(key.clone(), Some(Entry { expiry, ..entry }));
            self.changes.push((key.clone(), Change::Expiry(expiry)));
        }
        Ok(())
    }

    fn end(&mut self, key: &LeaseKey, reason: EndReason) -> Result<(), Refusal> {
        if let Some(entry) = self.get(key)? {
            self.leases.fewer = self.leases.fewer.saturating_add(1);
            self.bytes.fewer = self.bytes.fewer.saturating_add(entry.bytes);
            self.keys.insert(key.clone(), None);
            self.changes.push((key.clone(), Change::End(reason)));
        }
        Ok(())
    }

    fn publish(&mut self, channel: SharedBytes, message: SharedBytes) -> Result<(), Refusal> {
        self.published.push(Effect::Published { channel, message });
        Ok(())
    }
}
