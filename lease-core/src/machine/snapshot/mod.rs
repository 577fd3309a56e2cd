//! The whole state as bytes: versioned, and the same on every replica that applied the same log.
//!
//! A snapshot is a magic number, a format number, and then items: each its length as a little-endian `u32` and its
//! bytes, the header first and a closing item with the counts last. Whoever stores it adds a checksum.
//!
//! Items are ordered by what replicas agree on (sequence numbers, tokens), never by slots. Indexes are not stored:
//! they are made anew.

mod restore;

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::codec::{self, CodecError};
use super::command::shared_program;
use super::endings::{Ending, Packed};
use super::keyspace::{Collection, Group, Value};
use super::record::{DeadlineSetBy, Record, Waited};
use super::requests::{Over, Request, RequestKey, RequestState};
use super::script::Scripts;
use super::sessions::{Session, Sessions};
use super::slab::{SlabView, Slot};
use super::token::TokenCounter;
use super::waits::{Presence, Wait, WaitId};
use super::{EndReason, LeaseKey, LeaseMachine, Limits, MachineVersion, Quota};
use crate::script::{Program, ScriptDigest};
use crate::types::{Attachment, FenceToken, Metadata, OwnerId, RequestId, Sharing, Timestamp, Ttl};

/// What every snapshot starts with.
const MAGIC: [u8; 4] = *b"LSM\n";
/// The format that this build writes.
const FORMAT: u8 = 1;

/// An error decoding a snapshot. The node must not serve from it.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SnapshotError {
    /// Reading failed, or the snapshot is truncated.
    #[error("cannot read the snapshot")]
    Read(#[source] io::Error),
    /// The data is not a snapshot.
    #[error("not a lease-store snapshot")]
    NotASnapshot,
    /// An item is invalid or was written by a newer build.
    #[error("cannot decode a snapshot item")]
    Item(#[source] CodecError),
    /// Items are missing or duplicated.
    #[error("the snapshot is inconsistent: {detail}")]
    Inconsistent {
        /// The cause.
        detail: String,
    },
    /// The snapshot has a state machine version that this build does not support.
    #[error(
        "the snapshot has state machine version {found}, but this build supports up to {known}; install a \
         newer build"
    )]
    UnsupportedVersion {
        /// The version found.
        found: MachineVersion,
        /// The highest supported version.
        known: MachineVersion,
    },
}

/// An immutable point-in-time view of the state machine.
#[derive(Debug, Clone)]
pub struct View {
    header: Header,
    records: SlabView<Record>,
    waits: SlabView<Wait>,
    requests: SlabView<Request>,
    endings: SlabView<Packed>,
    sessions: Sessions,
    scripts: Arc<Scripts>,
    quotas: Vec<Quota>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Header {
    version: MachineVersion,
    limits: Limits,
    now: Timestamp,
    tokens: TokenCounter,
    last_wait: WaitId,
    last_over: u64,
    last_ending: u64,
    incarnations: BTreeMap<u64, u64>,
    rules_known: BTreeMap<u64, MachineVersion>,
    held_off_until: Timestamp,
}

/// One item after the header. Only ever appended to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum Item {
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
        place: u64,
        quota: Quota,
    },
    /// What this lease holds is a set.
    Set {
        token: FenceToken,
        key: LeaseKey,
    },
    /// This lease holds a collection, in place of the owner in its own item.
    Collection {
        token: FenceToken,
        key: LeaseKey,
        collection: Box<Collection>,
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
    /// Where an item stands: the order of sections, and within one the number on which replicas agree.
    const fn place(&self) -> (u8, u64) {
        match self {
            Self::Request(request) => (0, request.sequence),
            Self::Lease(lease) | Self::Shared { lease, .. } | Self::CoHolder { lease, .. } => {
                (1, lease.token.get())
            }
            Self::Wait(wait) | Self::LockWait { wait, .. } => (2, wait.id.get()),
            Self::Ending(ending) => (3, ending.sequence),
            Self::Session { node, .. } => (4, *node),
            Self::Script(script) => (5, script.place),
            Self::Waited(waited) => (6, waited.token.get()),
            Self::Quota { place, .. } => (7, *place),
            Self::Set { token, .. } | Self::Collection { token, .. } => (8, token.get()),
            Self::Close { .. } => (u8::MAX, u64::MAX),
        }
    }
}

