//! Conditions on the stored value: `NX`, `XX`, `IFEQ` and the like.
//!
//! As in Redis, an invalid digest is an error only if there is a string to compare it with.

use super::engine::Engine;
use crate::format::{Expected, SetCondition};
use crate::state::keyspace::{KeyState, Keyspace, Value};
use crate::types::OwnerId;
use crate::wire::redis::Context;
use crate::wire::{ErrorReply, ErrorWord};

/// Characters of a digest as `DIGEST` writes it.
const DIGEST_DIGITS: usize = 16;

/// A condition option, before its argument is parsed.
#[derive(Debug, Clone, Copy)]
pub(super) enum Condition<'a> {
    Always,
    Absent,
    Present,
    Equal(&'a [u8]),
    NotEqual(&'a [u8]),
    DigestEqual(&'a [u8]),
    DigestNotEqual(&'a [u8]),
}

/// The condition to log, or `None` if it never holds; and the error to report if the key exists.
type Resolved = (Option<SetCondition>, Option<ErrorReply>);

impl<'a> Condition<'a> {
    /// `IFEQ value`, `IFNE value`, `IFDEQ digest` or `IFDNE digest`; `None` for any other option.
    pub(super) fn read(option: &[u8], argument: &'a [u8]) -> Option<Self> {
        let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
        if is(b"IFEQ") {
            Some(Self::Equal(argument))
        } else if is(b"IFNE") {
            Some(Self::NotEqual(argument))
        } else if is(b"IFDEQ") {
            Some(Self::DigestEqual(argument))
        } else if is(b"IFDNE") {
            Some(Self::DigestNotEqual(argument))
        } else {
            None
        }
    }

    pub(super) fn resolve(self, context: &Context) -> Result<Resolved, ErrorReply> {
        let condition = match self {
            Self::Always => SetCondition::Always,
            Self::Absent => SetCondition::IfAbsent,
            Self::Present => SetCondition::IfPresent,
            Self::Equal(value) => SetCondition::IfEqual(context.value(value)?),
            Self::NotEqual(value) => SetCondition::IfNotEqual(context.value(value)?),
            Self::DigestEqual(text) => match read_digest(text) {
                Ok(digest) => return Ok((digest.map(SetCondition::IfDigestEqual), None)),
                Err(error) => return Ok((None, Some(error))),
            },
            Self::DigestNotEqual(text) => match read_digest(text) {
                Ok(Some(digest)) => SetCondition::IfDigestNotEqual(digest),
                Ok(None) => SetCondition::OfString(Expected::Anything),
                Err(error) => return Ok((Some(SetCondition::OfString(Expected::Nothing)), Some(error))),
            },
        };
        Ok((Some(condition), None))
    }
}

/// Parses a digest. A text of the right length that is not hexadecimal matches no value, and gives `None`.
fn read_digest(text: &[u8]) -> Result<Option<u64>, ErrorReply> {
    if text.len() != DIGEST_DIGITS {
        let text = "must be exactly 16 hexadecimal characters";
        return Err(ErrorReply::new(ErrorWord::Err, text));
    }
    let digits = std::str::from_utf8(text)
        .ok()
        .filter(|text| text.bytes().all(|byte| byte.is_ascii_hexdigit()));
    Ok(digits.and_then(|digits| u64::from_str_radix(digits, 16).ok()))
}

impl<K: Keyspace> Engine<'_, K> {
    /// Returns whether a condition holds, or `None` if it needs a string and the key has another type.
    pub(super) fn check(&mut self, condition: &SetCondition, current: Option<&KeyState>) -> Option<bool> {
        match current.map(|current| &current.value) {
            None => Some(condition.holds(None)),
            Some(Value::PackedSet(_) | Value::Collection(_) | Value::Shared(_)) => {
                (!condition.needs_string()).then(|| !condition.is_if_absent())
            }
            Some(Value::String(value)) => {
                if matches!(
                    condition,
                    SetCondition::IfDigestEqual(_) | SetCondition::IfDigestNotEqual(_)
                ) {
                    self.walked_bytes = self.walked_bytes.saturating_add(value.as_bytes().len());
                }
                Some(condition.holds(Some(value)))
            }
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

    /// The same condition for a command that also returns the stored value.
    pub(super) fn of_string(self) -> Self {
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

    /// Whether a key of another type than a string is an error.
    const fn needs_string(&self) -> bool {
        !matches!(self, Self::Always | Self::IfAbsent | Self::IfPresent)
    }

    /// Whether the caller counts as the holder, which extends or releases its own key.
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
