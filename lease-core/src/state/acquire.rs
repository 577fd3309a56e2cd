//! Acquisition: immediate grants, the limits that they must fit, and the outcomes of retries.

use super::lock::Terms;
use super::tables::{Grant, Hold, RequestEnd, RequestKey, RequestState, Slot, Used};
use super::{Effect, State};
use crate::format::{Acquire, LimitKind, Outcome, Refusal};
use crate::limits::SET_BYTES_MAX;
use crate::types::{FenceToken, LeaseKey, Sharing};

/// A request for one or more names.
#[derive(Clone, Copy)]
pub(crate) struct Wanted<'a> {
    /// The terms, and the first name.
    pub(crate) acquire: &'a Acquire,
    pub(crate) others: &'a [LeaseKey],
    pub(crate) sharing: Option<Sharing>,
}

impl<'a> From<&'a Acquire> for Wanted<'a> {
    fn from(acquire: &'a Acquire) -> Self {
        Self {
            acquire,
            others: &[],
            sharing: None,
        }
    }
}

impl<'a> Wanted<'a> {
    /// Whether it is for one name, exclusively.
    pub(crate) const fn is_plain(self) -> bool {
        self.others.is_empty() && self.sharing.is_none()
    }

    pub(crate) fn keys(self) -> impl Iterator<Item = &'a LeaseKey> + Clone {
        std::iter::once(&self.acquire.key).chain(self.others)
    }

    pub(crate) fn terms(self) -> Terms<'a> {
        Terms {
            owner: &self.acquire.owner,
            ttl: self.acquire.ttl,
            metadata: self.acquire.metadata.as_ref(),
            sharing: self.sharing,
        }
    }

    /// The request id is retained under each name.
    pub(crate) fn request_key(self, key: &LeaseKey) -> Option<RequestKey> {
        let id = self.acquire.request.as_ref()?;
        Some(RequestKey::new(key, &self.acquire.owner, id))
    }

    /// Bytes of the owner, the metadata and the request id under one name.
    pub(crate) fn bytes(self, key: &LeaseKey) -> usize {
        let Acquire {
            owner,
            metadata,
            request,
            ..
        } = self.acquire;
        let owner = owner.as_bytes().len();
        let metadata = metadata.as_ref().map_or(0, |metadata| metadata.as_bytes().len());
        let request = request.as_ref().map_or([0; 3], |id| {
            [key.name.as_bytes().len(), owner, id.as_bytes().len()]
        });
        request
            .into_iter()
            .fold(owner.saturating_add(metadata), usize::saturating_add)
    }
}

impl State {
    pub(crate) fn acquire(&mut self, wanted: Wanted<'_>, effects: &mut Vec<Effect>) -> Outcome {
        let mut slot = self.touch(&wanted.acquire.key, effects);
        // Overdue co-holders and waiters for other names are found only in the order of all deadlines.
        if !wanted.is_plain() || slot.is_some_and(|slot| self.depends_on_others(slot)) {
            for key in wanted.others {
                self.touch(key, effects);
            }
            self.serve_deferred(effects);
            self.sweep(effects);
            slot = self.leases.find(&wanted.acquire.key);
        }
        if let Some(wait) = wanted.acquire.wait
            && let Err(refusal) = self.check_incarnation(wait.attachment.node, wait.attachment.incarnation)
        {
            return Outcome::Refused(refusal);
        }
        let request = wanted.request_key(&wanted.acquire.key);
        let found = request.as_ref().and_then(|request| self.requests.find(request));
        if found.is_some()
            || wanted
                .others
                .iter()
                .any(|key| self.request_state(wanted, key).is_some())
        {
            return self.retry(wanted, effects);
        }
        self.acquire_new(wanted, slot, request, effects)
    }

    /// A call without a request id, or with one that is not retained. `slot` and `request` are those of its first name.
    pub(crate) fn acquire_new(
        &mut self,
        wanted: Wanted<'_>,
        slot: Option<Slot>,
        request: Option<RequestKey>,
        effects: &mut Vec<Effect>,
    ) -> Outcome {
        if let Some(request) = &request
            && let Err(refusal) = self.check_request_id(request)
        {
            return Outcome::Refused(refusal);
        }
        let others = wanted.others.iter().filter_map(|key| self.leases.find(key));
        let blocked = match self.first_blocked(
            slot.into_iter().chain(others),
            (wanted.sharing, wanted.is_plain()),
            None,
        ) {
            Ok(blocked) => blocked,
            Err(refusal) => return Outcome::Refused(refusal),
        };
        let decided = match (blocked, wanted.acquire.wait.filter(|wait| wait.for_ms > 0)) {
            (None, _) if wanted.is_plain() => return self.grant_new(wanted, slot, request, effects),
            (None, _) => self.grant_lock(wanted, effects),
            (Some(slot), None) => Ok(self
                .holder(slot)
                .or_else(|| self.reservation(slot))
                .map_or(Outcome::WaitOver, Outcome::Held)),
            (Some(_), Some(wait)) => self.enqueue(wanted, wait),
        };
        decided.unwrap_or_else(Outcome::Refused)
    }

