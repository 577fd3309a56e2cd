//! What a command is answered if it changes nothing: then it needs no entry of the log.
//!
//! Whoever serves it has proven that nothing acknowledged is missing here, as for any read.

use super::key_command::{KeyCommand, ManyCondition, Sighting, Watched};
use super::leases::Hold;
use super::outcome::{Found, Holder, Outcome};
use super::slab::Slot;
use super::value::with_members;
use super::{Command, LeaseKey, LeaseMachine, Set, SetExpiry, TtlCondition, ValueKind};
use crate::limits::{KEYS_PER_CHANGE_MAX, TRANSACTION_COMMANDS_MAX};
use crate::types::{Timestamp, Ttl};

/// The log decides: the command changes something, or a key that it touches is due.
struct Busy;

type Idle = Result<Outcome, Busy>;

/// The machine at a moment, to be looked at alone.
#[derive(Clone, Copy)]
struct Still<'a> {
    machine: &'a LeaseMachine,
    at: Timestamp,
}

impl LeaseMachine {
    /// Returns the outcome of a key command that is certain to be a no-op, such as `SET NX` on an existing key or `DEL`
    /// on a missing one, at a time no earlier than the last entry. Returns `None` if the command must go through the
    /// log or is not a key command.
    #[must_use]
    pub fn idle_outcome(&self, at: Timestamp, command: &Command) -> Option<Outcome> {
        let still = Still {
            machine: self,
            at: at.max(self.now),
        };
        let outcome = match command {
            Command::Set(set) => still.set(set),
            Command::SetTtl { key, ttl, condition } => still.set_ttl(key, *ttl, *condition),
            Command::Key(command) => still.key_command(command),
            Command::Transaction { watched, commands } => still.transaction(watched, commands),
            Command::Tick
            | Command::Acquire(_)
            | Command::Renew(_)
            | Command::RenewMany(_)
            | Command::Release { .. }
            | Command::ReleaseByOwner { .. }
            | Command::Force { .. }
            | Command::Cancel { .. }
            | Command::Detach { .. }
            | Command::NodeStarted { .. }
            | Command::NodeLost { .. }
            | Command::RaiseTokenFloor { .. }
            | Command::Activate { .. }
            | Command::SetLimits(_)
            | Command::Delete { .. }
            | Command::Touch { .. }
            | Command::Withdraw { .. }
            | Command::LoadScript { .. }
            | Command::RunScript(_)
            | Command::FlushScripts
            | Command::HoldOff { .. }
            | Command::SetQuotas(_) => Err(Busy),
        };
        outcome.ok()
    }
}

impl<'a> Still<'a> {
    fn held(self, key: &LeaseKey) -> Result<Option<(Slot, &'a Hold)>, Busy> {
        let leases = &self.machine.leases;
        match leases.find(key).and_then(|slot| Some((slot, leases.hold(slot)?))) {
            Some((_, hold)) if hold.is_due(self.at) => Err(Busy),
            held => Ok(held),
        }
    }

