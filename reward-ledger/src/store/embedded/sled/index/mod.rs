//! The index: an ordered map on disk that serves all reads. It is a second copy of the rows, from which sled can be repaired.
//!
//! Changes go to a table in memory. A checkpoint writes that table as a sorted run, and runs are merged in the background.
//! Each run names the digests of the commits between which it lies, so a missing, stale or foreign run breaks the chain.
//!
//! Reads do not go to sled, because even a read needs its log pinned, and decodes hundreds of claims. An export reads a
//! snapshot of the index. Runs never change, so a snapshot copies only the changes since the last checkpoint.

mod cursor;
mod files;
mod filter;
mod layers;
mod run;
mod run_writer;
mod table;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Arc;

use smallvec::SmallVec;

pub(super) use files::{BlockScan, Check, Disposal, has_runs};
pub(super) use layers::Layers;
pub(super) use run_writer::BLOCK_BYTES;

use super::block::BlockReader;
use super::permissions::create_private_dir;
use super::{SledConfig, failed};
use crate::error::StorageFailure;
use crate::mutex::lock;
use crate::store::hook::Hook;
use cursor::{BlockCache, Cursor, merge};
use filter::{hash_of_key, hash_of_prefix};
use run::Run;
use table::Table;

pub(super) const INDEX: &str = "index";
const READ: &str = "read the index";

pub(super) type Value = SmallVec<[u8; 16]>;

#[derive(Debug)]
pub(crate) struct DiskIndex {
    table: Table,
    layers: Arc<Layers>,
    cache: BlockCache,
    /// The runs that are unreadable or outside the chain.
    unused: Vec<PathBuf>,
}

impl DiskIndex {
    /// Opens the longest chain of intact runs, and leaves the others in place.
    pub(super) fn open(config: &SledConfig, check: Check) -> io::Result<Self> {
        let dir = config.dir.join(INDEX);
        create_private_dir(&dir)?;
        let (mut found, mut unused) = files::open_runs(&dir, check)?;
        // After a crash, a merged run can exist beside its inputs.
        found.sort_by_key(|run| run.footer.span.tables);
        let layers = Layers::new(dir, config.step_hook.clone());
        while let Some(next) = found
            .iter()
            .rposition(|run| run.footer.span.from == layers.digest())
        {
            lock(&layers.stack).runs.insert(0, Arc::new(found.remove(next)));
        }
        unused.extend(found.into_iter().map(|run| run.path));
        Ok(Self {
            table: Table::default(),
            layers: Arc::new(layers),
            cache: BlockCache::new(config.cached_blocks()),
            unused,
        })
    }

    /// Removes all entries. No merge may be in progress.
    pub(super) fn clear(&mut self, disposal: Disposal) -> io::Result<()> {
        self.table = Table::default();
        let stack = std::mem::take(&mut *lock(&self.layers.stack));
        self.unused.extend(stack.runs.iter().map(|run| run.path.clone()));
        self.dispose_of_unused_files(disposal)
    }

    pub(super) fn dispose_of_unused_files(&mut self, disposal: Disposal) -> io::Result<()> {
        files::dispose(&self.layers.dir, std::mem::take(&mut self.unused), disposal)
    }

    /// The values of a key in the runs that are outside the chain, as far as they can be read.
    pub(super) fn values_in_unused_runs(&self, key: &[u8]) -> Vec<Value> {
        let no_cache = BlockCache::new(0);
        let read = |path: &PathBuf| {
            let run = Run::open(path.clone()).ok()?;
            let cursor = Cursor::in_run(&run, &no_cache, key).ok()??;
            cursor
                .value()
                .filter(|_| cursor.key() == key)
                .map(Value::from_slice)
        };
        self.unused.iter().filter_map(read).collect()
    }

    /// A copy that later changes do not affect. It shares the runs, whose space is freed only after it is dropped.
    pub(super) fn snapshot(&self) -> Self {
        Self::reading(&self.layers, self.table.clone(), self.cache.slots())
    }

    /// Makes long reads give way to other threads. It is not for an index that the writer reads.
    pub(super) const fn pace(&mut self) {
        self.cache.pace();
    }

    fn reading(source: &Layers, table: Table, cached_blocks: usize) -> Self {
        let layers = Layers::new(source.dir.clone(), Hook::none());
        *lock(&layers.stack) = lock(&source.stack).clone();
        Self {
            table,
            layers: Arc::new(layers),
            cache: BlockCache::new(cached_blocks),
            unused: Vec::new(),
        }
    }

    pub(super) const fn layers(&self) -> &Arc<Layers> {
        &self.layers
    }

