//! A client that locks and unlocks a key of its own under one owner, as Redis libraries do.
//!
//! It gives up on a request after a timeout and repeats it on another node. Nobody else writes its key, so a change that
//! it did not expect is one of its abandoned requests, applied late.

use super::Micros;

/// The TTL of the lock.
pub(crate) const TTL_MS: u64 = 10_000;

/// The next request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Step {
    /// `SET key owner NX PX`
    #[default]
    Lock,
    /// `DELEX key IFEQ owner`
    Unlock,
}

/// What the client learned about a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    Changed,
    Unchanged,
    Refused,
    Unknown,
}

/// A change between two requests that neither made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LateWrite {
    pub(crate) between: std::ops::RangeInclusive<Micros>,
    pub(crate) what: &'static str,
}

#[derive(Debug, Default)]
pub(crate) struct ReusedOwner {
    pub(crate) next: Step,
    /// When the last change was sent, unless a request with an unknown outcome followed it.
    changed_at: Option<Micros>,
}

impl ReusedOwner {
    /// Records the result of the next request.
    pub(crate) fn note(&mut self, sent: Micros, returned: Micros, effect: Effect) -> Option<LateWrite> {
        let (step, changed_at) = (self.next, self.changed_at);
        if effect != Effect::Refused {
            self.changed_at = (effect == Effect::Changed).then_some(sent);
        }
        if matches!(effect, Effect::Refused | Effect::Unknown) {
            return None;
        }
        let (next, what) = match step {
            Step::Lock => (Step::Unlock, "a late SET took a released lock"),
            Step::Unlock => (Step::Lock, "a late DELEX ended a new hold"),
        };
        self.next = next;
        // The margin allows for clock drift.
        let may_have_expired = |since| step == Step::Unlock && returned >= since + TTL_MS * 990;
        let since = changed_at.filter(|since| effect == Effect::Unchanged && !may_have_expired(*since))?;
        Some(LateWrite {
            between: since..=returned,
            what,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::Effect::{Changed, Refused, Unchanged, Unknown};
    use super::*;

    fn late_writes(effects: &[Effect], apart: Micros) -> usize {
        let mut client = ReusedOwner::default();
        let notes = effects.iter().zip(0..);
        notes
            .filter_map(|(effect, at)| client.note(at * apart, at * apart, *effect))
            .count()
    }

    #[test]
    fn only_a_change_that_no_open_request_or_expiry_explains_is_late() {
        assert_eq!(
            late_writes(&[Changed, Unknown, Unchanged, Changed, Changed], 1),
            0
        );
        assert_eq!(
            late_writes(&[Changed, Unknown, Changed, Changed, Refused, Unchanged], 1),
            1
        );
        assert_eq!(late_writes(&[Unknown, Changed, Changed, Unchanged], 1), 1);
        assert_eq!(late_writes(&[Changed, Unchanged], TTL_MS * 1_000), 0);
    }
}
