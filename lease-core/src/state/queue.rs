//! The queue of a name: joining it, being granted from it, and leaving it.

use super::acquire::Wanted;
use super::lock::Terms;
use super::tables::{RequestKey, RequestState, Slot, Used, Waiter};
use super::{Effect, State};
use crate::format::snapshot::{Presence, Waited};
use crate::format::{EndReason, Holder, LimitKind, Outcome, Refusal, ReleaseCause, Wait};
use crate::limits::{DETACHED_WAIT_MS, WAITED_NAMES_PER_ENTRY_MAX};
use crate::types::{Attachment, FenceToken, LeaseKey, MachineVersion, OwnerId, RequestId, Timestamp};

/// Which names may be granted while a queue is served.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Scope {
    /// A command is running, and may rely on what it has seen of other names.
    ThisName,
    AnyNames,
}

impl State {
    pub(crate) fn enqueue(&mut self, wanted: Wanted<'_>, wait: Wait) -> Result<Outcome, Refusal> {
        self.admit_wait(wanted, wait.attachment)?;
        let acquire = wanted.acquire;
        let (record, request) = self.register_name(wanted, &acquire.key);
        let queued = Waiter {
            id: self.waits.issue_id(),
            record,
            owner: acquire.owner.clone(),
            ttl: acquire.ttl,
            metadata: acquire.metadata.clone(),
            request,
            attachment: wait.attachment,
            attempt_at: self.now,
            deadline: self.now.after_millis(wait.for_ms),
            presence: Presence::Attached,
            others: wanted
                .others
                .iter()
                .map(|key| self.register_name(wanted, key))
                .collect(),
            sharing: wanted.sharing,
        };
        self.insert_wait(queued);
        Ok(Outcome::Queued)
    }

    pub(crate) fn insert_wait(&mut self, wait: Waiter) {
        self.leases.charge(wait.bytes());
        wait.records().for_each(|record| self.leases.add_waiter(record));
        let slot = self.waits.insert(wait);
        for request in self.waits.get(slot).into_iter().flat_map(Waiter::requests) {
            self.requests.set_state(request, RequestState::Waiting(slot));
        }
    }

    fn admit_wait(&self, wanted: Wanted<'_>, attachment: Attachment) -> Result<(), Refusal> {
        self.check_unused(attachment)?;
        self.check_quotas(wanted.keys(), Used::Waiters)?;
        for key in wanted.keys() {
            let queued = self.leases.find(key).map_or(0, |slot| self.leases.waiters(slot));
            self.check_limit(LimitKind::WaitersPerName, queued as usize, 1)?;
        }
        self.check_limit(LimitKind::Waiters, self.waits.len(), 1)?;
        self.check_request_room(wanted)
    }

    /// Refuses a delayed command from an earlier incarnation of a node.
    pub(crate) fn check_incarnation(&self, node: u64, incarnation: u64) -> Result<(), Refusal> {
        match self.incarnations.get(&node) {
            Some(known) if incarnation < *known => Err(Refusal::StaleIncarnation { known: *known }),
            _ => Ok(()),
        }
    }

    fn check_unused(&self, attachment: Attachment) -> Result<(), Refusal> {
        if self.waits.by_attachment(attachment).is_some() {
            Err(Refusal::AttachmentInUse)
        } else {
            Ok(())
        }
    }

    /// Handles the retry of a queued request. A node's attachments increase, so a lower one marks a delayed copy of an
    /// earlier attempt, which must not displace the current one.
    pub(crate) fn retry_wait(
        &mut self,
        wanted: Wanted<'_>,
        wait: Slot,
        effects: &mut Vec<Effect>,
    ) -> Outcome {
        let Some(queued) = self.waits.get(wait) else {
            return Outcome::NotFound;
        };
        let keys = queued
            .records()
            .filter_map(|slot| Some(&self.leases.get(slot)?.key));
        if queued.sharing != wanted.sharing || !keys.eq(wanted.keys()) {
            return Outcome::Refused(Refusal::RequestReused);
        }
        let (acquire, old, record) = (wanted.acquire, queued.attachment, queued.record);
        let due = queued.deadline <= self.now;
        match acquire.wait.filter(|wait| wait.for_ms > 0) {
            Some(retry) if retry.attachment == old && due => self.end_wait(wait, effects),
            Some(retry) if retry.attachment == old => Outcome::Queued,
            Some(retry) if retry.attachment.node == old.node && retry.attachment < old => Outcome::Moved,
            Some(retry) if !due => {
                if let Err(refusal) = self.check_unused(retry.attachment) {
                    return Outcome::Refused(refusal);
                }
                effects.push(Effect::Woken {
                    attachment: old,
                    outcome: Outcome::Moved,
                });
                let deadline = self.now.after_millis(retry.for_ms);
                self.waits.attach(wait, retry.attachment, self.now, deadline);
                self.serve_queue(record, effects);
                self.entry.unserved.extend(wanted.others.iter().cloned());
                Outcome::Queued
            }
            Some(_) | None => {
                self.end_wait(wait, effects);
                self.serve_deferred(effects);
                let slot = self.leases.find(&acquire.key);
                self.acquire_new(wanted, slot, wanted.request_key(&acquire.key), effects)
            }
        }
    }

