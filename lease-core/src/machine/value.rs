//! What a key holds: a string, or a set.
//!
//! Sets are there so that a command on strings can meet one. The value of a set is its members in order, each behind its
//! length in four bytes.

use std::collections::BTreeSet;

use super::{LimitKind, Refusal};
use crate::limits::SET_BYTES_MAX;
use crate::types::{OwnerId, SharedBytes};

/// The type of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ValueKind {
    /// A string, which identifies the key's holder.
    String,
    /// A set, whose members do not identify a holder.
    Set,
}

impl ValueKind {
    /// Returns the name that `TYPE` reports.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::String => "string",
            Self::Set => "set",
        }
    }
}

/// The members in the value of a set.
struct Members<'a>(&'a [u8]);

impl<'a> Iterator for Members<'a> {
    type Item = &'a [u8];

    fn next(&mut self) -> Option<&'a [u8]> {
        let (length, rest) = self.0.split_first_chunk::<4>()?;
        let (member, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        self.0 = rest;
        Some(member)
    }
}

/// The value of a set with more members, and how many of them are new. `set` is its value so far, if there is one.
pub(super) fn with_members(set: Option<&OwnerId>, more: &[SharedBytes]) -> Result<(OwnerId, u64), Refusal> {
    let mut members: BTreeSet<&[u8]> = Members(set.map_or(&[], OwnerId::as_bytes)).collect();
    let before = members.len();
    members.extend(more.iter().map(SharedBytes::as_slice));
    let added = members.len().saturating_sub(before) as u64;
    let mut value = Vec::new();
    for member in members {
        // One that is too long for its length is too long for a set.
        let length = u32::try_from(member.len()).unwrap_or(u32::MAX);
        value.extend_from_slice(&length.to_le_bytes());
        value.extend_from_slice(member);
    }
    let value = OwnerId::redis_value(value)
        .ok()
        .filter(|value| value.as_bytes().len() <= SET_BYTES_MAX);
    let refusal = Refusal::Limit {
        kind: LimitKind::SetBytes,
        max: SET_BYTES_MAX as u64,
    };
    Ok((value.ok_or(refusal)?, added))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(all: &[&str]) -> Vec<SharedBytes> {
        all.iter().map(|text| SharedBytes::from(*text)).collect()
    }

    #[test]
    fn members_are_kept_once_and_in_order_however_they_came() {
        let (first, added) = with_members(None, &texts(&["b", "", "b"])).unwrap();
        assert_eq!(added, 2);
        let (second, added) = with_members(Some(&first), &texts(&["a", "b", "long one"])).unwrap();
        assert_eq!(added, 2);
        let members: Vec<&[u8]> = Members(second.as_bytes()).collect();
        assert_eq!(members, [&b""[..], b"a", b"b", b"long one"]);
        let at_once = with_members(None, &texts(&["long one", "b", "a", ""])).unwrap();
        assert_eq!(at_once, (second.clone(), 4));
        assert_eq!(with_members(Some(&second), &texts(&["a"])), Ok((second, 0)));
    }

    #[test]
    fn a_set_is_bounded() {
        let longest = "m".repeat(SET_BYTES_MAX - 4);
        let (set, _) = with_members(None, &texts(&[&longest])).unwrap();
        assert!(with_members(Some(&set), &texts(&[&longest])).is_ok());
        assert!(with_members(Some(&set), &texts(&[""])).is_err());
    }
}
