//! Leases on several names, shared leases and semaphores.
//!
//! Each name that a request is granted becomes an ordinary hold with a token of its own. The co-holders of a name also share
//! one fencing token, which is drawn before the first of them and belongs to none. A resource that accepts only the highest
//! token therefore accepts all of them, until a later holder of the name has written.

use serde::{Deserialize, Serialize};

use super::acquire::{Grant, Wanted};
use super::keyspace::{Group, Value};
use super::quotas::{Quota, Used};
use super::record::Hold;
use super::requests::RequestState;
use super::slab::Slot;
use super::waits::{self, Place, Waits};
use super::{Acquire, Effect, LeaseKey, LeaseMachine, LimitKind, Outcome, Refusal, Wait};
use crate::types::{Database, FenceToken, LeaseNames, Metadata, OwnerId, RequestId, Sharing, Timestamp, Ttl};

/// A request for all of its names or none. Its outcomes are those of an [`Acquire`]; [`LockGrant::of`] reads a grant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lock {
    /// The database of the names.
    pub database: Database,
    /// The leases.
    pub names: LeaseNames,
    /// The mode for each name. `None` is exclusive.
    pub sharing: Option<Sharing>,
    /// The requester's owner id.
    pub owner: OwnerId,
    /// The TTL of each lease, measured from the grant.
    pub ttl: Ttl,
    /// Whether to wait in the queues.
    pub wait: Option<Wait>,
    /// The request id. A retry with the same id returns the same tokens.
    pub request: RequestId,
    /// Metadata that other clients can read.
    pub metadata: Option<Metadata>,
}

/// The grant of one name of a [`Lock`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct LockGrant {
    /// The holder's own token, which renews and releases the lease.
    pub token: FenceToken,
    /// The token to present to a resource. It equals `token` for an exclusive lease.
    pub fence: FenceToken,
    /// The remaining TTL in milliseconds, or `None` if the lease does not expire.
    pub remaining_ms: Option<u64>,
    /// Milliseconds between this attempt's log entry and the grant.
    pub waited_ms: u64,
}

impl LockGrant {
    /// Returns the grants in an outcome, in the order of the names. Any other outcome has none.
    ///
    /// [`Outcome`] is a closed enum, so a grant is a list: `Granted` for each name, followed by `Stored` with the fencing
    /// token if the name is shared. One exclusive name is `Granted` alone.
    #[must_use]
    pub fn of(outcome: &Outcome) -> Vec<Self> {
        let parts = if let Outcome::Transaction(parts) = outcome {
            parts
        } else {
            std::slice::from_ref(outcome)
        };
        let mut grants = Vec::new();
        for part in parts {
            if let Outcome::Granted {
                token,
                remaining_ms,
                waited_ms,
            } = *part
            {
                grants.push(Self {
                    token,
                    fence: token,
                    remaining_ms,
                    waited_ms,
                });
            } else if let (Outcome::Stored { token, .. }, Some(grant)) = (part, grants.last_mut()) {
                grant.fence = *token;
            }
        }
        grants
    }
}

/// What each name of a request is granted.
struct Terms<'a> {
    owner: &'a OwnerId,
    ttl: Ttl,
    metadata: Option<&'a Metadata>,
    sharing: Option<Sharing>,
}

impl LeaseMachine {
    pub(super) fn lock(&mut self, lock: &Lock, effects: &mut Vec<Effect>) -> Outcome {
        let key = |name| LeaseKey::new(lock.database, name);
        let acquire = Acquire {
            key: key(lock.names.first().clone()),
            owner: lock.owner.clone(),
            ttl: lock.ttl,
            wait: lock.wait,
            request: Some(lock.request.clone()),
            metadata: lock.metadata.clone(),
        };
        let others = Vec::from_iter(lock.names.others().iter().cloned().map(key));
        let wanted = Wanted {
            acquire: &acquire,
            others: &others,
            sharing: lock.sharing,
        };
        self.acquire(wanted, effects)
    }

