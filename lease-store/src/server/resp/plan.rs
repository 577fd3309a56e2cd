//! What a request asks for: something that the connection answers itself, a change, a read, or a wait.
//!
//! Consecutive changes of a pipeline are proposed together, in order, and [`super::keys`] lets reads of keys join them.
//! Any other read waits for the changes before it. A wait blocks its connection, as Redis's `BLPOP` does.

use std::future::Future;
use std::ops::ControlFlow::{self, Break, Continue};
use std::pin::Pin;

use lease_core::machine::{LeaseKey, MachineVersion, Watched};
use lease_core::wire::{
    Access, AcquireReply, ErrorWord, LeaseCommand, LeaseVerb, LockCommand, Protocol, Reply, Request,
    Reservation,
};
use lease_core::{Database, LeaseName, SharedBytes};

use super::answer::{Answer, Unclaimed};
use super::client::client;
use super::client_admin;
use super::connection::Connection;
use super::hello::{auth, hello};
use super::keys::{Parsed, Pipeline};
use super::keyspace::Databases;
use super::rights::dismissed;
use super::scripts;
use super::session::Mark;
use super::table::{NO_AUTH, SUBSCRIBED, Spec, command};
use super::verb::{Question, Verb};
use super::{keyspace, questions};
use crate::api::service::{Attempt, CallError};
use crate::api::store::LeaseStore;
use crate::server::access::audit::forced;

/// A call of the store on its way.
pub(super) type Call = Pin<Box<dyn Future<Output = Answer> + Send>>;

/// Keys on their way to be seen.
pub(super) type Sightings = Pin<Box<dyn Future<Output = Result<Vec<Watched>, CallError>> + Send>>;

/// What a request asks for.
pub(super) enum Plan {
    /// The connection has the answer.
    Now(Reply),
    /// The answer ends the connection.
    Last(Reply),
    /// A change: may be proposed together with its neighbours.
    Change(Call),
    /// A script that is expected to write.
    Script(Box<Attempt>),
    /// A command that may need no log entry. It is planned again after a ReadIndex.
    AfterReadIndex(Box<Parsed>),
    /// A read: the changes before it come first.
    Read(Call),
    /// May stand in a queue.
    Wait(Call),
    /// The connection has several answers, or messages that are none.
    Told(Vec<Reply>),
    /// A transaction: what it did to the session is undone if it is not done.
    Exec { call: Call, before: Mark },
    /// A read that the session remembers.
    Watch(Sightings),
}

