//! Warns when round trips to a peer are too slow for the election timeout.

use std::time::Duration;

use crate::runtime::{AsyncRuntime, Rt, Tokio};

/// A single stall of either process delays at most two heartbeats on a connection.
const SAMPLES_MIN: u32 = 3;
const WARN_EVERY: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct SlowLink {
    peer: u64,
    limit: Duration,
    slow_in_a_row: u32,
    warned_at: Option<<Tokio as AsyncRuntime>::Instant>,
}

impl SlowLink {
    pub(super) const fn new(peer: u64, limit: Duration) -> Self {
        Self {
            peer,
            limit,
            slow_in_a_row: 0,
            warned_at: None,
        }
    }

    pub(super) fn record(&mut self, round_trip: Duration) {
        if round_trip <= self.limit {
            self.slow_in_a_row = 0;
            return;
        }
        self.slow_in_a_row = self.slow_in_a_row.saturating_add(1);
        let now = Tokio::now();
        if self.slow_in_a_row >= SAMPLES_MIN && self.warned_at.is_none_or(|at| at + WARN_EVERY <= now) {
            self.warned_at = Some(now);
            tracing::warn!(
                peer = self.peer,
                round_trip_ms = round_trip.as_millis(),
                limit_ms = self.limit.as_millis(),
                "peer round trip is too slow for the election timeout; check the network and the peer's disk, or \
                 raise --election-timeout above 3 round trips on every node"
            );
        }
    }
}
