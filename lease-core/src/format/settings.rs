//! The replicated settings: store-wide limits and per-prefix quotas.

use serde::{Deserialize, Serialize};

use crate::types::SharedBytes;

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

/// A quota on all names with a given prefix, across all databases. Several quotas can apply to one name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quota {
    /// The name prefix.
    pub prefix: SharedBytes,
    /// Maximum number of held leases, where each member of a collection counts as one. With `None`, only the store-wide limit applies.
    pub leases_max: Option<u64>,
    /// Maximum number of waiters under the prefix. With `None`, only the store-wide limit applies.
    pub waiters_max: Option<u64>,
}

impl Quota {
    /// Returns whether the quota applies to a name.
    #[must_use]
    pub fn is_of(&self, name: &[u8]) -> bool {
        name.starts_with(self.prefix.as_slice())
    }
}
