//! Changes to individual cluster-wide limits.

use lease_core::machine::Limits;

/// New values for some of the cluster-wide [`Limits`]. A limit that is `None` keeps its stored value.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LimitOverrides {
    /// Replaces [`Limits::leases_max`].
    pub leases_max: Option<u64>,
    /// Replaces [`Limits::bytes_max`].
    pub bytes_max: Option<u64>,
    /// Replaces [`Limits::waiters_max`].
    pub waiters_max: Option<u64>,
    /// Replaces [`Limits::waiters_per_name_max`].
    pub waiters_per_name_max: Option<u64>,
    /// Replaces [`Limits::requests_max`].
    pub requests_max: Option<u64>,
}

impl LimitOverrides {
    pub(crate) fn apply(self, limits: Limits) -> Limits {
        Limits {
            leases_max: self.leases_max.unwrap_or(limits.leases_max),
            bytes_max: self.bytes_max.unwrap_or(limits.bytes_max),
            waiters_max: self.waiters_max.unwrap_or(limits.waiters_max),
            waiters_per_name_max: self.waiters_per_name_max.unwrap_or(limits.waiters_per_name_max),
            requests_max: self.requests_max.unwrap_or(limits.requests_max),
            ..limits
        }
    }
}
