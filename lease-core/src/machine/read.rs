//! Queries of the state.
//!
//! A result that depends on a deadline is valid only as of the last entry. The caller compares the deadline with the
//! cluster time, and first commits the expiry if it has passed.

use std::collections::BTreeMap;

use super::LeaseMachine;
use crate::format::{EndReason, Holder, Limits, Outcome, Quota, Sighting, ValueKind};
use crate::limits::{LIST_RECORDS_MAX, PRUNE_RECORDS_MAX};
use crate::state::QuotaUsage;
use crate::state::keyspace::KeyState;
use crate::state::tables::{Hold, Slot};
use crate::types::{
    Attachment, Database, FenceToken, LeaseKey, LeaseName, MachineVersion, Metadata, OwnerId, Sharing,
    Timestamp,
};

/// A lease that is held as of the last entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaseInfo {
    /// The lease name.
    pub name: LeaseName,
    /// The type of the value in `owner`.
    pub kind: ValueKind,
    /// The holder's owner id, or the first members of a collection.
    pub owner: OwnerId,
    /// The token of the grant.
    pub token: FenceToken,
    /// The grant time, in cluster time.
    pub granted_at: Timestamp,
    /// The expiry time in cluster time, or [`Timestamp::NEVER`] if the lease does not expire.
    pub deadline: Timestamp,
    /// The number of queued waiters.
    pub waiters: u64,
    /// The holder's metadata.
    pub metadata: Option<Metadata>,
}

/// One page of a lease listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeasePage {
    /// The cursor for the next page, or 0 after the last page.
    pub next_cursor: u32,
    /// The leases on this page, in no particular order.
    pub leases: Vec<LeaseInfo>,
}

/// A holder. A co-holder comes with its share and its fencing token.
pub type HolderInfo = (LeaseInfo, Option<(Sharing, FenceToken)>);

/// One page of a listing of holders.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct HolderPage {
    /// The cursor for the next page, or 0 after the last page.
    pub next_cursor: u32,
    /// The holders on this page, in no particular order.
    pub holders: Vec<HolderInfo>,
}

/// The start of a collection.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Contents {
    /// The first members, each with its value in a hash or its score in a sorted set.
    pub members: Vec<(OwnerId, Option<OwnerId>)>,
    /// The number of all members.
    pub count: usize,
}

/// The state of a waiter that was blocked on a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Parked {
    /// It is queued, whether or not it is still connected.
    Waits,
    /// It was granted the lease, which is still held.
    Granted(Outcome),
    /// Its wait has ended, or its command has not been applied yet.
    Unknown,
}

/// State machine usage statistics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stats {
    /// Leases held.
    pub leases: u64,
    /// Waiters across all queues.
    pub waiters: u64,
    /// Retained request ids.
    pub requests: u64,
    /// Retained end reasons.
    pub endings: u64,
    /// Bytes that count towards [`Limits::bytes_max`].
    pub bytes: u64,
    /// The last token issued, or the floor.
    pub last_token: u64,
}

impl LeaseMachine {
    /// Returns the prefix quotas.
    pub fn quotas(&self) -> impl Iterator<Item = &Quota> {
        self.state.leases.quotas().iter()
    }

    /// Returns the use of each limited resource by each prefix that has a quota.
    #[must_use]
    pub fn quota_usage(&self) -> Vec<QuotaUsage> {
        self.state.quota_usage()
    }

    /// Returns the remaining hold-off as of the last entry, in milliseconds.
    #[must_use]
    pub const fn held_off_ms(&self) -> u64 {
        self.state.held_off_until.millis_since(self.state.now)
    }

    /// Returns whether this store replaced another: it began with a restore, or was created with a hold-off.
    #[must_use]
    pub const fn was_restored(&self) -> bool {
        self.state.held_off_until.as_millis() > 0
    }

