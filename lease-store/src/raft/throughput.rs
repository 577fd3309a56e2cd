//! Sizes replication messages to the measured throughput of a link.
//!
//! One message is in flight at a time. It should take several round trips to send, so that the link stays
//! busy, and no longer, so that heartbeats do not queue behind it. Each message has a deadline, but a
//! transfer as a whole has none, because every response shows progress.

use std::time::Duration;

/// A message this small measures latency, not bandwidth.
const SMALL_BYTES: usize = 4 * 1_024;
const BUDGET_MIN: usize = 32 * 1_024;
/// About 200 ms at 5 Mbit/s.
const BUDGET_INITIAL: usize = 128 * 1_024;
const BUDGET_MAX: usize = 8 * 1_024 * 1_024;
/// Limits the overshoot on a link that allows short bursts.
const GROWTH_MAX: usize = 4;
/// How many times slower than measured a message may be before it times out.
const SLOWDOWN_MAX: u32 = 4;
const ROUND_TRIPS_PER_MESSAGE: u32 = 8;
const TARGET_MIN: Duration = Duration::from_millis(250);
const TARGET_MAX: Duration = Duration::from_secs(2);

/// The estimate for one peer.
#[derive(Debug, Clone, Copy)]
pub(super) struct Throughput {
    /// Bytes that the link carries in [`Self::target`].
    budget: usize,
    /// The fixed cost of a message: a round trip and the peer's fsync.
    latency: Duration,
}

impl Throughput {
    pub(super) const UNKNOWN: Self = Self {
        budget: BUDGET_INITIAL,
        latency: Duration::ZERO,
    };

    /// The size of the next message. A single log entry may exceed it.
    pub(super) const fn budget(&self) -> usize {
        self.budget
    }

    /// The time to add to a message's deadline for its size.
    pub(super) fn allowance(&self, bytes: usize) -> Duration {
        (self.target() * SLOWDOWN_MAX).mul_f64(bytes as f64 / self.budget as f64)
    }

    pub(super) fn acknowledged(&mut self, bytes: usize, elapsed: Duration) {
        let cannot_shrink = bytes > self.budget || self.budget == BUDGET_MIN;
        if bytes <= SMALL_BYTES || (cannot_shrink && elapsed > self.target()) {
            self.latency = elapsed;
        }
        let fits = bytes as u128 * self.target().as_micros() / elapsed.as_micros().max(1);
        let fits = usize::try_from(fits).unwrap_or(usize::MAX);
        let budget = if elapsed > self.target() {
            fits
        } else {
            self.budget.max(fits.min(bytes.saturating_mul(GROWTH_MAX)))
        };
        self.budget = budget.clamp(BUDGET_MIN, BUDGET_MAX);
    }

    /// Reduces the budget, because the next connection may use a slower path.
    pub(super) fn failed(&mut self) {
        self.budget = (self.budget / 2).clamp(BUDGET_MIN, BUDGET_INITIAL);
    }

    fn target(&self) -> Duration {
        (self.latency * ROUND_TRIPS_PER_MESSAGE).clamp(TARGET_MIN, TARGET_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends 100 messages over a modelled link. Returns its utilization and the number of timeouts.
    fn transfer(link: &mut Throughput, mbit: u32, round_trip_ms: u64, entry: usize) -> (f64, u32) {
        let (mut useful, mut total, mut timeouts) = (Duration::ZERO, Duration::ZERO, 0);
        let round_trip = Duration::from_millis(round_trip_ms);
        link.acknowledged(50, round_trip);
        for _ in 0..100 {
            let bytes = (link.budget() / entry).max(1) * entry;
            let sending = Duration::from_micros(bytes as u64 * 8) / mbit;
            let deadline = Duration::from_millis(500) + link.allowance(bytes);
            total += deadline.min(sending + round_trip);
            if sending + round_trip > deadline {
                timeouts += 1;
                link.failed();
            } else {
                useful += sending;
                link.acknowledged(bytes, sending + round_trip);
            }
        }
        (useful.div_duration_f64(total), timeouts)
    }

    #[test]
    fn thin_links_stay_busy_without_timeouts() {
        for (mbit, round_trip_ms) in [(1, 1), (5, 1), (5, 200), (20, 85), (20, 200), (100, 20)] {
            for entry in [100, 50_000, 1_000_000] {
                let mut link = Throughput::UNKNOWN;
                let (busy, timeouts) = transfer(&mut link, mbit, round_trip_ms, entry);
                assert!(
                    busy > 0.79 && timeouts == 0,
                    "{mbit} {round_trip_ms} {entry}: {busy} {timeouts}"
                );
            }
        }
    }

    #[test]
    fn a_drop_in_bandwidth_costs_one_timeout() {
        let mut link = Throughput::UNKNOWN;
        transfer(&mut link, 10_000, 1, 100);
        assert_eq!(link.budget(), BUDGET_MAX);
        assert_eq!(transfer(&mut link, 5, 1, 100).1, 1);
    }

    #[test]
    fn a_slow_fsync_is_not_mistaken_for_low_bandwidth() {
        let mut link = Throughput::UNKNOWN;
        for _ in 0..20 {
            link.acknowledged(link.budget(), Duration::from_millis(400));
        }
        assert_eq!(link.budget(), BUDGET_MAX);
    }
}