/// A request that is over; the others come with their lease or wait.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct StoredRequest {
    key: LeaseKey,
    owner: OwnerId,
    id: RequestId,
    token: Option<FenceToken>,
    reason: EndReason,
    at: Timestamp,
    sequence: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct StoredLease {
    key: LeaseKey,
    owner: OwnerId,
    token: FenceToken,
    granted_at: Timestamp,
    deadline: Timestamp,
    ttl: Option<Ttl>,
    metadata: Option<Metadata>,
    request: Option<RequestId>,
    deadline_set_by: DeadlineSetBy,
}

/// Who stood in line for a lease that is held.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct StoredWaited {
    token: FenceToken,
    key: LeaseKey,
    waited: Waited,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct StoredWait {
    id: WaitId,
    key: LeaseKey,
    owner: OwnerId,
    ttl: Ttl,
    metadata: Option<Metadata>,
    request: Option<RequestId>,
    attachment: Attachment,
    attempt_at: Timestamp,
    deadline: Timestamp,
    presence: Presence,
}

/// A script that is held; the one that was used longest ago has the first place.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct StoredScript {
    place: u64,
    digest: ScriptDigest,
    #[serde(with = "shared_program")]
    program: Arc<Program>,
}

impl LeaseMachine {
    /// Captures the current state. Only pointers are copied, which takes a few hundred microseconds for a million
    /// leases.
    #[must_use]
    pub fn view(&self) -> View {
        View {
            header: Header {
                version: self.version,
                limits: self.limits,
                now: self.now,
                tokens: self.tokens,
                last_wait: self.waits.last_id(),
                last_over: self.requests.last_sequence(),
                last_ending: self.endings.last_sequence(),
                incarnations: self.incarnations.clone(),
                rules_known: self.rules_known.clone(),
                held_off_until: self.held_off_until,
            },
            records: self.leases.view(),
            waits: self.waits.view(),
            requests: self.requests.view(),
            endings: self.endings.view(),
            sessions: self.sessions.clone(),
            scripts: Arc::clone(&self.scripts),
            quotas: self.quotas().cloned().collect(),
        }
    }
}

impl View {
    /// The time of the last entry.
    #[must_use]
    pub const fn now(&self) -> Timestamp {
        self.header.now
    }

    /// Writes the state. Replicas that applied the same log write the same bytes.
    ///
    /// This takes about a second for a million leases, so run it on a thread that does not serve requests.
    ///
    /// # Errors
    /// Any error from `out`.
    pub fn encode(&self, out: &mut impl Write) -> io::Result<()> {
        out.write_all(&MAGIC)?;
        out.write_all(&[FORMAT])?;
        write_item(out, &self.header)?;
        let mut items: u64 = 0;
        let mut write = |item: Item| {
            items = items.saturating_add(1);
            write_item(out, &item)
        };
        sorted(&self.requests, stored_request).try_for_each(&mut write)?;
        sorted(&self.records, |record| self.stored_lease(record)).try_for_each(&mut write)?;
        sorted(&self.waits, |wait| self.stored_wait(wait)).try_for_each(&mut write)?;
        sorted(&self.endings, |ending| {
            Some(Item::Ending(ending.clone().unpack()))
        })
        .try_for_each(&mut write)?;
        for (node, session) in self.sessions.iter() {
            let session = session.clone();
            write(Item::Session { node, session })?;
        }
        for (place, (digest, program)) in (0..).zip(self.scripts.in_order()) {
            let program = Arc::clone(program);
            write(Item::Script(StoredScript {
                place,
                digest,
                program,
            }))?;
        }
        sorted(&self.records, stored_waited).try_for_each(&mut write)?;
        for (place, quota) in (0..).zip(&self.quotas) {
            let quota = quota.clone();
            write(Item::Quota { place, quota })?;
        }
        sorted(&self.records, stored_value).try_for_each(&mut write)?;
        write_item(out, &Item::Close { items })
    }

