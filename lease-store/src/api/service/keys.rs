//! The commands of Redis's keys: a key is a lease, and its value names the owner.

use futures_util::FutureExt as _;
use lease_core::limits::REPLY_VALUES_BYTES_MAX;
use lease_core::machine::{
    Command, Found, Holder, KeyCommand, LeaseKey, Operation, Outcome, Repeat, Set, TtlCondition, ValueKind,
    Watched,
};
use lease_core::redis::{Change, Look, too_many_values};
use lease_core::wire::Reply;
use lease_core::{FenceToken, OwnerId, Ttl};

use super::CallError;
use super::leases::unexpected;
use crate::api::store::{Seen, Store, of_read, request};
use crate::node::orphans::IfUndelivered;
use crate::node::proposer::Request;
use crate::runtime::Rt;

/// The result of `SET`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stored {
    /// It stored the value.
    Yes {
        /// The token under which the key is held now.
        token: FenceToken,
        /// The previous value, if any.
        previous: Option<OwnerId>,
    },
    /// The condition was not met.
    No {
        /// The current value, if any.
        current: Option<OwnerId>,
    },
}

/// The remaining TTL of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TtlAnswer {
    /// There is no such key.
    NoKey,
    /// The key does not expire.
    NoDeadline,
    /// The remaining time in milliseconds.
    Remaining(u64),
}

impl<R: Rt> Store<R> {
    /// Stores a value, like Redis `SET`.
    ///
    /// A key acquired with `NX` is released if the caller goes away before the reply. Any other `SET` persists, as in
    /// Redis.
    ///
    /// # Errors
    /// [`CallError`], which reports whether the command may have been applied.
    ///
    /// # Cancel safety
    /// If the future is dropped, the command may or may not be applied. A key acquired with `NX` is then released; any
    /// other `SET` persists.
    pub async fn set(&self, set: Set) -> Result<Stored, CallError> {
        match self.change(KeyCommand::Set(set)).await? {
            Outcome::Stored { token, previous } => Ok(Stored::Yes { token, previous }),
            Outcome::NotStored { current } => Ok(Stored::No { current }),
            // A set is compared with no value.
            Outcome::WrongType => Ok(Stored::No { current: None }),
            other => Err(unexpected("SET", other)),
        }
    }

    /// Applies a Redis key command and returns its outcome. A no-op writes no log entry.
    ///
    /// # Errors
    /// [`CallError`], which reports whether the command may have been applied.
    ///
    /// # Cancel safety
    /// For `SET NX`, see [`Store::set`]. Other commands may or may not be applied if the future is dropped.
    pub async fn change(&self, command: KeyCommand) -> Result<Outcome, CallError> {
        let if_undelivered = if_undelivered(&command);
        done(
            self.settle(&Operation::Command(command.into()), if_undelivered)
                .await?,
        )
    }

