//! The items of a snapshot.
//!
//! A snapshot is a magic number, a format number and a sequence of items, each prefixed with its length as a little-endian
//! `u32`. The header comes first, and a closing item with the count last. The caller adds a checksum.
//!
//! Items are ordered by values on which replicas agree, such as tokens, so replicas write the same bytes. Indexes are
//! rebuilt on load.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::command::shared_program;
use super::{EndReason, Limits, Outcome, Quota};
use crate::lua::{Program, ScriptDigest};
use crate::types::{
    Attachment, FenceToken, LeaseKey, MachineVersion, Metadata, OwnerId, RequestId, Score, SharedBytes,
    Sharing, Timestamp, Ttl,
};

pub(crate) const MAGIC: [u8; 4] = *b"LSM\n";
/// The format that this build writes.
pub(crate) const FORMAT: u8 = 1;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Header {
    pub(crate) version: MachineVersion,
    pub(crate) limits: Limits,
    pub(crate) now: Timestamp,
    pub(crate) tokens: TokenCounter,
    pub(crate) last_wait: WaitId,
    pub(crate) last_request_end: u64,
    pub(crate) last_ending: u64,
    pub(crate) incarnations: BTreeMap<u64, u64>,
    pub(crate) node_versions: BTreeMap<u64, MachineVersion>,
    pub(crate) held_off_until: Timestamp,
}

/// One item after the header.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Item {
    Request(StoredRequest),
    Lease(StoredLease),
    Wait(StoredWait),
    Ending(Ending),
    Close {
        items: u64,
    },
    Session {
        node: u64,
        session: Session,
    },
    Script(StoredScript),
    Waited(StoredWaited),
    Quota {
        position: u64,
        quota: Quota,
    },
    /// This lease's owner field is a packed set.
    Set {
        token: FenceToken,
        key: LeaseKey,
    },
    /// This lease holds a collection, in place of the owner in its own item.
    Collection {
        token: FenceToken,
        key: LeaseKey,
        members: StoredMembers,
        revision: FenceToken,
    },
    /// A name with co-holders. They have higher tokens, and so come after it.
    Shared {
        lease: StoredLease,
        limit: Option<u32>,
    },
    CoHolder {
        lease: StoredLease,
        sharing: Sharing,
    },
    /// A wait for further names, or for a share.
    LockWait {
        wait: StoredWait,
        others: Vec<LeaseKey>,
        sharing: Option<Sharing>,
    },
}

impl Item {
    /// The section of an item, and its position within the section.
    pub(crate) const fn sort_key(&self) -> (u8, u64) {
        match self {
            Self::Request(request) => (0, request.sequence),
            Self::Lease(lease) | Self::Shared { lease, .. } | Self::CoHolder { lease, .. } => {
                (1, lease.token.get())
            }
            Self::Wait(wait) | Self::LockWait { wait, .. } => (2, wait.id.0),
            Self::Ending(ending) => (3, ending.sequence),
            Self::Session { node, .. } => (4, *node),
            Self::Script(script) => (5, script.position),
            Self::Waited(waited) => (6, waited.token.get()),
            Self::Quota { position, .. } => (7, *position),
            Self::Set { token, .. } | Self::Collection { token, .. } => (8, token.get()),
            Self::Close { .. } => (u8::MAX, u64::MAX),
        }
    }
}

/// A request that has ended. The others are stored with their lease or waiter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredRequest {
    pub(crate) key: LeaseKey,
    pub(crate) owner: OwnerId,
    pub(crate) id: RequestId,
    pub(crate) token: Option<FenceToken>,
    pub(crate) reason: EndReason,
    pub(crate) at: Timestamp,
    pub(crate) sequence: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredLease {
    pub(crate) key: LeaseKey,
    pub(crate) owner: OwnerId,
    pub(crate) token: FenceToken,
    pub(crate) granted_at: Timestamp,
    pub(crate) deadline: Timestamp,
    pub(crate) ttl: Option<Ttl>,
    pub(crate) metadata: Option<Metadata>,
    pub(crate) request: Option<RequestId>,
    pub(crate) deadline_set_by: DeadlineSetBy,
}

/// The waiter to which a held lease was granted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredWaited {
    pub(crate) token: FenceToken,
    pub(crate) key: LeaseKey,
    pub(crate) waited: Waited,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredWait {
    pub(crate) id: WaitId,
    pub(crate) key: LeaseKey,
    pub(crate) owner: OwnerId,
    pub(crate) ttl: Ttl,
    pub(crate) metadata: Option<Metadata>,
    pub(crate) request: Option<RequestId>,
    pub(crate) attachment: Attachment,
    pub(crate) attempt_at: Timestamp,
    pub(crate) deadline: Timestamp,
    pub(crate) presence: Presence,
}

/// A cached script. The least recently used one has the first position.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredScript {
    pub(crate) position: u64,
    pub(crate) digest: ScriptDigest,
    #[serde(with = "shared_program")]
    pub(crate) program: Arc<Program>,
}

/// The token counter. It never decreases, and issues nothing until a floor is set.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum TokenCounter {
    /// No floor was ever applied.
    Closed,
    Open {
        /// The last token issued, or the floor.
        last: u64,
    },
}

/// A waiter that was granted its lease. Its node may learn of the grant only from a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Waited {
    pub(crate) attachment: Attachment,
    /// From the entry that carried its attempt to the grant.
    pub(crate) for_ms: u64,
}

/// Who set a deadline, which determines the end reason when it passes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum DeadlineSetBy {
    /// The grant or a renewal.
    Holder,
    /// A `PEXPIRE` that shortened it, or came after a `PERSIST`.
    Override,
}

/// A waiter's position in the order of arrival. A retry keeps it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct WaitId(pub(crate) u64);

/// Whether a waiter can be granted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Presence {
    /// Connected to a running node.
    Attached,
    /// Disconnected. It keeps its position for a retry, and is not granted meanwhile.
    Detached,
    /// Attached, and first in a queue when an entry could serve no more waits. A later entry examines it again.
    Deferred,
}

/// A grant that has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ending {
    pub(crate) key: LeaseKey,
    pub(crate) token: FenceToken,
    pub(crate) reason: EndReason,
    pub(crate) at: Timestamp,
    /// Orders the endings, so that replicas evict in the same order.
    pub(crate) sequence: u64,
}

/// The outcomes of the commands that one incarnation of a node forwarded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Session {
    pub(crate) incarnation: u64,
    /// Lower sequence numbers are settled or evicted.
    pub(crate) settled_below: u64,
    pub(crate) outcomes: BTreeMap<u64, CachedOutcome>,
    /// Bytes of user data in the outcomes.
    pub(crate) bytes: usize,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CachedOutcome {
    pub(crate) outcome: Outcome,
    pub(crate) at: Timestamp,
}

/// The members of a collection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum StoredMembers {
    Hash(Vec<Field>),
    Set(Vec<SharedBytes>),
    Sorted(Vec<Scored>),
    List(Vec<SharedBytes>),
}

/// A field of a hash. In a lock, each field is a holder.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Field {
    pub(crate) name: SharedBytes,
    pub(crate) value: SharedBytes,
    pub(crate) token: FenceToken,
}

/// A member of a sorted set, in the order of such a set.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Scored {
    pub(crate) score: Score,
    pub(crate) name: SharedBytes,
}
