//! The watchdog's schedule, which decides when to renew a lease and when it is lost. It does no I/O, and
//! takes time and randomness as arguments.
//!
//! Each of these rules has a test:
//! - A lease is renewed after a third of its remaining time. Every lease that has used a sixth of its own
//!   time joins that renewal, so that a client's leases converge on one request.
//! - A failed renewal is retried until the deadline, with a backoff that is proportional to the TTL.
//! - A lease is lost at its deadline or at the end of its maximum hold, even while a renewal is in flight.
//! - A lease is not renewed while it is unfed or being released.
//!
//! The watchdog sends the requests. [`crate::watchdog::hold`] has the validity that callers see, and the
//! reason for a loss.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::window::Window;
use crate::runtime::backoff::Backoff;
use crate::runtime::clock::Moment;

/// Identifies a lease within its client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct HoldId(pub(crate) u64);

/// Whether a lease should be renewed, according to its hold at the time of the decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RenewalState {
    /// The lease should be renewed.
    Wanted,
    /// The lease is unfed or being released. It may become wanted again before its deadline.
    Withheld,
    /// The lease has been released or lost.
    Over,
}

/// What the watchdog must do now.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Decision {
    /// The leases to mark as lost.
    pub(crate) lost: Vec<HoldId>,
    /// The leases to renew together.
    pub(crate) renew: Vec<HoldId>,
    /// When to decide again, or `None` if the schedule is empty.
    pub(crate) wake_at: Option<Moment>,
}

/// The schedule of one lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Entry {
    ttl: Duration,
    window: Window,
    maximum_until: Moment,
    attempt: Attempt,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Attempt {
    /// The next renewal is due at `at`.
    Due { at: Moment, failures: u32 },
    /// A renewal is in flight.
    InFlight { failures: u32 },
}

impl Entry {
    /// When the lease is lost, unless a renewal is confirmed first.
    fn end(&self) -> Moment {
        self.window.deadline.min(self.maximum_until)
    }

    /// When the lease next needs a decision.
    fn alarm(&self) -> Moment {
        match self.attempt {
            Attempt::Due { at, .. } if self.is_renewable() => at.min(self.end()),
            Attempt::Due { .. } | Attempt::InFlight { .. } => self.end(),
        }
    }

    /// The earliest time at which the lease may join another lease's renewal, if it may.
    fn join_at(&self) -> Option<Moment> {
        match self.attempt {
            Attempt::Due { failures: 0, .. } if self.is_renewable() => Some(self.window.join_at),
            Attempt::Due { at, .. } if self.is_renewable() => Some(at),
            Attempt::Due { .. } | Attempt::InFlight { .. } => None,
        }
    }

    /// A lease that reaches its maximum hold before its deadline needs no renewal.
    fn is_renewable(&self) -> bool {
        self.window.deadline < self.maximum_until
    }

    /// The backoff grows from 1/32 to 1/16 of the TTL, so that several attempts fit between the first failure
    /// and the deadline.
    fn backoff(&self) -> Backoff {
        let part = |parts| self.ttl.checked_div(parts).unwrap_or_default();
        Backoff {
            base: part(32),
            cap: part(16),
        }
    }
}

/// The shortest pause between attempts. Full jitter could otherwise cause a busy loop.
const PAUSE_MIN: Duration = Duration::from_millis(1);

/// The schedule of all leases of a client.
#[derive(Debug, Default)]
pub(crate) struct Roster {
    entries: BTreeMap<HoldId, Entry>,
    alarms: BTreeSet<(Moment, HoldId)>,
    joins: BTreeSet<(Moment, HoldId)>,
}

impl Roster {
    /// Schedules a lease, replacing any earlier entry for `id`.
    pub(crate) fn insert(&mut self, id: HoldId, ttl: Duration, window: Window, maximum_until: Moment) {
        self.remove(id);
        let attempt = Attempt::Due {
            at: window.renew_at,
            failures: 0,
        };
        self.put(
            id,
            Entry {
                ttl,
                window,
                maximum_until,
                attempt,
            },
        );
    }

