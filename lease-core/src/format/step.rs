//! The two forms in which a Redis command is logged, and the properties that callers need of either.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Call, KeyCommand};
use crate::limits::MEMBER_OVERHEAD_BYTES;
use crate::types::{LeaseKey, SharedBytes};

/// One command of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Step {
    /// A command of the first version.
    Key(KeyCommand),
    /// Any other command.
    Call(Call),
}

/// A borrowed [`Step`].
#[derive(Clone, Copy)]
pub(crate) enum StepRef<'a> {
    Key(&'a KeyCommand),
    Call(&'a Call),
}

impl Step {
    pub(crate) const fn borrowed(&self) -> StepRef<'_> {
        match self {
            Self::Key(command) => StepRef::Key(command),
            Self::Call(call) => StepRef::Call(call),
        }
    }
}

impl<'a> StepRef<'a> {
    pub(crate) fn keys(self) -> Vec<LeaseKey> {
        match self {
            Self::Key(command) => command.each_key().cloned().collect(),
            Self::Call(call) => call.keys(),
        }
    }

    pub(crate) fn key_count(self) -> usize {
        match self {
            Self::Key(command) => command.keys(),
            Self::Call(call) => call.names().count(),
        }
    }

    pub(crate) fn try_each_key<E>(self, mut visit: impl FnMut(&LeaseKey) -> Result<(), E>) -> Result<(), E> {
        match self {
            Self::Key(command) => command.each_key().try_for_each(visit),
            Self::Call(call) => call.each_key().try_for_each(|key| visit(&key)),
        }
    }

    pub(crate) fn find_name(self, is_wanted: impl FnMut(&&[u8]) -> bool) -> Option<&'a [u8]> {
        match self {
            Self::Key(command) => command.each_key().map(|key| key.name.as_bytes()).find(is_wanted),
            Self::Call(call) => call.names().find(is_wanted),
        }
    }

    /// The keys of a plain read, such as `GET`.
    pub(crate) fn read_keys(self) -> Option<&'a [LeaseKey]> {
        let Self::Key(KeyCommand::Look { keys }) = self else {
            return None;
        };
        Some(keys)
    }

    pub(crate) const fn stored_key(self) -> Option<&'a LeaseKey> {
        let Self::Key(KeyCommand::Set(set)) = self else {
            return None;
        };
        Some(&set.key)
    }

    pub(crate) fn channel(self) -> Option<&'a [u8]> {
        let Self::Key(KeyCommand::Publish { channel, .. }) = self else {
            return None;
        };
        Some(channel.as_slice())
    }

    pub(crate) fn blocks_for(self) -> Option<Duration> {
        self.call()?.blocks_for()
    }

    /// The arguments that are parsed when the command runs.
    pub(crate) fn arguments(self) -> &'a [SharedBytes] {
        self.call().map_or(&[], Call::arguments)
    }

    /// Whether the command may visit every member of its keys.
    pub(crate) fn scans(self) -> bool {
        self.call().is_some_and(|call| call.spec().scans())
    }

    /// An upper bound for the bytes that a command which does not scan adds to a collection.
    pub(crate) fn added_bytes(self) -> usize {
        let write = self.call().filter(|call| call.spec().writes());
        let members = write.into_iter().flat_map(|call| call.arguments().iter().skip(1));
        members
            .map(|member| member.len().saturating_add(MEMBER_OVERHEAD_BYTES))
            .fold(0, usize::saturating_add)
    }

    const fn call(self) -> Option<&'a Call> {
        let Self::Call(call) = self else { return None };
        Some(call)
    }
}