    fn stored_lease(&self, record: &Record) -> Option<Item> {
        let hold = record.hold.as_ref()?;
        let lease = StoredLease {
            key: record.key.clone(),
            owner: hold.value.owner(),
            token: hold.token,
            granted_at: hold.granted_at,
            deadline: hold.deadline,
            ttl: hold.ttl(),
            metadata: hold.metadata().cloned(),
            request: self.request_id(hold.request),
            deadline_set_by: hold.deadline_set_by(),
        };
        Some(match (hold.group(), hold.share()) {
            (Some(Group { limit, .. }), _) => Item::Shared { lease, limit },
            (None, Some((sharing, _))) => Item::CoHolder { lease, sharing },
            (None, None) => Item::Lease(lease),
        })
    }

    fn stored_wait(&self, wait: &Wait) -> Option<Item> {
        let stored = StoredWait {
            id: wait.id,
            key: self.records.get(wait.record)?.key.clone(),
            owner: wait.owner.clone(),
            ttl: wait.ttl,
            metadata: wait.metadata.clone(),
            request: self.request_id(wait.request),
            attachment: wait.attachment,
            attempt_at: wait.attempt_at,
            deadline: wait.deadline,
            presence: wait.presence,
        };
        if wait.is_plain() {
            return Some(Item::Wait(stored));
        }
        let others = wait.records().skip(1).filter_map(|slot| self.records.get(slot));
        Some(Item::LockWait {
            wait: stored,
            others: others.map(|record| record.key.clone()).collect(),
            sharing: wait.sharing,
        })
    }

    fn request_id(&self, request: Option<Slot>) -> Option<RequestId> {
        Some(self.requests.get(request?)?.key.id.clone())
    }
}

fn stored_waited(record: &Record) -> Option<Item> {
    let hold = record.hold.as_ref()?;
    let stored = StoredWaited {
        waited: hold.waited()?,
        token: hold.token,
        key: record.key.clone(),
    };
    Some(Item::Waited(stored))
}

fn stored_value(record: &Record) -> Option<Item> {
    let hold = record.hold.as_ref()?;
    let (token, key) = (hold.token, || record.key.clone());
    let item = match &hold.value {
        Value::String(_) | Value::Shared(_) => return None,
        Value::PackedSet(_) => Item::Set { token, key: key() },
        Value::Collection(collection) => Item::Collection {
            token,
            key: key(),
            collection: Box::new(Collection::clone(collection)),
        },
    };
    Some(item)
}

fn stored_request(request: &Request) -> Option<Item> {
    let RequestState::Over(over) = &request.state else {
        return None;
    };
    let RequestKey { key, owner, id } = request.key.clone();
    let Over {
        token,
        reason,
        at,
        sequence,
    } = over.clone();
    Some(Item::Request(StoredRequest {
        key,
        owner,
        id,
        token,
        reason,
        at,
        sequence,
    }))
}

/// The items of one section, in order. Only slots are sorted and each item is built again, so that a snapshot does not
/// need a second copy of the state in memory.
fn sorted<T>(slab: &SlabView<T>, item: impl Fn(&T) -> Option<Item>) -> impl Iterator<Item = Item> {
    let places = slab
        .iter()
        .filter_map(|(slot, stored)| Some((item(stored)?.place().1, slot)));
    let mut places: Vec<(u64, Slot)> = places.collect();
    places.sort_unstable();
    places
        .into_iter()
        .filter_map(move |(_, slot)| item(slab.get(slot)?))
}

fn write_item<T: Serialize>(out: &mut impl Write, item: &T) -> io::Result<()> {
    let bytes = codec::encode("snapshot item", item).map_err(io::Error::other)?;
    let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
    out.write_all(&length.to_le_bytes())?;
    out.write_all(&bytes)
}
