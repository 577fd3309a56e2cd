//! The waiters for each name, in order of arrival, and their deadlines.

use std::collections::BTreeMap;

use super::slab::{Slab, SlabView, Slot};
use crate::format::snapshot::{Presence, WaitId};
use crate::types::{Attachment, Metadata, OwnerId, Sharing, Timestamp, Ttl};

impl WaitId {
    const FIRST: Self = Self(0);
    const LAST: Self = Self(u64::MAX);

    const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

/// One caller in a queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Waiter {
    pub(crate) id: WaitId,
    /// The name it waits for. Local to this replica.
    pub(crate) record: Slot,
    pub(crate) owner: OwnerId,
    pub(crate) ttl: Ttl,
    pub(crate) metadata: Option<Metadata>,
    /// Its request, if it has an id. Local to this replica.
    pub(crate) request: Option<Slot>,
    pub(crate) attachment: Attachment,
    /// The time of the current attempt's log entry.
    pub(crate) attempt_at: Timestamp,
    pub(crate) deadline: Timestamp,
    pub(crate) presence: Presence,
    /// The record and the request of each further name.
    pub(crate) others: Box<[NameSlots]>,
    pub(crate) sharing: Option<Sharing>,
}

/// The record of a name, and the request for it if that has an id.
pub(crate) type NameSlots = (Slot, Option<Slot>);

impl Waiter {
    /// Whether it is for one name, exclusively.
    pub(crate) fn is_plain(&self) -> bool {
        self.others.is_empty() && self.sharing.is_none()
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = NameSlots> {
        std::iter::once((self.record, self.request)).chain(self.others.iter().copied())
    }

    pub(crate) fn records(&self) -> impl Iterator<Item = Slot> {
        self.names().map(|(record, _)| record)
    }

    pub(crate) fn requests(&self) -> impl Iterator<Item = Slot> {
        self.names().filter_map(|(_, request)| request)
    }

    /// The bytes that its grants will take.
    pub(crate) fn bytes(&self) -> usize {
        let metadata = self
            .metadata
            .as_ref()
            .map_or(0, |metadata| metadata.as_bytes().len());
        let each = self.owner.as_bytes().len().saturating_add(metadata);
        each.saturating_mul(self.others.len().saturating_add(1))
    }
}

/// All queues.
#[derive(Debug, Clone)]
pub(crate) struct Waits {
    waits: Slab<Waiter>,
    /// The waits of each name, in order. Ranges stay within one name, so slot numbers affect nothing.
    queues: BTreeMap<(Slot, WaitId), Slot>,
    /// Detached plain waits are here instead, because other plain requests may pass them.
    passable: BTreeMap<(Slot, WaitId), Slot>,
    deadlines: BTreeMap<(Timestamp, WaitId), Slot>,
    attachments: BTreeMap<Attachment, Slot>,
    deferred: BTreeMap<WaitId, Slot>,
    last_id: WaitId,
}

impl Waits {
    pub(crate) const fn new() -> Self {
        Self {
            waits: Slab::new(),
            queues: BTreeMap::new(),
            passable: BTreeMap::new(),
            deadlines: BTreeMap::new(),
            attachments: BTreeMap::new(),
            deferred: BTreeMap::new(),
            last_id: WaitId::FIRST,
        }
    }

    pub(crate) const fn len(&self) -> usize {
        self.waits.len()
    }

    pub(crate) const fn issue_id(&mut self) -> WaitId {
        self.last_id = self.last_id.next();
        self.last_id
    }

    pub(crate) fn get(&self, slot: Slot) -> Option<&Waiter> {
        self.waits.get(slot)
    }

    pub(crate) fn by_attachment(&self, attachment: Attachment) -> Option<Slot> {
        self.attachments.get(&attachment).copied()
    }

    /// The first wait for a name, apart from detached plain ones.
    pub(crate) fn head(&self, record: Slot) -> Option<Slot> {
        first(&self.queues, record).map(|(_, slot)| slot)
    }

    /// The first of all waits for a name.
    pub(crate) fn earliest(&self, record: Slot) -> Option<Slot> {
        let firsts = [&self.queues, &self.passable].map(|waits| first(waits, record));
        firsts.into_iter().flatten().min().map(|(_, slot)| slot)
    }