    /// As [`Store::change`], by the log in any case, and in the order in which such futures are polled first.
    pub(crate) fn propose_change<'a>(
        &'a self,
        command: &KeyCommand,
    ) -> impl Future<Output = Result<Outcome, CallError>> + use<'a, R> {
        self.submit(&command.clone().into(), if_undelivered(command))
            .map(|outcome| done(outcome?))
    }

    /// Reads keys through the log, in order with [`Store::propose_change`].
    pub(crate) async fn propose_read(&self, look: &Look) -> Result<Outcome, CallError> {
        // A resent read must return its first result: by then the writes behind it may have been applied.
        let request = Request {
            repeat: Repeat::NeedsNumber,
            ..request(&look.command().into(), IfUndelivered::Keep)?
        };
        done(self.proposer().propose::<R>(request).await.map_err(of_read)?)
    }

    /// Applies several commands atomically. Returns `None`, and applies nothing, if a watched key changed. No log entry
    /// is written if all commands are no-ops.
    ///
    /// # Errors
    /// [`CallError`], which reports whether the command may have been applied.
    ///
    /// # Cancel safety
    /// If the future is dropped, the command may or may not be applied.
    pub async fn transaction(
        &self,
        watched: Vec<Watched>,
        commands: Vec<KeyCommand>,
    ) -> Result<Option<Vec<Outcome>>, CallError> {
        self.exec(&Command::Transaction { watched, commands }.into())
            .await
    }

    /// As [`Store::transaction`], for a transaction of either form.
    pub(crate) async fn exec(&self, transaction: &Operation) -> Result<Option<Vec<Outcome>>, CallError> {
        match self.execute_operation(transaction).await? {
            Outcome::Transaction(outcomes) => Ok(Some(outcomes)),
            Outcome::WatchFailed => Ok(None),
            other => Err(unexpected("EXEC", other)),
        }
    }

    /// Reads the current versions of keys, for detecting later changes. Linearizable.
    ///
    /// # Errors
    /// [`CallError`]; nothing was applied.
    ///
    /// # Cancel safety
    /// Cancel safe: the call is read-only.
    pub async fn sight(&self, keys: Vec<LeaseKey>) -> Result<Vec<Watched>, CallError> {
        // This expires the overdue ones. A later state is as good a starting point for the caller.
        self.see_all(&keys).await?;
        Ok(self.glance(|machine| {
            let watched = |key| Watched {
                seen: machine.sighting(&key),
                key,
            };
            keys.into_iter().map(watched).collect()
        }))
    }

    /// Atomically reads the holders of these keys. Linearizable.
    ///
    /// # Errors
    /// [`CallError`]; nothing was applied.
    ///
    /// # Cancel safety
    /// Cancel safe: the call is read-only.
    pub async fn look(&self, keys: &[LeaseKey]) -> Result<Vec<Option<Holder>>, CallError> {
        let seen = self.see_all(keys).await?;
        Ok(seen.into_iter().map(|seen| seen.map(holder)).collect())
    }

    /// Atomically reads the contents of these keys. Linearizable.
    ///
    /// # Errors
    /// [`CallError`]; nothing was applied.
    ///
    /// # Cancel safety
    /// Cancel safe: the call is read-only.
    pub async fn find(&self, keys: &[LeaseKey]) -> Result<Vec<Found>, CallError> {
        let found = |seen: Option<Seen>| Found::of(seen.map(|seen| (seen.lease.kind, holder(seen))));
        Ok(self.see_all(keys).await?.into_iter().map(found).collect())
    }

    /// The value of a key that holds a string. Linearizable.
    ///
    /// # Errors
    /// [`CallError`]; nothing was applied.
    ///
    /// # Cancel safety
    /// Cancel safe: the call is read-only.
    pub async fn value(&self, key: &LeaseKey) -> Result<Option<OwnerId>, CallError> {
        let lease = self.see(key).await?.map(|seen| seen.lease);
        let string = lease.filter(|lease| lease.kind == ValueKind::String);
        Ok(string.map(|lease| lease.owner))
    }

    /// Returns a key's remaining TTL. Linearizable.
    ///
    /// # Errors
    /// [`CallError`]; nothing was applied.
    ///
    /// # Cancel safety
    /// Cancel safe: the call is read-only.
    pub async fn ttl(&self, key: &LeaseKey) -> Result<TtlAnswer, CallError> {
        Ok(self.see(key).await?.map_or(TtlAnswer::NoKey, |seen| {
            seen.remaining_ms()
                .map_or(TtlAnswer::NoDeadline, TtlAnswer::Remaining)
        }))
    }

    /// Deletes a key regardless of its holder and returns whether it existed.
    ///
    /// # Errors
    /// [`CallError`], which reports whether the command may have been applied.
    ///
    /// # Cancel safety
    /// Not cancel safe: if the future is dropped, the command may or may not be applied, and a retry could delete the
    /// next holder's key.
    pub async fn delete(&self, key: LeaseKey) -> Result<bool, CallError> {
        match self.change(KeyCommand::Delete { keys: vec![key] }).await? {
            Outcome::Count(ended) => Ok(ended > 0),
            other => Err(unexpected("DEL", other)),
        }
    }

    /// Sets a key's TTL regardless of its holder and returns whether it was set. `None` removes the expiry.
    ///
    /// # Errors
    /// [`CallError`], which reports whether the command may have been applied.
    ///
    /// # Cancel safety
    /// Not cancel safe: if the future is dropped, the command may or may not be applied, and a retry could change the
    /// next holder's key.
    pub async fn set_ttl(
        &self,
        key: LeaseKey,
        ttl: Option<Ttl>,
        condition: TtlCondition,
    ) -> Result<bool, CallError> {
        match self.change(KeyCommand::SetTtl { key, ttl, condition }).await? {
            Outcome::TtlSet => Ok(true),
            Outcome::NotFound | Outcome::Unchanged => Ok(false),
            other => Err(unexpected("PEXPIRE", other)),
        }
    }
}

/// A key that `NX` took for a caller that is gone is released.
fn if_undelivered(command: &KeyCommand) -> IfUndelivered {
    match command {
        KeyCommand::Set(set) if set.condition.is_if_absent() => IfUndelivered::Release(set.key.clone()),
        _ => IfUndelivered::Keep,
    }
}

fn done(outcome: Outcome) -> Result<Outcome, CallError> {
    match outcome {
        Outcome::Refused(refusal) => Err(refusal.into()),
        outcome => Ok(outcome),
    }
}

/// How an outcome of a change is answered.
pub(crate) fn changed(asked: &Change, outcome: Outcome) -> Reply {
    match asked.reply(&outcome) {
        Some(reply) => reply,
        None => unexpected("a key command", outcome).to_reply(),
    }
}

/// Bytes of values that the reads of one transaction may still be answered with.
#[derive(Debug)]
pub(crate) struct Room(usize);

impl Room {
    /// That of a whole transaction.
    pub(crate) const fn whole() -> Self {
        Self(REPLY_VALUES_BYTES_MAX)
    }
}

/// How what a transaction saw is answered: with an error in place of values that have no room any more.
pub(crate) fn looked(asked: &Look, outcome: Outcome, wall_ms: i64, room: &mut Room) -> Reply {
    match outcome {
        Outcome::Looked(found) => match room.0.checked_sub(asked.value_bytes(&found)) {
            Some(left) => {
                room.0 = left;
                asked.reply(&found, wall_ms)
            }
            None => too_many_values().into(),
        },
        other => unexpected("a key read", other).to_reply(),
    }
}

fn holder(seen: Seen) -> Holder {
    Holder {
        remaining_ms: seen.remaining_ms(),
        held_for_ms: seen.held_for_ms(),
        token: seen.lease.token,
        owner: seen.lease.owner,
        waiters: seen.lease.waiters,
    }
}
