//! Runs Redis commands outside scripts: one alone, or several atomically.

use std::convert::Infallible;

use super::commands::{Engine, Policy};
use super::key_command::{KeyCommand, Watched};
use super::keyspace::{Keyspace, Live, NeedsLog, Probe};
use super::outcome::{Effect, Outcome, Refusal};
use super::slab::Slot;
use super::{Command, LeaseKey, LeaseMachine, Operation, Step};
use crate::limits::{
    KEYS_PER_CHANGE_MAX, MEMBER_OVERHEAD_BYTES, REPLY_VALUES_BYTES_MAX, TRANSACTION_COMMANDS_MAX,
};
use crate::redis::Call;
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
        let Ok::<_, Infallible>(outcome) = run(
            &mut Engine::new(Live { machine, effects }, Policy::Direct),
            command,
        )?;
        Some(outcome)
    }

    pub(super) fn apply_redis_operation(
        &mut self,
        operation: &Operation,
        effects: &mut Vec<Effect>,
    ) -> Outcome {
        let machine = self;
        let mut engine = Engine::new(Live { machine, effects }, Policy::Direct);
        let outcome = run_operation(&mut engine, operation);
        engine.keys.machine.entry.steps.spend_on(engine.walked_bytes);
        outcome.map_or(Outcome::Done, |Ok::<_, Infallible>(outcome)| outcome)
    }

    /// Returns the outcome of a key command that is certain to be a no-op, such as `SET NX` on an existing key or `DEL`
    /// on a missing one, at a time no earlier than the last entry. Returns `None` if the command must go through the
    /// log or is not a key command.
    #[must_use]
    pub fn idle_outcome(&self, at: Timestamp, command: &Command) -> Option<Outcome> {
        answered(run(
            &mut Engine::new(Probe::new(self, at), Policy::Direct),
            command,
        ))
    }

    /// Like [`LeaseMachine::idle_outcome`], for a key command.
    #[must_use]
    pub fn probe_command(&self, at: Timestamp, command: &KeyCommand) -> Option<Outcome> {
        let mut engine = Engine::new(Probe::new(self, at), Policy::Direct);
        answered(Some(if let KeyCommand::Set(set) = command {
            engine.set(set)
        } else {
            run_key(&mut engine, command)
        }))
    }

    /// Like [`LeaseMachine::idle_outcome`], for a command on a counter or collection.
    #[must_use]
    pub fn probe_call(&self, at: Timestamp, call: &Call) -> Option<Outcome> {
        answered(Some(Engine::new(Probe::new(self, at), Policy::Direct).call(call)))
    }

    /// Reads keys at a time no earlier than the last entry. Returns `None` if the log must first expire one of them.
    #[must_use]
    pub fn probe_read(&self, at: Timestamp, keys: &[LeaseKey]) -> Option<Outcome> {
        let mut engine = Engine::new(Probe::new(self, at), Policy::Direct);
        answered((keys.len() <= KEYS_PER_CHANGE_MAX).then(|| engine.read(keys).map(Outcome::Looked)))
    }

    /// Like [`LeaseMachine::idle_outcome`], for any operation.
    #[must_use]
    pub fn probe(&self, at: Timestamp, operation: &Operation) -> Option<Outcome> {
        answered(run_operation(
            &mut Engine::new(Probe::new(self, at), Policy::Direct),
            operation,
        ))
    }
}

fn answered(probed: Option<Result<Outcome, NeedsLog>>) -> Option<Outcome> {
    probed?
        .ok()
        .filter(|outcome| !matches!(outcome, Outcome::Refused(_)))
}

fn run_operation<K: Atomic>(
    engine: &mut Engine<'_, K>,
    operation: &Operation,
) -> Option<Result<Outcome, K::Stop>> {
    match operation {
        Operation::Command(command) => run(engine, command),
        Operation::Call(call) => Some(engine.call(call)),
        Operation::Lock(_) => None,
        Operation::Transaction { watched, steps } => {
            let parts = steps.iter().map(|step| match step {
                Step::Key(command) => Part::Key(command),
                Step::Call(call) => Part::Call(call),
            });
            Some(transaction(engine, watched, parts))
        }
    }
}

