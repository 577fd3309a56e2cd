//! Reads a snapshot.

use std::io::{self, Read};
use std::sync::Arc;

use serde::Deserialize;
use thiserror::Error;

use super::LeaseMachine;
use crate::format::codec::{self, CodecError};
use crate::format::snapshot::{FORMAT, Header, Item, MAGIC, StoredLease, StoredRequest, StoredWait};
use crate::limits::ENTRY_BYTES_MAX;
use crate::state::State;
use crate::state::keyspace::{Collection, Group, PackedSet, Value};
use crate::state::tables::{Grant, Hold, RequestEnd, RequestKey, RequestState, Slot, Waiter};
use crate::types::{LeaseKey, MachineVersion, Sharing, Timestamp};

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

impl LeaseMachine {
    /// Decodes the output of [`View::encode`](super::View::encode).
    ///
    /// # Errors
    /// [`SnapshotError`]. Partially decoded state is discarded.
    pub fn decode(input: &mut impl Read) -> Result<Self, SnapshotError> {
        Self::decode_with_secret(input, 0)
    }

    /// Like [`LeaseMachine::decode`], for a state machine [with a secret](LeaseMachine::with_secret).
    ///
    /// # Errors
    /// [`SnapshotError`]. Partially decoded state is discarded.
    pub fn decode_with_secret(input: &mut impl Read, secret: u64) -> Result<Self, SnapshotError> {
        let mut frame = Vec::new();
        let header = read_header(input, &mut frame)?;
        let mut state = State::new(secret);
        let mut items: u64 = 0;
        let (mut last, mut quotas) = (None, Vec::new());
        loop {
            let item: Item = read_item(input, &mut frame)?;
            let position = Some(item.sort_key());
            if position <= last {
                return Err(inconsistent(format!("item {items} is out of order")));
            }
            last = position;
            match item {
                Item::Request(request) => state.restore_request(request),
                Item::Lease(lease) => state.restore_lease(lease, None, None)?,
                Item::Shared { lease, limit } => {
                    state.restore_lease(lease, Some(Group::empty(limit)), None)?
                }
                Item::CoHolder { lease, sharing } => state.restore_lease(lease, None, Some(sharing))?,
                Item::Wait(wait) => state.restore_wait(wait, Vec::new(), None)?,
                Item::LockWait {
                    wait,
                    others,
                    sharing,
                } => state.restore_wait(wait, others, sharing)?,
                Item::Ending(ending) => state.endings.restore(ending),
                Item::Session { node, session } => state.sessions.restore(node, session),
                Item::Script(script) => {
                    Arc::make_mut(&mut state.scripts).load(script.digest, &script.program)
                }
                Item::Waited(stored) => {
                    if let Some(slot) = state.leases.find(&stored.key) {
                        state.leases.note_waited(slot, stored.waited);
                    }
                }
                Item::Quota { quota, .. } => quotas.push(quota),
                Item::Set { key, .. } => {
                    if let Some(current) = state.key_state(state.leases.find(&key)) {
                        let set = PackedSet(current.value.owner());
                        state.leases.set_value(&key, Value::PackedSet(Box::new(set)));
                    }
                }
                Item::Collection {
                    key,
                    members,
                    revision,
                    ..
                } => {
                    let members = members.into();
                    state.leases.set_value(
                        &key,
                        Value::Collection(Arc::new(Collection { members, revision })),
                    );
                }
                Item::Close { items: expected } if expected == items => break,
                Item::Close { items: expected } => {
                    return Err(inconsistent(format!("item count {items}, expected {expected}")));
                }
            }
            items = items.saturating_add(1);
        }
        state.restore_header(header);
        state.leases.set_quotas(&quotas);
        state.requests.set_quotas(&quotas);
        state.check().map_err(|broken| inconsistent(broken.to_string()))?;
        Ok(Self { state })
    }
}

impl State {
    fn restore_header(&mut self, header: Header) {
        self.version = header.version;
        self.limits = header.limits;
        self.now = header.now.min(Timestamp::LAST);
        self.tokens = header.tokens;
        self.waits.restore_last_id(header.last_wait);
        self.requests.restore_last_sequence(header.last_request_end);
        self.endings.restore_last_sequence(header.last_ending);
        self.incarnations = header.incarnations;
        self.node_versions = header.node_versions;
        self.held_off_until = header.held_off_until;
    }

    fn restore_request(&mut self, stored: StoredRequest) {
        let end = RequestEnd {
            token: stored.token,
            reason: stored.reason,
            at: stored.at,
            sequence: stored.sequence,
        };
        let key = RequestKey::new(&stored.key, &stored.owner, &stored.id);
        self.requests.restore_ended(key, end);
    }