/// A web page can make a browser send a request to this port, and the lines of its body would be taken for commands. One of
/// these words comes before them.
///
/// Source: Redis ends the connection at the same two.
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
            return Break(Plan::Last(Reply::error(ErrorWord::Err, text)));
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
            let name = String::from_utf8_lossy(request.command()).to_ascii_lowercase();
            let text = format!(
                "Can't execute '{name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this \
                 context"
            );
            return Break(Plan::Now(Reply::error(ErrorWord::Err, text)));
        }
        Continue(spec.verb)
    }

    /// Reads a request. What concerns the session takes effect here, before the next request is read.
    pub(super) fn plan(&mut self, request: &Request, pipeline: &mut Pipeline) -> Plan {
        let verb = match self.admit(request) {
            Continue(verb) => verb,
            Break(plan) => return plan,
        };
        match verb {
            Verb::Subscribe => self.subscribe(request),
            Verb::Psubscribe => self.psubscribe(request),
            Verb::Unsubscribe => self.unsubscribe(request),
            Verb::Punsubscribe => self.punsubscribe(request),
            Verb::Multi => self.multi(),
            Verb::Exec => self.exec(),
            Verb::Discard => self.discard(),
            Verb::Watch => self.watch(request),
            Verb::Quit => Plan::Last(Reply::OK),
            Verb::Reset => {
                self.session.reset();
                Plan::Now(RESET)
            }
            Verb::Ask(Question::Ping) if self.is_subscribed_in_resp2() => {
                let said = Reply::bulk(request.arg(1).unwrap_or_default());
                Plan::Now(Reply::Array(vec![Reply::word("pong"), said]))
            }
            Verb::Lease(verb) => self.plan_lease(verb, request),
            Verb::Lock => self.plan_lock(request),
            Verb::Holders => self.plan_holders(request),
            Verb::Reserved => self.plan_reserved(request),
            Verb::Key(spec) => match self.parse(spec, request) {
                Ok(parsed) => pipeline.plan(self, parsed),
                Err(refused) => Plan::Now(refused.into()),
            },
            Verb::Eval(naming, access) => scripts::eval(self, request, naming, access),
            Verb::Script => scripts::script(self, request),
            Verb::Keys => keyspace::keys(self, request),
            Verb::Scan => keyspace::scan(self, request),
            Verb::Dbsize => keyspace::size(self),
            Verb::Flushdb => keyspace::flush(self, Databases::Selected, request),
            Verb::Flushall => keyspace::flush(self, Databases::All, request),
            Verb::Ask(Question::Client) if client_admin::handles(request) => {
                client_admin::plan(&mut self.registration, &self.session, request)
            }
            Verb::Ask(question) => Plan::Now(self.tell(question, request)),
        }
    }

    /// What the connection answers by itself, within a transaction too.
    pub(super) fn tell(&mut self, question: Question, request: &Request) -> Reply {
        match question {
            Question::Auth => auth(&mut self.session, request),
            Question::Hello => hello(&mut self.session, self.facts.mode, request),
            Question::Client => client(&mut self.registration, &mut self.session, request),
            Question::Cluster => questions::cluster(),
            Question::Command => command(request),
            Question::Config => questions::config(self.session.databases, request),
            Question::Function => questions::function(request),
            Question::Info => self.info(request),
            Question::Latency => questions::latency(request),
            Question::Slowlog => questions::slowlog(request),
            Question::Role => self.role(),
            Question::Sentinel => self.sentinel(request),
            Question::Echo => Reply::bulk(request.arg(1).unwrap_or_default()),
            Question::Ping => request.arg(1).map_or(PONG, Reply::bulk),
            Question::Pubsub => self.pubsub(request),
            Question::Select => {
                let selected = self.session.select(request.arg(1).unwrap_or_default());
                selected.map_or_else(|refused| refused, |()| Reply::OK)
            }
            Question::Time => questions::time(),
            Question::Unwatch => {
                self.session.watched.clear();
                Reply::OK
            }
            Question::Wait => questions::wait(request),
        }
    }

    fn plan_lock(&self, request: &Request) -> Plan {
        let command = match LockCommand::parse(request) {
            Ok(command) => command,
            Err(error) => return Plan::Now(error.to_reply()),
        };
        let (store, database) = (self.store.clone(), self.session.database);
        // Later requests must not overtake it while it waits for its version.
        let waits = command.wait_ms > 0 || store.version() < MachineVersion::LOCKS;
        let call: Call = Box::pin(async move {
            let reply = store.lock(database, command).await;
            reply
                .map_or_else(|error| error.to_reply(), |reply| reply.to_reply())
                .into()
        });
        if waits {
            Plan::Wait(call)
        } else {
            Plan::Change(call)
        }
    }

    fn plan_holders(&self, request: &Request) -> Plan {
        let Ok(LeaseCommand::List(command)) = LeaseCommand::parse(LeaseVerb::List, request) else {
            return self.plan_lease(LeaseVerb::List, request);
        };
        let (store, database) = (self.store.clone(), self.session.database);
        Plan::Read(Box::pin(async move {
            let page = store.list_holders(database, command).await;
            page.map_or_else(|error| error.to_reply(), |page| page.to_reply())
                .into()
        }))
    }

    fn plan_reserved(&self, request: &Request) -> Plan {
        let name = match LeaseName::new(request.arg(1).unwrap_or_default()) {
            Ok(name) => name,
            Err(invalid) => return Plan::Now(Reply::error(ErrorWord::BadName, invalid)),
        };
        let (store, database) = (self.store.clone(), self.session.database);
        Plan::Read(Box::pin(async move {
            let found = store.reserved(database, name).await;
            let reply = found.map_or_else(
                |error| error.to_reply(),
                |found| Reservation::to_reply(found.as_ref()),
            );
            reply.into()
        }))
    }

    fn plan_lease(&self, verb: LeaseVerb, request: &Request) -> Plan {
        let command = match LeaseCommand::parse(verb, request) {
            Ok(command) => command,
            Err(error) => return Plan::Now(error.to_reply()),
        };
        let (store, database) = (self.store.clone(), self.session.database);
        let waits = matches!(&command, LeaseCommand::Acquire(acquire) if acquire.wait_ms > 0);
        let call: Call = if let LeaseCommand::Acquire(acquire) = command {
            Box::pin(acquire_call(store, database, acquire))
        } else if let LeaseCommand::Force { name, reason, .. } = &command {
            let asked = (name.clone(), reason.clone());
            let user = self.session.user().map(|user| user.name().to_owned());
            let by = (self.session.id, user.unwrap_or_default());
            Box::pin(async move {
                let reply = store.execute(database, command).await;
                note_force(&reply, &asked, &by);
                reply.into()
            })
        } else {
            Box::pin(async move { store.execute(database, command).await.into() })
        };
        match verb {
            LeaseVerb::Acquire if waits => Plan::Wait(call),
            LeaseVerb::Acquire
            | LeaseVerb::Renew
            | LeaseVerb::RenewMany
            | LeaseVerb::Release
            | LeaseVerb::Cancel
            | LeaseVerb::Force => Plan::Change(call),
            LeaseVerb::Get | LeaseVerb::List | LeaseVerb::Token | LeaseVerb::History | LeaseVerb::Leader => {
                Plan::Read(call)
            }
        }
    }
}

const PONG: Reply = Reply::Simple(lease_core::wire::Line::from_static("PONG"));
const RESET: Reply = Reply::Simple(lease_core::wire::Line::from_static("RESET"));

/// Writes down who ended a lease against its holder's will, or tried to.
fn note_force(reply: &Reply, (name, reason): &(LeaseName, SharedBytes), (client, user): &(u64, String)) {
    let answer = if let Reply::Error(error) = reply {
        error.to_string()
    } else if *reply == Reply::Nil {
        "not held".to_owned()
    } else {
        "released".to_owned()
    };
    forced(Some(*client), user, name.as_bytes(), reason.as_slice(), &answer);
}

async fn acquire_call(
    store: LeaseStore,
    database: Database,
    acquire: lease_core::wire::AcquireCommand,
) -> Answer {
    let plain: Option<LeaseName> = acquire.request.is_none().then(|| acquire.name.clone());
    match store.acquire(database, acquire).await {
        Ok(reply) => {
            let unclaimed = match (&reply, plain) {
                (AcquireReply::Granted { token, .. }, Some(name)) => Some(Unclaimed {
                    key: LeaseKey::new(database, name),
                    token: *token,
                }),
                _ => None,
            };
            Answer {
                reply: reply.to_reply(),
                unclaimed,
            }
        }
        Err(error) => error.to_reply().into(),
    }
}
