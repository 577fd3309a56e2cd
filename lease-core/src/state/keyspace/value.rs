//! Typed values.

use std::sync::Arc;

use super::{Collection, Members, Sequence};
use crate::format::{LimitKind, Refusal, ValueKind};
use crate::limits::{CO_HOLDERS_MAX, FIELD_EVENTS_MAX, SET_BYTES_MAX};
use crate::types::{FenceToken, OwnerId, SharedBytes};

/// The value of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Value {
    String(OwnerId),
    /// Boxed, so that a value is no larger than a string.
    PackedSet(Box<PackedSet>),
    Collection(Arc<Collection>),
    /// The name has co-holders, each in a record of its own. Its token is their common fencing token.
    Shared(Group),
}

/// The totals of a name's co-holders.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Group {
    pub(crate) limit: Option<u32>,
    pub(crate) permits: u32,
    pub(crate) holders: u32,
}

impl Group {
    pub(crate) const fn empty(limit: Option<u32>) -> Self {
        Self {
            limit,
            permits: 0,
            holders: 0,
        }
    }

    pub(crate) fn has_room_for(self, permits: u32) -> bool {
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
    pub(crate) fn owner(&self) -> OwnerId {
        match self {
            Self::String(bytes) => bytes.clone(),
            Self::PackedSet(set) => set.0.clone(),
            Self::Collection(collection) => collection.members.summary(),
            Self::Shared(group) => group.summary(),
        }
    }

    /// Visits the holders that events name: a hash's first fields, or else the owner of the key's token.
    pub(crate) fn each_holder(&self, token: FenceToken, mut visit: impl FnMut(OwnerId, FenceToken)) {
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
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::String(bytes) => bytes.as_bytes().len(),
            Self::PackedSet(set) => set.0.as_bytes().len(),
            Self::Collection(collection) => collection.members.bytes(),
            Self::Shared(_) => 0,
        }
    }

    /// Leases that count towards a quota: one for each member of a collection.
    pub(crate) fn holders(&self) -> u64 {
        match self {
            Self::String(_) | Self::PackedSet(_) => 1,
            Self::Collection(collection) => collection.members.len() as u64,
            Self::Shared(_) => 0,
        }
    }

    /// Whether the value is this string, or a collection with this holder.
    pub(crate) fn is_held_by(&self, holder: &[u8]) -> bool {
        match self {
            Self::String(owner) => owner.as_bytes() == holder,
            Self::Collection(collection) => collection.members.has_holder(&holder.into()),
            Self::PackedSet(_) | Self::Shared(_) => false,
        }
    }

    pub(crate) const fn kind(&self) -> ValueKind {
        match self {
            Self::String(_) => ValueKind::String,
            Self::PackedSet(_) | Self::Collection(_) | Self::Shared(_) => ValueKind::Set,
        }
    }

    pub(crate) fn type_name(&self) -> &'static str {
        match self {
            Self::String(_) | Self::PackedSet(_) => self.kind().name(),
            Self::Collection(collection) => collection.members.type_name(),
            Self::Shared(_) => "shared",
        }
    }

    /// Returns a copy of a collection's members.
    pub(crate) fn members(&self) -> Option<Members> {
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
pub(crate) struct PackedSet(pub(crate) OwnerId);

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

    pub(crate) fn pack(members: &Sequence<SharedBytes>) -> Result<Self, Refusal> {
        let mut bytes = Vec::new();
        for member in members.iter().map(SharedBytes::as_slice) {
            // A member too long for its length field is also too long for a set.
            let length = u32::try_from(member.len()).unwrap_or(u32::MAX);
            bytes.extend_from_slice(&length.to_le_bytes());
            bytes.extend_from_slice(member);
        }
        match OwnerId::redis_value(bytes) {
            Ok(bytes) if bytes.as_bytes().len() <= SET_BYTES_MAX => Ok(Self(bytes)),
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

    fn pack(texts: &[&str]) -> Result<PackedSet, Refusal> {
        let mut members = Sequence::default();
        texts
            .iter()
            .for_each(|text| drop(members.put(SharedBytes::from(*text))));
        PackedSet::pack(&members)
    }

    #[test]
    fn members_are_kept_once_and_in_order_however_they_came() {
        let set = pack(&["b", "", "b", "a", "long one"]).unwrap();
        assert_eq!(Vec::from_iter(set.iter()), [&b""[..], b"a", b"b", b"long one"]);
        assert_eq!(pack(&["long one", "b", "a", ""]), Ok(set));
    }

    #[test]
    fn a_set_is_bounded() {
        let longest = "m".repeat(SET_BYTES_MAX - 4);
        assert!(pack(&[&longest, &longest]).is_ok());
        assert!(pack(&[&longest, ""]).is_err());
    }
}
