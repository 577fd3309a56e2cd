//! Read access to a ledger's rows, and an overlay that holds the writes of one transaction.

use std::collections::BTreeMap;
use std::ops::Bound;

use super::open_payments::PaymentCounts;
use crate::error::StorageFailure;
use crate::store::schema::{Index, Key, PlayerKey, Range, Row, Tables};
use crate::types::{ClaimId, ClaimSummary, Partition, Period, Receipt};

/// A change to one row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Write {
    Put(Row),
    Remove(Key),
}

impl Write {
    pub(crate) const fn row(&self) -> Option<&Row> {
        match self {
            Self::Put(row) => Some(row),
            Self::Remove(_) => None,
        }
    }
}

/// What a transaction writes, by encoded key.
pub(crate) type Writes = BTreeMap<Vec<u8>, Write>;

/// Encoded keys with their new values; `None` removes a row.
pub(crate) type Batch = Vec<(Vec<u8>, Option<Vec<u8>>)>;

pub(crate) fn encode_writes(writes: Writes) -> Result<Batch, StorageFailure> {
    let encode = |(key, write): (_, Write)| Ok((key, write.row().map(Row::encode).transpose()?));
    writes.into_iter().map(encode).collect()
}

impl<R: Rows + ?Sized> Tables for R {
    fn row(&self, key: &Key) -> Result<Option<Row>, StorageFailure> {
        self.get(key)
    }
}

/// The rows of a ledger. [`Tables`] reads them by table.
pub(crate) trait Rows {
    fn get(&self, key: &Key) -> Result<Option<Row>, StorageFailure>;

    /// The first `rows_max` rows of a range, or of its part after a key.
    fn scan(&self, range: &Range, after: Option<&Key>, rows_max: usize) -> Result<Vec<Row>, StorageFailure>;

    /// A player's last `rows_max` ledger rows before an id, newest first. An overlay's writes do not count.
    fn ledger_before(
        &self,
        player: PlayerKey,
        before: ClaimId,
        rows_max: usize,
    ) -> Result<Vec<Row>, StorageFailure>;

    /// The lowest id of an open outbox row. An overlay's writes do not count.
    fn first_open(&self) -> Result<Option<ClaimId>, StorageFailure> {
        let mut firsts = Vec::new();
        for partition in Partition::all() {
            for head in self.scan(&Range::Due(partition), None, usize::MAX)? {
                if let Row::Index(Index::Due(_, player)) = head {
                    firsts.extend(self.scan(&Range::Open(player), None, 1)?);
                }
            }
        }
        Ok(firsts.iter().filter_map(|row| row.key().last_id()).min())
    }

    /// The counts of open payment attempts, if the store keeps them. An overlay's writes do not count.
    fn payment_counts(&self) -> Result<Option<PaymentCounts>, StorageFailure> {
        Ok(None)
    }

    /// The number of attempts that [`Range::StoredAttempts`] leaves out.
    fn derived_attempts(&self) -> u64 {
        0
    }

    /// The claim with this id, if its claim, ledger and outbox rows are all derived from its receipt.
    fn packed(&self, _id: ClaimId) -> Result<Option<Packed>, StorageFailure> {
        Ok(None)
    }

    /// Visits the claims of a period that [`Range::StoredByTime`] leaves out.
    fn visit_packed(
        &self,
        _period: Period,
        _visit: &mut dyn FnMut(ClaimSummary<'_>),
    ) -> Result<(), StorageFailure> {
        Ok(())
    }
}

/// A claim whose rows cannot disagree with each other.
pub(crate) struct Packed {
    pub(crate) receipt: Receipt,
    /// Whether the answer to its attempt is derived too.
    pub(crate) has_answer: bool,
}

/// Where a scan of encoded keys begins.
pub(crate) fn scan_start<'a>(prefix: &'a [u8], after: Option<&'a [u8]>) -> Bound<&'a [u8]> {
    match after {
        Some(after) if after >= prefix => Bound::Excluded(after),
        Some(_) | None => Bound::Included(prefix),
    }
}

/// The first `rows_max` rows of `base` after some are added, replaced or removed.
pub(crate) fn merge(base: Vec<Row>, changes: Vec<(Vec<u8>, Option<Row>)>, rows_max: usize) -> Vec<Row> {
    if changes.is_empty() {
        return base;
    }
    let base = base.into_iter().map(|row| (row.key().encode(), Some(row)));
    let mut merged: BTreeMap<_, _> = base.collect();
    merged.extend(changes);
    merged.into_values().flatten().take(rows_max).collect()
}

/// The rows as they will be once the writes are applied.
pub(crate) struct Overlay<'a> {
    base: &'a dyn Rows,
    writes: Writes,
    /// The key of each write, with the write that it replaced.
    undo: Vec<(Vec<u8>, Option<Box<Write>>)>,
}

