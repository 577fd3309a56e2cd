//! Redis commands on keys, and how a pipeline of them is batched.
//!
//! With no write in flight, reads and writes that would change nothing are answered from this replica, and share one
//! ReadIndex. Behind a write they join it in the log, which orders them without another round trip.

use std::collections::HashMap;
use std::sync::Arc;

use lease_core::machine::{KeyCommand, LeaseKey, LeaseMachine, Outcome};
use lease_core::redis::{Asked, Call, Change, Context, Look, Spec, ask_from};
use lease_core::script::ScriptReply;
use lease_core::wire::{ErrorReply, Reply, Request};
use lease_core::{SharedBytes, Timestamp};

use super::answer::{Answer, Unclaimed};
use super::connection::Connection;
use super::plan::Plan;
use super::pubsub::Pubsub;
use crate::api::service::{CallError, Room, changed, looked, replied};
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
            Some(verb) => ask_from(verb, request.args(), &context).map(Parsed::Asked),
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

    pub(super) fn set_read_index(&mut self, read_index: Result<Timestamp, StoreError>) {
        self.read_index = Some(read_index);
    }

    pub(super) fn plan(&mut self, connection: &Connection, parsed: Parsed) -> Plan {
        let store = &connection.store;
        if !connection.has_changes_in_flight() && parsed.may_skip_log(store) {
            if self.read_index.is_none() {
                self.read_index = store.standalone_time().map(Ok);
            }
            match &self.read_index {
                Some(Ok(at)) => {
                    if let Some(outcome) = store.glance(|machine| parsed.probe(machine, *at)) {
                        return Plan::Now(parsed.reply(connection, outcome));
                    }
                }
                Some(Err(error)) => return Plan::Now(CallError::from(error.clone()).to_reply()),
                None if parsed.writes()
                    && store
                        .glance(|machine| parsed.probe(machine, machine.now()))
                        .is_none() => {}
                None => return Plan::AfterReadIndex(Box::new(parsed)),
            }
        }
        match parsed {
            Parsed::Asked(asked) => self.plan_asked(store, &connection.facts.pubsub, asked),
            Parsed::Call(call) => plan_call(connection, call),
        }
    }

    fn plan_asked(&mut self, store: &LeaseStore, pubsub: &Arc<Pubsub>, asked: Asked) -> Plan {
        let store = store.clone();
        match asked {
            Asked::Change(change) => {
                if let KeyCommand::Set(set) = &change.command
                    && !self.logged_reads.is_empty()
                {
                    self.logged_reads.remove(&set.key);
                }
                let pubsub = Arc::clone(pubsub);
                Plan::Change(Box::pin(async move {
                    let outcome = store.propose_change(&change.command).await;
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
}

impl Parsed {
    const fn writes(&self) -> bool {
        match self {
            Self::Asked(asked) => matches!(asked, Asked::Change(_)),
            Self::Call(call) => call.spec().writes(),
        }
    }

    fn may_skip_log(&self, store: &LeaseStore) -> bool {
        match self {
            Self::Asked(_) => true,
            Self::Call(call) => store.version() >= call.spec().since() && call.blocks_for().is_none(),
        }
    }

    /// Returns the outcome, if the command changes nothing.
    fn probe(&self, machine: &LeaseMachine, at: Timestamp) -> Option<Outcome> {
        match self {
            Self::Asked(Asked::Change(change)) => machine.probe_command(at, &change.command),
            Self::Asked(Asked::Look(look)) => machine.probe_read(at, &look.keys),
            Self::Call(call) => machine.probe_call(at, call),
        }
    }

    fn reply(&self, connection: &Connection, outcome: Outcome) -> Reply {
        match self {
            Self::Asked(Asked::Change(change)) => answered(&connection.facts.pubsub, change, outcome),
            Self::Asked(Asked::Look(look)) => looked(look, outcome, connection.wall_ms, &mut Room::whole()),
            Self::Call(call) => replied(Ok(outcome), call.spec()).map_or_else(
                |error| error.to_reply(),
                call.reply_format(connection.session.protocol),
            ),
        }
    }
}

/// Plans a command on a counter or collection that this replica cannot answer at once.
fn plan_call(connection: &Connection, call: Call) -> Plan {
    let (store, spec) = (connection.store.clone(), call.spec());
    let format = call.reply_format(connection.session.protocol);
    let answer = move |result: Result<ScriptReply, CallError>| {
        Answer::from(result.map_or_else(|error| error.to_reply(), format))
    };
    if let Some(timeout) = call.blocks_for() {
        Plan::Wait(Box::pin(async move {
            answer(store.call_blocking(call, timeout).await)
        }))
    } else if store.version() >= spec.since() && (spec.writes() || spec.reads_little()) {
        Plan::Change(Box::pin(async move { answer(store.propose_call(call).await) }))
    } else {
        Plan::Read(Box::pin(async move { answer(store.call(call).await) }))
    }
}

fn is_small(machine: &LeaseMachine, look: &Look) -> bool {
    let mut leases = look.keys.iter().filter_map(|key| machine.get(key));
    look.keys.len() <= LOGGED_READ_KEYS_MAX
        && leases.all(|lease| lease.owner.as_bytes().len() <= LOGGED_READ_VALUE_BYTES_MAX)
}

/// What surrounds a command of this connection now.
pub(super) const fn context(connection: &Connection) -> Context {
    Context {
        database: connection.session.database,
        value_bytes_max: connection.max_value,
        wall_ms: Some(connection.wall_ms),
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