    /// Returns the number of waiters in the longest queue. Takes time proportional to the number of queues.
    #[must_use]
    pub fn longest_queue(&self) -> u64 {
        self.state.leases.longest_queue().into()
    }

    /// The time of the last entry.
    #[must_use]
    pub const fn now(&self) -> Timestamp {
        self.state.now
    }

    /// The active version.
    #[must_use]
    pub const fn version(&self) -> MachineVersion {
        self.state.version
    }

    /// Returns the active limits.
    #[must_use]
    pub const fn limits(&self) -> Limits {
        self.state.limits
    }

    /// Returns when the next wait or lease expires, which is the timestamp for the next tick. It can be in the past if
    /// one entry could not expire everything that was due, or grant every waiter that fits.
    #[must_use]
    pub fn next_due(&self) -> Option<Timestamp> {
        let wait = self.state.waits.next_deadline().map(|(at, _)| at);
        let lease = self.state.leases.next_deadline().map(|(at, _)| at);
        let deferred = self.state.waits.has_deferred().then_some(self.state.now);
        wait.into_iter().chain(lease).chain(deferred).min()
    }

    /// Returns when a tick would prune a full batch of request ids or end reasons, or `None` if fewer are retained.
    /// Only entries prune them, so an idle store needs these ticks to free their memory.
    #[must_use]
    pub fn next_prune(&self) -> Option<Timestamp> {
        // Pruning stops at the first record that is not due.
        let last = PRUNE_RECORDS_MAX.saturating_sub(1);
        let requests = self
            .state
            .requests
            .ended_at(last)
            .zip(self.state.requests.ended_at(0));
        let endings = self
            .state
            .endings
            .ended_at(last)
            .zip(self.state.endings.ended_at(0));
        let ends = requests.into_iter().chain(endings);
        let ended_at = ends.map(|(last, first)| last.max(first)).min()?;
        Some(ended_at.after_millis(self.state.limits.request_memory_ms.saturating_add(1)))
    }

    /// Returns the lease on a name, if it is held as of the last entry.
    #[must_use]
    pub fn get(&self, key: &LeaseKey) -> Option<LeaseInfo> {
        self.info(self.state.leases.find(key)?)
    }

    /// Returns when a held name becomes free unless it is renewed. With co-holders, that is when the last of them expires.
    #[must_use]
    pub fn held_until(&self, key: &LeaseKey) -> Option<Timestamp> {
        self.state.leases.held_until(self.state.leases.find(key)?)
    }

    /// Returns whether a key exists and `holder` is its value, a field of its hash or a member of its set or sorted set.
    #[must_use]
    pub fn is_held_by(&self, key: &LeaseKey, holder: &[u8]) -> bool {
        self.key_state(key)
            .is_some_and(|key| key.value.is_held_by(holder))
    }

    /// Returns the first waiter of a name that is free, but kept for it because it needs other names too.
    #[must_use]
    pub fn reserved(&self, key: &LeaseKey) -> Option<Holder> {
        let slot = self.state.leases.find(key)?;
        self.state
            .waits
            .head(slot)
            .filter(|_| self.state.leases.hold(slot).is_none())?;
        self.state.reservation(slot)
    }