    fn hold(self, key: &LeaseKey) -> Result<Option<&'a Hold>, Busy> {
        Ok(self.held(key)?.map(|(_, hold)| hold))
    }

    fn found(self, key: &LeaseKey) -> Result<Found, Busy> {
        let held = self.held(key)?.map(|(slot, hold)| {
            let record = self.machine.leases.get(slot);
            let holder = Holder {
                token: hold.token,
                owner: hold.owner.clone(),
                remaining_ms: hold.remaining_ms(self.at),
                held_for_ms: self.at.millis_since(hold.granted_at),
                waiters: record.map_or(0, |record| u64::from(record.waiters)),
            };
            (hold.kind, holder)
        });
        Ok(Found::of(held))
    }

    fn set(self, set: &Set) -> Idle {
        let hold = self.hold(&set.key)?;
        let is_set = hold.is_some_and(|hold| hold.kind == ValueKind::Set);
        if is_set && set.condition.needs_string() {
            return Ok(Outcome::WrongType);
        }
        let current = hold.map(|hold| hold.owner.clone());
        if !set.condition.holds(current.as_ref()) {
            return Ok(Outcome::NotStored { current });
        }
        match hold {
            // A renewal that leaves the deadline as it is.
            Some(hold)
                if !is_set
                    && set.expiry == SetExpiry::Keep
                    && set.condition.proves_ownership()
                    && set.value == hold.owner =>
            {
                Ok(Outcome::Stored {
                    token: hold.token,
                    previous: current,
                })
            }
            _ => Err(Busy),
        }
    }

    fn set_ttl(self, key: &LeaseKey, ttl: Option<Ttl>, condition: TtlCondition) -> Idle {
        let after = ttl.map_or(Timestamp::NEVER, |ttl| self.at.after(ttl));
        self.move_deadline(key, after, condition)
    }

    fn move_deadline(self, key: &LeaseKey, after: Timestamp, condition: TtlCondition) -> Idle {
        match self.hold(key)? {
            None => Ok(Outcome::NotFound),
            Some(hold) if condition.holds(hold.deadline, after) => Err(Busy),
            Some(_) => Ok(Outcome::Unchanged),
        }
    }

    fn key_command(self, command: &KeyCommand) -> Idle {
        if command.keys() > KEYS_PER_CHANGE_MAX {
            return Err(Busy);
        }
        if let Some((key, kind)) = command.needs()
            && self.hold(key)?.is_some_and(|hold| hold.kind != kind)
        {
            return Ok(Outcome::WrongType);
        }
        match command {
            KeyCommand::Set(set) => self.set(set),
            KeyCommand::SetTtl { key, ttl, condition } => self.set_ttl(key, *ttl, *condition),
            KeyCommand::Delete { keys } => self.unless_any_is_held(keys.iter(), Outcome::Count(0)),
            KeyCommand::DeleteIf { key, condition } => match self.hold(key)? {
                Some(hold) if condition.holds(Some(&hold.owner)) => Err(Busy),
                _ => Ok(Outcome::Count(0)),
            },
            KeyCommand::Take { key } => {
                self.unless_any_is_held(std::iter::once(key), Outcome::Looked(vec![Found::Nothing]))
            }
            KeyCommand::SetMany { pairs, condition } => {
                let mut any_is_held = false;
                for (key, _) in pairs {
                    any_is_held |= self.hold(key)?.is_some();
                }
                if any_is_held && *condition == ManyCondition::IfNoneHeld {
                    Ok(Outcome::Count(0))
                } else {
                    Err(Busy)
                }
            }
            KeyCommand::ExpireNow { key, condition } => self.move_deadline(key, self.at, *condition),
            KeyCommand::Look { keys } => {
                let found: Result<_, Busy> = keys.iter().map(|key| self.found(key)).collect();
                Ok(Outcome::Looked(found?))
            }
            KeyCommand::Publish { .. } => Err(Busy),
            KeyCommand::AddMembers { key, members } => {
                let grown = with_members(self.hold(key)?.map(|hold| &hold.owner), members);
                if matches!(grown, Ok((_, 0))) {
                    Ok(Outcome::Count(0))
                } else {
                    Err(Busy)
                }
            }
        }
    }

    fn unless_any_is_held<'k>(self, mut keys: impl Iterator<Item = &'k LeaseKey>, outcome: Outcome) -> Idle {
        keys.try_for_each(|key| match self.hold(key)? {
            Some(_) => Err(Busy),
            None => Ok(()),
        })?;
        Ok(outcome)
    }

    /// None of its commands changes what the next one sees.
    fn transaction(self, watched: &[Watched], commands: &[KeyCommand]) -> Idle {
        let keys = commands.iter().map(KeyCommand::keys);
        let keys = keys.fold(watched.len(), usize::saturating_add);
        if keys > KEYS_PER_CHANGE_MAX || commands.len() > TRANSACTION_COMMANDS_MAX {
            return Err(Busy);
        }
        let mut is_as_seen = true;
        for Watched { key, seen } in watched {
            let now = self.hold(key)?.map(|hold| Sighting {
                token: hold.token,
                deadline: hold.deadline,
            });
            is_as_seen &= now == *seen;
        }
        if !is_as_seen {
            return Ok(Outcome::WatchFailed);
        }
        let outcomes: Result<_, Busy> = commands.iter().map(|command| self.key_command(command)).collect();
        Ok(Outcome::Transaction(outcomes?))
    }
}