    fn restore_lease(
        &mut self,
        stored: StoredLease,
        group: Option<Group>,
        sharing: Option<Sharing>,
    ) -> Result<(), SnapshotError> {
        let slot = self.leases.find_or_make(&stored.key);
        match (self.leases.hold(slot).map(Hold::group), sharing) {
            (None, None) | (Some(Some(_)), Some(_)) => {}
            (Some(_), _) => return Err(inconsistent(format!("{} is held twice", stored.key.name))),
            (None, Some(_)) => return Err(inconsistent(format!("{} is not shared", stored.key.name))),
        }
        let request = stored.request.map(|id| {
            let key = RequestKey::new(&stored.key, &stored.owner, &id);
            self.requests.insert(key, RequestState::Held(stored.token))
        });
        let grant = Grant {
            value: group.map_or(Value::String(stored.owner), Value::Shared),
            token: stored.token,
            deadline: stored.deadline,
            ttl: stored.ttl,
            metadata: stored.metadata,
        };
        let mut hold = Hold::new(grant, stored.granted_at);
        hold.set_deadline(stored.deadline, stored.ttl, stored.deadline_set_by);
        hold.request = request;
        if let Some(sharing) = sharing {
            self.leases.add_co_holder(slot, sharing, hold);
        } else {
            self.leases.put_hold(slot, hold);
        }
        Ok(())
    }

    fn restore_wait(
        &mut self,
        stored: StoredWait,
        others: Vec<LeaseKey>,
        sharing: Option<Sharing>,
    ) -> Result<(), SnapshotError> {
        if self.waits.by_attachment(stored.attachment).is_some() {
            return Err(inconsistent(format!(
                "two waits have the attachment {}",
                stored.attachment
            )));
        }
        let mut register = |key: LeaseKey| {
            let request = stored
                .request
                .as_ref()
                .map(|id| RequestKey::new(&key, &stored.owner, id));
            let request = request.map(|key| self.requests.insert(key, RequestState::Waiting(Slot::FIRST)));
            (self.leases.find_or_make(&key), request)
        };
        let (record, request) = register(stored.key);
        let wait = Waiter {
            id: stored.id,
            record,
            others: others.into_iter().map(register).collect(),
            sharing,
            owner: stored.owner,
            ttl: stored.ttl,
            metadata: stored.metadata,
            request,
            attachment: stored.attachment,
            attempt_at: stored.attempt_at,
            deadline: stored.deadline,
            presence: stored.presence,
        };
        self.insert_wait(wait);
        Ok(())
    }
}

fn read_header(input: &mut impl Read, frame: &mut Vec<u8>) -> Result<Header, SnapshotError> {
    let mut start = [0; MAGIC.len() + 1];
    input.read_exact(&mut start).map_err(SnapshotError::Read)?;
    let [magic @ .., found] = start;
    if magic != MAGIC {
        return Err(SnapshotError::NotASnapshot);
    }
    if found != FORMAT {
        return Err(SnapshotError::Item(CodecError::UnknownFormat {
            found,
            known: FORMAT,
        }));
    }
    let header: Header = read_item(input, frame)?;
    let (found, known) = (header.version, MachineVersion::LATEST);
    if found > known {
        return Err(SnapshotError::UnsupportedVersion { found, known });
    }
    Ok(header)
}

/// Allocates only for bytes that are present, so a corrupt length costs no memory.
fn read_item<'a, T: Deserialize<'a>>(
    input: &mut impl Read,
    frame: &'a mut Vec<u8>,
) -> Result<T, SnapshotError> {
    let mut length = [0; 4];
    input.read_exact(&mut length).map_err(SnapshotError::Read)?;
    let length = u32::from_le_bytes(length) as usize;
    if length > ENTRY_BYTES_MAX {
        let error = CodecError::TooLarge {
            what: "snapshot item",
            found: length,
            max: ENTRY_BYTES_MAX,
        };
        return Err(SnapshotError::Item(error));
    }
    frame.clear();
    let read = input
        .by_ref()
        .take(length as u64)
        .read_to_end(frame)
        .map_err(SnapshotError::Read)?;
    if read != length {
        return Err(SnapshotError::Read(io::ErrorKind::UnexpectedEof.into()));
    }
    codec::decode("snapshot item", frame).map_err(SnapshotError::Item)
}

const fn inconsistent(detail: String) -> SnapshotError {
    SnapshotError::Inconsistent { detail }
}