    /// Grants a name to the first waiters that fit, then forgets the name if it is idle.
    ///
    /// In a transaction this is done at the end, so that no key is granted between two of its commands.
    pub(crate) fn serve_queue(&mut self, slot: Slot, effects: &mut Vec<Effect>) {
        if let Some(slots) = &mut self.entry.atomic {
            slots.push(slot);
            return;
        }
        self.serve(slot, Scope::ThisName, effects);
    }

    /// Serves the queues that [`State::serve_later`] noted. No command may be running.
    pub(crate) fn serve_deferred(&mut self, effects: &mut Vec<Effect>) {
        let mut examined = None;
        while let Some(key) = self.entry.unserved.pop_front() {
            let slot = self.leases.find(&key);
            if let Some(slot) = slot.filter(|slot| self.depends_on_others(*slot)) {
                // A blocked wait for many names is examined once, not once for each. Every change has an effect.
                let state = (self.waits.head(slot), effects.len());
                if examined.replace(state) != Some(state) {
                    self.serve(slot, Scope::AnyNames, effects);
                }
            }
        }
    }

    /// Whether this entry has served as many shared and multi-name waits as it may.
    fn is_entry_full(&self) -> bool {
        self.entry.waited_names >= WAITED_NAMES_PER_ENTRY_MAX
            && self.version >= MachineVersion::SCALED_BUDGETS
    }

    /// Whether this entry may still grant or time out a wait. A plain wait costs no more than the release before it.
    pub(crate) fn may_serve(&self, wait: Slot) -> bool {
        !self.is_entry_full() || self.waits.get(wait).is_some_and(Waiter::is_plain)
    }

    /// Serves the queues of the waits that earlier commands deferred, oldest first. No command may be running.
    pub(crate) fn resume_waits(&mut self, effects: &mut Vec<Effect>) {
        while !self.is_entry_full()
            && let Some(wait) = self.waits.resume()
        {
            // It may no longer be first for each of its names.
            Vec::from_iter(wait.records())
                .into_iter()
                .for_each(|record| self.serve_later(record));
            self.serve_deferred(effects);
        }
    }

    /// Notes a name whose next waiter may have become grantable, or forgets it if it is idle.
    fn serve_later(&mut self, slot: Slot) {
        if self.depends_on_others(slot) && self.waits.head(slot).is_some() {
            let key = self.leases.get(slot).map(|record| record.key.clone());
            self.entry.unserved.extend(key);
        } else {
            self.leases.forget_if_idle(slot);
        }
    }

    fn serve(&mut self, slot: Slot, scope: Scope, effects: &mut Vec<Effect>) {
        self.end_due_heads(slot, effects);
        while let Some(head) = self.waits.head(slot)
            && let Some(wait) = self.waits.get(head)
            && wait.presence == Presence::Attached
        {
            if scope == Scope::ThisName && !wait.others.is_empty() {
                return self.serve_later(slot);
            }
            if !self.may_serve(head) {
                return self.waits.defer(head);
            }
            let blocked = self.first_blocked(wait.records(), (wait.sharing, wait.is_plain()), Some(head));
            if matches!(blocked, Ok(Some(_))) {
                break;
            }
            let Some(wait) = self.take_wait(head) else { break };
            let granted = blocked.and_then(|_| match wait.is_plain() {
                true => self
                    .admit_plain_wait(slot, scope)
                    .map(|token| self.grant_wait(slot, &wait, token, effects)),
                false => self.grant_lock_wait(&wait, effects),
            });
            if granted.is_err() {
                wait.requests().for_each(|request| self.requests.forget(request));
            }
            let (attachment, outcome) = (wait.attachment, granted.unwrap_or_else(Outcome::Refused));
            effects.push(Effect::Woken { attachment, outcome });
            if !wait.is_plain() {
                for other in wait.records().filter(|other| *other != slot) {
                    self.serve_later(other);
                }
                self.end_due_heads(slot, effects);
            }
        }
        self.leases.forget_if_idle(slot);
    }

