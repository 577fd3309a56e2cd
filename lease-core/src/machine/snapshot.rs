//! Writes the state as a snapshot. `format::snapshot` describes the bytes.

use std::io::{self, Write};
use std::sync::Arc;

use serde::Serialize;

use super::LeaseMachine;
use crate::format::snapshot::{
    FORMAT, Header, Item, MAGIC, StoredLease, StoredRequest, StoredScript, StoredWait, StoredWaited,
};
use crate::format::{Quota, codec};
use crate::state::keyspace::{Group, Value};
use crate::state::sessions::Sessions;
use crate::state::tables::{Packed, Record, Request, RequestState, ScriptCache, SlabView, Slot, Waiter};
use crate::types::{RequestId, Timestamp};

/// An immutable point-in-time view of the state machine.
#[derive(Debug, Clone)]
pub struct View {
    header: Header,
    records: SlabView<Record>,
    waits: SlabView<Waiter>,
    requests: SlabView<Request>,
    endings: SlabView<Packed>,
    sessions: Sessions,
    scripts: Arc<ScriptCache>,
    quotas: Vec<Quota>,
}

impl LeaseMachine {
    /// Captures the current state. Only pointers are copied, which takes a few hundred microseconds for a million
    /// leases.
    #[must_use]
    pub fn view(&self) -> View {
        let state = &self.state;
        View {
            header: Header {
                version: state.version,
                limits: state.limits,
                now: state.now,
                tokens: state.tokens,
                last_wait: state.waits.last_id(),
                last_request_end: state.requests.last_sequence(),
                last_ending: state.endings.last_sequence(),
                incarnations: state.incarnations.clone(),
                node_versions: state.node_versions.clone(),
                held_off_until: state.held_off_until,
            },
            records: state.leases.view(),
            waits: state.waits.view(),
            requests: state.requests.view(),
            endings: state.endings.view(),
            sessions: state.sessions.clone(),
            scripts: Arc::clone(&state.scripts),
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
        let requests = sorted(&self.requests, |request| match &request.state {
            RequestState::Ended(end) => Some(end.sequence),
            RequestState::Waiting(_) | RequestState::Held(_) => None,
        });
        requests.filter_map(stored_request).try_for_each(&mut write)?;
        let records = sorted(&self.records, |record| Some(record.hold.as_ref()?.token.get()));
        records
            .clone()
            .filter_map(|record| self.stored_lease(record))
            .try_for_each(&mut write)?;
        let waits = sorted(&self.waits, |wait| Some(wait.id.0));
        waits
            .filter_map(|wait| self.stored_wait(wait))
            .try_for_each(&mut write)?;
        for ending in sorted(&self.endings, |ending| Some(ending.clone().unpack().sequence)) {
            write(Item::Ending(ending.clone().unpack()))?;
        }
        for (node, session) in self.sessions.iter() {
            let session = session.clone();
            write(Item::Session { node, session })?;
        }
        for (position, (digest, program)) in (0..).zip(self.scripts.in_order()) {
            let program = Arc::clone(program);
            write(Item::Script(StoredScript {
                position,
                digest,
                program,
            }))?;
        }
        records
            .clone()
            .filter_map(stored_waited)
            .try_for_each(&mut write)?;
        for (position, quota) in (0..).zip(&self.quotas) {
            let quota = quota.clone();
            write(Item::Quota { position, quota })?;
        }
        records.filter_map(stored_value).try_for_each(&mut write)?;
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

    fn stored_wait(&self, wait: &Waiter) -> Option<Item> {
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
            members: (&collection.members).into(),
            revision: collection.revision,
        },
    };
    Some(item)
}

fn stored_request(request: &Request) -> Option<Item> {
    let (key, RequestState::Ended(end)) = (&request.key, &request.state) else {
        return None;
    };
    Some(Item::Request(StoredRequest {
        key: key.key.clone(),
        owner: key.owner.clone(),
        id: key.id.clone(),
        token: end.token,
        reason: end.reason.clone(),
        at: end.at,
        sequence: end.sequence,
    }))
}

/// The elements that have a sort key, in its order. Only references are sorted, so the state is not copied.
fn sorted<T>(slab: &SlabView<T>, key: impl Fn(&T) -> Option<u64>) -> std::vec::IntoIter<&T> {
    let mut keyed = Vec::from_iter(slab.iter().filter_map(|(_, item)| Some((key(item)?, item))));
    keyed.sort_unstable_by_key(|(key, _)| *key);
    Vec::from_iter(keyed.into_iter().map(|(_, item)| item)).into_iter()
}

fn write_item<T: Serialize>(out: &mut impl Write, item: &T) -> io::Result<()> {
    let bytes = codec::encode("snapshot item", item).map_err(io::Error::other)?;
    let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
    out.write_all(&length.to_le_bytes())?;
    out.write_all(&bytes)
}
