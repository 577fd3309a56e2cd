//! Finds a slot by what it holds: a hash index that is looked up only, never walked, so that the order of its buckets
//! can decide nothing.
//!
//! One table of a million entries stalls its writer for a fifth of a second when it grows; many small ones grow and
//! shrink one at a time.

use std::hash::{Hash, Hasher as _};

use foldhash::SharedSeed;
use foldhash::quality::FoldHasher;
use hashbrown::HashTable;

use super::slab::Slot;

/// At a million entries a table holds about 60,000 and grows in about a millisecond. More tables would spread a small
/// store over more cache lines.
const SHARDS: u8 = 16;

/// A table does not shrink below this many buckets.
const BUCKETS_KEPT: usize = 64;

/// The index.
#[derive(Debug, Clone)]
pub(super) struct Index {
    shards: Vec<HashTable<Filed>>,
    secret: u64,
    /// Made of the secret too: with the seeds that foldhash publishes, keys can be made to collide under any secret.
    seeds: SharedSeed,
}

/// A slot with the part of its hash that its table goes by, so that a table grows without a look at what its slots hold:
/// each such look would miss the cache twice.
#[derive(Debug, Clone, Copy)]
struct Filed {
    slot: Slot,
    bits: u32,
}

/// The hash of what a slot holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct KeyHash {
    shard: u8,
    bits: u32,
}

/// A table takes the lowest bits of a hash and its top seven.
fn spread(bits: u32) -> u64 {
    u64::from(bits) << 32 | u64::from(bits)
}

impl Index {
    pub(super) fn new(secret: u64) -> Self {
        Self {
            shards: vec![HashTable::new(); SHARDS.into()],
            secret,
            seeds: SharedSeed::from_u64(secret),
        }
    }

    pub(super) fn hash(&self, key: impl Hash) -> KeyHash {
        let mut hasher = FoldHasher::with_seed(self.secret, &self.seeds);
        key.hash(&mut hasher);
        let [bits @ .., shard, _, _, _] = hasher.finish().to_le_bytes();
        KeyHash {
            shard: shard % SHARDS,
            bits: u32::from_le_bytes(bits),
        }
    }

    pub(super) fn find(&self, hash: KeyHash, is_it: impl Fn(Slot) -> bool) -> Option<Slot> {
        let shard = self.shards.get(usize::from(hash.shard))?;
        let found = shard.find(spread(hash.bits), |filed| {
            filed.bits == hash.bits && is_it(filed.slot)
        });
        found.map(|filed| filed.slot)
    }

    pub(super) fn insert(&mut self, KeyHash { shard, bits }: KeyHash, slot: Slot) {
        if let Some(shard) = self.shards.get_mut(usize::from(shard)) {
            shard.insert_unique(spread(bits), Filed { slot, bits }, |filed| spread(filed.bits));
        }
    }

    pub(super) fn remove(&mut self, hash: KeyHash, slot: Slot) {
        if let Some(shard) = self.shards.get_mut(usize::from(hash.shard))
            && let Ok(entry) = shard.find_entry(spread(hash.bits), |filed| filed.slot == slot)
        {
            entry.remove();
            if shard.num_buckets() > shard.len().saturating_mul(8).max(BUCKETS_KEPT) {
                shard.shrink_to(shard.len().saturating_mul(2), |filed| spread(filed.bits));
            }
        }
    }

    pub(super) fn len(&self) -> usize {
        self.shards.iter().map(HashTable::len).sum()
    }
}

#[cfg(test)]
mod tests {
    use std::hash::BuildHasher as _;

    use super::*;

    #[test]
    fn tables_shrink_as_slots_are_removed() {
        let mut index = Index::new(7);
        let (slots, kept) = (50_000, 100);
        for n in 0..slots {
            index.insert(index.hash(n), Slot::from_index(n));
        }
        for n in kept..slots {
            index.remove(index.hash(n), Slot::from_index(n));
        }
        assert!(
            index
                .shards
                .iter()
                .all(|shard| shard.num_buckets() <= BUCKETS_KEPT)
        );
        for n in 0..kept {
            assert_eq!(index.find(index.hash(n), |_| true), Some(Slot::from_index(n)));
        }
    }

    #[test]
    fn keys_that_were_made_to_collide_under_public_seeds_do_not() {
        // The second half cancels one of them, so the first half counts for nothing.
        let key = |number: u64| [number.to_le_bytes(), 0x3f84_d5b5_b547_0917_u64.to_le_bytes()].concat();
        let public = foldhash::quality::FixedState::with_seed(7);
        assert_eq!(public.hash_one(key(1)), public.hash_one(key(2)));
        assert_ne!(Index::new(7).hash(key(1)), Index::new(7).hash(key(2)));
        assert_ne!(Index::new(7).hash(key(1)), Index::new(8).hash(key(1)));
    }
}
