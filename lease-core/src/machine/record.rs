//! What is stored for one name. Every byte here is multiplied by the number of leases.

use super::LeaseKey;
use super::acquire::Grant;
use super::keyspace::{Group, Value};
use super::slab::Slot;
use crate::types::{Attachment, FenceToken, Metadata, Sharing, Timestamp, Ttl};

/// One name that is held, awaited, or both; or one co-holder of a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) key: LeaseKey,
    pub(super) hold: Option<Hold>,
}

/// One grant that stands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Hold {
    pub(super) value: Value,
    pub(super) token: FenceToken,
    pub(super) granted_at: Timestamp,
    /// [`Timestamp::NEVER`] without one.
    pub(super) deadline: Timestamp,
    /// The request that was granted, if it had an id. Local to this replica.
    pub(super) request: Option<Slot>,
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

/// A caller that was granted what it waited for. The node that parks it may learn of the grant by a snapshot alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(super) struct Waited {
    pub(super) attachment: Attachment,
    /// From the entry that carried its attempt to the grant.
    pub(super) for_ms: u64,
}

/// Whose word the deadline is; decides what its passing is called.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(super) enum DeadlineSetBy {
    /// The grant or a renewal.
    Holder,
    /// A `PEXPIRE` that shortened it, or came after a `PERSIST`.
    Override,
}

impl Hold {
    pub(super) fn new(grant: Grant, granted_at: Timestamp) -> Self {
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
    pub(super) fn ttl(&self) -> Option<Ttl> {
        match self.short_ttl_ms {
            0 => self.extras.as_ref()?.long_ttl,
            millis => Ttl::from_millis(millis.into()).ok(),
        }
    }

    pub(super) fn deadline_set_by(&self) -> DeadlineSetBy {
        if self.extras.as_ref().is_some_and(|extras| extras.is_overridden) {
            DeadlineSetBy::Override
        } else {
            DeadlineSetBy::Holder
        }
    }

    pub(super) fn metadata(&self) -> Option<&Metadata> {
        self.extras.as_ref()?.metadata.as_ref()
    }

    /// The totals, if this is the hold of a name with co-holders.
    pub(super) const fn group(&self) -> Option<Group> {
        if let Value::Shared(group) = self.value {
            Some(group)
        } else {
            None
        }
    }

    /// The share and the record of the name, if this is a co-holder.
    pub(super) fn share(&self) -> Option<(Sharing, Slot)> {
        self.extras.as_ref()?.share
    }

    pub(super) fn set_share(&mut self, sharing: Sharing, name: Slot) {
        self.extras.get_or_insert_default().share = Some((sharing, name));
    }

    /// The caller that waited for this grant, if one did.
    pub(super) fn waited(&self) -> Option<Waited> {
        self.extras.as_ref()?.waited
    }

    pub(super) fn set_waited(&mut self, waited: Option<Waited>) {
        self.extras.get_or_insert_default().waited = waited;
    }

    pub(super) fn set_deadline(&mut self, deadline: Timestamp, ttl: Option<Ttl>, by: DeadlineSetBy) {
        self.deadline = deadline;
        self.short_ttl_ms = ttl.and_then(|ttl| ttl.as_millis().try_into().ok()).unwrap_or(0);
        let long_ttl = ttl.filter(|_| self.short_ttl_ms == 0);
        let is_overridden = by == DeadlineSetBy::Override;
        if self.extras.is_some() || long_ttl.is_some() || is_overridden {
            let extras = self.extras.get_or_insert_default();
            (extras.long_ttl, extras.is_overridden) = (long_ttl, is_overridden);
        }
    }

    pub(super) fn remaining_ms(&self, now: Timestamp) -> Option<u64> {
        (self.deadline != Timestamp::NEVER).then(|| self.deadline.millis_since(now))
    }

    /// A lease ends *at* its deadline.
    pub(super) fn is_due(&self, now: Timestamp) -> bool {
        self.deadline <= now
    }

    pub(super) fn bytes(&self) -> usize {
        let metadata = self.metadata().map_or(0, |metadata| metadata.as_bytes().len());
        self.value.bytes().saturating_add(metadata)
    }
}