    /// Draws the token of an exclusive waiter. It usually replaces a holder, and so fits the limits. But a name that was
    /// reserved had no holder.
    fn admit_plain_wait(&mut self, slot: Slot, scope: Scope) -> Result<FenceToken, Refusal> {
        if let Some(record) = self.leases.get(slot).filter(|_| scope == Scope::AnyNames) {
            self.check_limit(LimitKind::Leases, self.leases.held(), 1)?;
            self.leases.quotas().check(&record.key, Used::Leases, |_| 0)?;
        }
        self.issue_token()
    }

    fn grant_wait(
        &mut self,
        slot: Slot,
        wait: &Waiter,
        token: FenceToken,
        effects: &mut Vec<Effect>,
    ) -> Outcome {
        self.grant_exclusive((slot, wait.request), &Terms::of(wait), token, effects);
        let waited = Waited {
            attachment: wait.attachment,
            for_ms: self.now.millis_since(wait.attempt_at),
        };
        self.leases.note_waited(slot, waited);
        Outcome::Granted {
            token,
            remaining_ms: Some(self.now.after(wait.ttl).millis_since(self.now)),
            waited_ms: waited.for_ms,
        }
    }

    /// A wait that is due ends before anything is granted to it.
    pub(crate) fn end_due_heads(&mut self, slot: Slot, effects: &mut Vec<Effect>) {
        while let Some(head) = self.waits.head(slot)
            && self.waits.get(head).is_some_and(|wait| wait.deadline <= self.now)
            && self.may_serve(head)
        {
            self.end_wait(head, effects);
        }
    }

    /// Ends a wait without a grant. A retry of its request counts as a new one.
    pub(crate) fn end_wait(&mut self, wait: Slot, effects: &mut Vec<Effect>) -> Outcome {
        let blocked = self.waits.get(wait).and_then(|ending| {
            let mode = (ending.sharing, ending.is_plain());
            self.first_blocked(ending.records(), mode, Some(wait)).ok()?
        });
        let Some(wait) = self.take_wait(wait) else {
            return Outcome::WaitOver;
        };
        wait.requests().for_each(|request| self.requests.forget(request));
        // Among plain waits a free name is never reserved, even while a transaction delays its grant.
        let is_plain = |slot| self.waits.get(slot).is_none_or(Waiter::is_plain);
        let reserved = || {
            self.reservation(
                blocked.filter(|name| !wait.is_plain() || !self.waits.head(*name).is_none_or(is_plain))?,
            )
        };
        let holder = self.holder(blocked.unwrap_or(wait.record)).or_else(reserved);
        let outcome = holder.map_or(Outcome::WaitOver, Outcome::Held);
        effects.push(Effect::Woken {
            attachment: wait.attachment,
            outcome: outcome.clone(),
        });
        wait.records().for_each(|record| self.serve_later(record));
        outcome
    }

    fn take_wait(&mut self, wait: Slot) -> Option<Waiter> {
        let wait = self.waits.remove(wait)?;
        self.leases.discharge(wait.bytes());
        if !wait.is_plain() {
            self.entry.waited_names = self.entry.waited_names.saturating_add(wait.records().count());
        }
        wait.records().for_each(|record| self.leases.drop_waiter(record));
        Some(wait)
    }

