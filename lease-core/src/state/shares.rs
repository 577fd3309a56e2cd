//! Keeps a prefix that has a quota from using up the request ids of other names.
//!
//! Half of the limit is open to every name. The other half is reserved in equal shares: one for each quota and one for all
//! remaining names. A prefix is refused once the open half is used and it holds its share. The same rule applies to the
//! bytes of its ids. A name counts towards its longest matching prefix only, so nested prefixes do not starve each other.

use super::State;
use super::tables::RequestKey;
use crate::format::{LimitKind, Quota, Refusal};
use crate::types::{MachineVersion, SharedBytes};

/// Request ids by prefix, longest prefix first. Derived state: snapshots do not store it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Shares(Vec<Share>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct Share {
    prefix: SharedBytes,
    ids: u64,
    bytes: u64,
}

/// The use of one resource by one prefix.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct QuotaUsage {
    /// The prefix of the quota.
    pub prefix: SharedBytes,
    /// `leases`, `waiters` or `request_ids`.
    pub resource: &'static str,
    /// The amount in use.
    pub used: u64,
    /// The current limit.
    pub max: u64,
}

impl Share {
    fn covers(&self, request: &RequestKey) -> bool {
        request.key.name.as_bytes().starts_with(self.prefix.as_slice())
    }
}

impl Shares {
    pub(crate) fn count<'a>(quotas: &[Quota], requests: impl Iterator<Item = &'a RequestKey>) -> Self {
        let mut prefixes: Vec<_> = quotas.iter().map(|quota| quota.prefix.clone()).collect();
        // In descending order, a prefix comes before its own prefixes.
        prefixes.sort_by(|a, b| b.as_slice().cmp(a.as_slice()));
        prefixes.dedup();
        let unused = |prefix| Share {
            prefix,
            ids: 0,
            bytes: 0,
        };
        let mut shares = Self(prefixes.into_iter().map(unused).collect());
        if !quotas.is_empty() {
            requests.for_each(|request| shares.adjust(request, u64::saturating_add));
        }
        shares
    }

    pub(crate) fn adjust(&mut self, request: &RequestKey, by: fn(u64, u64) -> u64) {
        if let Some(share) = self.0.iter_mut().find(|share| share.covers(request)) {
            share.ids = by(share.ids, 1);
            share.bytes = by(share.bytes, request.bytes() as u64);
        }
    }

    /// The most that a prefix may hold when it holds `own` of the `total` in use.
    fn allowance(&self, own: u64, total: usize, limit: u64) -> u64 {
        let half = limit / 2;
        let reserved = half.div_euclid((self.0.len() as u64).saturating_add(1));
        let others = (total as u64).saturating_sub(own);
        half.saturating_sub(others).max(reserved).max(1)
    }
}

impl State {
    /// Checks that one more request id fits the total limit and the share of its prefix.
    pub(crate) fn check_request_id(&self, request: &RequestKey) -> Result<(), Refusal> {
        self.check_limit(LimitKind::Requests, self.requests.len(), 1)?;
        if self.version < MachineVersion::REQUEST_SHARES {
            return Ok(());
        }
        let shares = self.requests.shares();
        let Some(share) = shares.0.iter().find(|share| share.covers(request)) else {
            return Ok(());
        };
        let check = |kind, own, total, limit| {
            let max = shares.allowance(own, total, limit);
            if own < max {
                return Ok(());
            }
            let prefix = share.prefix.clone();
            Err(Refusal::Quota { prefix, kind, max })
        };
        check(
            LimitKind::Requests,
            share.ids,
            self.requests.len(),
            self.limits.requests_max,
        )?;
        check(LimitKind::Bytes, share.bytes, self.bytes(), self.limits.bytes_max)
    }

    /// Returns the use of each limited resource by each prefix that has a quota.
    pub(crate) fn quota_usage(&self) -> Vec<QuotaUsage> {
        let shares = self.requests.shares();
        let ids = shares.0.iter().map(|share| QuotaUsage {
            prefix: share.prefix.clone(),
            resource: "request_ids",
            used: share.ids,
            max: shares.allowance(share.ids, self.requests.len(), self.limits.requests_max),
        });
        let mut usage: Vec<_> = self.leases.quotas().usage().chain(ids).collect();
        // If a prefix is listed twice, its lower limit applies.
        usage.sort_by_key(|usage| (usage.prefix.clone(), usage.resource, usage.max));
        usage.dedup_by_key(|usage| (usage.prefix.clone(), usage.resource));
        usage
    }
}
