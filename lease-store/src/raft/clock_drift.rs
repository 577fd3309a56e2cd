//! Detects drift between the leader's clock and this follower's.
//!
//! Clients time their leases on their own clocks, and assume a bound on the difference between any two clock
//! rates. A follower can check that assumption by comparing entry timestamps with its own clock. Each
//! timestamp arrives late by the time that its commit took, so each span uses its least delayed sample. The
//! result is only reported: no deadline depends on it.

use std::time::Duration;

use lease_core::Timestamp;

use super::types::LeaderId;
use crate::runtime::Instant;

/// The length of one measurement, which is long enough that the delays of single entries do not matter.
const SPAN: Duration = Duration::from_secs(60);
/// The fewest samples in a span. With fewer, even the least delay may be long.
const STAMPS_MIN: u32 = 10;
/// The rate error that clients assume by default, in parts per million.
const RATE_ERROR_MAX_PPM: i128 = 1_000;
/// An apparent error this large means that this node is applying a backlog, not that a clock is wrong.
const RATE_ERROR_OF_A_BACKLOG_PPM: i128 = 200_000;
/// Drift is reported only after this many consecutive spans show it in the same direction.
const SPANS_AGREEING: u32 = 3;

/// Measures the clock rate of the current leadership from its timestamps.
#[derive(Debug, Clone)]
pub(super) struct ClockDrift<I> {
    watched: Option<Watched<I>>,
}

#[derive(Debug, Clone)]
struct Watched<I> {
    leader: LeaderId,
    began_at: I,
    stamps: u32,
    least_late: Sample<I>,
    /// The least delayed sample of the previous span.
    before: Option<Sample<I>>,
    /// The number of consecutive spans in which the leader's clock was too fast or, if negative, too slow.
    off: i64,
}

/// An entry's timestamp, and the local time at which it was applied.
#[derive(Debug, Clone, Copy)]
struct Sample<I> {
    stamp: Timestamp,
    at: I,
}

impl<I: Instant> Sample<I> {
    /// How much faster the leader's clock ran than this node's since `before`, in parts per million.
    fn gained_ppm(&self, before: &Self) -> Option<i128> {
        let here = i128::try_from((self.at - before.at).as_micros()).ok()?;
        let there = i128::from(self.stamp.millis_since(before.stamp)).saturating_mul(1_000);
        there
            .saturating_sub(here)
            .saturating_mul(1_000_000)
            .checked_div(here)
    }
}

impl<I: Instant> ClockDrift<I> {
    pub(super) const fn new() -> Self {
        Self { watched: None }
    }

    /// Discards the samples, because this node is now the leader.
    pub(super) fn leads(&mut self) {
        self.watched = None;
    }

    /// Records a timestamp from `leader`. If enough spans have shown more drift than clients assume, returns
    /// how much faster the leader's clock runs than this node's, in parts per million.
    pub(super) fn note(&mut self, leader: LeaderId, stamp: Timestamp, at: I) -> Option<i128> {
        let sample = Sample { stamp, at };
        match &mut self.watched {
            Some(watched) if watched.leader == leader => watched.note(sample),
            _ => {
                self.watched = Some(Watched {
                    leader,
                    began_at: at,
                    stamps: 1,
                    least_late: sample,
                    before: None,
                    off: 0,
                });
                None
            }
        }
    }
}

impl<I: Instant> Watched<I> {
    fn note(&mut self, sample: Sample<I>) -> Option<i128> {
        // Keep the sample with the least delay. The new one has less if the timestamps advanced more than the
        // local clock.
        let passed = sample.at - self.least_late.at;
        let stamped = sample.stamp.millis_since(self.least_late.stamp);
        if passed < Duration::from_millis(stamped) {
            self.least_late = sample;
        }
        self.stamps = self.stamps.saturating_add(1);
        if sample.at - self.began_at < SPAN || self.stamps < STAMPS_MIN {
            return None;
        }
        let before = self.before.replace(self.least_late);
        let gained = before.and_then(|before| self.least_late.gained_ppm(&before));
        self.began_at = sample.at;
        self.stamps = 1;
        self.least_late = sample;
        self.judge(gained?)
    }

