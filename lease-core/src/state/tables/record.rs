//! What is stored for one name. Every byte here is multiplied by the number of leases.

use super::slab::Slot;
use crate::format::EndReason;
use crate::format::snapshot::{DeadlineSetBy, Waited};
use crate::state::keyspace::{Group, Value};
use crate::types::{FenceToken, LeaseKey, Metadata, Sharing, Timestamp, Ttl};

/// One name that is held, awaited, or both; or one co-holder of a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) key: LeaseKey,
    pub(crate) hold: Option<Hold>,
}

/// A grant that has not ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Hold {
    pub(crate) value: Value,
    pub(crate) token: FenceToken,
    pub(crate) granted_at: Timestamp,
    /// [`Timestamp::NEVER`] without one.
    pub(crate) deadline: Timestamp,
    /// The request that was granted, if it had an id. Local to this replica.
    pub(crate) request: Option<Slot>,
    /// The TTL in milliseconds, or 0 if there is none or it does not fit.
    short_ttl_ms: u32,
    extras: Option<Box<Extras>>,
}

/// The fields that few leases use.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Extras {
    metadata: Option<Metadata>,
    waited: Option<Waited>,
    long_ttl: Option<Ttl>,
    is_overridden: bool,
    /// For a co-holder, its share and the record of its name.
    share: Option<(Sharing, Slot)>,
}

/// The fields of a new [`Hold`].
pub(crate) struct Grant {
    pub(crate) value: Value,
    pub(crate) token: FenceToken,
    pub(crate) deadline: Timestamp,
    pub(crate) ttl: Option<Ttl>,
    pub(crate) metadata: Option<Metadata>,
}

impl Hold {
    pub(crate) fn new(grant: Grant, granted_at: Timestamp) -> Self {
        let mut hold = Self {
            value: grant.value,
            token: grant.token,
            granted_at,
            deadline: Timestamp::NEVER,
            request: None,
            short_ttl_ms: 0,
            extras: None,
        };
        hold.set_deadline(grant.deadline, grant.ttl, DeadlineSetBy::Holder);
        if grant.metadata.is_some() {
            hold.extras.get_or_insert_default().metadata = grant.metadata;
        }
        hold
    }

    /// The last TTL given, for a renewal that names none.
    pub(crate) fn ttl(&self) -> Option<Ttl> {
        match self.short_ttl_ms {
            0 => self.extras.as_ref()?.long_ttl,
            millis => Ttl::from_millis(millis.into()).ok(),
        }
    }

    pub(crate) fn deadline_set_by(&self) -> DeadlineSetBy {
        if self.extras.as_ref().is_some_and(|extras| extras.is_overridden) {
            DeadlineSetBy::Override
        } else {
            DeadlineSetBy::Holder
        }
    }

    pub(crate) fn metadata(&self) -> Option<&Metadata> {
        self.extras.as_ref()?.metadata.as_ref()
    }

    /// The totals, if this is the hold of a name with co-holders.
    pub(crate) const fn group(&self) -> Option<Group> {
        if let Value::Shared(group) = self.value {
            Some(group)
        } else {
            None
        }
    }

    /// The share and the record of the name, if this is a co-holder.
    pub(crate) fn share(&self) -> Option<(Sharing, Slot)> {
        self.extras.as_ref()?.share
    }

    pub(crate) fn set_share(&mut self, sharing: Sharing, name: Slot) {
        self.extras.get_or_insert_default().share = Some((sharing, name));
    }

    /// The caller that waited for this grant, if one did.
    pub(crate) fn waited(&self) -> Option<Waited> {
        self.extras.as_ref()?.waited
    }

    pub(crate) fn set_waited(&mut self, waited: Option<Waited>) {
        self.extras.get_or_insert_default().waited = waited;
    }

    pub(crate) fn set_deadline(&mut self, deadline: Timestamp, ttl: Option<Ttl>, by: DeadlineSetBy) {
        self.deadline = deadline;
        self.short_ttl_ms = ttl.and_then(|ttl| ttl.as_millis().try_into().ok()).unwrap_or(0);
        let long_ttl = ttl.filter(|_| self.short_ttl_ms == 0);
        let is_overridden = by == DeadlineSetBy::Override;
        if self.extras.is_some() || long_ttl.is_some() || is_overridden {
            let extras = self.extras.get_or_insert_default();
            (extras.long_ttl, extras.is_overridden) = (long_ttl, is_overridden);
        }
    }

    pub(crate) fn remaining_ms(&self, now: Timestamp) -> Option<u64> {
        (self.deadline != Timestamp::NEVER).then(|| self.deadline.millis_since(now))
    }

    /// A lease ends *at* its deadline.
    pub(crate) fn is_due(&self, now: Timestamp) -> bool {
        self.deadline <= now
    }

    pub(crate) fn bytes(&self) -> usize {
        let metadata = self.metadata().map_or(0, |metadata| metadata.as_bytes().len());
        self.value.bytes().saturating_add(metadata)
    }

    /// The end reason when the deadline passes.
    pub(crate) fn expiry_reason(&self) -> EndReason {
        match self.deadline_set_by() {
            DeadlineSetBy::Holder if self.group().is_none() => EndReason::Expired,
            DeadlineSetBy::Holder | DeadlineSetBy::Override => EndReason::Overridden,
        }
    }
}