    /// Cancels a request permanently: a copy that arrives later is not granted either.
    pub(crate) fn cancel(
        &mut self,
        key: &LeaseKey,
        owner: &OwnerId,
        id: &RequestId,
        effects: &mut Vec<Effect>,
    ) -> Outcome {
        self.touch(key, effects);
        let request_key = RequestKey::new(key, owner, id);
        let Some(request) = self.requests.find(&request_key) else {
            return self.remember_cancelled(request_key);
        };
        match self.requests.get(request).map(|request| request.state.clone()) {
            Some(RequestState::Waiting(wait)) => {
                if let Some(wait) = self.take_wait(wait) {
                    effects.push(Effect::Woken {
                        attachment: wait.attachment,
                        outcome: Outcome::Cancelled,
                    });
                    wait.records().for_each(|record| self.serve_later(record));
                    for request in wait.requests() {
                        self.requests
                            .set_ended(request, None, EndReason::Cancelled, self.now);
                    }
                }
                Outcome::Cancelled
            }
            Some(RequestState::Held(token)) => match self.touch_grant(key, token, effects) {
                Some(slot) => self.end_and_serve(slot, EndReason::Cancelled, effects),
                None => Outcome::NotFound,
            },
            Some(RequestState::Ended(_)) | None => Outcome::NotFound,
        }
    }

    /// Records a cancellation that arrived before its request.
    fn remember_cancelled(&mut self, request: RequestKey) -> Outcome {
        if let Err(refusal) = self.admit_request(&request) {
            return Outcome::Refused(refusal);
        }
        let request = self.requests.insert(request, RequestState::Waiting(Slot::FIRST));
        self.requests
            .set_ended(request, None, EndReason::Cancelled, self.now);
        Outcome::NotFound
    }

    /// Handles a waiter that disconnected before it received a reply.
    pub(crate) fn detach(&mut self, attachment: Attachment, effects: &mut Vec<Effect>) -> Outcome {
        let Some(slot) = self.waits.by_attachment(attachment) else {
            return self.release_undelivered(attachment, effects);
        };
        let has_request = self.waits.get(slot).is_some_and(|wait| wait.request.is_some());
        if has_request {
            self.waits.detach(slot, self.now.after_millis(DETACHED_WAIT_MS));
        } else {
            self.end_wait(slot, effects);
        }
        Outcome::Done
    }

    /// Releases a grant that was made before the disconnect was known. With a request id it is kept for the retry.
    fn release_undelivered(&mut self, attachment: Attachment, effects: &mut Vec<Effect>) -> Outcome {
        match self.leases.granted_to(attachment) {
            Some((record, hold)) if hold.request.is_none() => {
                let (key, token) = (record.key.clone(), hold.token);
                self.release(&key, token, ReleaseCause::Orphaned, effects)
            }
            _ => Outcome::NotFound,
        }
    }

    pub(crate) fn detach_below(&mut self, node: u64, incarnation: u64, effects: &mut Vec<Effect>) -> Outcome {
        for attachment in self.waits.attached_below(node, incarnation) {
            self.detach(attachment, effects);
        }
        Outcome::Done
    }

    pub(crate) fn node_started(
        &mut self,
        node: u64,
        (incarnation, knows): (u64, MachineVersion),
        effects: &mut Vec<Effect>,
    ) -> Outcome {
        if let Err(refusal) = self.check_incarnation(node, incarnation) {
            return Outcome::Refused(refusal);
        }
        self.incarnations.insert(node, incarnation);
        self.node_versions.insert(node, knows);
        self.detach_below(node, incarnation, effects)
    }

    /// Reports a free name as held by its first waiter, under the last token.
    pub(crate) fn reservation(&self, slot: Slot) -> Option<Holder> {
        Some(Holder {
            token: FenceToken::new(self.tokens.last()).unwrap_or(FenceToken::MIN),
            owner: self.waits.get(self.waits.earliest(slot)?)?.owner.clone(),
            remaining_ms: None,
            held_for_ms: 0,
            waiters: u64::from(self.leases.waiters(slot)),
        })
    }

    pub(crate) fn holder(&self, slot: Slot) -> Option<Holder> {
        let hold = self.leases.hold(slot)?;
        let deadline = match self.version < MachineVersion::SCALED_BUDGETS {
            true => hold.deadline,
            false => self.leases.held_until(slot)?,
        };
        Some(Holder {
            token: hold.token,
            owner: hold.value.owner(),
            remaining_ms: (deadline != Timestamp::NEVER).then(|| deadline.millis_since(self.now)),
            held_for_ms: self.now.millis_since(hold.granted_at),
            waiters: u64::from(self.leases.waiters(slot)),
        })
    }
}
