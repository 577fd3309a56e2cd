//! Bounds on names with a common beginning, and how much of each is used.

use serde::{Deserialize, Serialize};

use super::{LeaseKey, LimitKind, QuotaUsage, Refusal};
use crate::types::SharedBytes;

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

/// What a quota bounds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Used {
    Leases,
    Waiters,
}

impl Quota {
    /// Returns whether the quota applies to a name.
    #[must_use]
    pub fn is_of(&self, name: &[u8]) -> bool {
        name.starts_with(self.prefix.as_slice())
    }
}

/// The quotas, each with what is used of it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Quotas(Vec<Counted>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct Counted {
    quota: Quota,
    leases: u64,
    waiters: u64,
}

impl Quotas {
    /// Quotas of which nothing is used.
    pub(super) fn new(quotas: &[Quota]) -> Self {
        let counted = |quota: &Quota| Counted {
            quota: quota.clone(),
            leases: 0,
            waiters: 0,
        };
        Self(quotas.iter().map(counted).collect())
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Quota> {
        self.0.iter().map(|counted| &counted.quota)
    }

    pub(super) fn usage(&self) -> impl Iterator<Item = QuotaUsage> {
        let usage = self.0.iter().flat_map(|counted| {
            let usage = |resource, used, max: Option<u64>| {
                let prefix = counted.quota.prefix.clone();
                max.map(|max| QuotaUsage {
                    prefix,
                    resource,
                    used,
                    max,
                })
            };
            [
                usage("leases", counted.leases, counted.quota.leases_max),
                usage("waiters", counted.waiters, counted.quota.waiters_max),
            ]
        });
        usage.flatten()
    }

    pub(super) fn add(&mut self, key: &LeaseKey, used: Used, more: u64) {
        self.change(key, used, |before| before.saturating_add(more));
    }

    pub(super) fn take(&mut self, key: &LeaseKey, used: Used, fewer: u64) {
        self.change(key, used, |before| before.saturating_sub(fewer));
    }

    fn change(&mut self, key: &LeaseKey, used: Used, change: impl Fn(u64) -> u64) {
        let name = key.name.as_bytes();
        for counted in self.0.iter_mut().filter(|counted| counted.quota.is_of(name)) {
            let count = match used {
                Used::Leases => &mut counted.leases,
                Used::Waiters => &mut counted.waiters,
            };
            *count = change(*count);
        }
    }

    /// Whether one more fits under all quotas of a key. `beside` says for a quota how many more, or fewer, are to be made
    /// together with it.
    pub(super) fn check(
        &self,
        key: &LeaseKey,
        used: Used,
        beside: impl Fn(&Quota) -> i64,
    ) -> Result<(), Refusal> {
        let name = key.name.as_bytes();
        for counted in self.0.iter().filter(|counted| counted.quota.is_of(name)) {
            let quota = &counted.quota;
            let (max, count, kind) = match used {
                Used::Leases => (quota.leases_max, counted.leases, LimitKind::Leases),
                Used::Waiters => (quota.waiters_max, counted.waiters, LimitKind::Waiters),
            };
            let Some(max) = max else { continue };
            if count.saturating_add_signed(beside(quota)) >= max {
                let prefix = quota.prefix.clone();
                return Err(Refusal::Quota { prefix, kind, max });
            }
        }
        Ok(())
    }
}
