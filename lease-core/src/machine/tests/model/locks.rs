//! Several names, shared leases and semaphores, after `docs/leases/clients.md`.

use std::collections::BTreeSet;

use super::bounds::{bytes_of, request_bytes};
use super::{Asked, CoHolder, Lease, Model, Waiting};
use crate::limits::ISSUED_TOKEN_MAX;
use crate::machine::{
    Acquire, Effect, Holder, HolderInfo, LeaseInfo, LeaseKey, LimitKind, Lock, Outcome, Refusal,
};
use crate::types::{FenceToken, OwnerId, RequestId, Sharing, Timestamp};

impl Asked {
    pub(super) fn of_acquire(acquire: &Acquire) -> Self {
        Self {
            acquire: acquire.clone(),
            keys: vec![acquire.key.clone()],
            sharing: None,
        }
    }

    pub(super) fn of_lock(lock: &Lock) -> Self {
        let names = lock.names.iter().cloned();
        let keys: Vec<_> = names.map(|name| LeaseKey::new(lock.database, name)).collect();
        let acquire = Acquire {
            key: keys[0].clone(),
            owner: lock.owner.clone(),
            ttl: lock.ttl,
            wait: lock.wait,
            request: Some(lock.request.clone()),
            metadata: lock.metadata.clone(),
        };
        let sharing = lock.sharing;
        Self {
            acquire,
            keys,
            sharing,
        }
    }

    pub(super) fn is_plain(&self) -> bool {
        self.keys.len() == 1 && self.sharing.is_none()
    }

    /// The bytes of its lease and its request id under one name.
    pub(super) fn bytes(&self, key: &LeaseKey) -> usize {
        let (owner, id) = (&self.acquire.owner, self.acquire.request.as_ref());
        bytes_of(owner, self.acquire.metadata.as_ref()) + id.map_or(0, |id| request_bytes(key, owner, id))
    }
}

impl Waiting {
    pub(super) fn asked(&self) -> Asked {
        let acquire = Acquire {
            key: self.keys[0].clone(),
            owner: self.owner.clone(),
            ttl: self.ttl,
            wait: None,
            request: self.request.clone(),
            metadata: self.metadata.clone(),
        };
        let (keys, sharing) = (self.keys.clone(), self.sharing);
        Asked {
            acquire,
            keys,
            sharing,
        }
    }
}

impl Lease {
    /// Whether it stands for the co-holders of a name.
    pub(super) fn is_summary(&self) -> bool {
        self.members.as_ref().is_some_and(BTreeSet::is_empty)
    }
}

impl Model {
    pub(in crate::machine::tests) fn holders(&self, key: &LeaseKey) -> Vec<HolderInfo> {
        let holders = self
            .all_leases()
            .filter(|(of, lease)| *of == key && !lease.is_summary());
        let info = |(_, lease): (_, &Lease)| {
            let info = LeaseInfo {
                name: key.name.clone(),
                kind: lease.kind(),
                owner: lease.owner.clone(),
                token: lease.token,
                granted_at: lease.since,
                deadline: lease.deadline.min(self.leases[key].deadline),
                waiters: self.waiters_of(key),
                metadata: lease.metadata.clone(),
            };
            let index = self.co_holder(key, lease.token);
            (
                info,
                index.map(|index| (self.co_holders[index].sharing, self.leases[key].token)),
            )
        };
        holders.map(info).collect()
    }

    /// All leases, summaries included.
    pub(super) fn all_leases(&self) -> impl Iterator<Item = (&LeaseKey, &Lease)> {
        let co_holders = self.co_holders.iter().map(|holder| (&holder.key, &holder.lease));
        self.leases.iter().chain(co_holders)
    }

    pub(super) fn held(&self) -> usize {
        self.all_leases().filter(|(_, lease)| !lease.is_summary()).count()
    }

    pub(super) fn co_holder(&self, key: &LeaseKey, token: FenceToken) -> Option<usize> {
        let mut holders = self.co_holders.iter();
        holders.position(|holder| holder.key == *key && holder.lease.token == token)
    }

    pub(super) fn granted_for(&self, key: &LeaseKey, owner: &OwnerId, id: &RequestId) -> Option<FenceToken> {
        self.all_leases()
            .find(|(of, lease)| *of == key && lease.owner == *owner && lease.request.as_ref() == Some(id))
            .map(|(_, lease)| lease.token)
    }

    fn shares(&self, key: &LeaseKey) -> Vec<Sharing> {
        let holders = self.co_holders.iter().filter(|holder| holder.key == *key);
        holders.map(|holder| holder.sharing).collect()
    }

    pub(super) fn is_shared(&self, key: &LeaseKey) -> bool {
        !self.shares(key).is_empty()
    }

    pub(super) fn is_shared_or_reserved(&self, key: &LeaseKey) -> bool {
        self.is_shared(key) || (!self.leases.contains_key(key) && self.first_in_line(key).is_some())
    }

    fn earliest(&self, key: &LeaseKey) -> Option<usize> {
        self.waits.iter().position(|wait| wait.keys.contains(key))
    }

    /// A free name that is reserved is reported as held by its first waiter.
    pub(super) fn reservation(&self, key: &LeaseKey) -> Option<Holder> {
        let wait = &self.waits[self.earliest(key)?];
        Some(Holder {
            token: FenceToken::new(self.last_token().max(1)).unwrap(),
            owner: wait.owner.clone(),
            remaining_ms: None,
            held_for_ms: 0,
            waiters: self.waiters_of(key),
        })
    }

