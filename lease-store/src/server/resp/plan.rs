//! Decides how each request is served: at once, as a write, as a read, or by waiting.
//!
//! Consecutive writes of a pipeline are submitted together, in order, and [`super::keys`] lets reads of keys join them.
//! Any other read waits for the writes before it. A wait blocks its connection, as Redis's `BLPOP` does.

use std::convert::identity;
use std::ops::ControlFlow::{self, Break, Continue};

use futures_util::future::BoxFuture;
use lease_core::machine::{Outcome, Watched};
use lease_core::redis::RedisCommand;
use lease_core::wire::{Access, ErrorWord, Protocol, Reply, Request};

use super::answer::Answer;
use super::client::client;
use super::connection::Connection;
use super::hello::{auth, hello};
use super::keys::Pipeline;
use super::pubsub::Topic::{Channel, Pattern};
use super::rights::dismissed;
use super::session::Mark;
use super::table::{NO_AUTH, SUBSCRIBED, Spec, command};
use super::verb::{LocalCommand, Verb, err, lowercase};
use super::{client_admin, keyspace, questions, scripts};
use crate::api::service::{Attempt, CallError};
use crate::node::error::StoreError;
use crate::node::proposer;

pub(super) type AnswerFuture = BoxFuture<'static, Answer>;

/// Converts the outcome of a write into its reply.
pub(super) type Finish =
    Box<dyn FnOnce(&Connection, Result<Outcome, CallError>) -> Result<Reply, CallError> + Send>;

/// How a request is served.
pub(super) enum Plan {
    /// The reply is known.
    Now(Reply),
    /// The connection closes after this reply.
    Last(Reply),
    /// A command for the log. It can share an entry with its neighbors.
    Write(proposer::Request, Finish),
    /// A script that is expected to write.
    Script(Box<Attempt>),
    /// A command that may need no log entry. It is planned again after a ReadIndex.
    AfterReadIndex(Box<RedisCommand>),
    /// Runs after the writes before it have completed.
    Read(AnswerFuture),
    /// May block for a long time.
    Wait(AnswerFuture),
    /// Several replies, or push messages.
    Replies(Vec<Reply>),
    /// A transaction. If it is not applied, the session is restored to `before`.
    Exec { call: AnswerFuture, before: Mark },
    /// A read whose result the session keeps.
    Watch(BoxFuture<'static, Result<Vec<Watched>, CallError>>),
}

impl Plan {
    pub(super) fn write(
        request: Result<proposer::Request, StoreError>,
        finish: impl FnOnce(&Connection, Result<Outcome, CallError>) -> Result<Reply, CallError> + Send + 'static,
    ) -> Self {
        match request {
            Ok(request) => Self::Write(request, Box::new(finish)),
            Err(error) => Self::Now(CallError::from(error).to_reply()),
        }
    }

    pub(super) fn read(reply: impl Future<Output = Result<Reply, CallError>> + Send + 'static) -> Self {
        Self::Read(Box::pin(async { reply.await.into() }))
    }
}

/// Detects an HTTP request. A web page can make a browser send one to this port, and the lines of its body would run as
/// commands. `POST` or `Host:` always precedes the body.
///
/// Source: Redis closes the connection on the same two words.
fn is_http(request: &Request) -> bool {
    let word = request.command();
    word.eq_ignore_ascii_case(b"POST") || word.eq_ignore_ascii_case(b"Host:")
}

impl Connection {
    fn is_subscribed_in_resp2(&self) -> bool {
        self.session.protocol == Protocol::Resp2 && self.session.subscriptions() > 0
    }

    /// Returns the command to run now, unless the request is refused or queued in a transaction.
    fn admit(&mut self, request: &Request) -> ControlFlow<Plan, Verb> {
        if self.session.must_leave() {
            return Break(Plan::Last(dismissed()));
        }
        let spec = Spec::of(request);
        if spec.is_err() && is_http(request) {
            let text =
                "this port speaks RESP, not HTTP: the dashboard and the metrics are at the admin address";
            return Break(Plan::Last(err(text)));
        }
        if spec.is_ok() {
            request.command().clone_into(&mut self.session.last_command);
        }
        let needs_no_password = spec.as_ref().is_ok_and(|spec| spec.has(NO_AUTH));
        if self.session.access == Access::Unauthenticated && spec.is_ok() && !needs_no_password {
            return Break(Plan::Now(Reply::error(
                ErrorWord::NoAuth,
                "Authentication required.",
            )));
        }
        if let Some(refused) = spec.as_ref().ok().and_then(|spec| self.refused(*spec, request)) {
            return Break(Plan::Now(refused));
        }
        if let Some(plan) = self.queue(spec.as_ref().copied(), request) {
            return Break(plan);
        }
        let spec = match spec {
            Ok(spec) => spec,
            Err(refused) => return Break(Plan::Now(refused)),
        };
        if self.is_subscribed_in_resp2() && !spec.has(SUBSCRIBED) {
            let name = lowercase(request.command());
            let text = format!(
                "Can't execute '{name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this \
                 context"
            );
            return Break(Plan::Now(err(text)));
        }
        Continue(spec.verb)
    }

