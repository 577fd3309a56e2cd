//! An ordered set of claim ids that takes a few bits for each while they are dense.

use std::collections::BTreeMap;

use crate::types::ClaimId;

/// Bitmaps of 64 ids. None is empty.
#[derive(Debug, Default)]
pub(super) struct IdSet(BTreeMap<u64, u64>);

impl IdSet {
    pub(super) fn insert(&mut self, id: ClaimId) {
        *self.0.entry(id.get() / 64).or_default() |= 1 << (id.get() % 64);
    }

    pub(super) fn remove(&mut self, id: ClaimId) {
        let bits = self.0.entry(id.get() / 64).or_default();
        *bits &= !(1 << (id.get() % 64));
        if *bits == 0 {
            self.0.remove(&(id.get() / 64));
        }
    }

    pub(super) fn first(&self) -> Option<ClaimId> {
        let (word, bits) = self.0.first_key_value()?;
        Some(ClaimId::new(word * 64 + u64::from(bits.trailing_zeros())))
    }
}
