//! The keyspace of a command in the log: each change takes effect at once.

use std::collections::BTreeMap;
use std::convert::Infallible;

use super::{Expiry, KeyState, Keyspace, Overlay, Value};
use crate::format::{EndReason, LimitKind, Quota, Refusal};
use crate::state::tables::Used;
use crate::state::{Effect, State};
use crate::types::{FenceToken, LeaseKey, OwnerId, SharedBytes};

/// The state while an entry is applied.
#[derive(Debug)]
pub(crate) struct Live<'a> {
    pub(crate) state: &'a mut State,
    pub(crate) effects: &'a mut Vec<Effect>,
}

impl Live<'_> {
    /// Makes one change of a collection, whose limits the overlay checks.
    fn overlaid<T>(
        &mut self,
        change: impl FnOnce(&mut Overlay<'_>) -> Result<Result<T, Refusal>, Refusal>,
    ) -> Result<T, Refusal> {
        let mut keys = Overlay::new(self.state, self.effects);
        let changed = change(&mut keys)??;
        keys.commit().map(|()| changed)
    }

    /// A superseded key passes straight to the new value, and its waiters keep waiting.
    fn try_grant(&mut self, key: &LeaseKey, value: Value, expiry: Expiry) -> Result<FenceToken, Refusal> {
        let Self { state, effects } = self;
        let slot = state.leases.find(key);
        let token = match slot.and_then(|slot| Some((slot, state.leases.hold(slot)?))) {
            None => state.admit_lease(slot, key, value.bytes())?,
            Some((slot, hold)) => {
                let more = value.bytes().saturating_sub(hold.bytes());
                if more > 0 {
                    state.check_limit(LimitKind::Bytes, state.bytes(), more)?;
                }
                let token = state.issue_token()?;
                state.end_hold(slot, EndReason::Superseded, effects);
                token
            }
        };
        let slot = slot.unwrap_or_else(|| state.leases.make(key));
        state.put_value(slot, (value, token), expiry, effects);
        Ok(token)
    }
}

impl Keyspace for Live<'_> {
    type Stop = Infallible;

    fn state(&self) -> &State {
        self.state
    }

    fn get(&mut self, key: &LeaseKey) -> Result<Option<KeyState>, Infallible> {
        let slot = self.state.touch(key, self.effects);
        Ok(self.state.key_state(slot))
    }

    fn grant(
        &mut self,
        key: &LeaseKey,
        value: Value,
        expiry: Expiry,
    ) -> Result<Result<FenceToken, Refusal>, Infallible> {
        Ok(match value {
            Value::String(_) | Value::PackedSet(_) | Value::Shared(_) => self.try_grant(key, value, expiry),
            Value::Collection(_) => self.overlaid(|keys| keys.grant(key, value, expiry)),
        })
    }

    fn update(
        &mut self,
        key: &LeaseKey,
        value: Value,
        events: Vec<Effect>,
    ) -> Result<Result<(), Refusal>, Infallible> {
        Ok(self.overlaid(|keys| keys.update(key, value, events)))
    }

    fn begin_atomic(&mut self) {
        self.state.entry.atomic = Some(Vec::new());
    }

    fn end_atomic(&mut self) {
        for slot in self.state.entry.atomic.take().into_iter().flatten() {
            self.state.serve_queue(slot, self.effects);
        }
    }

    fn admit(&self, pairs: &[(LeaseKey, OwnerId)]) -> Result<Result<(), Refusal>, Infallible> {
        Ok(self.state.admit_many(pairs))
    }

    fn set_expiry(&mut self, key: &LeaseKey, expiry: Expiry) -> Result<(), Infallible> {
        self.state.put_expiry(key, expiry);
        Ok(())
    }

    fn end(&mut self, key: &LeaseKey, reason: EndReason) -> Result<(), Infallible> {
        if let Some(slot) = self.state.leases.find(key) {
            self.state.end_hold(slot, reason, self.effects);
            self.state.serve_queue(slot, self.effects);
        }
        Ok(())
    }

    fn publish(&mut self, channel: SharedBytes, message: SharedBytes) -> Result<(), Infallible> {
        self.effects.push(Effect::Published { channel, message });
        Ok(())
    }
}

impl State {
    /// Checks the limits for all pairs together, so that none is stored alone. Bytes that a replaced value frees count
    /// for its key only.
    fn admit_many(&self, pairs: &[(LeaseKey, OwnerId)]) -> Result<(), Refusal> {
        let (mut new, mut bytes) = (Vec::new(), 0_usize);
        let longest = pairs.iter().fold(BTreeMap::new(), |mut longest, (key, value)| {
            let length: &mut usize = longest.entry(key).or_default();
            *length = value.as_bytes().len().max(*length);
            longest
        });
        for (key, length) in longest {
            let slot = self.leases.find(key);
            let hold = slot.and_then(|slot| self.leases.hold(slot));
            let more = match (slot, hold) {
                (_, Some(hold)) => length.saturating_sub(hold.bytes()),
                (Some(_), None) => length,
                (None, None) => length.saturating_add(key.name.as_bytes().len()),
            };
            if hold.is_none() {
                // Each fits beside those before it.
                let beside = |quota: &Quota| {
                    new.iter()
                        .filter(|key: &&&LeaseKey| quota.is_of(key.name.as_bytes()))
                        .count()
                };
                let beside = |quota: &Quota| i64::try_from(beside(quota)).unwrap_or(i64::MAX);
                self.leases.quotas().check(key, Used::Leases, beside)?;
                new.push(key);
            }
            bytes = bytes.saturating_add(more);
        }
        self.check_limit(LimitKind::Leases, self.leases.held(), new.len())?;
        if bytes > 0 {
            self.check_limit(LimitKind::Bytes, self.bytes(), bytes)?;
        }
        self.check_tokens(pairs.len())
    }
}
