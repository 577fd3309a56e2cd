//! The state of each request id, so that a retry gets the same token and never a second grant.
//!
//! A request is retained while it waits or holds its lease, and for a configured period afterwards. None is evicted early:
//! at the limit, new requests are refused.

use std::collections::VecDeque;

use super::index::Index;
use super::slab::{Slab, SlabView, Slot, pop_oldest};
use crate::format::{EndReason, Quota};
use crate::state::shares::Shares;
use crate::types::{FenceToken, LeaseKey, OwnerId, RequestId, Timestamp};

/// A request id and its scope.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct RequestKey {
    pub(crate) key: LeaseKey,
    pub(crate) owner: OwnerId,
    pub(crate) id: RequestId,
}

impl RequestKey {
    pub(crate) fn new(key: &LeaseKey, owner: &OwnerId, id: &RequestId) -> Self {
        let (key, owner, id) = (key.clone(), owner.clone(), id.clone());
        Self { key, owner, id }
    }

    pub(crate) fn bytes(&self) -> usize {
        let (name, owner) = (self.key.name.as_bytes().len(), self.owner.as_bytes().len());
        name.saturating_add(owner)
            .saturating_add(self.id.as_bytes().len())
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Request {
    pub(crate) key: RequestKey,
    pub(crate) state: RequestState,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum RequestState {
    /// It is queued. The slot is local to this replica.
    Waiting(Slot),
    /// It holds the lease.
    Held(FenceToken),
    Ended(RequestEnd),
}

/// How a request ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RequestEnd {
    /// `None` if it was cancelled before any grant.
    pub(crate) token: Option<FenceToken>,
    pub(crate) reason: EndReason,
    pub(crate) at: Timestamp,
    /// Orders the ends, so that replicas prune in the same order.
    pub(crate) sequence: u64,
}

/// All requests that are retained.
#[derive(Debug, Clone)]
pub(crate) struct Requests {
    requests: Slab<Request>,
    by_key: Index,
    /// Those that have ended, oldest first.
    ended: VecDeque<Slot>,
    last_sequence: u64,
    bytes: usize,
    shares: Shares,
}

impl Requests {
    pub(crate) fn new(secret: u64) -> Self {
        Self {
            requests: Slab::new(),
            by_key: Index::new(secret),
            ended: VecDeque::new(),
            last_sequence: 0,
            bytes: 0,
            shares: Shares::default(),
        }
    }

    pub(crate) const fn len(&self) -> usize {
        self.requests.len()
    }

    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) const fn shares(&self) -> &Shares {
        &self.shares
    }

    pub(crate) fn set_quotas(&mut self, quotas: &[Quota]) {
        self.shares = self.counted(quotas);
    }

    pub(crate) fn counted(&self, quotas: &[Quota]) -> Shares {
        Shares::count(quotas, self.iter().map(|(_, request)| &request.key))
    }

    pub(crate) fn find(&self, key: &RequestKey) -> Option<Slot> {
        let is_match = |slot| {
            self.requests
                .get(slot)
                .is_some_and(|request: &Request| request.key == *key)
        };
        self.by_key.find(self.by_key.hash(key), is_match)
    }

    pub(crate) fn get(&self, slot: Slot) -> Option<&Request> {
        self.requests.get(slot)
    }

    pub(crate) fn insert(&mut self, key: RequestKey, state: RequestState) -> Slot {
        self.bytes = self.bytes.saturating_add(key.bytes());
        self.shares.adjust(&key, u64::saturating_add);
        let hash = self.by_key.hash(&key);
        let slot = self.requests.insert(Request { key, state });
        self.by_key.insert(hash, slot);
        slot
    }

    pub(crate) fn set_state(&mut self, slot: Slot, state: RequestState) {
        if let Some(request) = self.requests.get_mut(slot) {
            request.state = state;
        }
    }

    pub(crate) fn set_ended(
        &mut self,
        slot: Slot,
        token: Option<FenceToken>,
        reason: EndReason,
        at: Timestamp,
    ) {
        let sequence = self.last_sequence.saturating_add(1);
        if let Some(request) = self.requests.get_mut(slot) {
            request.state = RequestState::Ended(RequestEnd {
                token,
                reason,
                at,
                sequence,
            });
            self.last_sequence = sequence;
            self.ended.push_back(slot);
        }
    }

    /// Removes a request that was never granted, or whose retention period has passed.
    pub(crate) fn forget(&mut self, slot: Slot) {
        if let Some(request) = self.requests.remove(slot) {
            let hash = self.by_key.hash(&request.key);
            self.by_key.remove(hash, slot);
            self.bytes = self.bytes.saturating_sub(request.key.bytes());
            self.shares.adjust(&request.key, u64::saturating_sub);
        }
    }

    /// Removes at most `most` requests that ended before `horizon`.
    pub(crate) fn prune(&mut self, horizon: Timestamp, most: usize) {
        for _ in 0..most {
            let Some(slot) = self.ended.front().copied() else {
                return;
            };
            if self.end_time(slot).is_some_and(|at| at >= horizon) {
                return;
            }
            pop_oldest(&mut self.ended);
            self.forget(slot);
        }
    }

    /// When the request at `position` in the order of ends ended.
    pub(crate) fn ended_at(&self, position: usize) -> Option<Timestamp> {
        self.end_time(*self.ended.get(position)?)
    }

    pub(crate) fn end_time(&self, slot: Slot) -> Option<Timestamp> {
        match &self.requests.get(slot)?.state {
            RequestState::Ended(end) => Some(end.at),
            RequestState::Waiting(_) | RequestState::Held(_) => None,
        }
    }

    pub(crate) const fn last_sequence(&self) -> u64 {
        self.last_sequence
    }

    /// Appends an ended request. A snapshot supplies them in order.
    pub(crate) fn restore_ended(&mut self, key: RequestKey, end: RequestEnd) {
        self.last_sequence = self.last_sequence.max(end.sequence);
        let slot = self.insert(key, RequestState::Ended(end));
        self.ended.push_back(slot);
    }

    pub(crate) fn restore_last_sequence(&mut self, sequence: u64) {
        self.last_sequence = self.last_sequence.max(sequence);
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (Slot, &Request)> {
        self.requests.iter()
    }

    pub(crate) fn index_len(&self) -> usize {
        self.by_key.len()
    }

    pub(crate) fn ended_len(&self) -> usize {
        self.ended.len()
    }

    pub(crate) fn view(&self) -> SlabView<Request> {
        self.requests.view()
    }
}
