//! The filter that lets a lookup skip a run without reading it.

use twox_hash::XxHash3_64;

/// About 0.5% of the absent keys pass.
const BITS_PER_KEY: usize = 12;
/// All bits of a key are in one cache line.
const LINE_BYTES: usize = 64;
const PROBES: u32 = 7;
/// These kinds are read by range, so a filter would only take memory.
const UNFILTERED_KINDS: &[u8] = b"ELQTWZ";

/// A set of kinds. A key's kind is its first byte.
#[derive(Debug, Clone, Copy, Default, serde::Serialize, serde::Deserialize)]
pub(super) struct Kinds(u64);

impl Kinds {
    pub(super) fn insert(&mut self, key: &[u8]) {
        self.0 |= Self::bit(key);
    }

    pub(super) fn may_contain(self, key: &[u8]) -> bool {
        self.0 & Self::bit(key) != 0
    }

    fn bit(key: &[u8]) -> u64 {
        key.first().map_or(u64::MAX, |kind| 1 << (kind % 64))
    }
}

/// The hash under which filters list a key, if they do.
pub(super) fn hash_of_key(key: &[u8]) -> Option<u64> {
    if UNFILTERED_KINDS.contains(key.first()?) {
        return None;
    }
    hash_of_prefix(key).or_else(|| Some(XxHash3_64::oneshot(key)))
}

/// The hash that all keys with this prefix share, if they do. Attempts are listed by their id, without the token, because
/// every claim looks for any attempt with its id.
pub(super) fn hash_of_prefix(prefix: &[u8]) -> Option<u64> {
    let [b'a' | b'A', id_len, ..] = prefix else {
        return None;
    };
    prefix.get(..2 + usize::from(*id_len)).map(XxHash3_64::oneshot)
}

/// A Bloom filter.
#[derive(Debug)]
pub(super) struct Filter(pub(super) Vec<u8>);

impl Filter {
    pub(super) fn with_capacity(keys: usize) -> Self {
        Self(vec![
            0;
            (keys * BITS_PER_KEY / 8 + 1).next_multiple_of(LINE_BYTES)
        ])
    }

    pub(super) fn insert(&mut self, hash: u64) {
        for (offset, mask) in bits(hash, self.0.len()) {
            if let Some(byte) = self.0.get_mut(offset) {
                *byte |= mask;
            }
        }
    }

    pub(super) fn may_contain(&self, hash: u64) -> bool {
        bits(hash, self.0.len()).all(|(offset, mask)| self.0.get(offset).is_none_or(|byte| byte & mask != 0))
    }
}

/// The bits of a hash in a filter of `len` bytes, as offsets and masks.
#[expect(
    clippy::cast_possible_truncation,
    reason = "the values are below the filter's length"
)]
fn bits(hash: u64, len: usize) -> impl Iterator<Item = (usize, u8)> {
    let line = (((hash >> 32) * (len / LINE_BYTES) as u64) >> 32) as usize;
    let mixed = hash.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (0..PROBES).map(move |probe| {
        let bit = (mixed >> (9 * probe)) as usize % (8 * LINE_BYTES);
        (line * LINE_BYTES + bit / 8, 1 << (bit % 8))
    })
}
