//! A request for several names or for a share of a name, and its grants.

use serde::{Deserialize, Serialize};

use super::{Outcome, Wait};
use crate::types::{Database, FenceToken, LeaseNames, Metadata, OwnerId, RequestId, Sharing, Ttl};

/// A request for all of its names or none. Its outcomes are those of an [`Acquire`](super::Acquire); [`LockGrant::of`] reads a grant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lock {
    /// The database of the names.
    pub database: Database,
    /// The leases.
    pub names: LeaseNames,
    /// The mode for each name. `None` is exclusive.
    pub sharing: Option<Sharing>,
    /// The requester's owner id.
    pub owner: OwnerId,
    /// The TTL of each lease, measured from the grant.
    pub ttl: Ttl,
    /// Whether to wait in the queues.
    pub wait: Option<Wait>,
    /// The request id. A retry with the same id returns the same tokens.
    pub request: RequestId,
    /// Metadata that other clients can read.
    pub metadata: Option<Metadata>,
}

/// The grant of one name of a [`Lock`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct LockGrant {
    /// The holder's own token, which renews and releases the lease.
    pub token: FenceToken,
    /// The token to present to a resource. It equals `token` for an exclusive lease.
    pub fence: FenceToken,
    /// The remaining TTL in milliseconds, or `None` if the lease does not expire.
    pub remaining_ms: Option<u64>,
    /// Milliseconds between this attempt's log entry and the grant.
    pub waited_ms: u64,
}

impl LockGrant {
    /// Returns the grants in an outcome, in the order of the names. Any other outcome has none.
    ///
    /// [`Outcome`] is a closed enum, so a grant is a list: `Granted` for each name, followed by `Stored` with the fencing
    /// token if the name is shared. One exclusive name is `Granted` alone.
    #[must_use]
    pub fn of(outcome: &Outcome) -> Vec<Self> {
        let parts = if let Outcome::Transaction(parts) = outcome {
            parts
        } else {
            std::slice::from_ref(outcome)
        };
        let mut grants = Vec::new();
        for part in parts {
            if let Outcome::Granted {
                token,
                remaining_ms,
                waited_ms,
            } = *part
            {
                grants.push(Self {
                    token,
                    fence: token,
                    remaining_ms,
                    waited_ms,
                });
            } else if let (Outcome::Stored { token, .. }, Some(grant)) = (part, grants.last_mut()) {
                grant.fence = *token;
            }
        }
        grants
    }
}
