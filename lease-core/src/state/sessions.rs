//! The cached outcomes of forwarded commands, so that a command can be resent after a lost reply and is applied once.
//!
//! Each node has one session, for its latest incarnation. It holds the outcomes from the node's lowest open sequence number
//! up, and refuses lower numbers as delayed copies. It may evict its lowest numbers at any time; a copy of such a command
//! gets [`Refusal::NotRemembered`].

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Effect, State};
use crate::format::snapshot::{CachedOutcome, Session};
use crate::format::{Once, Outcome, Refusal, ReleaseCause};
use crate::limits::{FORWARDED_ANSWERS_MAX, FORWARDED_BYTES_MAX, FORWARDED_MEMORY_MS};
use crate::types::{LeaseKey, OwnerId, Timestamp};

/// Bytes that a nested outcome counts for. Replicas must evict alike, so this does not follow the type's size.
const OUTCOME_BYTES: usize = 56;

/// All sessions. A view shares them; the first change after it copies one session.
#[derive(Debug, Clone, Default)]
pub(crate) struct Sessions(BTreeMap<u64, Arc<Session>>);

/// The result of looking up a sequence number.
enum Lookup {
    Miss,
    Hit(Outcome),
    Refused(Refusal),
}

impl State {
    /// Applies a numbered command once: a copy gets the first outcome.
    pub(crate) fn apply_once(
        &mut self,
        once: Option<Once>,
        apply: impl FnOnce(&mut Self) -> Outcome,
    ) -> Outcome {
        let Some(once) = &once else {
            return apply(self);
        };
        if let Err(refusal) = self.check_incarnation(once.node, once.incarnation) {
            return Outcome::Refused(refusal);
        }
        match self.sessions.lookup(once) {
            Lookup::Hit(outcome) => outcome,
            Lookup::Refused(refusal) => Outcome::Refused(refusal),
            Lookup::Miss => {
                let outcome = apply(self);
                self.sessions.record(once, outcome.clone(), self.now);
                outcome
            }
        }
    }

    /// Abandons a numbered command: its grant is released, and a copy that arrives later is not applied.
    pub(crate) fn withdraw(&mut self, once: &Once, key: &LeaseKey, effects: &mut Vec<Effect>) -> Outcome {
        let granted = match self.sessions.lookup(once) {
            Lookup::Hit(outcome) => outcome.granted_token(),
            Lookup::Miss => None,
            Lookup::Refused(_) => return Outcome::NotFound,
        };
        self.sessions
            .record(once, Outcome::Refused(Refusal::NotRemembered), self.now);
        match granted {
            Some(token) => self.release(key, token, ReleaseCause::Orphaned, effects),
            None => Outcome::NotFound,
        }
    }
}

impl Sessions {
    fn lookup(&mut self, once: &Once) -> Lookup {
        let session = self
            .0
            .entry(once.node)
            .or_insert_with(|| Arc::new(Session::new(once)));
        if once.incarnation < session.incarnation {
            let known = session.incarnation;
            return Lookup::Refused(Refusal::StaleIncarnation { known });
        }
        if once.incarnation > session.incarnation {
            *session = Arc::new(Session::new(once));
        }
        if once.number < session.settled_below {
            return Lookup::Refused(Refusal::NotRemembered);
        }
        session
            .outcomes
            .get(&once.number)
            .map_or(Lookup::Miss, |cached| Lookup::Hit(cached.outcome.clone()))
    }

    /// Caches the outcome of a number that was just looked up.
    fn record(&mut self, once: &Once, outcome: Outcome, at: Timestamp) {
        if let Some(session) = self.0.get_mut(&once.node) {
            let session = Arc::make_mut(session);
            session.forget_below(once.settled_below.min(once.number));
            session.insert(once.number, CachedOutcome { outcome, at });
        }
    }

    /// Removes at most `most` outcomes whose retention period has passed.
    pub(crate) fn prune(&mut self, now: Timestamp, most: usize) {
        let mut left = most;
        for session in self.0.values_mut() {
            while left > 0
                && let Some((number, cached)) = session.outcomes.first_key_value()
                && cached.at.after_millis(FORWARDED_MEMORY_MS) <= now
            {
                let above = number.saturating_add(1);
                Arc::make_mut(session).forget_below(above);
                left = left.saturating_sub(1);
            }
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (u64, &Session)> {
        self.0.iter().map(|(node, session)| (*node, &**session))
    }

    pub(crate) fn restore(&mut self, node: u64, session: Session) {
        self.0.insert(node, Arc::new(session));
    }
}

impl Session {
    const fn new(once: &Once) -> Self {
        Self {
            incarnation: once.incarnation,
            settled_below: once.settled_below,
            outcomes: BTreeMap::new(),
            bytes: 0,
        }
    }

    fn insert(&mut self, number: u64, cached: CachedOutcome) {
        self.bytes = self.bytes.saturating_add(payload_bytes(&cached.outcome));
        if let Some(before) = self.outcomes.insert(number, cached) {
            self.bytes = self.bytes.saturating_sub(payload_bytes(&before.outcome));
        }
        while (self.outcomes.len() > FORWARDED_ANSWERS_MAX || self.bytes > FORWARDED_BYTES_MAX)
            && let Some((lowest, _)) = self.outcomes.first_key_value()
        {
            self.forget_below(lowest.saturating_add(1));
        }
    }

    fn forget_below(&mut self, number: u64) {
        self.settled_below = self.settled_below.max(number);
        while let Some(entry) = self.outcomes.first_entry()
            && *entry.key() < self.settled_below
        {
            let cached = entry.remove();
            self.bytes = self.bytes.saturating_sub(payload_bytes(&cached.outcome));
        }
    }

    /// Whether its totals match its contents.
    pub(crate) fn is_sound(&self) -> bool {
        let bytes = self
            .outcomes
            .values()
            .map(|cached| payload_bytes(&cached.outcome));
        let lowest = self.outcomes.first_key_value().map(|(number, _)| *number);
        self.bytes == bytes.fold(0, usize::saturating_add)
            && lowest.is_none_or(|number| number >= self.settled_below)
    }
}

/// The bytes of user data in an outcome, which count towards the session's limit.
#[expect(clippy::wildcard_enum_match_arm, reason = "only these carry bytes of callers")]
fn payload_bytes(outcome: &Outcome) -> usize {
    let of = |value: &OwnerId| value.as_bytes().len();
    match outcome {
        Outcome::Held(holder) => of(&holder.owner),
        Outcome::Stored { previous, .. } => previous.as_ref().map_or(0, of),
        Outcome::NotStored { current } => current.as_ref().map_or(0, of),
        Outcome::Looked(found) => {
            let each = found.iter().map(|found| {
                let value = found.holder().map_or(0, |holder| of(&holder.owner));
                value.saturating_add(OUTCOME_BYTES)
            });
            each.fold(0, usize::saturating_add)
        }
        // Transactions are not nested, so this recurses only once.
        Outcome::Transaction(outcomes) => {
            let each = outcomes
                .iter()
                .map(|outcome| payload_bytes(outcome).saturating_add(OUTCOME_BYTES));
            each.fold(0, usize::saturating_add)
        }
        Outcome::Replied(reply) => reply.bytes(),
        _ => 0,
    }
}
