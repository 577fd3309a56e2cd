//! Reads the rows that both copies hold, in key order and a step at a time, and compares the copies.

use std::ops::RangeInclusive;

use super::damage::damaged;
use super::database::{Database, STEP_ROWS};
use super::grant::GRANTS;
use super::grant_pages;
use super::index::DiskIndex;
use super::sum::{SUM_KEY, Sum, is_in_both_copies};
use super::tree::Tree;
use crate::error::StorageFailure;

/// Keys with their values. Each grant is a row of its own.
pub(super) type Step = Vec<(Vec<u8>, Vec<u8>)>;

const ALL_KINDS: RangeInclusive<u8> = b'a'..=b'z';

/// A pass over the database. Checkpoints may run between its steps.
#[derive(Debug)]
pub(super) struct DatabaseScan {
    last_kind: u8,
    /// The key in sled after which the next step starts. `None` after the last step.
    position: Option<Vec<u8>>,
    /// The rows up to this key have been returned.
    returned: Vec<u8>,
}

impl DatabaseScan {
    /// Scans the rows whose keys start with one of these bytes.
    pub(super) fn of(kinds: RangeInclusive<u8>) -> Self {
        Self {
            last_kind: *kinds.end(),
            position: Some(vec![*kinds.start()]),
            returned: vec![*kinds.start()],
        }
    }

    pub(super) fn of_all() -> Self {
        Self::of(ALL_KINDS)
    }

    pub(super) fn next(&mut self, database: &mut Database) -> Result<Option<Step>, StorageFailure> {
        let Some(position) = self.position.take() else {
            return Ok(None);
        };
        let mut stored = database.held(|tree| tree.scan(&[], Some(&position), STEP_ROWS))?;
        stored.retain(|(key, _)| key.first() <= Some(&self.last_kind));
        let mut rows = Step::new();
        for (key, value) in &stored {
            match key.starts_with(GRANTS) {
                true => rows.extend(grant_pages::read(key, value)?),
                false => rows.push((key.to_vec(), value.to_vec())),
            }
        }
        rows.retain(|(key, _)| *key > self.returned && is_in_both_copies(key));
        if let Some((last, _)) = rows.last() {
            self.returned.clone_from(last);
        }
        // The last page is read again, because a checkpoint may add grants to it.
        let last = stored.get(STEP_ROWS - 1);
        self.position = last.map(|(key, _)| grant_pages::without_part(key).to_vec());
        // A row that only sled has can end a step. The rows before it are done too.
        if let Some((key, _)) = last.filter(|(key, _)| !is_in_both_copies(key)) {
            self.returned = key.to_vec();
        }
        Ok(Some(rows))
    }

    /// Compares the next rows with those of `index`, which must be at the database's commit. Returns `false` after the last.
    pub(super) fn compare_next(
        &mut self,
        database: &mut Database,
        index: &DiskIndex,
    ) -> Result<bool, StorageFailure> {
        let mut indexed = IndexScan(self.returned.clone());
        let rows = self.next(database)?.unwrap_or_default();
        let has_more = self.position.is_some();
        let mut expected = indexed.next(index, rows.len() + 1)?;
        expected.retain(|(key, _)| !has_more || *key <= self.returned);
        if rows != expected {
            let same = rows
                .iter()
                .zip(&expected)
                .take_while(|(one, other)| one == other)
                .count();
            let key = expected
                .get(same)
                .or(rows.get(same))
                .map(|(key, _)| key.as_slice());
            let key = key.unwrap_or_default().escape_ascii();
            return Err(damaged(format_args!(
                "it differs from the index at the row {key}"
            )));
        }
        Ok(has_more)
    }
}

/// A pass over the index. It holds the last key that it has read.
#[derive(Debug)]
pub(super) struct IndexScan(Vec<u8>);

impl IndexScan {
    pub(super) fn of_all() -> Self {
        Self(vec![*ALL_KINDS.start()])
    }

    /// Returns fewer than `count` rows only at the end.
    pub(super) fn next(&mut self, index: &DiskIndex, count: usize) -> Result<Step, StorageFailure> {
        let mut rows = Step::new();
        while rows.len() < count {
            let found = index.scan(&[], Some(&self.0), count - rows.len())?;
            let Some((last, _)) = found.last() else {
                break;
            };
            self.0.clone_from(last);
            let shared = found.into_iter().filter(|(key, _)| is_in_both_copies(key));
            rows.extend(shared.map(|(key, value)| (key, value.into_vec())));
        }
        Ok(rows)
    }
}

/// Fails unless both copies have the same rows.
pub(super) fn compare(database: &mut Database, index: &DiskIndex) -> Result<(), StorageFailure> {
    let mut scan = DatabaseScan::of_all();
    while scan.compare_next(database, index)? {}
    Ok(())
}

/// What a pass over the whole database has found.
#[derive(Debug, Default)]
pub(super) struct Totals {
    pub(super) sum: Sum,
    grants: u64,
}

impl Totals {
    pub(super) fn of(database: &mut Database) -> Result<Self, StorageFailure> {
        let (mut totals, mut scan) = (Self::default(), DatabaseScan::of_all());
        while let Some(rows) = scan.next(database)? {
            totals.sum.add_all(&rows);
            totals.grants += rows.iter().filter(|(key, _)| key.starts_with(GRANTS)).count() as u64;
        }
        Ok(totals)
    }

    /// Fails if the database has lost or changed a row. Up to format 8, it records only the number of its grants.
    pub(super) fn check(&self, tree: &Tree) -> Result<(), StorageFailure> {
        let missing = grant_pages::count(tree)?.saturating_sub(self.grants);
        match tree.get(SUM_KEY)? {
            Some(stored) if *stored != self.sum.encode() => Err(damaged("its rows do not match their sum")),
            None if missing > 0 => Err(damaged(format_args!("missing grants: {missing}"))),
            Some(_) | None => Ok(()),
        }
    }
}
