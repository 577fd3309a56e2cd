//! Typed values.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Collection, Members, Sequence};
use crate::limits::{CO_HOLDERS_MAX, FIELD_EVENTS_MAX, SET_BYTES_MAX};
use crate::machine::{LimitKind, Refusal};
use crate::types::{FenceToken, OwnerId, SharedBytes};

/// The type of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ValueKind {
    /// A string, which identifies the key's holder.
    String,
    /// A set, another collection or a name with co-holders. [`LeaseMachine::type_name`](crate::machine::LeaseMachine::type_name) tells which.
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

/// The value of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::machine) enum Value {
    String(OwnerId),
    /// Boxed, so that a value is no larger than a string.
    PackedSet(Box<PackedSet>),
    Collection(Arc<Collection>),
    /// The name has co-holders, each in a record of its own. Its token is their common fencing token.
    Shared(Group),
}

/// The totals of a name's co-holders.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::machine) struct Group {
    pub(in crate::machine) limit: Option<u32>,
    pub(in crate::machine) permits: u32,
    pub(in crate::machine) holders: u32,
}

impl Group {
    pub(in crate::machine) const fn empty(limit: Option<u32>) -> Self {
        Self {
            limit,
            permits: 0,
            holders: 0,
        }
    }

    pub(in crate::machine) fn has_room_for(self, permits: u32) -> bool {
        let total = self.permits.saturating_add(permits);
        self.holders < CO_HOLDERS_MAX && self.limit.is_none_or(|limit| total <= limit)
    }

    fn summary(self) -> OwnerId {
        let text = match (self.limit, self.holders) {
            (Some(limit), _) => format!("semaphore ({} of {limit} permits)", self.permits),
            (None, 1) => "shared (1 holder)".to_owned(),
            (None, holders) => format!("shared ({holders} holders)"),
        };
        OwnerId::from_checked(text.as_str().into())
    }
}

impl Value {
    /// Returns the holder as outcomes, effects and listings show it.
    pub(in crate::machine) fn owner(&self) -> OwnerId {
        match self {
            Self::String(bytes) => bytes.clone(),
            Self::PackedSet(set) => set.0.clone(),
            Self::Collection(collection) => collection.members.summary(),
            Self::Shared(group) => group.summary(),
        }
    }

    /// Visits the holders that events name: a hash's first fields, or else the owner of the key's token.
    pub(in crate::machine) fn each_holder(
        &self,
        token: FenceToken,
        mut visit: impl FnMut(OwnerId, FenceToken),
    ) {
        if let Self::Collection(collection) = self
            && let Members::Hash(fields) = &collection.members
        {
            for field in fields.range(0..FIELD_EVENTS_MAX) {
                visit(OwnerId::from_checked(field.name.clone()), field.token);
            }
        } else {
            visit(self.owner(), token);
        }
    }

    /// Bytes that count towards the store's limit.
    pub(in crate::machine) fn bytes(&self) -> usize {
        match self {
            Self::String(bytes) => bytes.as_bytes().len(),
            Self::PackedSet(set) => set.0.as_bytes().len(),
            Self::Collection(collection) => collection.members.bytes(),
            Self::Shared(_) => 0,
        }
    }

    /// Leases that count towards a quota: one for each member of a collection.
    pub(in crate::machine) fn holders(&self) -> u64 {
        match self {
            Self::String(_) | Self::PackedSet(_) => 1,
            Self::Collection(collection) => collection.members.len() as u64,
            Self::Shared(_) => 0,
        }
    }

    /// Whether the value is this string, or a collection with this holder.
    pub(in crate::machine) fn is_held_by(&self, holder: &[u8]) -> bool {
        match self {
            Self::String(owner) => owner.as_bytes() == holder,
            Self::Collection(collection) => collection.members.has_holder(&holder.into()),
            Self::PackedSet(_) | Self::Shared(_) => false,
        }
    }

