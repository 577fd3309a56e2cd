//! Serves Redis commands on keys, and batches a pipeline of them.
//!
//! While the connection has no write in flight, reads are answered from this replica and share one ReadIndex. So are
//! writes that would change nothing, such as a losing `SET NX`. A distant follower does not test writes on its replica,
//! and sends them all to the log.
//!
//! A read that follows a write in flight joins it in the log, which orders the two without another round trip.

use std::collections::HashMap;
use std::sync::Arc;

use lease_core::Timestamp;
use lease_core::machine::{LeaseKey, LeaseMachine, Outcome};
use lease_core::redis::{Context, RedisCommand, ReplyContext, Spec};
use lease_core::wire::{ErrorReply, Reply, Request};
use smallvec::SmallVec;

use super::connection::Connection;
use super::plan::Plan;
use super::pubsub::Pubsub;
use crate::api::service::{CallError, unexpected};
use crate::api::store::LeaseStore;
use crate::node::error::StoreError;
use crate::node::proposer;
use crate::runtime::{Tokio, unix_millis};

/// Limits for reads that go through the log. Their results travel between nodes and are cached for retries.
const LOGGED_READ_KEYS_MAX: usize = 8;
const LOGGED_READ_VALUE_BYTES_MAX: usize = 1_024;
/// The limit on logged reads of one key since the pipeline last wrote it. A script or another client may make the value
/// large in the meantime, and each read would copy it.
const LOGGED_READS_PER_KEY_MAX: u8 = 4;

impl Connection {
    pub(super) fn parse(&self, spec: &'static Spec, request: &Request) -> Result<RedisCommand, ErrorReply> {
        let arguments: SmallVec<[&[u8]; 8]> = request.args().skip(1).collect();
        RedisCommand::parse(spec, &arguments, &context(self), self.store.version())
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

    pub(super) fn plan(&mut self, connection: &Connection, command: RedisCommand) -> Plan {
        let (store, spec, protocol) = (&connection.store, command.spec(), connection.session.protocol);
        if store.version() < spec.since() || command.blocks_for().is_some() {
            return plan_alone(connection, command);
        }
        if !connection.has_writes_in_flight() {
            if self.read_index.is_none() {
                self.read_index = store.standalone_time().map(Ok);
            }
            let would_write = |machine: &LeaseMachine| machine.probe_redis(machine.now(), &command).is_none();
            match &self.read_index {
                Some(Ok(at)) => {
                    if let Some(outcome) = store.read_local(|machine| machine.probe_redis(*at, &command)) {
                        let context = &mut ReplyContext::new(protocol, connection.wall_ms);
                        return Plan::Now(reply(&connection.facts.pubsub, &command, outcome, context));
                    }
                }
                Some(Err(error)) => return Plan::Now(CallError::from(error.clone()).to_reply()),
                None if spec.writes() && (store.read_local(would_write) || !store.may_serve_as_read()) => {}
                None => return Plan::AfterReadIndex(Box::new(command)),
            }
        }
        let request = if spec.writes() {
            if let Some(key) = command.stored_key().filter(|_| !self.logged_reads.is_empty()) {
                self.logged_reads.remove(key);
            }
            proposer::Request::new(&command.to_operation())
        } else if spec.reads_little() || (!spec.scans() && self.admit_to_log(store, command.keys())) {
            proposer::Request::read(&command.to_operation())
        } else {
            return plan_alone(connection, command);
        };
        Plan::write(request, move |connection, outcome| {
            let context = &mut ReplyContext::new(protocol, unix_millis::<Tokio>());
            Ok(reply(&connection.facts.pubsub, &command, outcome?, context))
        })
    }

    /// Whether a read of these keys' values is small enough for the log.
    fn admit_to_log(&mut self, store: &LeaseStore, keys: Vec<LeaseKey>) -> bool {
        let are_small = |machine: &LeaseMachine| {
            let mut leases = keys.iter().filter_map(|key| machine.get(key));
            leases.all(|lease| lease.owner.as_bytes().len() <= LOGGED_READ_VALUE_BYTES_MAX)
        };
        let count = |key| {
            let reads = self.logged_reads.entry(key).or_default();
            *reads = reads.saturating_add(1);
            *reads <= LOGGED_READS_PER_KEY_MAX
        };
        !self.has_large_request
            && keys.len() <= LOGGED_READ_KEYS_MAX
            && store.read_local(are_small)
            && keys.into_iter().all(count)
    }
}

/// Plans a command that runs only after the writes before it have completed.
fn plan_alone(connection: &Connection, command: RedisCommand) -> Plan {
    let (store, pubsub) = (connection.store.clone(), Arc::clone(&connection.facts.pubsub));
    let (protocol, blocks) = (connection.session.protocol, command.blocks_for().is_some());
    let answer = Box::pin(async move {
        let outcome = store.execute_redis(&command).await;
        let context = &mut ReplyContext::new(protocol, unix_millis::<Tokio>());
        outcome
            .map(|outcome| reply(&pubsub, &command, outcome, context))
            .into()
    });
    if blocks {
        Plan::Wait(answer)
    } else {
        Plan::Read(answer)
    }
}

/// The context in which this connection's commands are parsed.
pub(super) const fn context(connection: &Connection) -> Context {
    Context {
        database: connection.session.database,
        value_bytes_max: connection.max_value,
        wall_ms: Some(connection.wall_ms),
    }
}

/// Converts an outcome into a command's reply. `PUBLISH` counts this node's subscribers.
pub(super) fn reply(
    pubsub: &Pubsub,
    command: &RedisCommand,
    outcome: Outcome,
    context: &mut ReplyContext,
) -> Reply {
    match (command.reply(outcome, context), command.channel()) {
        (Ok(_), Some(channel)) => Reply::count(pubsub.receivers(channel)),
        (Ok(reply), None) => reply,
        (Err(outcome), _) => unexpected("a key command", outcome).to_reply(),
    }
}
