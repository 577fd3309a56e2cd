//! The contents of a log entry. [`Command`] is closed, because callers match on it exhaustively; new operations go here.

use serde::{Deserialize, Serialize};

use super::{Call, Command, Lock, Once, Repeat, Step, Watched};
use crate::types::{LeaseKey, MachineVersion};

/// A state machine operation. A variant's position is its tag in the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Operation {
    /// A command of the first version, which keeps its own encoding.
    Command(Command),
    /// A Redis command. Its outcome is `Replied` or `Refused`.
    Call(Call),
    /// Like [`Command::Transaction`], for any Redis commands.
    Transaction {
        /// The watched keys and their observed state.
        watched: Vec<Watched>,
        /// The commands, in order.
        steps: Vec<Step>,
    },
    /// Acquires one or more names in any mode.
    Lock(Box<Lock>),
}

/// The decoded body of a log entry.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct EntryBody {
    /// The leader's Unix time in milliseconds, from [`MachineVersion::COLLECTIONS`] on. Only scripts read it.
    pub wall_ms: Option<i64>,
    /// The operations in order, each with its deduplication id if it has one.
    pub operations: Vec<(Option<Once>, Operation)>,
}

impl Operation {
    /// Returns a transaction in the oldest form that can hold it.
    #[must_use]
    pub fn transaction(watched: Vec<Watched>, steps: Vec<Step>) -> Self {
        if steps.iter().any(|step| matches!(step, Step::Call(_))) {
            return Self::Transaction { watched, steps };
        }
        let commands = steps.into_iter().filter_map(|step| match step {
            Step::Key(command) => Some(command),
            Step::Call(_) => None,
        });
        let commands = commands.collect();
        Self::Command(Command::Transaction { watched, commands })
    }

    /// Returns the version that must be active before this operation is proposed.
    #[must_use]
    pub fn since(&self) -> MachineVersion {
        match self {
            Self::Command(_) => MachineVersion::FIRST,
            Self::Call(call) => call.spec().since(),
            Self::Lock(_) => MachineVersion::LOCKS,
            Self::Transaction { steps, .. } => {
                steps
                    .iter()
                    .fold(MachineVersion::COLLECTIONS, |since, step| match step {
                        Step::Key(_) => since,
                        Step::Call(call) => since.max(call.spec().since()),
                    })
            }
        }
    }

    /// Returns the key of a lock that the operation takes without a request id. Its caller cannot request that grant again.
    #[must_use]
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "no other operation takes such a lock"
    )]
    pub fn anonymous_lock(&self) -> Option<&LeaseKey> {
        match self {
            Self::Command(Command::Acquire(acquire)) if acquire.request.is_none() => Some(&acquire.key),
            Self::Command(Command::Set(set)) if set.condition.is_if_absent() => Some(&set.key),
            _ => None,
        }
    }

    /// Returns whether the operation is idempotent.
    #[must_use]
    pub const fn repeat(&self) -> Repeat {
        match self {
            Self::Command(command) => command.repeat(),
            Self::Call(_) | Self::Transaction { .. } | Self::Lock(_) => Repeat::NeedsNumber,
        }
    }
}

impl From<Command> for Operation {
    fn from(command: Command) -> Self {
        Self::Command(command)
    }
}

impl From<Step> for Operation {
    fn from(step: Step) -> Self {
        match step {
            Step::Key(command) => Self::Command(command.into()),
            Step::Call(call) => Self::Call(call),
        }
    }
}