    pub(in crate::machine) const fn kind(&self) -> ValueKind {
        match self {
            Self::String(_) => ValueKind::String,
            Self::PackedSet(_) | Self::Collection(_) | Self::Shared(_) => ValueKind::Set,
        }
    }

    pub(in crate::machine) fn type_name(&self) -> &'static str {
        match self {
            Self::String(_) | Self::PackedSet(_) => self.kind().name(),
            Self::Collection(collection) => collection.members.type_name(),
            Self::Shared(_) => "shared",
        }
    }

    /// Returns a copy of a collection's members.
    pub(in crate::machine) fn members(&self) -> Option<Members> {
        match self {
            Self::String(_) | Self::Shared(_) => None,
            Self::PackedSet(packed) => {
                let mut members = Sequence::default();
                packed
                    .iter()
                    .for_each(|member| drop(members.put(SharedBytes::from(member))));
                Some(Members::Set(members))
            }
            Self::Collection(collection) => Some(collection.members.clone()),
        }
    }
}

/// A set as versions 1 and 2 store it: the members in order, each after its length in four bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::machine) struct PackedSet(pub(in crate::machine) OwnerId);

impl PackedSet {
    fn iter(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = self.0.as_bytes();
        std::iter::from_fn(move || {
            let (length, tail) = rest.split_first_chunk::<4>()?;
            let (member, tail) = tail.split_at_checked(u32::from_le_bytes(*length) as usize)?;
            rest = tail;
            Some(member)
        })
    }

    /// Returns a set with more members, and how many of them are new.
    pub(in crate::machine) fn with(set: Option<&Self>, more: &[SharedBytes]) -> Result<(Self, u64), Refusal> {
        let mut members: BTreeSet<&[u8]> = set.into_iter().flat_map(Self::iter).collect();
        let before = members.len();
        members.extend(more.iter().map(SharedBytes::as_slice));
        let added = members.len().saturating_sub(before) as u64;
        let mut bytes = Vec::new();
        for member in members {
            // A member too long for its length field is also too long for a set.
            let length = u32::try_from(member.len()).unwrap_or(u32::MAX);
            bytes.extend_from_slice(&length.to_le_bytes());
            bytes.extend_from_slice(member);
        }
        match OwnerId::redis_value(bytes) {
            Ok(bytes) if bytes.as_bytes().len() <= SET_BYTES_MAX => Ok((Self(bytes), added)),
            _ => Err(Refusal::Limit {
                kind: LimitKind::SetBytes,
                max: SET_BYTES_MAX as u64,
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(all: &[&str]) -> Vec<SharedBytes> {
        all.iter().map(|text| SharedBytes::from(*text)).collect()
    }

    #[test]
    fn members_are_kept_once_and_in_order_however_they_came() {
        let (first, added) = PackedSet::with(None, &texts(&["b", "", "b"])).unwrap();
        assert_eq!(added, 2);
        let (second, added) = PackedSet::with(Some(&first), &texts(&["a", "b", "long one"])).unwrap();
        assert_eq!(added, 2);
        let members: Vec<&[u8]> = second.iter().collect();
        assert_eq!(members, [&b""[..], b"a", b"b", b"long one"]);
        let at_once = PackedSet::with(None, &texts(&["long one", "b", "a", ""])).unwrap();
        assert_eq!(at_once, (second.clone(), 4));
        assert_eq!(PackedSet::with(Some(&second), &texts(&["a"])), Ok((second, 0)));
    }

    #[test]
    fn a_set_is_bounded() {
        let longest = "m".repeat(SET_BYTES_MAX - 4);
        let (set, _) = PackedSet::with(None, &texts(&[&longest])).unwrap();
        assert!(PackedSet::with(Some(&set), &texts(&[&longest])).is_ok());
        assert!(PackedSet::with(Some(&set), &texts(&[""])).is_err());
    }
}