    pub(crate) fn remove(&mut self, id: HoldId) {
        self.take(id);
    }

    /// Whether a lease is in the schedule.
    #[cfg(any(test, feature = "test-util"))]
    pub(crate) fn contains(&self, id: HoldId) -> bool {
        self.entries.contains_key(&id)
    }

    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns what to do at `now`, and marks the renewals that it returns as in flight.
    pub(crate) fn decide(&mut self, now: Moment, state_of: impl Fn(HoldId) -> RenewalState) -> Decision {
        let mut decision = Decision::default();
        while let Some((at, id)) = self.alarms.first().copied()
            && at <= now
        {
            self.on_alarm(id, now, &state_of, &mut decision);
        }
        if !decision.renew.is_empty() {
            let joining: Vec<_> = self
                .joins
                .iter()
                .take_while(|(at, _)| *at <= now)
                .copied()
                .collect();
            for (_, id) in joining {
                if state_of(id) == RenewalState::Wanted {
                    self.start(id, &mut decision);
                }
            }
        }
        decision.wake_at = self.alarms.first().map(|(at, _)| *at);
        decision
    }

    /// Records a confirmed renewal, and schedules the next one.
    pub(crate) fn renewed(&mut self, id: HoldId, window: Window) {
        self.change(id, |entry| {
            entry.window = window;
            entry.attempt = Attempt::Due {
                at: window.renew_at,
                failures: 0,
            };
        });
    }

    /// Schedules a retry after a renewal that failed or has an unknown outcome.
    pub(crate) fn failed(&mut self, id: HoldId, now: Moment, random: u64) {
        self.change(id, |entry| {
            let (Attempt::InFlight { failures } | Attempt::Due { failures, .. }) = entry.attempt;
            let failures = failures.saturating_add(1);
            let pause = entry.backoff().delay(failures, random).max(PAUSE_MIN);
            entry.attempt = Attempt::Due {
                at: now.after(pause),
                failures,
            };
        });
    }

    fn on_alarm(
        &mut self,
        id: HoldId,
        now: Moment,
        state_of: &impl Fn(HoldId) -> RenewalState,
        decision: &mut Decision,
    ) {
        let Some(entry) = self.entries.get(&id).copied() else {
            return;
        };
        match state_of(id) {
            RenewalState::Over => self.remove(id),
            RenewalState::Wanted | RenewalState::Withheld if entry.end() <= now => {
                self.remove(id);
                decision.lost.push(id);
            }
            RenewalState::Wanted => self.start(id, decision),
            RenewalState::Withheld => self.change(id, |entry| {
                // Check again soon, so that a lease that is fed before its deadline can still be renewed.
                let pause = entry.backoff().base.max(PAUSE_MIN);
                entry.attempt = Attempt::Due {
                    at: now.after(pause),
                    failures: 0,
                };
            }),
        }
    }

    fn start(&mut self, id: HoldId, decision: &mut Decision) {
        self.change(id, |entry| {
            if let Attempt::Due { failures, .. } = entry.attempt {
                entry.attempt = Attempt::InFlight { failures };
            }
        });
        decision.renew.push(id);
    }

    fn change(&mut self, id: HoldId, change: impl FnOnce(&mut Entry)) {
        if let Some(mut entry) = self.take(id) {
            change(&mut entry);
            self.put(id, entry);
        }
    }

    fn put(&mut self, id: HoldId, entry: Entry) {
        self.alarms.insert((entry.alarm(), id));
        self.joins.extend(entry.join_at().map(|at| (at, id)));
        self.entries.insert(id, entry);
    }

    fn take(&mut self, id: HoldId) -> Option<Entry> {
        let entry = self.entries.remove(&id)?;
        self.alarms.remove(&(entry.alarm(), id));
        if let Some(at) = entry.join_at() {
            self.joins.remove(&(at, id));
        }
        Some(entry)
    }
}

#[cfg(test)]
#[path = "decide_tests.rs"]
mod tests;
