//! The clocks of simulated nodes and clients. Each has its own rate and starting value.

use std::fmt;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::time::Duration;

use super::{executor, group};
use crate::runtime::Instant;

/// The denominator of a rate in parts per million.
const MILLION: u128 = 1_000_000;
/// The starting value of the true clock, and the minimum for any other, so that subtracting a timeout from
/// the current time does not underflow.
const START_NANOS: u64 = 86_400 * 1_000_000_000;
/// Nanoseconds added when a duration is converted between clocks, so that a sleep never ends before its local
/// deadline.
const ROUNDING_NANOS: u64 = 2;

/// A clock's drift and initial offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ClockRate {
    /// How much faster than true time, in parts per million; negative is slower.
    pub ppm: i32,
    /// The initial offset. A monotonic clock can start at any value.
    pub ahead: Duration,
}

/// A clock that started at a point of the simulation's own time.
#[derive(Debug, Clone, Copy)]
pub(super) struct NodeClock {
    rate: ClockRate,
    started_nanos: u64,
}

/// An instant on the clock of the process that read it. It is meaningless on another clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeInstant(u64);

impl NodeClock {
    pub(super) fn start(rate: ClockRate) -> Self {
        let started_nanos = executor::now_nanos();
        Self { rate, started_nanos }
    }

    /// The true clock.
    pub(super) const fn exact() -> Self {
        let rate = ClockRate {
            ppm: 0,
            ahead: Duration::ZERO,
        };
        Self {
            rate,
            started_nanos: 0,
        }
    }

    fn parts(self) -> u128 {
        let parts = 1_000_000_i64.saturating_add(i64::from(self.rate.ppm));
        u128::try_from(parts).unwrap_or(1).max(1)
    }

    /// Returns the current reading.
    pub(super) fn now(self) -> NodeInstant {
        let passed = u128::from(executor::now_nanos().saturating_sub(self.started_nanos));
        let shown = passed.saturating_mul(self.parts()) / MILLION;
        let start = START_NANOS.saturating_add(nanos_of(self.rate.ahead));
        NodeInstant(start.saturating_add(saturated(shown)))
    }

    /// Returns the true time in which this clock advances by `span`, rounded up.
    pub(super) fn true_span(self, span: Duration) -> Duration {
        if span.is_zero() {
            return span;
        }
        let nanos = span.as_nanos().saturating_mul(MILLION).div_ceil(self.parts());
        Duration::from_nanos(saturated(nanos).saturating_add(ROUNDING_NANOS))
    }
}

/// The simulation's own time since its start.
#[must_use]
pub fn true_time() -> Duration {
    Duration::from_nanos(executor::now_nanos())
}

fn nanos_of(span: Duration) -> u64 {
    saturated(span.as_nanos())
}

fn saturated(nanos: u128) -> u64 {
    u64::try_from(nanos).unwrap_or(u64::MAX)
}

impl Instant for NodeInstant {
    fn now() -> Self {
        group::clock().now()
    }

    fn checked_add(&self, span: Duration) -> Option<Self> {
        self.0.checked_add(span.as_nanos().try_into().ok()?).map(Self)
    }

    fn checked_sub(&self, span: Duration) -> Option<Self> {
        self.0.checked_sub(span.as_nanos().try_into().ok()?).map(Self)
    }
}

impl Add<Duration> for NodeInstant {
    type Output = Self;

    fn add(self, span: Duration) -> Self {
        Self(self.0.saturating_add(nanos_of(span)))
    }
}

impl AddAssign<Duration> for NodeInstant {
    fn add_assign(&mut self, span: Duration) {
        *self = *self + span;
    }
}

impl Sub<Duration> for NodeInstant {
    type Output = Self;

    fn sub(self, span: Duration) -> Self {
        Self(self.0.saturating_sub(nanos_of(span)))
    }
}

impl SubAssign<Duration> for NodeInstant {
    fn sub_assign(&mut self, span: Duration) {
        *self = *self - span;
    }
}

impl Sub for NodeInstant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

impl fmt::Display for NodeInstant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}