impl<'a> Overlay<'a> {
    pub(crate) const fn new(base: &'a dyn Rows) -> Self {
        Self {
            base,
            writes: Writes::new(),
            undo: Vec::new(),
        }
    }

    pub(crate) fn put(&mut self, row: Row) {
        self.write(row.key().encode(), Write::Put(row));
    }

    pub(crate) fn remove(&mut self, key: Key) {
        self.write(key.encode(), Write::Remove(key));
    }

    fn write(&mut self, key: Vec<u8>, write: Write) {
        let replaced = self.writes.insert(key.clone(), write);
        self.undo.push((key, replaced.map(Box::new)));
    }

    /// Adds or removes an index entry.
    #[expect(
        clippy::fn_params_excessive_bools,
        reason = "callers compute it from a row's state"
    )]
    pub(crate) fn index(&mut self, entry: Index, is_present: bool) {
        match is_present {
            true => self.put(Row::Index(entry)),
            false => self.remove(Key::Index(entry)),
        }
    }

    pub(crate) const fn savepoint(&self) -> usize {
        self.undo.len()
    }

    /// Undoes the writes since a savepoint.
    pub(crate) fn roll_back(&mut self, savepoint: usize) {
        for (key, replaced) in self.undo.drain(savepoint..).rev() {
            match replaced {
                Some(write) => self.writes.insert(key, *write),
                None => self.writes.remove(&key),
            };
        }
    }

    pub(crate) fn is_clean(&self) -> bool {
        self.writes.is_empty()
    }

    pub(crate) fn into_writes(self) -> Writes {
        self.writes
    }
}

impl Rows for Overlay<'_> {
    fn get(&self, key: &Key) -> Result<Option<Row>, StorageFailure> {
        match (!self.is_clean())
            .then(|| self.writes.get(&key.encode()))
            .flatten()
        {
            Some(write) => Ok(write.row().cloned()),
            None => self.base.get(key),
        }
    }

    fn scan(&self, range: &Range, after: Option<&Key>, rows_max: usize) -> Result<Vec<Row>, StorageFailure> {
        let (prefix, from) = (range.prefix(), after.map(Key::encode));
        let (mut written, mut removed) = (Vec::new(), 0_usize);
        let bounds = (scan_start(&prefix, from.as_deref()), Bound::Unbounded);
        for (key, write) in self.writes.range::<[u8], _>(bounds) {
            if !key.starts_with(&prefix) || written.len() - removed == rows_max {
                break;
            }
            removed += usize::from(write.row().is_none());
            written.push((key.clone(), write.row().cloned()));
        }
        // Every removed row may hide one of the base, so that many more are read.
        let base = self.base.scan(range, after, rows_max.saturating_add(removed))?;
        Ok(merge(base, written, rows_max))
    }

    fn ledger_before(
        &self,
        player: PlayerKey,
        before: ClaimId,
        rows_max: usize,
    ) -> Result<Vec<Row>, StorageFailure> {
        self.base.ledger_before(player, before, rows_max)
    }

    fn first_open(&self) -> Result<Option<ClaimId>, StorageFailure> {
        self.base.first_open()
    }

    fn payment_counts(&self) -> Result<Option<PaymentCounts>, StorageFailure> {
        self.base.payment_counts()
    }

    fn derived_attempts(&self) -> u64 {
        self.base.derived_attempts()
    }

    fn packed(&self, id: ClaimId) -> Result<Option<Packed>, StorageFailure> {
        self.base.packed(id)
    }

    fn visit_packed(
        &self,
        period: Period,
        visit: &mut dyn FnMut(ClaimSummary<'_>),
    ) -> Result<(), StorageFailure> {
        self.base.visit_packed(period, visit)
    }
}
