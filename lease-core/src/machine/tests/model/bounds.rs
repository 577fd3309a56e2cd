//! What is there, and how much of it may be.

use super::{Lease, Model, Over, Waiting};
use std::collections::BTreeSet;

use crate::limits::{ISSUED_TOKEN_MAX, SET_BYTES_MAX};
use crate::machine::{Found, Holder, LeaseKey, LimitKind, MachineVersion, Refusal};
use crate::types::{FenceToken, Metadata, OwnerId, RequestId, Timestamp};

impl Model {
    pub(super) fn holder(&self, key: &LeaseKey) -> Option<Holder> {
        let lease = self.leases.get(key)?;
        // From version 5, a shared name is reported as held until its last co-holder expires.
        let co_holders = self.co_holders.iter().filter(|holder| holder.key == *key);
        let last = co_holders
            .map(|holder| &holder.lease)
            .max_by_key(|lease| lease.deadline);
        let last = last
            .filter(|last| self.version >= MachineVersion::SCALED_BUDGETS && last.deadline < lease.deadline);
        Some(Holder {
            token: lease.token,
            owner: lease.owner.clone(),
            remaining_ms: self.remaining_ms(last.unwrap_or(lease)),
            held_for_ms: self.now.millis_since(lease.since),
            waiters: self.waiters_of(key),
        })
    }

    pub(super) fn found(&self, key: &LeaseKey) -> Found {
        let kind = self.leases.get(key).map(Lease::kind);
        let holder = self.holder(key).map(|holder| Holder {
            remaining_ms: self.remaining_ms(&self.leases[key]),
            ..holder
        });
        Found::of(kind.zip(holder))
    }

    pub(super) fn remaining_ms(&self, lease: &Lease) -> Option<u64> {
        (lease.deadline != Timestamp::NEVER).then(|| lease.deadline.millis_since(self.now))
    }

    pub(super) fn waiters_of(&self, key: &LeaseKey) -> u64 {
        self.waits.iter().filter(|wait| wait.keys.contains(key)).count() as u64
    }

    pub(super) fn waiting(&self, key: &LeaseKey, owner: &OwnerId, id: &RequestId) -> Option<usize> {
        let is_it = |wait: &Waiting| {
            wait.keys.contains(key) && wait.owner == *owner && wait.request.as_ref() == Some(id)
        };
        self.waits.iter().position(is_it)
    }

    pub(super) fn over(&self, key: &LeaseKey, owner: &OwnerId, id: &RequestId) -> Option<&Over> {
        self.over
            .iter()
            .find(|over| over.key == *key && over.owner == *owner && over.id == *id)
    }

    pub(super) fn requests(&self) -> usize {
        let held = self
            .all_leases()
            .filter(|(_, lease)| lease.request.is_some())
            .count();
        let waiting = self.waits.iter().filter(|wait| wait.request.is_some());
        let waiting = waiting.flat_map(|wait| &wait.keys).count();
        held + waiting + self.over.len()
    }

    pub(super) fn bytes(&self) -> usize {
        let mut names: BTreeSet<&LeaseKey> = self.leases.keys().collect();
        names.extend(self.later.iter().flatten());
        let mut bytes = 0;
        for holder in &self.co_holders {
            bytes += holder.key.name.as_bytes().len();
        }
        for (key, lease) in self.all_leases() {
            bytes += lease.bytes();
            let id = lease.request.as_ref();
            bytes += id.map_or(0, |id| request_bytes(key, &lease.owner, id));
        }
        for wait in &self.waits {
            for key in &wait.keys {
                names.insert(key);
                bytes += bytes_of(&wait.owner, wait.metadata.as_ref());
                let id = wait.request.as_ref();
                bytes += id.map_or(0, |id| request_bytes(key, &wait.owner, id));
            }
        }
        for over in &self.over {
            bytes += request_bytes(&over.key, &over.owner, &over.id);
        }
        bytes + names.iter().map(|key| key.name.as_bytes().len()).sum::<usize>()
    }

    pub(super) fn room(&self, kind: LimitKind, used: usize, more: usize) -> Result<(), Refusal> {
        let max = match kind {
            LimitKind::Leases => self.limits.leases_max,
            LimitKind::Bytes => self.limits.bytes_max,
            LimitKind::Waiters => self.limits.waiters_max,
            LimitKind::WaitersPerName => self.limits.waiters_per_name_max,
            LimitKind::Requests => self.limits.requests_max,
            LimitKind::SetBytes => SET_BYTES_MAX as u64,
        };
        let fits = (used + more) as u64 <= max;
        if fits {
            Ok(())
        } else {
            Err(Refusal::Limit { kind, max })
        }
    }

    pub(super) fn admit_lease(&mut self, key: &LeaseKey, bytes: usize) -> Result<FenceToken, Refusal> {
        let name = if self.is_known(key) {
            0
        } else {
            key.name.as_bytes().len()
        };
        self.room(LimitKind::Leases, self.held(), 1)?;
        self.room(LimitKind::Bytes, self.bytes(), bytes + name)?;
        self.issue()
    }

    pub(super) fn may_grant(&self) -> Result<u64, Refusal> {
        let last = self.last_token.ok_or(Refusal::NoTokenFloor)?;
        if self.now < self.held_off_until {
            let remaining_ms = self.held_off_until.as_millis() - self.now.as_millis();
            return Err(Refusal::HeldOff { remaining_ms });
        }
        Ok(last)
    }

    pub(super) fn issue(&mut self) -> Result<FenceToken, Refusal> {
        let last = self.may_grant()?;
        if last >= ISSUED_TOKEN_MAX {
            return Err(Refusal::TokensExhausted);
        }
        self.last_token = Some(last + 1);
        Ok(FenceToken::new(last + 1).unwrap())
    }
}

impl Lease {
    /// The summary of a name's co-holders takes no bytes.
    pub(super) fn bytes(&self) -> usize {
        if self.is_summary() {
            0
        } else if let Some((collection, _)) = &self.collection {
            collection.bytes()
        } else {
            bytes_of(&self.owner, self.metadata.as_ref())
        }
    }
}

pub(super) fn bytes_of(owner: &OwnerId, metadata: Option<&Metadata>) -> usize {
    owner.as_bytes().len() + metadata.map_or(0, |metadata| metadata.as_bytes().len())
}

pub(super) fn request_bytes(key: &LeaseKey, owner: &OwnerId, id: &RequestId) -> usize {
    key.name.as_bytes().len() + owner.as_bytes().len() + id.as_bytes().len()
}
