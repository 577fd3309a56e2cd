//! An ordered map from byte keys to numbers that takes little more memory than what distinguishes its keys.
//!
//! Entries are kept in blocks. Each stores how many bytes it shares with the previous key, the rest of its key, and its
//! value. General-purpose maps and tries allocate per key, which takes several times as much.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Bound;

use smallvec::SmallVec;

use crate::store::embedded::rows::scan_start;

/// A larger block is split. Searches within a block are linear.
const BLOCK_BYTES_MAX: usize = 768;
/// A loaded block ends at this size, which leaves room for inserts.
const LOADED_BLOCK_BYTES: usize = 576;

/// Blocks by the lowest key that each may hold. Only the first can be empty.
#[derive(Debug)]
pub(super) struct CompactMap(BTreeMap<LowerBound, Vec<u8>>);

/// Most are inline, which saves a search one cache miss for each comparison.
type LowerBound = SmallVec<[u8; 30]>;

/// Makes blocks of entries that arrive in key order.
#[derive(Debug, Default)]
pub(super) struct BlockWriter {
    bounds: Vec<LowerBound>,
    blocks: Vec<Vec<u8>>,
    current: Vec<u8>,
    last_key: Vec<u8>,
}

/// Reads what a [`BlockWriter`] wrote, and frees each block after it.
#[derive(Debug)]
pub(super) struct BlockReader {
    blocks: std::vec::IntoIter<Vec<u8>>,
    current: Vec<u8>,
    offset: usize,
}

struct Entry<'a> {
    shared: usize,
    suffix: &'a [u8],
    value: u64,
}

/// Where a key is, or would be, in a block.
struct Place<'a> {
    offset: usize,
    /// The bytes that the key shares with the entry before `offset`.
    shared: usize,
    /// The entry at `offset`, and the offset after it.
    next: Option<(Entry<'a>, usize)>,
    is_match: bool,
}

impl CompactMap {
    pub(super) fn new() -> Self {
        Self([(LowerBound::new(), Vec::new())].into())
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<u64> {
        let place = find(self.0.range::<[u8], _>(up_to(key)).next_back()?.1, key);
        Some(place.next.filter(|_| place.is_match)?.0.value)
    }

    pub(super) fn insert(&mut self, key: &[u8], value: u64) {
        let Some((_, block)) = self.0.range_mut::<[u8], _>(up_to(key)).next_back() else {
            return;
        };
        let place = find(block, key);
        let (mut bytes, mut end) = (Vec::with_capacity(2 * key.len()), place.offset);
        put(&mut bytes, place.shared, &[tail(key, place.shared)], value);
        match place.next {
            Some((_, after)) if place.is_match => end = after,
            Some((next, after)) => {
                let more = common(tail(key, next.shared), next.suffix);
                put(
                    &mut bytes,
                    next.shared + more,
                    &[tail(next.suffix, more)],
                    next.value,
                );
                end = after;
            }
            None => {}
        }
        let offset = place.offset;
        block.reserve_exact(bytes.len().saturating_sub(end - offset));
        block.splice(offset..end, bytes);
        if block.len() > BLOCK_BYTES_MAX
            && let Some((bound, upper)) = split(block)
        {
            self.0.insert(bound, upper);
        }
    }

    /// Adds blocks whose keys all lie between two of the present blocks.
    pub(super) fn append(&mut self, mut written: BlockWriter) {
        written.end_block();
        self.0
            .append(&mut written.bounds.into_iter().zip(written.blocks).collect());
    }

    pub(super) fn remove(&mut self, key: &[u8]) {
        let Some((bound, block)) = self.0.range_mut::<[u8], _>(up_to(key)).next_back() else {
            return;
        };
        let place = find(block, key);
        let Some((gone, mut end)) = place.next.filter(|_| place.is_match) else {
            return;
        };
        let mut bytes = Vec::new();
        if let Some((next, after)) = entry_at(block, end) {
            let shared = gone.shared.min(next.shared);
            let lost = key.get(shared..next.shared).unwrap_or_default();
            put(&mut bytes, shared, &[lost, next.suffix], next.value);
            end = after;
        }
        let offset = place.offset;
        block.splice(offset..end, bytes);
        block.shrink_to_fit();
        if block.is_empty() && !bound.is_empty() {
            let bound = bound.clone();
            self.0.remove(&bound);
        }
    }

    /// The first `rows_max` keys that begin with `prefix` and follow `after`, with their values.
    pub(super) fn scan(&self, prefix: &[u8], after: Option<&[u8]>, rows_max: usize) -> Vec<(Vec<u8>, u64)> {
        let (from, skips) = match scan_start(prefix, after) {
            Bound::Excluded(after) => (after, true),
            Bound::Included(_) | Bound::Unbounded => (prefix, false),
        };
        let first = self.0.range::<[u8], _>(up_to(from)).next_back();
        let later =
            std::iter::once_with(|| self.0.range::<[u8], _>((Bound::Excluded(from), Bound::Unbounded)));
        let first = first.map(|(_, block)| (block, find(block, from).offset));
        // The first entry shares with its predecessor no more than `from` does.
        let (mut found, mut key) = (Vec::new(), from.to_vec());
        for (block, mut offset) in first
            .into_iter()
            .chain(later.flatten().map(|(_, block)| (block, 0)))
        {
            while let Some((entry, end)) = entry_at(block, offset) {
                key.truncate(entry.shared);
                key.extend_from_slice(entry.suffix);
                if found.len() == rows_max || !key.starts_with(prefix) {
                    return found;
                }
                if !(skips && key == from) {
                    found.push((key.clone(), entry.value));
                }
                offset = end;
            }
        }
        found
    }
}

impl BlockWriter {
    /// Of equal keys, the first one wins.
    pub(super) fn push(&mut self, key: &[u8], value: u64) {
        let mut shared = common(&self.last_key, key);
        if shared == key.len() && !self.bounds.is_empty() {
            return;
        }
        if self.current.is_empty() {
            self.bounds
                .push(LowerBound::from_slice(key.get(..=shared).unwrap_or(key)));
            shared = 0;
        }
        put(&mut self.current, shared, &[tail(key, shared)], value);
        key.clone_into(&mut self.last_key);
        if self.current.len() >= LOADED_BLOCK_BYTES {
            self.end_block();
        }
    }