    /// Returns the name that `TYPE` reports for a key, if it exists as of the last entry.
    #[must_use]
    pub fn type_name(&self, key: &LeaseKey) -> Option<&'static str> {
        Some(self.key_state(key)?.value.type_name())
    }

    /// Returns the first `count` members of a key, if it is a collection.
    #[must_use]
    pub fn contents(&self, key: &LeaseKey, count: usize) -> Option<Contents> {
        let all = self.key_state(key)?.value.members()?;
        Some(Contents {
            members: (0..count).map_while(|index| all.entry(index)).collect(),
            count: all.len(),
        })
    }

    /// Returns why a grant ended, if that is still retained.
    #[must_use]
    pub fn end_reason(&self, key: &LeaseKey, token: FenceToken) -> Option<EndReason> {
        self.state.endings.reason(key, token)
    }

    /// Returns the version of a key, if it exists as of the last entry.
    #[must_use]
    pub fn sighting(&self, key: &LeaseKey) -> Option<Sighting> {
        Some(self.key_state(key)?.sighting())
    }

    /// Returns the token of a holder as of the last entry. The holder is a string's value or a hash's field.
    #[must_use]
    pub fn token_of(&self, key: &LeaseKey, holder: &OwnerId) -> Option<FenceToken> {
        self.key_state(key)?.token_of(&holder.clone().into())
    }

    /// Lists the leases in a database whose names start with `prefix`, beginning at `cursor` (initially 0). Returns up
    /// to `count` leases, where `count` is raised to at least 1 to ensure progress, and scans at most
    /// [`LIST_RECORDS_MAX`] records.
    ///
    /// A lease that is held throughout the scan is listed exactly once, provided that all pages come from the same
    /// node.
    #[must_use]
    pub fn list(&self, database: Database, prefix: &[u8], cursor: u32, count: usize) -> LeasePage {
        let (slots, next_cursor) = self.scan(cursor, count, |key, hold| {
            is_under(key, database, prefix) && hold.share().is_none()
        });
        let leases = slots.into_iter().filter_map(|slot| self.info(slot)).collect();
        LeasePage { next_cursor, leases }
    }

    /// Like [`LeaseMachine::list`], but a name with co-holders is listed once for each of them.
    #[must_use]
    pub fn list_holders(&self, database: Database, prefix: &[u8], cursor: u32, count: usize) -> HolderPage {
        self.find_holders(cursor, count, |key| is_under(key, database, prefix))
    }

    /// Like [`LeaseMachine::list_holders`], for the keys that `is_wanted` accepts.
    #[must_use]
    pub fn find_holders(
        &self,
        cursor: u32,
        count: usize,
        is_wanted: impl Fn(&LeaseKey) -> bool,
    ) -> HolderPage {
        let (slots, next_cursor) = self.scan(cursor, count, |key, hold| {
            hold.group().is_none() && is_wanted(key)
        });
        let holders = slots
            .into_iter()
            .filter_map(|slot| self.holder_info(slot))
            .collect();
        HolderPage { next_cursor, holders }
    }

    /// Returns the holder of a name, or its `count` oldest co-holders.
    #[must_use]
    pub fn holders(&self, key: &LeaseKey, count: usize) -> Vec<HolderInfo> {
        let Some(name) = self.state.leases.find(key) else {
            return Vec::new();
        };
        let sole = self
            .state
            .leases
            .hold(name)
            .is_some_and(|hold| hold.group().is_none());
        let slots = self
            .state
            .leases
            .co_holders(name)
            .take(count)
            .chain(sole.then_some(name));
        slots.filter_map(|slot| self.holder_info(slot)).collect()
    }

    /// Returns the holder or co-holder of a name that has this token.
    #[must_use]
    pub fn holder(&self, key: &LeaseKey, token: FenceToken) -> Option<HolderInfo> {
        let name = self.state.leases.find(key)?;
        self.holder_info(self.state.leases.find_grant(name, token)?)
    }

    /// Returns the names that have waiters, and the number of each one's waiters, in no particular order.
    pub fn queues(&self) -> impl Iterator<Item = (&LeaseKey, u32)> {
        let leases = &self.state.leases;
        leases
            .awaited()
            .filter_map(|slot| Some((&leases.get(slot)?.key, leases.waiters(slot))))
    }

    fn holder_info(&self, slot: Slot) -> Option<HolderInfo> {
        let mut info = self.info(slot)?;
        let Some((sharing, name)) = self.state.leases.hold(slot)?.share() else {
            return Some((info, None));
        };
        let group = self.state.leases.hold(name)?;
        // `PEXPIRE` on the name may end it sooner.
        info.deadline = info.deadline.min(group.deadline);
        Some((info, Some((sharing, group.token))))
    }

    fn scan(
        &self,
        cursor: u32,
        count: usize,
        is_listed: impl Fn(&LeaseKey, &Hold) -> bool,
    ) -> (Vec<Slot>, u32) {
        let end = self.state.leases.records().capacity();
        let stop = cursor.saturating_add(LIST_RECORDS_MAX).min(end);
        let (mut slots, mut next) = (Vec::new(), cursor);
        while next < stop && slots.len() < count.max(1) {
            let slot = Slot::from_index(next);
            next = next.saturating_add(1);
            let listed = self.state.leases.get(slot).is_some_and(|record| {
                record
                    .hold
                    .as_ref()
                    .is_some_and(|hold| is_listed(&record.key, hold))
            });
            slots.extend(listed.then_some(slot));
        }
        (slots, if next >= end { 0 } else { next })
    }

    /// Returns the number of leases held in a database.
    #[must_use]
    pub fn held_in(&self, database: Database) -> u64 {
        self.state.leases.held_in(database)
    }

    /// Returns the number of leases in a database that have a deadline, and their mean deadline (zero without any).
    #[must_use]
    pub fn expiring_in(&self, database: Database) -> (u64, Timestamp) {
        self.state.leases.expiring_in(database)
    }

    /// Returns the state of the waiter with this attachment, as of the last entry.
    #[must_use]
    pub fn parked(&self, attachment: Attachment) -> Parked {
        if self.state.waits.by_attachment(attachment).is_some() {
            return Parked::Waits;
        }
        let granted = self.state.leases.granted_to(attachment);
        granted.map_or(Parked::Unknown, |(_, hold)| {
            Parked::Granted(Outcome::Granted {
                token: hold.token,
                remaining_ms: hold.remaining_ms(self.state.now),
                waited_ms: hold.waited().map_or(0, |waited| waited.for_ms),
            })
        })
    }

    /// Returns a node's highest recorded incarnation.
    #[must_use]
    pub fn incarnation(&self, node: u64) -> Option<u64> {
        self.state.incarnations.get(&node).copied()
    }

    /// Returns the latest incarnation of every node that has served in this cluster.
    #[must_use]
    pub const fn lives(&self) -> &BTreeMap<u64, u64> {
        &self.state.incarnations
    }

    /// Returns the latest state machine version supported by each node that has served in this cluster.
    #[must_use]
    pub const fn rules_known(&self) -> &BTreeMap<u64, MachineVersion> {
        &self.state.node_versions
    }

    /// Returns whether a token floor has been set, which is required for any grant.
    #[must_use]
    pub const fn issues_tokens(&self) -> bool {
        self.state.issues_tokens()
    }

    /// Returns usage statistics.
    #[must_use]
    pub fn stats(&self) -> Stats {
        Stats {
            leases: self.state.leases.held() as u64,
            waiters: self.state.waits.len() as u64,
            requests: self.state.requests.len() as u64,
            endings: self.state.endings.len() as u64,
            bytes: self.state.bytes() as u64,
            last_token: self.state.tokens.last(),
        }
    }

    fn key_state(&self, key: &LeaseKey) -> Option<KeyState> {
        self.state.key_state(self.state.leases.find(key))
    }

    fn info(&self, slot: Slot) -> Option<LeaseInfo> {
        let record = self.state.leases.get(slot)?;
        let hold = record.hold.as_ref()?;
        Some(LeaseInfo {
            name: record.key.name.clone(),
            kind: hold.value.kind(),
            owner: hold.value.owner(),
            token: hold.token,
            granted_at: hold.granted_at,
            deadline: hold.deadline,
            waiters: u64::from(self.state.leases.waiters(self.state.leases.name_of(slot))),
            metadata: hold.metadata().cloned(),
        })
    }
}

fn is_under(key: &LeaseKey, database: Database, prefix: &[u8]) -> bool {
    key.database == database && key.name.as_bytes().starts_with(prefix)
}
