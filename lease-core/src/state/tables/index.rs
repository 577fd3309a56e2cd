//! A hash index from a key to its slot. It is never iterated, so the order of its buckets cannot affect the state.
//!
//! It is sharded, because one table of a million entries takes a fifth of a second to grow.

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

#[derive(Debug, Clone)]
pub(crate) struct Index {
    shards: Vec<HashTable<Bucket>>,
    secret: u64,
    /// Also derived from the secret, because with foldhash's published seeds keys can be made to collide under any secret.
    seeds: SharedSeed,
}

/// A slot and the hash bits that its table uses. A table can thus grow without reading keys, at two cache misses each.
#[derive(Debug, Clone, Copy)]
struct Bucket {
    slot: Slot,
    bits: u32,
}

/// The hash of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct KeyHash {
    shard: u8,
    bits: u32,
}

/// A table takes the lowest bits of a hash and its top seven.
fn spread(bits: u32) -> u64 {
    u64::from(bits) << 32 | u64::from(bits)
}

impl Index {
    pub(crate) fn new(secret: u64) -> Self {
        Self {
            shards: vec![HashTable::new(); SHARDS.into()],
            secret,
            seeds: SharedSeed::from_u64(secret),
        }
    }

    pub(crate) fn hash(&self, key: impl Hash) -> KeyHash {
        let mut hasher = FoldHasher::with_seed(self.secret, &self.seeds);
        key.hash(&mut hasher);
        let [bits @ .., shard, _, _, _] = hasher.finish().to_le_bytes();
        KeyHash {
            shard: shard % SHARDS,
            bits: u32::from_le_bytes(bits),
        }
    }

    pub(crate) fn find(&self, hash: KeyHash, is_match: impl Fn(Slot) -> bool) -> Option<Slot> {
        let shard = self.shards.get(usize::from(hash.shard))?;
        let found = shard.find(spread(hash.bits), |bucket| {
            bucket.bits == hash.bits && is_match(bucket.slot)
        });
        found.map(|bucket| bucket.slot)
    }

    pub(crate) fn insert(&mut self, KeyHash { shard, bits }: KeyHash, slot: Slot) {
        if let Some(shard) = self.shards.get_mut(usize::from(shard)) {
            shard.insert_unique(spread(bits), Bucket { slot, bits }, |bucket| spread(bucket.bits));
        }
    }

    pub(crate) fn remove(&mut self, hash: KeyHash, slot: Slot) {
        if let Some(shard) = self.shards.get_mut(usize::from(hash.shard))
            && let Ok(entry) = shard.find_entry(spread(hash.bits), |bucket| bucket.slot == slot)
        {
            entry.remove();
            if shard.num_buckets() > shard.len().saturating_mul(8).max(BUCKETS_KEPT) {
                shard.shrink_to(shard.len().saturating_mul(2), |bucket| spread(bucket.bits));
            }
        }
    }

    pub(crate) fn len(&self) -> usize {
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