    pub(super) fn into_reader(mut self) -> BlockReader {
        self.end_block();
        BlockReader {
            blocks: self.blocks.into_iter(),
            current: Vec::new(),
            offset: 0,
        }
    }

    fn end_block(&mut self) {
        if !self.current.is_empty() {
            // A copy has no spare capacity.
            self.blocks.push(self.current.clone());
            self.current.clear();
        }
    }
}

impl BlockReader {
    /// Turns the previous key into the next one, and returns its value.
    pub(super) fn advance(&mut self, key: &mut Vec<u8>) -> Option<u64> {
        if self.offset == self.current.len() {
            (self.current, self.offset) = (self.blocks.next()?, 0);
        }
        let (entry, end) = entry_at(&self.current, self.offset)?;
        key.truncate(entry.shared);
        key.extend_from_slice(entry.suffix);
        self.offset = end;
        Some(entry.value)
    }
}

/// Finds the first entry that is not below `key`, without reassembling any key.
fn find<'a>(block: &'a [u8], key: &[u8]) -> Place<'a> {
    let (mut offset, mut shared) = (0, 0);
    loop {
        let next = entry_at(block, offset);
        let mut order = Ordering::Greater;
        if let Some((entry, end)) = &next {
            // An entry that shares more with its predecessor than the key does is below the key too, and one that shares
            // less is above it.
            let mut more = 0;
            order = shared.cmp(&entry.shared).then_with(|| {
                more = common(entry.suffix, tail(key, shared));
                entry.suffix.get(more).cmp(&key.get(shared + more))
            });
            if order == Ordering::Less {
                shared += more;
                offset = *end;
                continue;
            }
        }
        return Place {
            offset,
            shared,
            next,
            is_match: order == Ordering::Equal,
        };
    }
}

/// Moves the second half of a block into a new one, and returns that with its lower bound.
fn split(block: &mut Vec<u8>) -> Option<(LowerBound, Vec<u8>)> {
    let (mut key, mut offset) = (Vec::new(), 0);
    loop {
        let (entry, end) = entry_at(block, offset)?;
        key.truncate(entry.shared);
        key.extend_from_slice(entry.suffix);
        if offset > 0 && end > block.len() / 2 {
            let mut upper = Vec::new();
            put(&mut upper, 0, &[&key], entry.value);
            let upper = [&upper, tail(block, end)].concat();
            key.truncate(entry.shared + 1);
            *block = block.get(..offset)?.to_vec();
            return Some((LowerBound::from_slice(&key), upper));
        }
        offset = end;
    }
}