/// One command of a transaction of either form.
#[derive(Clone, Copy)]
enum Part<'a> {
    Key(&'a KeyCommand),
    Call(&'a Call),
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the caller applies every other command"
)]
fn run<K: Atomic>(engine: &mut Engine<'_, K>, command: &Command) -> Option<Result<Outcome, K::Stop>> {
    Some(match command {
        Command::Set(set) => engine.set(set),
        Command::SetTtl { key, ttl, condition } => engine.set_ttl(key, *ttl, *condition),
        Command::Key(command) => run_key(engine, command),
        Command::Transaction { watched, commands } => {
            transaction(engine, watched, commands.iter().map(Part::Key))
        }
        _ => return None,
    })
}

fn run_key<K: Atomic>(engine: &mut Engine<'_, K>, command: &KeyCommand) -> Result<Outcome, K::Stop> {
    if command.keys() > KEYS_PER_CHANGE_MAX {
        return Ok(too_many_keys());
    }
    expire_overdue(engine, command)?;
    K::atomically(engine, |engine| engine.execute(command))
}

fn transaction<'a, K: Atomic>(
    engine: &mut Engine<'_, K>,
    watched: &[Watched],
    parts: impl ExactSizeIterator<Item = Part<'a>> + Clone,
) -> Result<Outcome, K::Stop> {
    let keys = parts.clone().map(|part| match part {
        Part::Key(command) => command.keys(),
        Part::Call(call) => call.names().count(),
    });
    if keys.fold(watched.len(), usize::saturating_add) > KEYS_PER_CHANGE_MAX
        || parts.len() > TRANSACTION_COMMANDS_MAX
    {
        return Ok(too_many_keys());
    }
    let mut is_unchanged = true;
    for Watched { key, seen } in watched {
        let now = engine.keys.get(key)?.map(|entry| entry.sighting());
        is_unchanged &= now == *seen;
    }
    if !is_unchanged {
        return Ok(Outcome::WatchFailed);
    }
    for part in parts.clone() {
        match part {
            Part::Key(command) => expire_overdue(engine, command)?,
            Part::Call(call) => call
                .keys()
                .iter()
                .try_for_each(|key| engine.keys.get(key).map(drop))?,
        }
    }
    if scanned_bytes(engine, parts.clone())? > REPLY_VALUES_BYTES_MAX {
        let max = REPLY_VALUES_BYTES_MAX as u64;
        return Ok(Outcome::Refused(Refusal::TransactionTooLarge { max }));
    }
    K::atomically(engine, |engine| {
        let outcomes = parts.map(|part| match part {
            Part::Key(command) => engine.execute(command),
            Part::Call(call) => engine.call(call),
        });
        outcomes.collect::<Result<_, _>>().map(Outcome::Transaction)
    })
}

/// An upper bound for the members that a transaction visits or returns. It cannot be undone or deferred once it has begun.
fn scanned_bytes<'a, K: Keyspace>(
    engine: &mut Engine<'_, K>,
    parts: impl Iterator<Item = Part<'a>>,
) -> Result<usize, K::Stop> {
    let (mut scans, mut largest, mut added) = (0_usize, 0_usize, 0_usize);
    for part in parts {
        let Part::Call(call) = part else { continue };
        if call.spec().scans() {
            scans = scans.saturating_add(1);
            for key in call.keys() {
                largest = largest.max(engine.keys.get(&key)?.map_or(0, |entry| entry.value.bytes()));
            }
        } else if call.spec().writes() {
            let members = call.arguments().iter().skip(1);
            added = members
                .map(|member| member.len().saturating_add(MEMBER_OVERHEAD_BYTES))
                .fold(added, usize::saturating_add);
        }
    }
    Ok(scans.saturating_mul(largest.saturating_add(added)))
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
