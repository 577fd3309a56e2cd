//! Compares the rate of the leader's clock with that of this node, which follows it.
//!
//! Clients count their leases on clocks of their own, and allow for an error of the rate between any two. What a node
//! can see of that is the stamps of entries against its own clock. A stamp arrives late, by what a commit takes; so of
//! many the one with the least delay counts. It only watches: no deadline depends on it.

use std::time::Duration;

use lease_core::Timestamp;

use super::types::LeaderId;
use crate::runtime::Instant;

/// One comparison: long enough that the delays of single entries do not matter.
const SPAN: Duration = Duration::from_secs(60);
/// With fewer stamps the least delay may still be a long one.
const STAMPS_MIN: u32 = 10;
/// What clients allow for by default, in parts per million.
const RATE_ERROR_MAX_PPM: i128 = 1_000;
/// No clock goes so wrong: this node works off a backlog.
const RATE_ERROR_OF_A_BACKLOG_PPM: i128 = 200_000;
/// So many spans in a row must say the same.
const SPANS_AGREEING: u32 = 3;

/// What one leadership's stamps say of its clock.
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
    /// That of the span before.
    before: Option<Sample<I>>,
    /// Spans in a row in which the leader's clock was too fast; negative: too slow.
    off: i64,
}

/// A stamp, and when it was applied here.
#[derive(Debug, Clone, Copy)]
struct Sample<I> {
    stamp: Timestamp,
    at: I,
}

impl<I: Instant> Sample<I> {
    /// How much faster the leader's clock went than this node's since `before`, in parts per million.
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

    /// Forgets what was seen: this node leads.
    pub(super) fn leads(&mut self) {
        self.watched = None;
    }

    /// Takes note of a stamp of `leader`. Answers, once in a while, by how many parts per million its clock is faster than
    /// this node's, if that is more than clients allow for.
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
        // It came as much later as this clock went further than the stamps.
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
    use crate::runtime::{AsyncRuntime, Rt as _, Tokio};

    type Now = <Tokio as AsyncRuntime>::Instant;

    const LEADER: LeaderId = LeaderId { term: 3, node_id: 2 };
    const MINUTE: u64 = 60_000;

    /// Ten minutes of stamps, one every 200 ms, of a clock with this error; each arrives late by what `late_ms` says.
    fn told(error_ppm: i64, late_ms: impl Fn(u64) -> u64) -> Vec<i128> {
        let (start, mut clock_drift): (Now, _) = (Tokio::now(), ClockDrift::new());
        let seen = (0..10 * MINUTE).step_by(200).filter_map(|at| {
            let error = i64::try_from(at).unwrap() * error_ppm / 1_000_000;
            let stamp = Timestamp::from_millis((1_000 + at).saturating_add_signed(error));
            clock_drift.note(LEADER, stamp, start + Duration::from_millis(at + late_ms(at)))
        });
        seen.collect()
    }

    /// Between 1 and 300 ms, now and then more.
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
        // Five minutes behind at first, and a minute less each minute.
        let behind = |at: u64| (5 * MINUTE).saturating_sub(at / 2);
        assert_eq!(told(0, behind), []);
    }

    #[test]
    fn each_leadership_has_a_clock_of_its_own() {
        let (start, mut clock_drift): (Now, _) = (Tokio::now(), ClockDrift::new());
        for second in 0..600 {
            // Each new leader's clock goes on somewhat further ahead, and is right otherwise.
            let term = second / 70;
            let leader = LeaderId {
                term,
                node_id: term % 3,
            };
            let stamp = Timestamp::from_millis(second * 1_000 + term * 200);
            let told = clock_drift.note(leader, stamp, start + Duration::from_secs(second));
            assert_eq!(told, None);
        }
    }
}
