//! The watchdog's renewal schedule and deadline arithmetic, without tasks, clocks or sockets, for simulations.
//!
//! Times are durations since an arbitrary origin, on the simulated client's clock.

use std::time::Duration;

use crate::config::Settings;
use crate::runtime::clock::Moment;
use crate::watchdog::{Caution, Decision, HoldId, RenewalState, Roster, Window};

/// Determines how much earlier than the store a client considers a lease expired.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeadlineRule(Caution);

impl DeadlineRule {
    /// Returns the default rule for this TTL, or `None` if the client would reject the TTL as too short.
    #[must_use]
    pub fn of_defaults(ttl: Duration) -> Option<Self> {
        let (_, caution) = Settings::default().caution(ttl).ok()?;
        Some(Self(caution))
    }

    /// Creates a rule from a clock drift, in parts per million, and a safety margin.
    #[must_use]
    pub const fn new(rate_error_ppm: u32, margin: Duration) -> Self {
        Self(Caution {
            rate_error_ppm,
            margin,
        })
    }

    /// Returns the validity window of a grant requested at `sent`, queued for `waited`, with `remaining` left.
    #[must_use]
    pub fn granted(self, sent: Duration, waited: Duration, remaining: Duration) -> LeaseWindow {
        LeaseWindow(self.0.granted(moment(sent), waited, remaining))
    }

    /// Returns the validity window of a renewal requested at `sent`, with `remaining` left.
    #[must_use]
    pub fn renewed(self, sent: Duration, remaining: Duration) -> LeaseWindow {
        LeaseWindow(self.0.renewed(moment(sent), remaining))
    }
}

/// The validity window established by a grant or renewal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaseWindow(Window);

impl LeaseWindow {
    /// Returns when the lease is lost. A reply that arrives at or after this time does not restore the lease; the
    /// recipient releases it by token.
    #[must_use]
    pub const fn deadline(self) -> Duration {
        START.until(self.0.deadline)
    }

    /// Returns when renewal is due.
    #[must_use]
    pub const fn renew_at(self) -> Duration {
        START.until(self.0.renew_at)
    }
}

/// Whether the holder currently wants a lease renewed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wish {
    /// Renew the lease.
    Wanted,
    /// Do not renew now: no progress was reported, or a release is in flight.
    Withheld,
    /// The lease was released or lost.
    Over,
}

/// The actions that a client must take now.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Todo {
    /// Leases that were lost and removed from the schedule.
    pub lost: Vec<u64>,
    /// Leases to renew in one batch. They count as in flight until [`Schedule::renewed`] or [`Schedule::failed`].
    pub renew: Vec<u64>,
    /// When to decide again, or `None` if nothing is pending.
    pub wake_at: Option<Duration>,
}

/// The watchdog's renewal schedule for one client. The simulation assigns the lease numbers.
#[derive(Debug, Default)]
pub struct Schedule(Roster);

impl Schedule {
    /// Adds a lease. It is lost at `maximum_until` regardless of renewals.
    pub fn insert(
        &mut self,
        lease: u64,
        ttl: Duration,
        window: LeaseWindow,
        maximum_until: Option<Duration>,
    ) {
        let maximum_until = maximum_until.map_or(Moment::NEVER, moment);
        self.0.insert(HoldId(lease), ttl, window.0, maximum_until);
    }

    /// Removes a lease.
    pub fn remove(&mut self, lease: u64) {
        self.0.remove(HoldId(lease));
    }

    /// Whether a lease is scheduled: neither lost nor removed.
    #[must_use]
    pub fn contains(&self, lease: u64) -> bool {
        self.0.contains(HoldId(lease))
    }

    /// Returns the actions due at `now`.
    pub fn decide(&mut self, now: Duration, wish: impl Fn(u64) -> Wish) -> Todo {
        let Decision { lost, renew, wake_at } = self.0.decide(moment(now), |id| match wish(id.0) {
            Wish::Wanted => RenewalState::Wanted,
            Wish::Withheld => RenewalState::Withheld,
            Wish::Over => RenewalState::Over,
        });
        Todo {
            lost: lost.into_iter().map(|id| id.0).collect(),
            renew: renew.into_iter().map(|id| id.0).collect(),
            wake_at: wake_at.map(|at| START.until(at)),
        }
    }

    /// Records a renewal that was confirmed before the current deadline.
    pub fn renewed(&mut self, lease: u64, window: LeaseWindow) {
        self.0.renewed(HoldId(lease), window.0);
    }

    /// Records a renewal that failed or has an unknown outcome. `random` adds jitter to the retry delay.
    pub fn failed(&mut self, lease: u64, now: Duration, random: u64) {
        self.0.failed(HoldId(lease), moment(now), random);
    }
}

/// Where the simulation's time begins on the client's scale: so far on that a deadline before its start exists.
const START: Moment = Moment::from_nanos(1 << 40);

fn moment(since_start: Duration) -> Moment {
    START.after(since_start)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[test]
    fn a_schedule_renews_and_gives_up_as_the_client_does() {
        let rule = DeadlineRule::of_defaults(ms(6_000)).unwrap();
        assert_eq!(rule, DeadlineRule::new(1_000, ms(120)));
        let window = rule.granted(ms(0), ms(0), ms(6_000));
        assert_eq!((window.renew_at(), window.deadline()), (ms(2_000), ms(5_874)));
        let mut schedule = Schedule::default();
        schedule.insert(7, ms(6_000), window, None);
        let early = schedule.decide(ms(1_999), |_| Wish::Wanted);
        assert_eq!((early.renew, early.wake_at), (vec![], Some(ms(2_000))));
        assert_eq!(schedule.decide(ms(2_000), |_| Wish::Wanted).renew, [7]);
        schedule.failed(7, ms(2_100), 0);
        assert_eq!(schedule.decide(ms(2_101), |_| Wish::Wanted).renew, [7]);
        schedule.renewed(7, rule.renewed(ms(2_101), ms(6_000)));
        assert_eq!(
            schedule.decide(ms(2_102), |_| Wish::Withheld).wake_at,
            Some(ms(4_101))
        );
        assert_eq!(schedule.decide(ms(7_975), |_| Wish::Withheld).lost, [7]);
        assert!(!schedule.contains(7));
    }

    #[test]
    fn a_ttl_that_the_client_refuses_has_no_rule_and_a_short_answer_is_over_at_once() {
        assert_eq!(DeadlineRule::of_defaults(ms(15)), None);
        let window = DeadlineRule::new(1_000, ms(100)).renewed(ms(10), ms(50));
        assert_eq!(window.deadline(), Duration::ZERO);
    }
}