    /// Whether a name has co-holders, or is free but reserved for a waiter.
    pub(super) fn depends_on_others(&self, slot: Slot) -> bool {
        match self.leases.hold(slot) {
            Some(hold) => hold.group().is_some(),
            None => self.waits.head(slot).is_some(),
        }
    }

    /// The first name that has no room for a request, or has an earlier waiter. `wait` is the request's own, if it has one.
    ///
    /// A detached waiter keeps its turn, unless both it and the request are plain. Otherwise each reconnection of a writer
    /// would admit all readers behind it.
    pub(super) fn first_blocked(
        &self,
        names: impl Iterator<Item = Slot>,
        (sharing, is_plain): (Option<Sharing>, bool),
        wait: Option<Slot>,
    ) -> Result<Option<Slot>, Refusal> {
        let first = if is_plain { Waits::head } else { Waits::earliest };
        let mut blocked = None;
        for (slot, record) in names.filter_map(|slot| Some((slot, self.leases.get(slot)?))) {
            // Joining would remove a `PEXPIRE` deadline that has already passed.
            let is_due = record.hold.as_ref().is_some_and(|hold| hold.is_due(self.now));
            let has_room = match (record.hold.as_ref().map(Hold::group), sharing) {
                (None, _) => true,
                _ if is_due => false,
                (Some(Some(group)), Some(sharing)) if group.limit != sharing.limit() => {
                    let (name, held, asked) = (record.key.name.clone(), group.limit, sharing.limit());
                    return Err(Refusal::LimitMismatch { name, held, asked });
                }
                (Some(Some(group)), Some(sharing)) => group.has_room_for(sharing.permits()),
                (Some(_), _) => false,
            };
            if !has_room || first(&self.waits, slot) != wait {
                blocked = blocked.or(Some(slot));
            }
        }
        Ok(blocked)
    }

