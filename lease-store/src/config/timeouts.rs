//! The heartbeat interval and election timeout of a cluster.

use std::ops::RangeInclusive;
use std::time::Duration;

use thiserror::Error;

/// Leadership transfer treats a member as unresponsive after one second without contact.
const HEARTBEAT_RANGE: RangeInclusive<Duration> = Duration::from_millis(10)..=Duration::from_millis(500);
const HEARTBEATS_PER_ELECTION_MIN: u32 = 5;
const ELECTION_MAX: Duration = Duration::from_secs(10);

/// Raft timing settings. Use the same values on every node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RaftTimeouts {
    heartbeat: Duration,
    election: Duration,
}

/// A Raft timing setting is out of range.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{setting} must be between {:?} and {:?}, not {given:?}", range.start(), range.end())]
pub struct RaftTimeoutsError {
    setting: &'static str,
    range: RangeInclusive<Duration>,
    given: Duration,
}

impl RaftTimeouts {
    /// A 100 ms heartbeat and a 750 ms election timeout, for round trips of up to 200 ms.
    pub const DEFAULT: Self = Self {
        heartbeat: Duration::from_millis(100),
        election: Duration::from_millis(750),
    };

    /// Validates the settings. The election timeout should exceed three round trips between nodes; failover from a
    /// silent leader takes 1.5 to 2 election timeouts.
    ///
    /// # Errors
    /// `heartbeat` is not between 10 and 500 ms, or `election` is not between five heartbeats and 10 s.
    pub fn new(heartbeat: Duration, election: Duration) -> Result<Self, RaftTimeoutsError> {
        let election_range = heartbeat.saturating_mul(HEARTBEATS_PER_ELECTION_MIN)..=ELECTION_MAX;
        for (setting, range, given) in [
            ("--heartbeat-interval", HEARTBEAT_RANGE, heartbeat),
            (
                "--election-timeout (at least 5 heartbeat intervals)",
                election_range,
                election,
            ),
        ] {
            if !range.contains(&given) {
                return Err(RaftTimeoutsError {
                    setting,
                    range,
                    given,
                });
            }
        }
        Ok(Self { heartbeat, election })
    }

    /// The time between two heartbeats.
    #[must_use]
    pub const fn heartbeat(self) -> Duration {
        self.heartbeat
    }

    /// How long a leader stays valid without contact with a quorum.
    #[must_use]
    pub const fn election(self) -> Duration {
        self.election
    }

    /// How long a write may wait through a pause or a partition. A short election timeout does not lower it, because a
    /// busy node would then refuse writes.
    pub(crate) fn stall_limit(self) -> Duration {
        self.election.max(Self::DEFAULT.election)
    }

    /// The newest acknowledged heartbeat is up to two round trips old; the third is the margin.
    pub(crate) fn round_trip_max(self) -> Duration {
        self.election / 3
    }
}
