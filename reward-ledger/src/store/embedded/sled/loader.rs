//! Builds the index from entries in any order, by a merge sort. Inserting them one at a time takes many times as long.
//!
//! Sorted runs are compressed like the index, and freed while they are merged, so loading needs little extra memory.

use std::cmp::Reverse;
use std::collections::binary_heap::PeekMut;
use std::collections::{BTreeMap, BinaryHeap};
use std::ops::Range;

use super::index::{BlockReader, BlockWriter, CompactMap, common};

/// Entries that are sorted together. They take about 3 MiB.
const RUN_ENTRIES: usize = if cfg!(test) { 16 } else { 1 << 15 };

/// Entries by their kind, which is the first byte of the key.
#[derive(Debug, Default)]
pub(super) struct Loader(BTreeMap<Option<u8>, Kind>);

#[derive(Debug, Default)]
struct Kind {
    /// The oldest is first.
    runs: Vec<BlockReader>,
    /// The keys of `unsorted`, end to end.
    keys: Vec<u8>,
    unsorted: Vec<(Range<usize>, u64)>,
}

impl Loader {
    /// Of equal keys, the last one wins.
    pub(super) fn push(&mut self, key: &[u8], value: u64) {
        let kind = self.0.entry(key.first().copied()).or_default();
        let start = kind.keys.len();
        kind.keys.extend_from_slice(key);
        kind.unsorted.push((start..kind.keys.len(), value));
        if kind.unsorted.len() == RUN_ENTRIES {
            kind.end_run();
        }
    }

    /// Adds the entries to a map that has only been loaded so far, and with other kinds.
    pub(super) fn finish(self, map: &mut CompactMap) {
        for kind in self.0.into_values() {
            map.append(kind.merge());
        }
    }
}

impl Kind {
    fn end_run(&mut self) {
        let entries = self.unsorted.drain(..);
        let entries = Vec::from_iter(entries.filter_map(|(at, value)| Some((self.keys.get(at)?, value))));
        let keys = entries.iter().map(|(key, _)| *key);
        let prefix = keys.reduce(|prefix, key| prefix.split_at(common(prefix, key)).0);
        let shared = prefix.map_or(0, <[u8]>::len);
        // The eight bytes after the common prefix decide most comparisons.
        let mut order = Vec::new();
        for (age, (key, value)) in entries.into_iter().rev().enumerate() {
            order.push((leading_bytes(key.split_at(shared).1), key, age, value));
        }
        order.sort_unstable();

        let mut run = BlockWriter::default();
        for (_, key, _, value) in order {
            run.push(key, value);
        }
        self.runs.push(run.into_reader());
        self.keys.clear();
    }

    fn merge(mut self) -> BlockWriter {
        self.end_run();
        self.runs.reverse();
        let mut heads = BinaryHeap::new();
        for (age, run) in self.runs.iter_mut().enumerate() {
            let mut key = Vec::new();
            if let Some(value) = run.advance(&mut key) {
                heads.push(Reverse((key, age, value)));
            }
        }
        let mut merged = BlockWriter::default();
        while let Some(mut head) = heads.peek_mut() {
            let Reverse((key, age, value)) = &mut *head;
            merged.push(key, *value);
            match self.runs.get_mut(*age).and_then(|run| run.advance(key)) {
                Some(next) => *value = next,
                None => drop(PeekMut::pop(head)),
            }
        }
        merged
    }
}

/// The first eight bytes as a number, padded with zeros.
fn leading_bytes(bytes: &[u8]) -> u64 {
    let mut padded = [0; 8];
    padded.iter_mut().zip(bytes).for_each(|(to, from)| *to = *from);
    u64::from_be_bytes(padded)
}
