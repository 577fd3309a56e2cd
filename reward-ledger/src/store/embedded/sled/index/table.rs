//! The changes to the index since the last checkpoint.

use std::collections::{BTreeMap, btree_map};

use smallvec::SmallVec;

use super::Value;
use super::filter::Kinds;

/// A value of `None` is a removal.
pub(super) type Entries<'a> = btree_map::Range<'a, TableKey, Option<Value>>;

/// Sorts as its bytes do. Most keys need no allocation, and most comparisons need only the numbers.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TableKey {
    /// The first 16 bytes, padded with zeros.
    leading: u128,
    pub(super) bytes: SmallVec<[u8; 32]>,
}

impl TableKey {
    fn new(key: &[u8]) -> Self {
        let mut leading = [0; 16];
        leading.iter_mut().zip(key).for_each(|(to, from)| *to = *from);
        Self {
            leading: u128::from_be_bytes(leading),
            bytes: SmallVec::from_slice(key),
        }
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Table {
    entries: BTreeMap<TableKey, Option<Value>>,
    pub(super) kinds: Kinds,
}

impl Table {
    pub(super) fn set(&mut self, key: &[u8], value: Option<&[u8]>) {
        self.kinds.insert(key);
        self.entries
            .insert(TableKey::new(key), value.map(Value::from_slice));
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<&Option<Value>> {
        self.entries.get(&TableKey::new(key))
    }

    pub(super) fn entries_between(&self, from: &[u8], to: &[u8]) -> Entries<'_> {
        self.entries.range(TableKey::new(from)..TableKey::new(to))
    }

    /// The entries that are not below `key`.
    pub(super) fn entries_from(&self, key: &[u8]) -> Entries<'_> {
        self.entries.range(TableKey::new(key)..)
    }
}
