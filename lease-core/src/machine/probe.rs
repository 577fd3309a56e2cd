//! Answers the operations that change nothing, without a log entry.

use super::LeaseMachine;
use crate::commands::{Engine, Policy};
use crate::format::{Call, Command, KeyCommand, Operation, Outcome};
use crate::limits::KEYS_PER_CHANGE_MAX;
use crate::state::keyspace::Probe;
use crate::types::{LeaseKey, Timestamp};

impl LeaseMachine {
    /// Returns the outcome of a Redis command or transaction that changes nothing, such as `GET`, or `SET NX` on an
    /// existing key, at a time no earlier than the last entry. Returns `None` if the operation must go through the log.
    #[must_use]
    pub fn probe(&self, at: Timestamp, operation: &Operation) -> Option<Outcome> {
        let mut engine = Engine::new(Probe::new(&self.state, at), Policy::Direct);
        // A plain read is the most frequent probe, and needs only one pass over its keys.
        let outcome = if let Operation::Command(Command::Key(KeyCommand::Look { keys })) = operation
            && keys.len() <= KEYS_PER_CHANGE_MAX
        {
            engine.read(keys)
        } else {
            engine.run(operation)?
        };
        outcome
            .ok()
            .filter(|outcome| !matches!(outcome, Outcome::Refused(_)))
    }

    /// Calls [`LeaseMachine::probe`] with a command.
    #[must_use]
    pub fn idle_outcome(&self, at: Timestamp, command: &Command) -> Option<Outcome> {
        self.probe(at, &command.clone().into())
    }

    /// Calls [`LeaseMachine::probe`] with a key command.
    #[must_use]
    pub fn probe_command(&self, at: Timestamp, command: &KeyCommand) -> Option<Outcome> {
        self.probe(at, &Operation::Command(command.clone().into()))
    }

    /// Calls [`LeaseMachine::probe`] with a command on a counter or collection.
    #[must_use]
    pub fn probe_call(&self, at: Timestamp, call: &Call) -> Option<Outcome> {
        self.probe(at, &Operation::Call(call.clone()))
    }

    /// Calls [`LeaseMachine::probe`] with a read of keys.
    #[must_use]
    pub fn probe_read(&self, at: Timestamp, keys: &[LeaseKey]) -> Option<Outcome> {
        self.probe_command(at, &KeyCommand::Look { keys: keys.to_vec() })
    }
}