    /// Plans a request. Changes to the session take effect here, before the next request is planned.
    pub(super) fn plan(&mut self, request: &Request, pipeline: &mut Pipeline) -> Plan {
        let verb = match self.admit(request) {
            Continue(verb) => verb,
            Break(plan) => return plan,
        };
        match verb {
            Verb::Subscribe => self.listen(Channel, "subscribe", request),
            Verb::Psubscribe => self.listen(Pattern, "psubscribe", request),
            Verb::Unsubscribe => self.leave(Channel, "unsubscribe", request),
            Verb::Punsubscribe => self.leave(Pattern, "punsubscribe", request),
            Verb::Multi => self.multi(),
            Verb::Exec => self.exec(),
            Verb::Discard => self.discard(),
            Verb::Watch => self.watch(request),
            Verb::Quit => Plan::Last(Reply::OK),
            Verb::Reset => {
                self.session.reset();
                Plan::Now(RESET)
            }
            Verb::Local(LocalCommand::Ping) if self.is_subscribed_in_resp2() => {
                let said = Reply::bulk(request.arg(1).unwrap_or_default());
                Plan::Now(Reply::Array(vec![Reply::word("pong"), said]))
            }
            Verb::Lease(verb) => self.plan_lease(verb, request),
            Verb::Lock => self.plan_lock(request),
            Verb::Holders => self.plan_holders(request),
            Verb::Reserved => self.plan_reserved(request),
            Verb::Key(spec) => match self.parse(spec, request) {
                Ok(command) => pipeline.plan(self, command),
                Err(refused) => Plan::Now(refused.into()),
            },
            Verb::Eval(naming, access) => scripts::eval(self, request, naming, access),
            Verb::Script => scripts::script(self, request),
            Verb::Keys => keyspace::keys(self, request).unwrap_or_else(Plan::Now),
            Verb::Scan => keyspace::scan(self, request).unwrap_or_else(Plan::Now),
            Verb::Dbsize => keyspace::size(self),
            Verb::Flushdb | Verb::Flushall => keyspace::flush(self, verb, request),
            Verb::Local(LocalCommand::Client) if client_admin::handles(request) => {
                client_admin::plan(&mut self.registration, &self.session, request)
            }
            Verb::Local(local) => Plan::Now(self.reply_locally(local, request)),
        }
    }

    /// Runs a command that does not involve the store, also within a transaction.
    pub(super) fn reply_locally(&mut self, local: LocalCommand, request: &Request) -> Reply {
        match local {
            LocalCommand::Auth => auth(&mut self.session, request),
            LocalCommand::Hello => {
                hello(&mut self.session, self.facts.mode, request).unwrap_or_else(identity)
            }
            LocalCommand::Client => client(&mut self.registration, &mut self.session, request),
            LocalCommand::Command => command(request),
            LocalCommand::Config => questions::config(self.session.databases, request),
            LocalCommand::Cluster => err("This instance has cluster support disabled"),
            LocalCommand::Function => questions::function(request),
            LocalCommand::Latency => questions::latency(request),
            LocalCommand::Slowlog => questions::slowlog(request),
            LocalCommand::Info => self.info(request),
            LocalCommand::Role => self.role(),
            LocalCommand::Sentinel => self.sentinel(request),
            LocalCommand::Echo => Reply::bulk(request.arg(1).unwrap_or_default()),
            LocalCommand::Ping => request.arg(1).map_or(PONG, Reply::bulk),
            LocalCommand::Pubsub => self.pubsub(request),
            LocalCommand::Select => {
                let selected = self.session.select(request.arg(1).unwrap_or_default());
                selected.err().unwrap_or(Reply::OK)
            }
            LocalCommand::Time => questions::time(),
            LocalCommand::Unwatch => {
                self.session.watched.clear();
                Reply::OK
            }
            LocalCommand::Wait => questions::wait(request),
        }
    }
}

const PONG: Reply = Reply::Simple(lease_core::wire::Line::from_static("PONG"));
const RESET: Reply = Reply::Simple(lease_core::wire::Line::from_static("RESET"));
