//! The usage of per-prefix quotas.

use crate::format::{LimitKind, Quota, Refusal};
use crate::state::QuotaUsage;
use crate::types::LeaseKey;

/// A resource that a quota limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Used {
    Leases,
    Waiters,
}

/// The quotas and their usage.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Quotas(Vec<Counted>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct Counted {
    quota: Quota,
    leases: u64,
    waiters: u64,
}

impl Quotas {
    /// Quotas of which nothing is used.
    pub(crate) fn new(quotas: &[Quota]) -> Self {
        let counted = |quota: &Quota| Counted {
            quota: quota.clone(),
            leases: 0,
            waiters: 0,
        };
        Self(quotas.iter().map(counted).collect())
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Quota> {
        self.0.iter().map(|counted| &counted.quota)
    }

    pub(crate) fn usage(&self) -> impl Iterator<Item = QuotaUsage> {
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

    pub(crate) fn add(&mut self, key: &LeaseKey, used: Used, more: u64) {
        self.change(key, used, |before| before.saturating_add(more));
    }

    pub(crate) fn take(&mut self, key: &LeaseKey, used: Used, fewer: u64) {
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

    /// Checks that one more fits under all quotas of a key. `beside` returns the change in a quota's usage that is made
    /// together with it.
    pub(crate) fn check(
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