    /// Hands the table to [`Layers::write_frozen`], which must have finished with the previous one.
    pub(super) fn freeze(&mut self) {
        lock(&self.layers.stack).frozen = Some(Arc::new(std::mem::take(&mut self.table)));
    }

    /// Sets or removes an entry.
    pub(super) fn set(&mut self, key: &[u8], value: Option<&[u8]>) {
        self.table.set(key, value);
    }

    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Value>, StorageFailure> {
        let stack = lock(&self.layers.stack);
        if let Some(value) = self.tables(&stack, key).find_map(|table| table.get(key)) {
            return Ok(value.clone());
        }
        let hash = hash_of_key(key);
        for run in stack.runs.iter().filter(|run| run.may_contain(key, hash)) {
            let found = Cursor::in_run(run, &self.cache, key).map_err(failed(READ))?;
            if let Some(found) = found.filter(|found| found.key() == key) {
                return Ok(found.value().map(Value::from_slice));
            }
        }
        Ok(None)
    }

    /// The first `rows_max` entries whose keys begin with `prefix` and follow `after`.
    pub(super) fn scan(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        rows_max: usize,
    ) -> Result<Vec<(Vec<u8>, Value)>, StorageFailure> {
        let mut found = Vec::new();
        self.visit(prefix, prefix.max(after.unwrap_or_default()), |key, value| {
            if found.len() < rows_max && Some(key) != after {
                found.push((key.to_vec(), Value::from_slice(value)));
            }
            match found.len() < rows_max {
                true => ControlFlow::Continue(()),
                false => ControlFlow::Break(()),
            }
        })?;
        Ok(found)
    }

    /// Visits the entries whose keys begin with `prefix` and are not below `from`. The visitor must not use the index.
    pub(super) fn visit(
        &self,
        prefix: &[u8],
        from: &[u8],
        mut visit: impl FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    ) -> Result<(), StorageFailure> {
        let (stack, hash) = (lock(&self.layers.stack), hash_of_prefix(prefix));
        let in_range = |cursor: &Cursor<'_>| cursor.key().starts_with(prefix);
        let tables = self
            .tables(&stack, prefix)
            .filter_map(|table| Cursor::in_table(table, from));
        let mut cursors = Vec::from_iter(tables.filter(in_range));
        for run in stack.runs.iter().filter(|run| run.may_contain(prefix, hash)) {
            let cursor = Cursor::in_run(run, &self.cache, from).map_err(failed(READ))?;
            cursors.extend(cursor.filter(in_range));
        }

        let merged = merge(cursors, |key, value| {
            Ok(match key.starts_with(prefix) {
                true => value.map_or(ControlFlow::Continue(()), |value| visit(key, value)),
                false => ControlFlow::Break(()),
            })
        });
        merged.map_err(failed(READ))
    }

    /// The last `rows_max` entries in `from..to`, in key order. They must be of one kind, which is never changed or removed.
    pub(super) fn last_between(
        &self,
        from: &[u8],
        to: &[u8],
        rows_max: usize,
    ) -> Result<Vec<(Vec<u8>, Value)>, StorageFailure> {
        let (stack, mut found) = (lock(&self.layers.stack), BTreeMap::new());
        for table in self.tables(&stack, from) {
            let last = table.entries_between(from, to).rev().take(rows_max);
            found.extend(last.filter_map(|(key, value)| Some((key.bytes.to_vec(), value.clone()?))));
        }
        for run in stack.runs.iter().filter(|run| run.may_contain(from, None)) {
            let (enough, mut numbers) = (found.len() + rows_max, run.block_for(from)..=run.block_for(to));
            while let Some(number) = numbers.next_back().filter(|_| found.len() < enough) {
                let mut block = BlockReader::new(self.cache.block(run, number).map_err(failed(READ))?);
                while block.advance().map_err(failed(READ))? {
                    let value = block.value().filter(|_| (from..to).contains(&block.key()));
                    found.extend(value.map(|value| (block.key().to_vec(), Value::from_slice(value))));
                }
            }
        }
        let surplus = found.len().saturating_sub(rows_max);
        Ok(found.into_iter().skip(surplus).collect())
    }

    /// The tables that may have keys with this prefix. The newest is first.
    fn tables<'a>(&'a self, stack: &'a layers::Stack, prefix: &[u8]) -> impl Iterator<Item = &'a Table> {
        let tables = std::iter::once(&self.table).chain(stack.frozen.as_deref());
        tables.filter(|table| table.kinds.may_contain(prefix))
    }
}

impl Drop for DiskIndex {
    fn drop(&mut self) {
        self.layers.close();
    }
}
