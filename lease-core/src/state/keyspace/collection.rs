//! Hashes, sets, sorted sets and lists. A copy takes constant time, and a change of one member logarithmic time.

use super::sequence::{Member, Sequence};
use crate::format::snapshot::{Field, Scored, StoredMembers};
use crate::types::{FenceToken, OwnerId, SharedBytes};

/// Members that a listing shows, and the bytes that it shows of each.
const SHOWN_MEMBERS_MAX: usize = 4;
const SHOWN_BYTES_MAX: usize = 128;

/// A collection that is stored under a key, and so is not empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Collection {
    pub(crate) members: Members,
    /// The token that the last change drew, for `WATCH`.
    pub(crate) revision: FenceToken,
}

/// Hashes and sets are ordered by name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Members {
    Hash(Sequence<Field>),
    Set(Sequence<SharedBytes>),
    Sorted(SortedSet),
    List(Sequence<SharedBytes>),
}

impl Member for Field {
    fn name(&self) -> &SharedBytes {
        &self.name
    }

    fn bytes(&self) -> usize {
        self.name.len().saturating_add(self.value.len())
    }
}

impl Member for Scored {
    fn name(&self) -> &SharedBytes {
        &self.name
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SortedSet {
    by_name: Sequence<Scored>,
    by_score: Sequence<Scored>,
}

impl SortedSet {
    pub(crate) const fn by_score(&self) -> &Sequence<Scored> {
        &self.by_score
    }

    pub(crate) fn find(&self, name: &SharedBytes) -> Option<&Scored> {
        self.by_name.find(name)
    }

    pub(crate) fn rank(&self, member: &Scored) -> usize {
        self.by_score.partition_point(|other| other < member)
    }

    pub(crate) fn put(&mut self, member: Scored) {
        self.take(&member.name);
        self.by_score.insert(self.rank(&member), member.clone());
        self.by_name.put(member);
    }

    pub(crate) fn take(&mut self, name: &SharedBytes) -> Option<Scored> {
        let member = self.by_name.take(name)?;
        self.by_score.remove(self.rank(&member))
    }
}

impl Members {
    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Hash(fields) => fields.len(),
            Self::Set(members) | Self::List(members) => members.len(),
            Self::Sorted(set) => set.by_name.len(),
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Hash(fields) => fields.bytes(),
            Self::Set(members) | Self::List(members) => members.bytes(),
            Self::Sorted(set) => set.by_name.bytes().saturating_add(set.by_score.bytes()),
        }
    }

    pub(crate) const fn type_name(&self) -> &'static str {
        match self {
            Self::Hash(_) => "hash",
            Self::Set(_) => "set",
            Self::Sorted(_) => "zset",
            Self::List(_) => "list",
        }
    }

    /// Whether a name identifies one of the holders. A list has none.
    pub(crate) fn has_holder(&self, name: &SharedBytes) -> bool {
        match self {
            Self::Hash(fields) => fields.find(name).is_some(),
            Self::Set(members) => members.find(name).is_some(),
            Self::Sorted(set) => set.find(name).is_some(),
            Self::List(_) => false,
        }
    }

    fn name(&self, index: usize) -> Option<&SharedBytes> {
        match self {
            Self::Hash(fields) => fields.get(index).map(Member::name),
            Self::Set(members) | Self::List(members) => members.get(index),
            Self::Sorted(set) => set.by_score.get(index).map(Member::name),
        }
    }

    /// A member's name, with a field's value or a sorted set's score.
    pub(crate) fn entry(&self, index: usize) -> Option<(OwnerId, Option<OwnerId>)> {
        let value = match self {
            Self::Hash(fields) => Some(fields.get(index)?.value.clone()),
            Self::Sorted(set) => Some(set.by_score.get(index)?.score.to_string().as_str().into()),
            Self::Set(_) | Self::List(_) => None,
        };
        let name = OwnerId::from_checked(self.name(index)?.clone());
        Some((name, value.map(OwnerId::from_checked)))
    }

    /// The first members, as the owner in listings and events.
    pub(crate) fn summary(&self) -> OwnerId {
        if let Some(only) = self
            .name(0)
            .filter(|name| self.len() == 1 && name.len() <= SHOWN_BYTES_MAX)
        {
            return OwnerId::from_checked(only.clone());
        }
        let names = (0..SHOWN_MEMBERS_MAX).filter_map(|index| self.name(index).map(SharedBytes::as_slice));
        let shown: Vec<_> = names
            .map(|name| name.get(..SHOWN_BYTES_MAX).unwrap_or(name))
            .collect();
        let mut text = shown.join(&b", "[..]);
        if let more @ 1.. = self.len().saturating_sub(SHOWN_MEMBERS_MAX) {
            text.extend(format!(" and {more} more").bytes());
        }
        OwnerId::from_checked(text.into())
    }
}

impl From<&Members> for StoredMembers {
    fn from(members: &Members) -> Self {
        match members {
            Members::Hash(fields) => Self::Hash(fields.iter().cloned().collect()),
            Members::Set(members) => Self::Set(members.iter().cloned().collect()),
            Members::Sorted(set) => Self::Sorted(set.by_name.iter().cloned().collect()),
            Members::List(items) => Self::List(items.iter().cloned().collect()),
        }
    }
}

impl From<StoredMembers> for Members {
    fn from(stored: StoredMembers) -> Self {
        fn build<C: Default, T, R>(items: Vec<T>, add: impl Fn(&mut C, T) -> R) -> C {
            let mut built = C::default();
            for item in items {
                add(&mut built, item);
            }
            built
        }
        match stored {
            StoredMembers::Hash(fields) => Self::Hash(build(fields, Sequence::put)),
            StoredMembers::Set(members) => Self::Set(build(members, Sequence::put)),
            StoredMembers::Sorted(members) => Self::Sorted(build(members, SortedSet::put)),
            StoredMembers::List(items) => {
                Self::List(build(items, |list: &mut Sequence<SharedBytes>, item| {
                    list.insert(list.len(), item);
                }))
            }
        }
    }
}
