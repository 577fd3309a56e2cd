//! Redis commands on keys, and how a pipeline of them is batched.
//!
//! With no write in flight, reads and writes that would change nothing are answered from this replica, and share one
//! ReadIndex. Behind a write they join it in the log, which orders them without another round trip.

use std::collections::HashMap;
use std::sync::Arc;

use lease_core::Timestamp;
use lease_core::machine::{Command, KeyCommand, LeaseKey, LeaseMachine, Outcome};
use lease_core::redis::{Asked, Change, Context, Look};
use lease_core::wire::Reply;

use super::answer::{Answer, Unclaimed};
use super::connection::Connection;
use super::plan::Plan;
use super::pubsub::Pubsub;
use crate::api::service::{CallError, Room, changed, looked};
use crate::api::store::LeaseStore;
use crate::node::error::StoreError;
use crate::runtime::{Tokio, unix_time};

/// Limits for reads that go through the log. Their results travel between nodes and are cached for retries.
const LOGGED_READ_KEYS_MAX: usize = 8;
const LOGGED_READ_VALUE_BYTES_MAX: usize = 1_024;
/// Reads of a key since the pipeline last wrote it. A script or another client may make the value large in the meantime,
/// and each read would copy it.
const LOGGED_READS_PER_KEY_MAX: u8 = 4;

/// State shared by the requests that arrived together.
#[derive(Debug, Default)]
pub(super) struct Pipeline {
    /// The result of a ReadIndex that began after these requests arrived and after all earlier ones were answered.
    read_index: Option<Result<Timestamp, StoreError>>,
    /// Whether a request so far may have stored a value too large for a read in the log.
    has_large_request: bool,
    logged_reads: HashMap<LeaseKey, u8>,
}

impl Pipeline {
    pub(super) const fn note_request(&mut self, bytes: usize) {
        self.has_large_request |= bytes > LOGGED_READ_VALUE_BYTES_MAX;
    }

    /// Call this for each request that is not answered at once: it may write, or let more requests arrive.
    pub(super) fn forget_read_index(&mut self) {
        self.read_index = None;
    }

    /// Plans a command that has `in_flight` unanswered changes before it.
    pub(super) async fn plan(
        &mut self,
        store: &LeaseStore,
        pubsub: &Arc<Pubsub>,
        asked: Asked,
        in_flight: usize,
    ) -> Plan {
        if in_flight == 0 {
            match self.probe(store, &asked).await {
                Ok(Some(outcome)) => return Plan::Now(reply(pubsub, &asked, outcome)),
                Ok(None) => {}
                Err(error) => return Plan::Now(CallError::from(error).to_reply()),
            }
        }
        let store = store.clone();
        match asked {
            Asked::Change(change) => {
                if let KeyCommand::Set(set) = &change.command {
                    self.logged_reads.remove(&set.key);
                }
                let pubsub = Arc::clone(pubsub);
                Plan::Change(Box::pin(async move {
                    let outcome = store.propose_change(change.command.clone()).await;
                    answer(&pubsub, &change, outcome)
                }))
            }
            Asked::Look(look) if self.admit_to_log(&store, &look) => Plan::Change(Box::pin(async move {
                let outcome = store.propose_read(&look).await;
                let reply = |outcome| looked(&look, outcome, wall_ms(), &mut Room::whole());
                outcome.map_or_else(|error| error.to_reply(), reply).into()
            })),
            Asked::Look(look) => Plan::Read(Box::pin(async move {
                let found = store.find(&look.keys).await;
                found
                    .map_or_else(|error| error.to_reply(), |found| look.reply(&found, wall_ms()))
                    .into()
            })),
        }
    }

    fn admit_to_log(&mut self, store: &LeaseStore, look: &Look) -> bool {
        let mut count = |key: &LeaseKey| {
            let reads = self.logged_reads.entry(key.clone()).or_default();
            *reads = reads.saturating_add(1);
            *reads <= LOGGED_READS_PER_KEY_MAX
        };
        !self.has_large_request
            && store.glance(|machine| is_small(machine, look))
            && look.keys.iter().all(&mut count)
    }

    /// Returns the outcome of a command that needs no log entry.
    async fn probe(&mut self, store: &LeaseStore, asked: &Asked) -> Result<Option<Outcome>, StoreError> {
        let command: Command = match asked {
            Asked::Change(change) => change.command.clone().into(),
            Asked::Look(look) => look.command().into(),
        };
        let read_index = match &self.read_index {
            Some(read_index) => read_index.clone(),
            None if matches!(asked, Asked::Change(_)) && !store.is_idle(&command) => return Ok(None),
            None => self.read_index.insert(store.proven_time().await).clone(),
        };
        read_index.map(|at| store.glance(|machine| machine.idle_outcome(at, &command)))
    }
}

fn is_small(machine: &LeaseMachine, look: &Look) -> bool {
    let mut leases = look.keys.iter().filter_map(|key| machine.get(key));
    look.keys.len() <= LOGGED_READ_KEYS_MAX
        && leases.all(|lease| lease.owner.as_bytes().len() <= LOGGED_READ_VALUE_BYTES_MAX)
}

fn reply(pubsub: &Pubsub, asked: &Asked, outcome: Outcome) -> Reply {
    match asked {
        Asked::Change(change) => answered(pubsub, change, outcome),
        Asked::Look(look) => looked(look, outcome, wall_ms(), &mut Room::whole()),
    }
}

/// What surrounds a command of this connection now.
pub(super) fn context(connection: &Connection) -> Context {
    Context {
        database: connection.session.database,
        value_bytes_max: connection.max_value,
        wall_ms: Some(wall_ms()),
    }
}

/// Milliseconds since 1970 by the wall clock of this node, which nothing in the log rests on.
pub(super) fn wall_ms() -> i64 {
    i64::try_from(unix_time::<Tokio>().as_millis()).unwrap_or(i64::MAX)
}

fn answer(pubsub: &Pubsub, asked: &Change, outcome: Result<Outcome, CallError>) -> Answer {
    let outcome = match outcome {
        Ok(outcome) => outcome,
        Err(error) => return error.to_reply().into(),
    };
    let unclaimed = unclaimed(&asked.command, &outcome);
    Answer {
        reply: answered(pubsub, asked, outcome),
        unclaimed,
    }
}

/// The answer to a change. Who hears a message is known here alone: the log tells every node's subscribers.
pub(super) fn answered(pubsub: &Pubsub, asked: &Change, outcome: Outcome) -> Reply {
    if let KeyCommand::Publish { channel, .. } = &asked.command {
        return Reply::count(pubsub.receivers(channel.as_slice()));
    }
    changed(asked, outcome)
}

/// A lock that `SET NX` took is its caller's alone.
fn unclaimed(command: &KeyCommand, outcome: &Outcome) -> Option<Unclaimed> {
    match (command, outcome) {
        (KeyCommand::Set(set), Outcome::Stored { token, .. }) if set.condition.is_if_absent() => {
            let (key, token) = (set.key.clone(), *token);
            Some(Unclaimed { key, token })
        }
        _ => None,
    }
}