    /// The first name for which a request is not first in line or does not fit. `own` is its wait, if it has one.
    pub(super) fn obstacle(
        &self,
        keys: &[LeaseKey],
        sharing: Option<Sharing>,
        own: Option<usize>,
    ) -> Result<Option<LeaseKey>, Refusal> {
        let mut obstacles = Vec::new();
        for key in keys {
            let first = match (keys, sharing) {
                ([_], None) => self.first_in_line(key),
                _ => self.earliest(key),
            };
            if !self.fits(key, sharing)? || first != own {
                obstacles.push(key.clone());
            }
        }
        Ok(obstacles.into_iter().next())
    }

    fn fits(&self, key: &LeaseKey, sharing: Option<Sharing>) -> Result<bool, Refusal> {
        let Some(lease) = self.leases.get(key) else {
            return Ok(true);
        };
        let shares = self.shares(key);
        let Some((held, asked)) = shares.first().zip(sharing).filter(|_| self.now < lease.deadline) else {
            return Ok(false);
        };
        if held.limit() != asked.limit() {
            let (name, held, asked) = (key.name.clone(), held.limit(), asked.limit());
            return Err(Refusal::LimitMismatch { name, held, asked });
        }
        let taken: u32 = shares.iter().map(|share| share.permits()).sum();
        Ok(asked.limit().is_none_or(|limit| taken + asked.permits() <= limit))
    }

    /// Checks that the request ids and the bytes of all names fit.
    pub(super) fn room_for(&self, asked: &Asked) -> Result<(), Refusal> {
        if asked.acquire.request.is_some() {
            self.room(LimitKind::Requests, self.requests(), asked.keys.len())?;
        }
        let bytes = asked.keys.iter().map(|key| {
            let is_new = !self.leases.contains_key(key) && !self.is_known(key);
            let copies = usize::from(is_new) + usize::from(asked.sharing.is_some());
            copies * key.name.as_bytes().len() + asked.bytes(key)
        });
        self.room(LimitKind::Bytes, self.bytes(), bytes.sum())
    }

    /// Grants all names or none. Each may need a fencing token as well as its own.
    pub(super) fn grant_all(&mut self, asked: &Asked, waited_ms: u64) -> Result<Outcome, Refusal> {
        self.room(LimitKind::Leases, self.held(), asked.keys.len())?;
        if ISSUED_TOKEN_MAX - self.may_grant()? < 2 * asked.keys.len() as u64 {
            return Err(Refusal::TokensExhausted);
        }
        let mut held = Vec::new();
        for key in &asked.keys {
            let token = if let Some(sharing) = asked.sharing {
                self.join(key, &asked.acquire, sharing)
            } else {
                let token = self.issue().unwrap();
                self.grant(key, self.new_lease(&asked.acquire, token));
                token
            };
            held.push((key.clone(), token));
        }
        Ok(self.granted(&held, waited_ms))
    }

    fn join(&mut self, key: &LeaseKey, acquire: &Acquire, sharing: Sharing) -> FenceToken {
        if !self.leases.contains_key(key) {
            let fence = self.issue().unwrap();
            let summary = Lease {
                members: Some(BTreeSet::new()),
                metadata: None,
                request: None,
                ..self.new_lease(acquire, fence)
            };
            self.leases.insert(key.clone(), summary);
        }
        let token = self.issue().unwrap();
        self.effects.push(Effect::Granted {
            key: key.clone(),
            owner: acquire.owner.clone(),
            token,
            at: self.now,
        });
        self.co_holders.push(CoHolder {
            key: key.clone(),
            lease: self.new_lease(acquire, token),
            sharing,
        });
        self.summarize(key);
        self.persist_if_shared(key);
        token
    }

    /// A co-holder that joins or renews removes a deadline that `PEXPIRE` put on the name.
    pub(super) fn persist_if_shared(&mut self, key: &LeaseKey) {
        if let Some(summary) = self.leases.get_mut(key).filter(|lease| lease.is_summary()) {
            (summary.deadline, summary.ttl) = (Timestamp::NEVER, None);
        }
    }

    /// Rewrites the summary of a name's co-holders, or frees the name after the last.
    pub(super) fn summarize(&mut self, key: &LeaseKey) {
        let shares = self.shares(key);
        let Some(first) = shares.first() else {
            self.leases.remove(key);
            return;
        };
        let taken: u32 = shares.iter().map(|share| share.permits()).sum();
        let text = match first.limit() {
            Some(limit) => format!("semaphore ({taken} of {limit} permits)"),
            None if shares.len() == 1 => "shared (1 holder)".to_owned(),
            None => format!("shared ({} holders)", shares.len()),
        };
        self.leases.get_mut(key).unwrap().owner = OwnerId::redis_value(text.as_str()).unwrap();
    }

    /// The outcome for the leases of one request.
    pub(super) fn granted(&self, held: &[(LeaseKey, FenceToken)], waited_ms: u64) -> Outcome {
        let mut parts = Vec::new();
        for (key, token) in held {
            let name = &self.leases[key];
            let own = self
                .co_holder(key, *token)
                .map_or(name, |index| &self.co_holders[index].lease);
            let first_to_end = if name.deadline < own.deadline { name } else { own };
            parts.push(Outcome::Granted {
                token: *token,
                remaining_ms: self.remaining_ms(first_to_end),
                waited_ms,
            });
            if name.is_summary() {
                parts.push(Outcome::Stored {
                    token: name.token,
                    previous: None,
                });
            }
        }
        if parts.len() == 1 {
            parts.remove(0)
        } else {
            Outcome::Transaction(parts)
        }
    }
}
