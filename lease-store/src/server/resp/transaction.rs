//! `MULTI`, `EXEC` and `WATCH`: queues commands, and runs them atomically.
//!
//! As in Redis, the arguments of a queued command are parsed at `EXEC`, so an invalid argument is an error among the
//! replies.

use std::sync::Arc;

use lease_core::limits::TRANSACTION_COMMANDS_MAX;
use lease_core::machine::{Operation, Outcome};
use lease_core::redis::{RedisCommand, ReplyContext};
use lease_core::wire::{ErrorWord, Line, Reply, Request};

use super::connection::Connection;
use super::keys::{context, reply};
use super::plan::Plan;
use super::table::{Spec, UNQUEUED};
use super::verb::{QueuedCommand, err};
use crate::api::store::LeaseStore;
use crate::runtime::{Tokio, unix_millis};

/// The maximum total size of the requests that one transaction queues.
const QUEUED_BYTES_MAX: usize = 16 * 1_024 * 1_024;
/// The maximum number of keys that one connection watches.
const WATCHED_MAX: usize = 1_024;
/// The maximum total size of the watched keys, which a connection may keep for as long as it is open.
const WATCHED_BYTES_MAX: usize = 1_024 * 1_024;

const QUEUED: Reply = Reply::Simple(Line::from_static("QUEUED"));

/// A connection's open transaction.
#[derive(Debug, Default)]
pub(super) struct Transaction {
    requests: Vec<(QueuedCommand, Request)>,
    bytes: usize,
    /// Whether `EXEC` must abort, because a command was refused or the user has changed.
    spoilt: bool,
}

impl Transaction {
    /// Makes `EXEC` abort this transaction.
    pub(super) const fn spoil(&mut self) {
        self.spoilt = true;
    }
}

/// One command of a transaction at `EXEC`: a command on keys, or the reply of any other.
type Prepared = Result<RedisCommand, Reply>;

impl Connection {
    /// Queues or refuses a request in a transaction. Returns `None` outside a transaction, or if the request must be
    /// served at once.
    pub(super) fn queue(&mut self, spec: Result<Spec, &Reply>, request: &Request) -> Option<Plan> {
        let transaction = self.session.transaction.as_mut()?;
        let bytes = transaction.bytes.saturating_add(request.arg_bytes());
        let is_full = transaction.requests.len() >= TRANSACTION_COMMANDS_MAX || bytes > QUEUED_BYTES_MAX;
        let refused = match spec.map(Spec::queued) {
            Err(refused) => refused.clone(),
            Ok(None) if spec.is_ok_and(|spec| spec.has(UNQUEUED)) => return None,
            Ok(None) => err("Command not allowed inside a transaction"),
            Ok(Some(_)) if is_full => {
                let text = format!(
                    "a transaction is limited to {TRANSACTION_COMMANDS_MAX} commands and \
                     {QUEUED_BYTES_MAX} bytes"
                );
                Reply::error(ErrorWord::Limit, text)
            }
            Ok(Some(queued)) => {
                transaction.bytes = bytes;
                transaction.requests.push((queued, request.copied()));
                return Some(Plan::Now(QUEUED));
            }
        };
        transaction.spoilt = true;
        Some(Plan::Now(refused))
    }

    /// The total size of the queued requests and the watched keys.
    pub(super) fn transaction_bytes(&self) -> usize {
        let queued = self.session.transaction.as_ref().map_or(0, |begun| begun.bytes);
        let names = self
            .session
            .watched
            .iter()
            .map(|watched| watched.key.name.as_bytes().len());
        names.fold(queued, usize::saturating_add)
    }

    /// `MULTI`
    pub(super) fn multi(&mut self) -> Plan {
        if self.session.transaction.is_some() {
            return Plan::Now(err("MULTI calls can not be nested"));
        }
        self.session.transaction = Some(Transaction::default());
        Plan::Now(Reply::OK)
    }

    /// `DISCARD`
    pub(super) fn discard(&mut self) -> Plan {
        if self.session.transaction.take().is_none() {
            return Plan::Now(err("DISCARD without MULTI"));
        }
        self.session.watched.clear();
        Plan::Now(Reply::OK)
    }

    /// `WATCH key [key ..]`
    pub(super) fn watch(&self, request: &Request) -> Plan {
        if self.session.transaction.is_some() {
            return Plan::Now(err("WATCH inside MULTI is not allowed"));
        }
        let names: Vec<&[u8]> = request.args().skip(1).collect();
        let count = self.session.watched.len().saturating_add(names.len());
        // Outside a transaction, only the watched names count.
        let lengths = names.iter().map(|name| name.len());
        let bytes = lengths.fold(self.transaction_bytes(), usize::saturating_add);
        if count > WATCHED_MAX || bytes > WATCHED_BYTES_MAX {
            let text = format!(
                "WATCH is limited to {WATCHED_MAX} keys and {WATCHED_BYTES_MAX} bytes of key names per \
                 connection"
            );
            return Plan::Now(Reply::error(ErrorWord::Limit, text));
        }
        match context(self).keys(&names) {
            Err(refused) => Plan::Now(refused.into()),
            Ok(keys) => {
                let store = self.store.clone();
                Plan::Watch(Box::pin(async move { store.sight(keys).await }))
            }
        }
    }

    /// `EXEC`
    pub(super) fn exec(&mut self) -> Plan {
        let Some(transaction) = self.session.transaction.take() else {
            return Plan::Now(err("EXEC without MULTI"));
        };
        let watched = std::mem::take(&mut self.session.watched);
        if transaction.spoilt {
            let text = "Transaction discarded because of previous errors.";
            return Plan::Now(Reply::error(ErrorWord::ExecAbort, text));
        }
        let before = self.session.mark();
        let steps: Vec<Prepared> = transaction
            .requests
            .iter()
            .map(|(queued, request)| self.prepare(*queued, request))
            .collect();
        if watched.is_empty() && steps.iter().all(Result::is_err) {
            return Plan::Now(Reply::Array(steps.into_iter().filter_map(Result::err).collect()));
        }
        let commands = steps.iter().flatten().map(RedisCommand::to_step);
        let operation = Operation::transaction(watched, commands.collect());
        let (store, pubsub) = (self.store.clone(), Arc::clone(&self.facts.pubsub));
        let protocol = self.session.protocol;
        let probe = store.may_serve_as_read() || !steps.iter().flatten().any(|step| step.spec().writes());
        let reply = async move {
            store.require(operation.since()).await?;
            let outcome = match probe {
                true => store.probe_or_commit(operation).await?,
                false => store.commit(operation).await?,
            };
            let Some(mut outcomes) = LeaseStore::step_outcomes(outcome)?.map(Vec::into_iter) else {
                return Ok(Reply::NilArray);
            };
            let context = &mut ReplyContext::new(protocol, unix_millis::<Tokio>());
            let replies = steps.into_iter().map(|step| match step {
                Ok(command) => reply(
                    &pubsub,
                    &command,
                    outcomes.next().unwrap_or(Outcome::NotFound),
                    context,
                ),
                Err(reply) => reply,
            });
            Ok(Reply::Array(replies.collect()))
        };
        let call = Box::pin(async { reply.await.into() });
        Plan::Exec { call, before }
    }

    fn prepare(&mut self, queued: QueuedCommand, request: &Request) -> Prepared {
        match queued {
            QueuedCommand::Key(spec) => self.parse(spec, request).map_err(Reply::from),
            QueuedCommand::Local(local) => Err(self.reply_locally(local, request)),
        }
    }
}
