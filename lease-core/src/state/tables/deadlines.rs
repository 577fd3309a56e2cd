//! The order in which leases expire.
//!
//! Slots are divided into groups, and only the earliest lease of each group is kept in the tree. This takes a tenth of
//! the memory of a tree of all leases, and most changes do not touch the tree. A group is scanned when its earliest
//! lease ends or is renewed.

use std::collections::BTreeSet;

use super::record::Record;
use super::slab::{Slab, Slot};
use crate::types::{FenceToken, Timestamp};

/// Slots per group. Larger groups save memory but take longer to scan.
const GROUP_SLOTS: u32 = 16;

/// Ties are broken by the token, which is unique and the same on every replica, so the slot never decides.
type Due = (Timestamp, FenceToken, Slot);

/// The deadlines of a slab of records.
#[derive(Debug, Clone, Default)]
pub(crate) struct Deadlines {
    /// The earliest lease of each group.
    earliest: Vec<Option<Due>>,
    /// The same leases, in order.
    order: BTreeSet<Due>,
}

impl Deadlines {
    pub(crate) fn next(&self) -> Option<(Timestamp, Slot)> {
        self.order.first().map(|(at, _, slot)| (*at, *slot))
    }

    /// Must be called after the deadline in `slot` is set, changed or removed.
    pub(crate) fn update(&mut self, records: &Slab<Record>, slot: Slot) {
        let group = slot.index().wrapping_div(GROUP_SLOTS);
        let index = group as usize;
        if index >= self.earliest.len() {
            self.earliest.resize(index.saturating_add(1), None);
        }
        let Some(earliest) = self.earliest.get_mut(index) else {
            return;
        };
        let before = *earliest;
        *earliest = if before.is_some_and(|(_, _, first)| first == slot) {
            scan(records, group)
        } else {
            before.into_iter().chain(due(records, slot)).min()
        };
        if *earliest != before {
            if let Some(before) = before {
                self.order.remove(&before);
            }
            self.order.extend(*earliest);
        }
    }

    /// Returns whether this is the order of `records`.
    pub(crate) fn matches(&self, records: &Slab<Record>) -> bool {
        let groups = 0..records.capacity().div_ceil(GROUP_SLOTS);
        let expected: Vec<Due> = groups.filter_map(|group| scan(records, group)).collect();
        self.earliest.iter().flatten().eq(&expected)
            && self.order.len() == expected.len()
            && expected.iter().all(|due| self.order.contains(due))
    }
}

fn due(records: &Slab<Record>, slot: Slot) -> Option<Due> {
    let hold = records.get(slot)?.hold.as_ref()?;
    (hold.deadline != Timestamp::NEVER).then_some((hold.deadline, hold.token, slot))
}

fn scan(records: &Slab<Record>, group: u32) -> Option<Due> {
    let first = group.saturating_mul(GROUP_SLOTS);
    (first..first.saturating_add(GROUP_SLOTS))
        .filter_map(|index| due(records, Slot::from_index(index)))
        .min()
}