    pub(crate) fn insert(&mut self, wait: Waiter) -> Slot {
        let slot = self.waits.insert(wait);
        if let Some(wait) = self.waits.get(slot) {
            self.deadlines.insert((wait.deadline, wait.id), slot);
            self.attachments.insert(wait.attachment, slot);
            if wait.presence == Presence::Deferred {
                self.deferred.insert(wait.id, slot);
            }
            let is_passable = wait.presence == Presence::Detached && wait.is_plain();
            let queues = if is_passable {
                &mut self.passable
            } else {
                &mut self.queues
            };
            queues.extend(wait.records().map(|record| ((record, wait.id), slot)));
        }
        slot
    }

    pub(crate) fn remove(&mut self, slot: Slot) -> Option<Waiter> {
        let wait = self.waits.remove(slot)?;
        self.passable.remove(&(wait.record, wait.id));
        for record in wait.records() {
            self.queues.remove(&(record, wait.id));
        }
        self.deadlines.remove(&(wait.deadline, wait.id));
        self.attachments.remove(&wait.attachment);
        self.deferred.remove(&wait.id);
        Some(wait)
    }

    /// Gives a waiter's position to a new attempt.
    pub(crate) fn attach(
        &mut self,
        slot: Slot,
        attachment: Attachment,
        attempt_at: Timestamp,
        deadline: Timestamp,
    ) {
        let Some(wait) = self.waits.get_mut(slot) else {
            return;
        };
        self.attachments.remove(&wait.attachment);
        self.attachments.insert(attachment, slot);
        self.deadlines.remove(&(wait.deadline, wait.id));
        self.deadlines.insert((deadline, wait.id), slot);
        self.passable.remove(&(wait.record, wait.id));
        self.queues.insert((wait.record, wait.id), slot);
        wait.attachment = attachment;
        wait.attempt_at = attempt_at;
        wait.deadline = deadline;
        wait.presence = Presence::Attached;
        self.deferred.remove(&wait.id);
    }

    /// Keeps the position for a retry, until `deadline` at the latest.
    pub(crate) fn detach(&mut self, slot: Slot, deadline: Timestamp) {
        let Some(wait) = self.waits.get_mut(slot) else {
            return;
        };
        if wait.is_plain() {
            self.queues.remove(&(wait.record, wait.id));
            self.passable.insert((wait.record, wait.id), slot);
        }
        self.deadlines.remove(&(wait.deadline, wait.id));
        wait.deadline = wait.deadline.min(deadline);
        self.deadlines.insert((wait.deadline, wait.id), slot);
        wait.presence = Presence::Detached;
        self.deferred.remove(&wait.id);
    }

    /// Leaves an attached wait to a later entry.
    pub(crate) fn defer(&mut self, slot: Slot) {
        if let Some(wait) = self.waits.get_mut(slot) {
            wait.presence = Presence::Deferred;
            self.deferred.insert(wait.id, slot);
        }
    }

    pub(crate) fn has_deferred(&self) -> bool {
        !self.deferred.is_empty()
    }

    /// Attaches the oldest deferred wait again, and returns it.
    pub(crate) fn resume(&mut self) -> Option<&Waiter> {
        let wait = self.waits.get_mut(self.deferred.pop_first()?.1)?;
        wait.presence = Presence::Attached;
        Some(wait)
    }

    /// The attachments of `node` in an incarnation below `incarnation`.
    pub(crate) fn attached_below(&self, node: u64, incarnation: u64) -> Vec<Attachment> {
        let first = Attachment {
            node,
            incarnation: 0,
            number: 0,
        };
        let end = Attachment {
            node,
            incarnation,
            number: 0,
        };
        self.attachments
            .range(first..end)
            .map(|(attachment, _)| *attachment)
            .collect()
    }

    pub(crate) fn next_deadline(&self) -> Option<(Timestamp, Slot)> {
        self.deadlines
            .first_key_value()
            .map(|((at, _), slot)| (*at, *slot))
    }

    pub(crate) const fn last_id(&self) -> WaitId {
        self.last_id
    }

    pub(crate) fn restore_last_id(&mut self, id: WaitId) {
        self.last_id = self.last_id.max(id);
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (Slot, &Waiter)> {
        self.waits.iter()
    }

    /// Entries in the queues, the deadlines and the attachments.
    pub(crate) fn index_lens(&self) -> (usize, usize, usize) {
        (
            self.queues.len().saturating_add(self.passable.len()),
            self.deadlines.len(),
            self.attachments.len(),
        )
    }

    pub(crate) fn view(&self) -> SlabView<Waiter> {
        self.waits.view()
    }
}

fn first(waits: &BTreeMap<(Slot, WaitId), Slot>, record: Slot) -> Option<(WaitId, Slot)> {
    let ((_, id), slot) = waits
        .range((record, WaitId::FIRST)..=(record, WaitId::LAST))
        .next()?;
    Some((*id, *slot))
}
