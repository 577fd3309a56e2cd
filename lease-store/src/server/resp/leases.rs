//! Plans the `LEASE.*` commands.

use lease_core::machine::{Command, LeaseKey, Operation, Outcome};
use lease_core::wire::{
    ErrorReply, ErrorWord, ForceReply, LeaseCommand, LeaseVerb, LockCommand, Reply, Request, Reservation,
};
use lease_core::{FenceToken, LeaseName, SharedBytes};

use super::answer::Answer;
use super::connection::Connection;
use super::plan::Plan;
use crate::api::service::{CallError, operations, outcomes};
use crate::node::orphans::IfUndelivered;
use crate::node::proposer;
use crate::server::access::audit::forced;

type ToReply = fn(Outcome) -> Result<Reply, CallError>;

impl Connection {
    pub(super) fn plan_lease(&self, verb: LeaseVerb, request: &Request) -> Plan {
        let database = self.session.database;
        let key = |name| LeaseKey::new(database, name);
        let (command, to_reply): (Command, ToReply) = match LeaseCommand::parse(verb, request) {
            Err(error) => return Plan::Now(error.to_reply()),
            Ok(LeaseCommand::Acquire(command)) => {
                let to_reply = |outcome| Ok(outcomes::acquired(outcome)?.to_reply());
                return self.plan_acquisition(operations::acquire(database, command), to_reply);
            }
            Ok(LeaseCommand::Renew(command)) => (operations::renew(database, command), |outcome| {
                Ok(outcomes::renewed(outcome)?.to_reply())
            }),
            Ok(LeaseCommand::RenewMany(command)) => (operations::renew_many(database, command), |outcome| {
                Ok(outcomes::renewed_many(outcome)?.to_reply())
            }),
            Ok(LeaseCommand::Release { name, token }) => (operations::release(key(name), token), |outcome| {
                Ok(outcomes::released(outcome)?.to_reply())
            }),
            Ok(LeaseCommand::Cancel { name, owner, request }) => {
                let key = key(name);
                let to_reply = |outcome| Ok(outcomes::cancelled(outcome)?.to_reply());
                (Command::Cancel { key, owner, request }, to_reply)
            }
            Ok(LeaseCommand::Force { name, reason, token }) => return self.plan_force(name, token, reason),
            Ok(read) => {
                let store = self.store.clone();
                return Plan::read(async move { Ok(store.execute(database, read).await) });
            }
        };
        Plan::write(proposer::Request::new(&command.into()), move |_, outcome| {
            to_reply(outcome?)
        })
    }

    pub(super) fn plan_lock(&self, request: &Request) -> Plan {
        let to_reply = |outcome| Ok(outcomes::locked(outcome)?.to_reply());
        match LockCommand::parse(request) {
            Ok(command) => self.plan_acquisition(operations::lock(self.session.database, command), to_reply),
            Err(error) => Plan::Now(error.to_reply()),
        }
    }

    /// An acquisition blocks its connection if it may wait in a queue, or for its state machine version.
    fn plan_acquisition(&self, (operation, wait_ms): (Operation, u64), to_reply: ToReply) -> Plan {
        if wait_ms == 0 && self.store.version() >= operation.since() {
            return Plan::write(proposer::Request::new(&operation), move |_, outcome| {
                to_reply(outcome?)
            });
        }
        let (store, if_undelivered) = (self.store.clone(), IfUndelivered::of(&operation));
        let answer = async move {
            store.require(operation.since()).await?;
            let outcome = store.commit_waiting(operation, wait_ms).await?;
            let (unclaimed, reply) = (if_undelivered.orphan(&outcome), to_reply(outcome)?);
            Ok(Answer { reply, unclaimed })
        };
        Plan::Wait(Box::pin(async {
            answer.await.unwrap_or_else(|error| Err(error).into())
        }))
    }

    /// Every attempt to revoke a lease is written to the audit log.
    fn plan_force(&self, name: LeaseName, token: Option<FenceToken>, reason: SharedBytes) -> Plan {
        let command = Command::Force {
            key: LeaseKey::new(self.session.database, name.clone()),
            token,
            reason: reason.clone(),
        };
        let user = self.session.user().map_or("", |user| user.name()).to_owned();
        Plan::write(
            proposer::Request::new(&command.into()),
            move |connection, outcome| {
                let reply = outcome.and_then(outcomes::forced);
                let result = match &reply {
                    Ok(ForceReply::NotHeld) => "not held".to_owned(),
                    Ok(ForceReply::Released { .. }) => "released".to_owned(),
                    Err(error) => ErrorReply::new(error.word(), error).to_string(),
                };
                forced(
                    Some(connection.session.id),
                    &user,
                    name.as_bytes(),
                    reason.as_slice(),
                    &result,
                );
                Ok(reply?.to_reply())
            },
        )
    }

    pub(super) fn plan_holders(&self, request: &Request) -> Plan {
        let Ok(LeaseCommand::List(command)) = LeaseCommand::parse(LeaseVerb::List, request) else {
            return self.plan_lease(LeaseVerb::List, request);
        };
        let (store, database) = (self.store.clone(), self.session.database);
        Plan::read(async move { Ok(store.list_holders(database, command).await?.to_reply()) })
    }

    pub(super) fn plan_reserved(&self, request: &Request) -> Plan {
        let name = match LeaseName::new(request.arg(1).unwrap_or_default()) {
            Ok(name) => name,
            Err(invalid) => return Plan::Now(Reply::error(ErrorWord::BadName, invalid)),
        };
        let (store, database) = (self.store.clone(), self.session.database);
        Plan::read(async move {
            let reservation = store.reserved(database, name).await?;
            Ok(Reservation::to_reply(reservation.as_ref()))
        })
    }
}
