//! How long the faults of a run last, and what else of the run follows from that.

use std::time::Duration;

use lease_core::machine::Limits;

use super::keys::QUEUE_MAX;
use crate::history::Micros;

/// How long the faults of a run last.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lasting {
    /// A few seconds, as the leases do.
    Briefly,
    /// Some outlast every lease, the places of a lost node's callers, and all that the store remembers of what was
    /// forwarded and of requests.
    Long,
}

/// How long requests are remembered where faults last long: longer than one can be on its way to the log.
const REQUEST_MEMORY_MS: u64 = 8_000;

impl Lasting {
    /// One seed in four.
    pub(super) const fn of(seed: u64) -> Self {
        match seed % 4 {
            1 => Self::Long,
            _ => Self::Briefly,
        }
    }

    /// How long faults are on.
    pub(super) const fn safety(self, usual: Duration) -> Duration {
        match self {
            Self::Briefly => usual,
            Self::Long => usual.saturating_mul(2),
        }
    }

    /// The store's bounds.
    pub(super) fn limits(self) -> Limits {
        let usual = Limits::default();
        Limits {
            request_memory_ms: match self {
                Self::Briefly => usual.request_memory_ms,
                Self::Long => REQUEST_MEMORY_MS,
            },
            waiters_per_name_max: QUEUE_MAX,
            ..usual
        }
    }

    /// How long a request is remembered after its end.
    pub(super) fn requests_remembered(self) -> Micros {
        1_000 * self.limits().request_memory_ms
    }
}
