//! Reads a snapshot back.

use std::io::{self, Read};

use serde::Deserialize;

use super::super::acquire::{Grant, request_key};
use super::super::codec::{self, CodecError};
use super::super::keyspace::{Group, PackedSet, Value};
use super::super::record::Hold;
use super::super::requests::{Over, RequestKey, RequestState};
use super::super::slab::Slot;
use super::super::waits::Wait;
use super::super::{LeaseKey, LeaseMachine, MachineVersion};
use super::{FORMAT, Header, Item, MAGIC, SnapshotError, StoredLease, StoredRequest, StoredWait};
use crate::limits::ENTRY_BYTES_MAX;
use crate::types::{Sharing, Timestamp};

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
        read_format(input)?;
        let mut frame = Vec::new();
        let header: Header = read_item(input, &mut frame)?;
        if header.version > MachineVersion::LATEST {
            let known = MachineVersion::LATEST;
            return Err(SnapshotError::UnsupportedVersion {
                found: header.version,
                known,
            });
        }
        let mut machine = Self::with_secret(secret);
        let mut items: u64 = 0;
        let (mut last, mut quotas) = (None, Vec::new());
        loop {
            let item: Item = read_item(input, &mut frame)?;
            let place = Some(item.place());
            if place <= last {
                return Err(inconsistent(format!("item {items} is out of order")));
            }
            last = place;
            match item {
                Item::Request(request) => machine.restore_request(request),
                Item::Lease(lease) => machine.restore_lease(lease, None, None)?,
                Item::Shared { lease, limit } => {
                    machine.restore_lease(lease, Some(Group::empty(limit)), None)?
                }
                Item::CoHolder { lease, sharing } => machine.restore_lease(lease, None, Some(sharing))?,
                Item::Wait(wait) => machine.restore_wait(wait, Vec::new(), None)?,
                Item::LockWait {
                    wait,
                    others,
                    sharing,
                } => machine.restore_wait(wait, others, sharing)?,
                Item::Ending(ending) => machine.endings.restore(ending),
                Item::Session { node, session } => machine.sessions.restore(node, session),
                Item::Script(script) => {
                    machine.load_script(script.digest, &script.program);
                }
                Item::Waited(stored) => {
                    if let Some(slot) = machine.leases.find(&stored.key) {
                        machine.leases.note_waited(slot, stored.waited);
                    }
                }
                Item::Quota { quota, .. } => quotas.push(quota),
                Item::Set { key, .. } => {
                    if let Some(lease) = machine.get(&key) {
                        machine
                            .leases
                            .set_value(&key, Value::PackedSet(Box::new(PackedSet(lease.owner))));
                    }
                }
                Item::Collection { key, collection, .. } => {
                    machine
                        .leases
                        .set_value(&key, Value::Collection(collection.into()));
                }
                Item::Close { items: expected } if expected == items => break,
                Item::Close { items: expected } => {
                    return Err(inconsistent(format!("found {items} items, expected {expected}")));
                }
            }
            items = items.saturating_add(1);
        }
        machine.restore_header(header);
        machine.leases.set_quotas(&quotas);
        machine.requests.set_quotas(&quotas);
        machine
            .check()
            .map_err(|broken| inconsistent(broken.to_string()))?;
        Ok(machine)
    }

    fn restore_header(&mut self, header: Header) {
        self.version = header.version;
        self.limits = header.limits;
        self.now = header.now.min(Timestamp::LAST);
        self.tokens = header.tokens;
        self.waits.restore_last_id(header.last_wait);
        self.requests.restore_last_sequence(header.last_over);
        self.endings.restore_last_sequence(header.last_ending);
        self.incarnations = header.incarnations;
        self.rules_known = header.rules_known;
        self.held_off_until = header.held_off_until;
    }

    fn restore_request(&mut self, stored: StoredRequest) {
        let StoredRequest {
            key,
            owner,
            id,
            token,
            reason,
            at,
            sequence,
        } = stored;
        self.requests.restore_over(
            RequestKey { key, owner, id },
            Over {
                token,
                reason,
                at,
                sequence,
            },
        );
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
            let key = RequestKey {
                key: stored.key,
                owner: stored.owner.clone(),
                id,
            };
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
        let mut place = |key: LeaseKey| {
            let request = stored
                .request
                .as_ref()
                .map(|id| request_key(&key, &stored.owner, id));
            let request = request.map(|key| self.requests.insert(key, RequestState::Waiting(Slot::FIRST)));
            (self.leases.find_or_make(&key), request)
        };
        let (record, request) = place(stored.key);
        let wait = Wait {
            id: stored.id,
            record,
            others: others.into_iter().map(place).collect(),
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

fn read_format(input: &mut impl Read) -> Result<(), SnapshotError> {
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
    Ok(())
}

/// Reads no more than is there: a length that lies costs nothing.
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