    fn judge(&mut self, gained_ppm: i128) -> Option<i128> {
        let error = gained_ppm.abs();
        let is_off = error > RATE_ERROR_MAX_PPM && error < RATE_ERROR_OF_A_BACKLOG_PPM;
        let way = if gained_ppm > 0 { 1 } else { -1 };
        self.off = match is_off {
            false => 0,
            true if self.off.signum() == way => self.off.saturating_add(way),
            true => way,
        };
        if self.off.unsigned_abs() < u64::from(SPANS_AGREEING) {
            return None;
        }
        self.off = 0;
        Some(gained_ppm)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::term::Term;
    use crate::runtime::{AsyncRuntime, Rt as _, Tokio};

    type Now = <Tokio as AsyncRuntime>::Instant;

    const LEADER: LeaderId = LeaderId {
        term: Term(3),
        node_id: 2,
    };
    const MINUTE: u64 = 60_000;

    /// Returns the drift reported over ten minutes of timestamps, one every 200 ms, from a clock with
    /// `error_ppm`. `late_ms` gives the delay of each.
    fn told(error_ppm: i64, late_ms: impl Fn(u64) -> u64) -> Vec<i128> {
        let (start, mut clock_drift): (Now, _) = (Tokio::now(), ClockDrift::new());
        let seen = (0..10 * MINUTE).step_by(200).filter_map(|at| {
            let error = i64::try_from(at).unwrap() * error_ppm / 1_000_000;
            let stamp = Timestamp::from_millis((1_000 + at).saturating_add_signed(error));
            clock_drift.note(LEADER, stamp, start + Duration::from_millis(at + late_ms(at)))
        });
        seen.collect()
    }

    /// A delay of 1 to 300 ms, and occasionally 900 ms.
    const fn as_it_comes(at: u64) -> u64 {
        let spread = at.wrapping_mul(0x9e37_79b9) >> 7;
        if at.is_multiple_of(7_000) {
            900
        } else {
            1 + spread % 300
        }
    }

    #[test]
    fn a_leader_whose_clock_runs_too_fast_or_too_slow_is_noticed_within_minutes_whatever_the_delays() {
        for error_ppm in [2_000, -2_000, 50_000] {
            let told = told(error_ppm, as_it_comes);
            assert_eq!(told.len(), 2, "once in three minutes: {told:?}");
            let near = |ppm: &i128| (ppm - i128::from(error_ppm)).abs() < 400;
            assert!(told.iter().all(near), "{told:?}");
        }
    }

    #[test]
    fn clocks_that_agree_as_clients_assume_are_not_spoken_of() {
        for error_ppm in [0, 500, -500] {
            assert_eq!(told(error_ppm, as_it_comes), []);
        }
    }

    #[test]
    fn a_backlog_is_not_taken_for_a_clock() {
        // The node starts five minutes behind, and gains 30 s each minute.
        let behind = |at: u64| (5 * MINUTE).saturating_sub(at / 2);
        assert_eq!(told(0, behind), []);
    }

    #[test]
    fn each_leadership_has_a_clock_of_its_own() {
        let (start, mut clock_drift): (Now, _) = (Tokio::now(), ClockDrift::new());
        for second in 0..600 {
            // Each new leader's clock starts slightly further ahead, but runs at the correct rate.
            let term = second / 70;
            let leader = LeaderId {
                term: Term(term),
                node_id: term % 3,
            };
            let stamp = Timestamp::from_millis(second * 1_000 + term * 200);
            let told = clock_drift.note(leader, stamp, start + Duration::from_secs(second));
            assert_eq!(told, None);
        }
    }
}
