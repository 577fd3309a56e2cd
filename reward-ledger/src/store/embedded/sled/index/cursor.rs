//! Reads tables and runs in key order, and merges them.

use std::cell::{Cell, RefCell};
use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;

use super::Value;
use super::run::Run;
use super::table::{Entries, Table, TableKey};
use crate::store::embedded::sled::block::BlockReader;

/// A paced reader yields its processor after this many blocks, which take about 0.2 ms. Otherwise a write that the
/// scheduler wakes on that processor waits for the reader's whole time slice. A lower priority does not prevent that.
const BLOCKS_PER_TURN: u64 = 8;

/// Decompressed blocks, with their run's id and their number. Each block has one possible slot.
#[derive(derive_more::Debug)]
#[debug("BlockCache")]
pub(super) struct BlockCache {
    slots: RefCell<Vec<Option<CachedBlock>>>,
    /// The blocks that were read, if the reader is paced.
    paced_reads: Option<Cell<u64>>,
}

type CachedBlock = ((u64, usize), Arc<[u8]>);

impl BlockCache {
    pub(super) fn new(slots: usize) -> Self {
        Self {
            slots: RefCell::new(vec![None; slots]),
            paced_reads: None,
        }
    }

    pub(super) fn slots(&self) -> usize {
        self.slots.borrow().len()
    }

    pub(super) const fn pace(&mut self) {
        self.paced_reads = Some(Cell::new(0));
    }

    #[expect(
        clippy::cast_possible_truncation,
        reason = "any part of the id spreads the runs"
    )]
    pub(super) fn block(&self, run: &Run, number: usize) -> io::Result<Arc<[u8]>> {
        if let Some(reads) = &self.paced_reads {
            reads.set(reads.get() + 1);
            if reads.get().is_multiple_of(BLOCKS_PER_TURN) {
                std::thread::yield_now();
            }
        }
        let (name, mut slots) = ((run.footer.id, number), self.slots.borrow_mut());
        let slot = number
            .wrapping_add(run.footer.id as usize)
            .checked_rem(slots.len());
        match slot.and_then(|slot| slots.get_mut(slot)) {
            Some(Some((cached, block))) if *cached == name => Ok(Arc::clone(block)),
            Some(slot) => Ok(Arc::clone(&slot.insert((name, run.block(number)?.into())).1)),
            None => Ok(run.block(number)?.into()),
        }
    }
}

/// An entry of a table or a run.
pub(super) enum Cursor<'a> {
    Table {
        entry: (&'a TableKey, &'a Option<Value>),
        rest: Entries<'a>,
    },
    Run {
        run: &'a Run,
        cache: &'a BlockCache,
        block: BlockReader<Arc<[u8]>>,
        next_block: usize,
    },
}

impl<'a> Cursor<'a> {
    /// The first entry of a table that is not below `from`.
    pub(super) fn in_table(table: &'a Table, from: &[u8]) -> Option<Self> {
        let mut rest = table.entries_from(from);
        rest.next().map(|entry| Self::Table { entry, rest })
    }

    /// The first entry of a run that is not below `from`.
    pub(super) fn in_run(run: &'a Run, cache: &'a BlockCache, from: &[u8]) -> io::Result<Option<Self>> {
        if run.blocks() == 0 {
            return Ok(None);
        }
        let first = run.block_for(from);
        let mut cursor = Self::Run {
            run,
            cache,
            block: BlockReader::new(cache.block(run, first)?),
            next_block: first + 1,
        };
        while cursor.advance()? {
            if cursor.key() >= from {
                return Ok(Some(cursor));
            }
        }
        Ok(None)
    }

    pub(super) fn key(&self) -> &[u8] {
        match self {
            Self::Table { entry: (key, _), .. } => &key.bytes,
            Self::Run { block, .. } => block.key(),
        }
    }

    /// `None` for a removal.
    pub(super) fn value(&self) -> Option<&[u8]> {
        match self {
            Self::Table {
                entry: (_, value), ..
            } => value.as_deref(),
            Self::Run { block, .. } => block.value(),
        }
    }

    /// Moves to the next entry, and returns whether there is one.
    fn advance(&mut self) -> io::Result<bool> {
        match self {
            Self::Table { entry, rest } => Ok(rest.next().map(|next| *entry = next).is_some()),
            Self::Run {
                run,
                cache,
                block,
                next_block,
            } => {
                while !block.advance()? {
                    if *next_block == run.blocks() {
                        return Ok(false);
                    }
                    *block = BlockReader::new(cache.block(run, *next_block)?);
                    *next_block += 1;
                }
                Ok(true)
            }
        }
    }
}

/// Visits each key once, in order, with its newest value. `cursors` has the newest first.
pub(super) fn merge(
    cursors: Vec<Cursor<'_>>,
    mut visit: impl FnMut(&[u8], Option<&[u8]>) -> io::Result<ControlFlow<()>>,
) -> io::Result<()> {
    // The cursors stay sorted by key and age. The first one often remains first, which takes one comparison.
    let mut sorted = Vec::from_iter(cursors.into_iter().map(Box::new).enumerate());
    sorted.sort_by(|(_, one), (_, other)| one.key().cmp(other.key()));
    let mut visited: Option<Vec<u8>> = None;
    while let Some(((age, first), others)) = sorted.split_first_mut() {
        if visited.as_deref() != Some(first.key()) {
            if visit(first.key(), first.value())?.is_break() {
                break;
            }
            first.key().clone_into(visited.get_or_insert_default());
        }
        if !first.advance()? {
            sorted.remove(0);
            continue;
        }
        let rank = (first.key(), *age);
        let lower = others
            .iter()
            .take_while(|(age, other)| (other.key(), *age) < rank);
        for place in 0..lower.count() {
            sorted.swap(place, place + 1);
        }
    }
    Ok(())
}
