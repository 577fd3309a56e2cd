//! The Redis commands of the first state machine version, as the log stores them.

use serde::{Deserialize, Serialize};

use super::{Command, Set, SetCondition, TtlCondition};
use crate::types::{FenceToken, LeaseKey, OwnerId, SharedBytes, Timestamp, Ttl};

/// A Redis key command, which can be part of a [`Command::Transaction`].
///
/// As with [`Command`], a variant's position is its encoded tag.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyCommand {
    /// Stores a value.
    Set(Set),
    /// Sets a key's TTL regardless of its holder.
    SetTtl {
        /// The key.
        key: LeaseKey,
        /// The new TTL, measured from now. `None` removes the expiry.
        ttl: Option<Ttl>,
        /// The condition that must be met.
        condition: TtlCondition,
    },
    /// Deletes keys regardless of their holders. A repeated key is deleted once.
    Delete {
        /// The keys.
        keys: Vec<LeaseKey>,
    },
    /// Deletes a key if its value meets the condition.
    DeleteIf {
        /// The key.
        key: LeaseKey,
        /// The condition that must be met.
        condition: SetCondition,
    },
    /// Deletes a key and returns its value.
    Take {
        /// The key.
        key: LeaseKey,
    },
    /// Stores several values atomically.
    SetMany {
        /// The keys and values, in order. The last value wins for a repeated key.
        pairs: Vec<(LeaseKey, OwnerId)>,
        /// The condition that must be met.
        condition: ManyCondition,
    },
    /// Deletes a key, like `EXPIRE` with a time in the past.
    ExpireNow {
        /// The key.
        key: LeaseKey,
        /// The condition that must be met.
        condition: TtlCondition,
    },
    /// Reads keys at this point of the log.
    Look {
        /// The keys.
        keys: Vec<LeaseKey>,
    },
    /// Publishes a message to a channel's subscribers on every node.
    Publish {
        /// The channel.
        channel: SharedBytes,
        /// The message.
        message: SharedBytes,
    },
    /// Adds members to a set, creating it if the key does not exist (`SADD`).
    AddMembers {
        /// The key.
        key: LeaseKey,
        /// The members; some may already be in the set.
        members: Vec<SharedBytes>,
    },
}

/// The condition for storing several values.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ManyCondition {
    /// Unconditionally, superseding any current holders.
    Always,
    /// Only if none of the keys exist (`MSETNX`).
    IfNoneHeld,
}

/// A key and its observed state, used to detect later changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watched {
    /// The key.
    pub key: LeaseKey,
    /// The observed version, if the key existed.
    pub seen: Option<Sighting>,
}

/// The version of an existing key, which changes whenever the key does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sighting {
    /// The token of the grant.
    pub token: FenceToken,
    /// The expiry time.
    pub deadline: Timestamp,
}

impl KeyCommand {
    /// Returns the number of keys that count towards the per-command limit.
    #[must_use]
    pub fn keys(&self) -> usize {
        match self {
            Self::Delete { keys } | Self::Look { keys } => keys.len(),
            Self::SetMany { pairs, .. } => pairs.len(),
            Self::Set(_)
            | Self::SetTtl { .. }
            | Self::DeleteIf { .. }
            | Self::Take { .. }
            | Self::ExpireNow { .. }
            | Self::Publish { .. }
            | Self::AddMembers { .. } => 1,
        }
    }

    /// Returns the command's keys, excluding channels.
    #[must_use]
    pub fn named(&self) -> Vec<&LeaseKey> {
        self.each_key().collect()
    }

    pub(crate) fn each_key(&self) -> impl Iterator<Item = &LeaseKey> {
        let (keys, pairs): (&[LeaseKey], &[(LeaseKey, OwnerId)]) = match self {
            Self::Delete { keys } | Self::Look { keys } => (keys, &[]),
            Self::SetMany { pairs, .. } => (&[], pairs),
            Self::Set(Set { key, .. })
            | Self::SetTtl { key, .. }
            | Self::DeleteIf { key, .. }
            | Self::Take { key }
            | Self::ExpireNow { key, .. }
            | Self::AddMembers { key, .. } => (std::slice::from_ref(key), &[]),
            Self::Publish { .. } => (&[], &[]),
        };
        keys.iter().chain(pairs.iter().map(|(key, _)| key))
    }
}

impl From<KeyCommand> for Command {
    /// Uses the dedicated variant if the command has one.
    fn from(command: KeyCommand) -> Self {
        match command {
            KeyCommand::Set(set) => Self::Set(set),
            KeyCommand::SetTtl { key, ttl, condition } => Self::SetTtl { key, ttl, condition },
            other @ (KeyCommand::Delete { .. }
            | KeyCommand::DeleteIf { .. }
            | KeyCommand::Take { .. }
            | KeyCommand::SetMany { .. }
            | KeyCommand::ExpireNow { .. }
            | KeyCommand::Look { .. }
            | KeyCommand::Publish { .. }
            | KeyCommand::AddMembers { .. }) => Self::Key(other),
        }
    }
}
