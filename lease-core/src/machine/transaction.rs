//! Runs Redis commands outside scripts: one alone, or several atomically.

use std::convert::Infallible;

use super::commands::{Engine, Policy};
use super::key_command::{KeyCommand, Sighting, Watched};
use super::keyspace::{Keyspace, Live, NeedsLog, Probe};
use super::outcome::{Effect, Outcome, Refusal};
use super::slab::Slot;
use super::{Command, LeaseMachine};
use crate::limits::{KEYS_PER_CHANGE_MAX, TRANSACTION_COMMANDS_MAX};
use crate::types::Timestamp;

/// When the waiters of a freed key are granted.
#[derive(Debug, Clone)]
pub(super) enum Serving {
    AtOnce,
    /// After all commands of the atomic group.
    Later(Vec<Slot>),
}

/// A keyspace that can run several changes as one.
trait Atomic: Keyspace + Sized {
    fn atomically<T>(engine: &mut Engine<'_, Self>, changes: impl FnOnce(&mut Engine<'_, Self>) -> T) -> T {
        changes(engine)
    }
}

impl Atomic for Probe<'_> {}

impl Atomic for Live<'_> {
    /// No waiter is granted a freed key until all changes are made.
    fn atomically<T>(engine: &mut Engine<'_, Self>, changes: impl FnOnce(&mut Engine<'_, Self>) -> T) -> T {
        engine.keys.machine.serving = Serving::Later(Vec::new());
        let done = changes(engine);
        let Live { machine, effects } = &mut engine.keys;
        if let Serving::Later(slots) = std::mem::replace(&mut machine.serving, Serving::AtOnce) {
            for slot in slots {
                machine.serve_queue(slot, effects);
            }
        }
        done
    }
}

impl LeaseMachine {
    /// Applies a Redis command or transaction; `None` for any other command.
    pub(super) fn apply_redis(&mut self, command: &Command, effects: &mut Vec<Effect>) -> Option<Outcome> {
        let machine = self;
        let Ok::<_, Infallible>(outcome) = run(Live { machine, effects }, command)?;
        Some(outcome)
    }

    /// Returns the outcome of a key command that is certain to be a no-op, such as `SET NX` on an existing key or `DEL`
    /// on a missing one, at a time no earlier than the last entry. Returns `None` if the command must go through the
    /// log or is not a key command.
    #[must_use]
    pub fn idle_outcome(&self, at: Timestamp, command: &Command) -> Option<Outcome> {
        let probed: Result<Outcome, NeedsLog> = run(Probe::new(self, at), command)?;
        probed
            .ok()
            .filter(|outcome| !matches!(outcome, Outcome::Refused(_)))
    }
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the caller applies every other command"
)]
fn run<K: Atomic>(keys: K, command: &Command) -> Option<Result<Outcome, K::Stop>> {
    let engine = &mut Engine::new(keys, Policy::Direct);
    Some(match command {
        Command::Set(set) => engine.set(set),
        Command::SetTtl { key, ttl, condition } => engine.set_ttl(key, *ttl, *condition),
        Command::Key(command) if command.keys() > KEYS_PER_CHANGE_MAX => Ok(too_many_keys()),
        Command::Key(command) => expire_overdue(engine, command)
            .and_then(|()| K::atomically(engine, |engine| engine.execute(command))),
        Command::Transaction { watched, commands } => transaction(engine, watched, commands),
        _ => return None,
    })
}

fn transaction<K: Atomic>(
    engine: &mut Engine<'_, K>,
    watched: &[Watched],
    commands: &[KeyCommand],
) -> Result<Outcome, K::Stop> {
    let keys = commands.iter().map(KeyCommand::keys);
    if keys.fold(watched.len(), usize::saturating_add) > KEYS_PER_CHANGE_MAX
        || commands.len() > TRANSACTION_COMMANDS_MAX
    {
        return Ok(too_many_keys());
    }
    let mut is_unchanged = true;
    for Watched { key, seen } in watched {
        let now = engine.keys.get(key)?.map(|entry| Sighting {
            token: entry.token,
            deadline: entry.expiry.deadline,
        });
        is_unchanged &= now == *seen;
    }
    if !is_unchanged {
        return Ok(Outcome::WatchFailed);
    }
    for command in commands {
        expire_overdue(engine, command)?;
    }
    K::atomically(engine, |engine| {
        let outcomes = commands.iter().map(|command| engine.execute(command));
        outcomes.collect::<Result<_, _>>().map(Outcome::Transaction)
    })
}

/// Expires a command's overdue keys beforehand, so that their waiters come first.
fn expire_overdue<K: Keyspace>(engine: &mut Engine<'_, K>, command: &KeyCommand) -> Result<(), K::Stop> {
    command
        .each_key()
        .try_for_each(|key| engine.keys.get(key).map(drop))
}

pub(super) const fn too_many_keys() -> Outcome {
    Outcome::Refused(Refusal::TooManyKeys {
        max: KEYS_PER_CHANGE_MAX as u64,
    })
}
