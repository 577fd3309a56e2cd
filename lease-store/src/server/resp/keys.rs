//! Redis commands on keys, and how a pipeline of them is batched.
//!
//! With no write in flight, reads and writes that would change nothing are answered from this replica, and share one
//! ReadIndex. Behind a write they join it in the log, which orders them without another round trip.

use std::collections::HashMap;
use std::sync::Arc;

use lease_core::machine::{KeyCommand, LeaseKey, LeaseMachine, Operation, Outcome};
use lease_core::redis::{Asked, Call, Change, Context, Look, Spec, ask};
use lease_core::script::ScriptReply;
use lease_core::wire::{ErrorReply, Protocol, Reply, Request};
use lease_core::{SharedBytes, Timestamp};

use super::answer::{Answer, Unclaimed};
use super::connection::Connection;
use super::plan::Plan;
use super::pubsub::Pubsub;
use crate::api::service::{CallError, Room, changed, looked};
use crate::api::store::LeaseStore;
use crate::node::error::StoreError;
use crate::runtime::{Tokio, unix_millis};

/// Limits for reads that go through the log. Their results travel between nodes and are cached for retries.
const LOGGED_READ_KEYS_MAX: usize = 8;
const LOGGED_READ_VALUE_BYTES_MAX: usize = 1_024;
/// Reads of a key since the pipeline last wrote it. A script or another client may make the value large in the meantime,
/// and each read would copy it.
const LOGGED_READS_PER_KEY_MAX: u8 = 4;

/// A command on keys, in the form that the active state machine version takes.
pub(super) enum Parsed {
    Asked(Asked),
    Call(Call),
}

impl Connection {
    pub(super) fn parse(&self, spec: &'static Spec, request: &Request) -> Result<Parsed, ErrorReply> {
        let (spec, context) = (spec.as_of(self.store.version()), context(self));
        match spec.verb() {
            Some(verb) => ask(verb, &request.args().collect::<Vec<_>>(), &context).map(Parsed::Asked),
            None => {
                let arguments = request.args().skip(1).map(SharedBytes::from).collect();
                Call::new(spec, arguments, &context).map(Parsed::Call)
            }
        }
    }
}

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
            let (command, writes) = match &asked {
                Asked::Change(change) => (change.command.clone(), Writes::Maybe),
                Asked::Look(look) => (look.command(), Writes::No),
            };
            match self
                .probe(store, &Operation::Command(command.into()), writes)
                .await
            {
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
                let reply = |outcome| looked(&look, outcome, unix_millis::<Tokio>(), &mut Room::whole());
                outcome.map_or_else(|error| error.to_reply(), reply).into()
            })),
            Asked::Look(look) => Plan::Read(Box::pin(async move {
                let found = store.find(&look.keys).await;
                found
                    .map_or_else(
                        |error| error.to_reply(),
                        |found| look.reply(&found, unix_millis::<Tokio>()),
                    )
                    .into()
            })),
        }
    }

    /// As [`Pipeline::plan`], for a command on a counter or collection.
    pub(super) async fn plan_call(
        &mut self,
        store: &LeaseStore,
        call: Call,
        protocol: Protocol,
        in_flight: usize,
    ) -> Plan {
        let spec = call.spec();
        let is_active = store.version() >= spec.since();
        let timeout = call.blocks_for();
        if in_flight == 0 && is_active && timeout.is_none() {
            let writes = if spec.writes() { Writes::Maybe } else { Writes::No };
            match self.probe(store, &Operation::Call(call.clone()), writes).await {
                Ok(Some(Outcome::Replied(reply))) => return Plan::Now(call.reply_format(protocol)(reply)),
                Ok(_) => {}
                Err(error) => return Plan::Now(CallError::from(error).to_reply()),
            }
        }
        let (store, format) = (store.clone(), call.reply_format(protocol));
        let answer = move |result: Result<ScriptReply, CallError>| {
            Answer::from(result.map_or_else(|error| error.to_reply(), format))
        };
        if let Some(timeout) = timeout {
            Plan::Wait(Box::pin(async move {
                answer(store.call_blocking(call, timeout).await)
            }))
        } else if is_active && (spec.writes() || spec.reads_little()) {
            Plan::Change(Box::pin(async move { answer(store.propose_call(call).await) }))
        } else {
            Plan::Read(Box::pin(async move { answer(store.call(call).await) }))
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
    async fn probe(
        &mut self,
        store: &LeaseStore,
        operation: &Operation,
        writes: Writes,
    ) -> Result<Option<Outcome>, StoreError> {
        let read_index = match &self.read_index {
            Some(read_index) => read_index.clone(),
            None if writes == Writes::Maybe && !store.is_idle(operation) => return Ok(None),
            None => self.read_index.insert(store.proven_time().await).clone(),
        };
        read_index.map(|at| store.glance(|machine| machine.probe(at, operation)))
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Writes {
    No,
    Maybe,
}

fn is_small(machine: &LeaseMachine, look: &Look) -> bool {
    let mut leases = look.keys.iter().filter_map(|key| machine.get(key));
    look.keys.len() <= LOGGED_READ_KEYS_MAX
        && leases.all(|lease| lease.owner.as_bytes().len() <= LOGGED_READ_VALUE_BYTES_MAX)
}

fn reply(pubsub: &Pubsub, asked: &Asked, outcome: Outcome) -> Reply {
    match asked {
        Asked::Change(change) => answered(pubsub, change, outcome),
        Asked::Look(look) => looked(look, outcome, unix_millis::<Tokio>(), &mut Room::whole()),
    }
}

/// What surrounds a command of this connection now.
pub(super) fn context(connection: &Connection) -> Context {
    Context {
        database: connection.session.database,
        value_bytes_max: connection.max_value,
        wall_ms: Some(unix_millis::<Tokio>()),
    }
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
