//! What the log holds of Redis's commands on keys, alone or several at once.

use serde::{Deserialize, Serialize};

use super::{Command, Expected, LeaseKey, Set, SetCondition, TtlCondition};
use crate::types::{FenceToken, OwnerId, SharedBytes, Timestamp, Ttl};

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
        /// The members; some may be there already.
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

    pub(super) fn each_key(&self) -> impl Iterator<Item = &LeaseKey> {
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
    /// The same alone: under its own tag where it has one.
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

impl SetCondition {
    /// Returns whether the stored value, if any, meets the condition.
    #[must_use]
    pub fn holds(&self, stored: Option<&OwnerId>) -> bool {
        let digest = |value: &OwnerId| digest(value.as_bytes());
        match self {
            Self::Always | Self::OfString(Expected::Anything) => true,
            Self::IfAbsent | Self::OfString(Expected::Nothing) => stored.is_none(),
            Self::IfPresent | Self::OfString(Expected::Something) => stored.is_some(),
            Self::IfEqual(value) => stored == Some(value),
            Self::IfNotEqual(value) => stored != Some(value),
            Self::IfDigestEqual(wanted) => stored.is_some_and(|value| digest(value) == *wanted),
            Self::IfDigestNotEqual(unwanted) => stored.is_none_or(|value| digest(value) != *unwanted),
        }
    }

    /// Returns whether the condition requires the key to be absent, which makes the write exclusive (`NX`).
    #[must_use]
    pub const fn is_if_absent(&self) -> bool {
        matches!(self, Self::IfAbsent | Self::OfString(Expected::Nothing))
    }

    /// The same condition of a command that also shows what is stored.
    pub(crate) fn of_string(self) -> Self {
        match self {
            Self::Always => Self::OfString(Expected::Anything),
            Self::IfAbsent => Self::OfString(Expected::Nothing),
            Self::IfPresent => Self::OfString(Expected::Something),
            other @ (Self::IfEqual(_)
            | Self::IfNotEqual(_)
            | Self::IfDigestEqual(_)
            | Self::IfDigestNotEqual(_)
            | Self::OfString(_)) => other,
        }
    }

    /// Whether it is about strings alone.
    pub(super) const fn needs_string(&self) -> bool {
        !matches!(self, Self::Always | Self::IfAbsent | Self::IfPresent)
    }

    /// Whether whoever names it knows what is stored, as a holder does who extends or releases its own key.
    pub(super) const fn proves_ownership(&self) -> bool {
        match self {
            Self::IfPresent
            | Self::IfEqual(_)
            | Self::IfDigestEqual(_)
            | Self::OfString(Expected::Something) => true,
            Self::Always
            | Self::IfAbsent
            | Self::IfNotEqual(_)
            | Self::IfDigestNotEqual(_)
            | Self::OfString(Expected::Anything | Expected::Nothing) => false,
        }
    }
}

/// Computes the digest that `DIGEST` returns and `IFDEQ` compares: 64-bit XXH3, as in Redis 8.4.
#[must_use]
pub fn digest(value: &[u8]) -> u64 {
    twox_hash::XxHash3_64::oneshot(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digests_are_xxh3() {
        // Source: the test vectors of the XXH3 specification, seed 0.
        assert_eq!(digest(b""), 0x2D06_8005_38D3_94C2);
    }
}