    fn grant_new(
        &mut self,
        wanted: Wanted<'_>,
        slot: Option<Slot>,
        request: Option<RequestKey>,
        effects: &mut Vec<Effect>,
    ) -> Outcome {
        let acquire = wanted.acquire;
        let token = match self.admit_lease(slot, &acquire.key, wanted.bytes(&acquire.key)) {
            Ok(token) => token,
            Err(refusal) => return Outcome::Refused(refusal),
        };
        let slot = slot.unwrap_or_else(|| self.leases.find_or_make(&acquire.key));
        let request = request.map(|request| self.requests.insert(request, RequestState::Held(token)));
        self.grant_exclusive((slot, request), &wanted.terms(), token, effects);
        Outcome::Granted {
            token,
            remaining_ms: Some(self.now.after(acquire.ttl).millis_since(self.now)),
            waited_ms: 0,
        }
    }

    /// Checks the limits for a lease on a free name, and issues its token. `bytes` excludes the name, and `slot` is the
    /// name's record if it has one.
    pub(crate) fn admit_lease(
        &mut self,
        slot: Option<Slot>,
        key: &LeaseKey,
        bytes: usize,
    ) -> Result<FenceToken, Refusal> {
        let name = slot.map_or(key.name.as_bytes().len(), |_| 0);
        self.check_limit(LimitKind::Leases, self.leases.held(), 1)?;
        self.leases.quotas().check(key, Used::Leases, |_| 0)?;
        self.check_limit(LimitKind::Bytes, self.bytes(), bytes.saturating_add(name))?;
        self.issue_token()
    }

    /// Checks the limits for one more retained request.
    pub(crate) fn admit_request(&self, request: &RequestKey) -> Result<(), Refusal> {
        self.check_request_id(request)?;
        self.check_limit(LimitKind::Bytes, self.bytes(), request.bytes())
    }

    /// Bytes that count towards [`Limits::bytes_max`](crate::format::Limits::bytes_max).
    pub(crate) const fn bytes(&self) -> usize {
        self.leases.bytes().saturating_add(self.requests.bytes())
    }

    pub(crate) fn check_limit(&self, kind: LimitKind, used: usize, more: usize) -> Result<(), Refusal> {
        let max = match kind {
            LimitKind::Leases => self.limits.leases_max,
            LimitKind::Bytes => self.limits.bytes_max,
            LimitKind::Waiters => self.limits.waiters_max,
            LimitKind::WaitersPerName => self.limits.waiters_per_name_max,
            LimitKind::Requests => self.limits.requests_max,
            LimitKind::SetBytes => SET_BYTES_MAX as u64,
        };
        let wanted = u64::try_from(used.saturating_add(more)).unwrap_or(u64::MAX);
        if wanted > max {
            Err(Refusal::Limit { kind, max })
        } else {
            Ok(())
        }
    }

    pub(crate) fn put_grant(&mut self, slot: Slot, grant: Grant, effects: &mut Vec<Effect>) {
        let Some(record) = self.leases.get(slot) else {
            return;
        };
        grant.value.each_holder(grant.token, |owner, token| {
            let (key, at) = (record.key.clone(), self.now);
            effects.push(Effect::Granted {
                key,
                owner,
                token,
                at,
            });
        });
        self.leases.put_hold(slot, Hold::new(grant, self.now));
    }

    fn request_state(&self, wanted: Wanted<'_>, key: &LeaseKey) -> Option<RequestState> {
        let request = self.requests.find(&wanted.request_key(key)?)?;
        Some(self.requests.get(request)?.state.clone())
    }

    /// Handles the retry of a known request, which is never granted twice.
    fn retry(&mut self, wanted: Wanted<'_>, effects: &mut Vec<Effect>) -> Outcome {
        let (mut held, mut ended) = (Vec::new(), None);
        for key in wanted.keys() {
            if let Some(RequestState::Held(token)) = self.request_state(wanted, key) {
                held.extend(self.touch_grant(key, token, effects));
            }
            match self.request_state(wanted, key) {
                Some(RequestState::Ended(end)) => ended = ended.or(Some(end)),
                Some(RequestState::Waiting(wait)) => return self.retry_wait(wanted, wait, effects),
                Some(RequestState::Held(_)) | None => {}
            }
        }
        let sharing = |slot: &Slot| Some(self.leases.hold(*slot)?.share()?.0);
        if held.iter().any(|slot| sharing(slot) != wanted.sharing) {
            return Outcome::Refused(Refusal::RequestReused);
        }
        match ended {
            // Its other names stay held: this may be a late duplicate, and their holder may still be running.
            Some(RequestEnd { token, reason, .. }) => Outcome::Ended { token, reason },
            None if held.len() > wanted.others.len() => self.granted(&held, 0),
            None => Outcome::Refused(Refusal::RequestReused),
        }
    }
}