    /// Checks that each name has room for one more lease or waiter under its quotas, beside the names before it.
    pub(super) fn check_quotas<'a>(
        &self,
        keys: impl Iterator<Item = &'a LeaseKey> + Clone,
        used: Used,
    ) -> Result<(), Refusal> {
        keys.clone().enumerate().try_for_each(|(before, key)| {
            let beside = |quota: &Quota| {
                let earlier = keys.clone().take(before);
                earlier
                    .map(|key| i64::from(quota.is_of(key.name.as_bytes())))
                    .sum()
            };
            self.leases.quotas().check(key, used, beside)
        })
    }

    /// Checks that the request ids of the further names fit, and the bytes of all names.
    pub(super) fn check_request_room(&self, wanted: Wanted<'_>) -> Result<(), Refusal> {
        for request in wanted.others.iter().filter_map(|key| wanted.request_key(key)) {
            self.check_limit(LimitKind::Requests, self.requests.len(), wanted.keys().count())?;
            self.check_request_id(&request)?;
        }
        let bytes = wanted.keys().map(|key| {
            let records =
                usize::from(self.leases.find(key).is_none()).saturating_add(wanted.sharing.is_some().into());
            records
                .saturating_mul(key.name.as_bytes().len())
                .saturating_add(wanted.bytes(key))
        });
        self.check_limit(
            LimitKind::Bytes,
            self.bytes(),
            bytes.fold(0, usize::saturating_add),
        )
    }

    /// Checks that all names can be granted, so that none is granted alone.
    fn admit_grants<'a>(&self, keys: impl Iterator<Item = &'a LeaseKey> + Clone) -> Result<(), Refusal> {
        let count = keys.clone().count();
        self.check_limit(LimitKind::Leases, self.leases.held(), count)?;
        self.check_quotas(keys, Used::Leases)?;
        self.check_tokens(count.saturating_mul(2))
    }

    /// Makes the record of a name, and remembers the request for it. The caller sets the request's state.
    pub(super) fn make_place(&mut self, wanted: Wanted<'_>, key: &LeaseKey) -> Place {
        let request = wanted.request_key(key);
        let request =
            request.map(|request| self.requests.insert(request, RequestState::Waiting(Slot::FIRST)));
        (self.leases.find_or_make(key), request)
    }

    /// Grants a new request that nothing blocks.
    pub(super) fn grant_lock(
        &mut self,
        wanted: Wanted<'_>,
        effects: &mut Vec<Effect>,
    ) -> Result<Outcome, Refusal> {
        self.check_request_room(wanted)?;
        self.admit_grants(wanted.keys())?;
        let places = Vec::from_iter(wanted.keys().map(|key| self.make_place(wanted, key)));
        let terms = Terms {
            owner: &wanted.acquire.owner,
            ttl: wanted.acquire.ttl,
            metadata: wanted.acquire.metadata.as_ref(),
            sharing: wanted.sharing,
        };
        let held = places
            .into_iter()
            .filter_map(|place| self.grant_place(place, &terms, effects));
        let held = Vec::from_iter(held);
        Ok(self.granted(&held, 0))
    }

    /// Grants a wait that has left its queues and that nothing blocks.
    pub(super) fn grant_lock_wait(
        &mut self,
        wait: &waits::Wait,
        effects: &mut Vec<Effect>,
    ) -> Result<Outcome, Refusal> {
        let records = wait.records().filter_map(|slot| self.leases.get(slot));
        self.admit_grants(Vec::from_iter(records.map(|record| &record.key)).into_iter())?;
        let terms = Terms {
            owner: &wait.owner,
            ttl: wait.ttl,
            metadata: wait.metadata.as_ref(),
            sharing: wait.sharing,
        };
        let held = wait
            .places()
            .filter_map(|place| self.grant_place(place, &terms, effects));
        let held = Vec::from_iter(held);
        Ok(self.granted(&held, self.now.millis_since(wait.attempt_at)))
    }

    /// Grants one name that was admitted, and returns the holder's record.
    fn grant_place(
        &mut self,
        (name, request): Place,
        terms: &Terms<'_>,
        effects: &mut Vec<Effect>,
    ) -> Option<Slot> {
        if let Some(sharing) = terms.sharing
            && self.leases.hold(name).is_none()
        {
            let group = Grant {
                value: Value::Shared(Group::empty(sharing.limit())),
                token: self.issue_token().ok()?,
                deadline: Timestamp::NEVER,
                ttl: None,
                metadata: None,
            };
            self.leases.put_hold(name, Hold::new(group, self.now));
        }
        let token = self.issue_token().ok()?;
        let grant = Grant {
            value: Value::String(terms.owner.clone()),
            token,
            deadline: self.now.after(terms.ttl),
            ttl: Some(terms.ttl),
            metadata: terms.metadata.cloned(),
        };
        let slot = if let Some(sharing) = terms.sharing {
            let (key, owner, at) = (self.leases.get(name)?.key.clone(), terms.owner.clone(), self.now);
            effects.push(Effect::Granted {
                key,
                owner,
                token,
                at,
            });
            self.leases.persist_group(name);
            self.leases.add_co_holder(name, sharing, Hold::new(grant, at))?
        } else {
            self.put_grant(name, grant, effects);
            name
        };
        if let Some(request) = request {
            self.requests.set_held(request, token);
            self.leases.link_request(slot, request);
        }
        Some(slot)
    }

    /// The outcome for the holds of one request, as [`LockGrant::of`] reads it.
    pub(super) fn granted(&self, held: &[Slot], waited_ms: u64) -> Outcome {
        let mut parts = Vec::new();
        for hold in held.iter().filter_map(|slot| self.leases.hold(*slot)) {
            let group = hold.share().and_then(|(_, name)| self.leases.hold(name));
            let remaining = [Some(hold), group].map(|hold| hold?.remaining_ms(self.now));
            parts.push(Outcome::Granted {
                token: hold.token,
                remaining_ms: remaining.into_iter().flatten().min(),
                waited_ms,
            });
            parts.extend(group.map(|group| Outcome::Stored {
                token: group.token,
                previous: None,
            }));
        }
        <[Outcome; 1]>::try_from(parts).map_or_else(Outcome::Transaction, |[granted]| granted)
    }
}