fn entry_at(block: &[u8], offset: usize) -> Option<(Entry<'_>, usize)> {
    let mut rest = block.get(offset..)?;
    let shared = usize::try_from(take_number(&mut rest)?).ok()?;
    let len = usize::try_from(take_number(&mut rest)?).ok()?;
    let suffix = rest.split_off(..len)?;
    let value = take_number(&mut rest)?;
    Some((
        Entry {
            shared,
            suffix,
            value,
        },
        block.len() - rest.len(),
    ))
}

fn put(bytes: &mut Vec<u8>, shared: usize, suffix: &[&[u8]], value: u64) {
    put_number(bytes, shared as u64);
    put_number(bytes, suffix.iter().map(|part| part.len() as u64).sum());
    suffix.iter().for_each(|part| bytes.extend_from_slice(part));
    put_number(bytes, value);
}

/// LEB128.
fn put_number(bytes: &mut Vec<u8>, mut number: u64) {
    loop {
        let [low, ..] = number.to_le_bytes();
        number >>= 7;
        if number == 0 {
            return bytes.push(low);
        }
        bytes.push(low | 0x80);
    }
}

fn take_number(bytes: &mut &[u8]) -> Option<u64> {
    let (mut number, mut shift) = (0, 0);
    loop {
        let byte = *bytes.split_off_first()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
        shift += 7;
    }
}

/// The length of the common prefix.
pub(super) fn common(one: &[u8], other: &[u8]) -> usize {
    let words = one.as_chunks::<8>().0.iter().zip(other.as_chunks::<8>().0);
    let whole = 8 * words.take_while(|(a, b)| a == b).count();
    let rest = tail(one, whole).iter().zip(tail(other, whole));
    whole + rest.take_while(|(a, b)| a == b).count()
}

fn tail(bytes: &[u8], from: usize) -> &[u8] {
    bytes.get(from..).unwrap_or_default()
}

const fn up_to(key: &[u8]) -> (Bound<&[u8]>, Bound<&[u8]>) {
    (Bound::Unbounded, Bound::Included(key))
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::super::loader::Loader;
    use super::*;
    use crate::testing::mutation::cases;

    /// Few distinct parts, so that keys repeat and are prefixes of each other; some longer than a block.
    fn key() -> impl Strategy<Value = Vec<u8>> {
        let part = (0..3_u8, prop::sample::select(&[1, 1, 1, 2, 40, 400][..]));
        vec(part, 0..4).prop_map(|parts| {
            parts
                .iter()
                .flat_map(|&(byte, len)| [byte * 127].repeat(len))
                .collect()
        })
    }

    proptest! {
        #![proptest_config(cases(60))]

        #[test]
        fn it_behaves_like_an_ordered_map(
            loaded in vec((key(), any::<u64>()), 0..200),
            steps in vec((key(), any::<Option<u64>>(), key(), key(), 0..9_usize), 400),
        ) {
            let (mut map, mut model) = (CompactMap::new(), BTreeMap::new());
            // One kind is loaded later, between the others.
            let mut loaders = [Loader::default(), Loader::default()];
            for (key, value) in loaded {
                loaders[usize::from(key.starts_with(&[127]))].push(&key, value);
                model.insert(key, value);
            }
            loaders.into_iter().for_each(|loader| loader.finish(&mut map));
            for (key, value) in &model {
                prop_assert_eq!(map.get(key), Some(*value));
            }
            for (key, value, prefix, after, rows_max) in steps {
                if let Some(value) = value {
                    map.insert(&key, value);
                    model.insert(key.clone(), value);
                } else {
                    let key = model.range(key.clone()..).next().map_or(key.clone(), |(key, _)| key.clone());
                    map.remove(&after);
                    model.remove(&after);
                    if rows_max < 3 {
                        map.remove(&key);
                        model.remove(&key);
                    }
                }
                prop_assert_eq!(map.get(&key), model.get(&key).copied());
                prop_assert_eq!(map.get(&after), model.get(&after).copied());
                let prefix = &prefix[..prefix.len().min(2)];
                for after in [None, Some(after.as_slice())] {
                    let wanted = |key: &[u8]| key.starts_with(prefix) && after < Some(key);
                    let expected = model.clone().into_iter().filter(|(key, _)| wanted(key)).take(rows_max);
                    prop_assert_eq!(map.scan(prefix, after, rows_max), Vec::from_iter(expected));
                }
            }
            prop_assert_eq!(map.scan(&[], None, usize::MAX), Vec::from_iter(model));
        }
    }
}
