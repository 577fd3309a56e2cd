//! What can be asked of the machine without changing it.
//!
//! An answer that depends on a deadline holds only as of the last entry: whoever serves it compares the deadline with
//! the cluster's time, and commits a tick first if it has passed.

use std::collections::BTreeMap;

use super::slab::Slot;
use super::token::TokenCounter;
use super::{LeaseKey, LeaseMachine, Limits, MachineVersion, Outcome, Quota, ValueKind};
use crate::limits::LIST_RECORDS_MAX;
use crate::types::{Attachment, Database, FenceToken, LeaseName, Metadata, OwnerId, Timestamp};

/// A lease that stands as of the last entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaseInfo {
    /// Its name.
    pub name: LeaseName,
    /// What `owner` is.
    pub kind: ValueKind,
    /// Who holds it; the members of a set.
    pub owner: OwnerId,
    /// The token of the grant.
    pub token: FenceToken,
    /// When it was granted, on the cluster's clock.
    pub granted_at: Timestamp,
    /// When it ends, on the cluster's clock; [`Timestamp::NEVER`] without a deadline.
    pub deadline: Timestamp,
    /// How many stand in the queue.
    pub waiters: u64,
    /// What the holder wants others to see.
    pub metadata: Option<Metadata>,
}

/// A part of the list of leases.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeasePage {
    /// Where the next part starts; 0 after the last.
    pub next_cursor: u32,
    /// The leases of this part, in no particular order.
    pub leases: Vec<LeaseInfo>,
}

/// What the machine knows of a caller that was parked at a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Parked {
    /// It stands in a queue, gone or not.
    Waits,
    /// It was granted what it waited for, and that lease stands.
    Granted(Outcome),
    /// Its wait is over, or its command has not come yet.
    Unknown,
}

/// Counts of what the machine holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stats {
    /// Leases held.
    pub leases: u64,
    /// Callers in all queues.
    pub waiters: u64,
    /// Request ids remembered.
    pub requests: u64,
    /// Reasons of endings remembered.
    pub endings: u64,
    /// Bytes that count towards [`Limits::bytes_max`].
    pub bytes: u64,
    /// The last token issued, or the floor.
    pub last_token: u64,
}

impl LeaseMachine {
    /// The bounds on names that begin alike.
    pub fn quotas(&self) -> impl Iterator<Item = &Quota> {
        self.leases.quotas().iter()
    }

    /// Returns the number of waiters in the longest queue. Takes time proportional to the number of waiters.
    #[must_use]
    pub fn longest_queue(&self) -> u64 {
        let queues = self
            .waits
            .iter()
            .filter_map(|(_, wait)| self.leases.get(wait.record));
        queues.map(|record| u64::from(record.waiters)).max().unwrap_or(0)
    }

    /// The time of the last entry.
    #[must_use]
    pub const fn now(&self) -> Timestamp {
        self.now
    }

    /// The active version.
    #[must_use]
    pub const fn version(&self) -> MachineVersion {
        self.version
    }

    /// The active bounds.
    #[must_use]
    pub const fn limits(&self) -> Limits {
        self.limits
    }

    /// When the next wait or lease is due: a tick should carry this stamp. It may lie in the past, if one entry could
    /// not end all that was due.
    #[must_use]
    pub fn next_due(&self) -> Option<Timestamp> {
        let wait = self.waits.next_deadline().map(|(at, _)| at);
        let lease = self.leases.next_deadline().map(|(at, _)| at);
        wait.into_iter().chain(lease).min()
    }

    /// The lease of a name, if somebody holds it as of the last entry.
    #[must_use]
    pub fn get(&self, key: &LeaseKey) -> Option<LeaseInfo> {
        self.info(self.leases.find(key)?)
    }

    /// The leases of one database whose names start with `prefix`, from `cursor` on (0 at first): at most `count`, at
    /// least one so that each page gets on, and fewer where [`LIST_RECORDS_MAX`] records hold no more.
    ///
    /// A lease that is held all the while is listed exactly once as long as the cursor stays with one node.
    #[must_use]
    pub fn list(&self, database: Database, prefix: &[u8], cursor: u32, count: usize) -> LeasePage {
        let end = self.leases.records().capacity();
        let stop = cursor.saturating_add(LIST_RECORDS_MAX).min(end);
        let mut leases = Vec::new();
        let mut next = cursor;
        while next < stop && leases.len() < count.max(1) {
            let slot = Slot::from_index(next);
            next = next.saturating_add(1);
            let listed = self.leases.get(slot).is_some_and(|record| {
                record.key.database == database && record.key.name.as_bytes().starts_with(prefix)
            });
            leases.extend(listed.then(|| self.info(slot)).flatten());
        }
        LeasePage {
            next_cursor: if next >= end { 0 } else { next },
            leases,
        }
    }

    /// How many leases of one database are held.
    #[must_use]
    pub fn held_in(&self, database: Database) -> u64 {
        self.leases.held_in(database)
    }

    /// What has become of a caller that was parked under this attachment, as of the last entry.
    #[must_use]
    pub fn parked(&self, attachment: Attachment) -> Parked {
        if self.waits.by_attachment(attachment).is_some() {
            return Parked::Waits;
        }
        let granted = self.leases.granted_to(attachment);
        granted.map_or(Parked::Unknown, |(_, hold)| {
            Parked::Granted(Outcome::Granted {
                token: hold.token,
                remaining_ms: hold.remaining_ms(self.now),
                waited_ms: hold.waited.as_ref().map_or(0, |waited| waited.for_ms),
            })
        })
    }

    /// The highest incarnation of a node that the log knows.
    #[must_use]
    pub fn incarnation(&self, node: u64) -> Option<u64> {
        self.incarnations.get(&node).copied()
    }

    /// The newest life of each node that ever served here.
    #[must_use]
    pub const fn lives(&self) -> &BTreeMap<u64, u64> {
        &self.incarnations
    }

    /// The newest rules that each node knows that ever served here.
    #[must_use]
    pub const fn rules_known(&self) -> &BTreeMap<u64, MachineVersion> {
        &self.rules_known
    }

    /// Whether a token floor was ever raised: before that, nothing can be granted.
    #[must_use]
    pub const fn issues_tokens(&self) -> bool {
        matches!(self.tokens, TokenCounter::Open { .. })
    }

    /// Counts of what is held.
    #[must_use]
    pub fn stats(&self) -> Stats {
        Stats {
            leases: self.leases.held() as u64,
            waiters: self.waits.len() as u64,
            requests: self.requests.len() as u64,
            endings: self.endings.len() as u64,
            bytes: self.bytes() as u64,
            last_token: self.tokens.last(),
        }
    }

    fn info(&self, slot: Slot) -> Option<LeaseInfo> {
        let record = self.leases.get(slot)?;
        let hold = record.hold.as_ref()?;
        Some(LeaseInfo {
            name: record.key.name.clone(),
            kind: hold.kind,
            owner: hold.owner.clone(),
            token: hold.token,
            granted_at: hold.granted_at,
            deadline: hold.deadline,
            waiters: u64::from(record.waiters),
            metadata: hold.metadata.clone(),
        })
    }
}
