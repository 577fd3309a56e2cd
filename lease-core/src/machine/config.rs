//! The replicated settings of the machine: its version and its total bounds.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The version of the state machine's semantics. Only a log entry can raise it, so replicas on different builds cannot
/// diverge.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MachineVersion(u16);

impl MachineVersion {
    /// The version of the first release.
    pub const FIRST: Self = Self(1);
    /// Limits each prefix that has a quota to a share of the request ids.
    pub const REQUEST_SHARES: Self = Self(2);
    /// Adds counters, collections and the leader's wall clock, and defers scripts instead of refusing them.
    pub const COLLECTIONS: Self = Self(3);
    /// Adds leases on several names, shared leases and semaphores.
    pub const LOCKS: Self = Self(4);
    /// Scales a script's budget with its data, and serves many waiters over several entries. Adds `LTRIM`, `HGETALL` and
    /// `string.format`, and follows Redis 8 in `ZRANK`, `LREM` and the numbers that scripts pass to commands.
    pub const SCALED_BUDGETS: Self = Self(5);
    /// The latest version that this build supports.
    pub const LATEST: Self = Self::SCALED_BUDGETS;

    /// A version from its number.
    #[must_use]
    pub const fn new(number: u16) -> Self {
        Self(number)
    }

    /// The number.
    #[must_use]
    pub const fn get(self) -> u16 {
        self.0
    }
}

impl fmt::Display for MachineVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Store-wide limits. A request that would exceed one fails with `LIMIT`; existing state is not evicted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    /// Maximum number of held leases. Queued waiters are already admitted, so in the worst case a waiter that
    /// reattaches is granted one lease beyond the limit.
    pub leases_max: u64,
    /// Maximum total bytes of names, owners, metadata and ids in leases, waits and retained requests.
    pub bytes_max: u64,
    /// Maximum number of waiters across all queues.
    pub waiters_max: u64,
    /// Maximum number of waiters in one queue.
    pub waiters_per_name_max: u64,
    /// Maximum number of retained request ids, including active ones.
    pub requests_max: u64,
    /// How long request ids and end reasons are retained after a lease ends, in milliseconds of cluster time. Clients
    /// must not retry a request after this period.
    pub request_memory_ms: u64,
    /// Maximum number of retained end reasons. Unlike the other limits, this one evicts the oldest, which is then
    /// reported as `unknown`.
    pub endings_max: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            leases_max: 4_000_000,
            bytes_max: 2 * 1_024 * 1_024 * 1_024,
            waiters_max: 100_000,
            waiters_per_name_max: 10_000,
            requests_max: 4_000_000,
            request_memory_ms: 60_000,
            endings_max: 1_000_000,
        }
    }
}
