//! Decides whether the newer of two different copies may replace the older one.
//!
//! Claims, voids, reversals and payment attempts are never removed, so the newer copy of a ledger has all those of the older.
//! An id of the ledger would prove less, because a staging ledger can begin as a copy of the directory.

use super::database::{Database, STEP_ROWS};
use super::grant::{GRANTS, Grant};
use super::index::DiskIndex;
use super::scan::{DatabaseScan, IndexScan, Step};
use crate::error::StorageFailure;
use crate::store::schema::Key;

/// Whether the index has every permanent row of the database.
pub(super) fn index_continues(database: &mut Database, index: &DiskIndex) -> Result<bool, StorageFailure> {
    let (mut older, mut newer) = (DatabaseScan::of_all(), IndexScan::of_all());
    is_continued(|| older.next(database), || next_of_index(&mut newer, index))
}

/// Whether the database has every permanent row of the index.
pub(super) fn database_continues(database: &mut Database, index: &DiskIndex) -> Result<bool, StorageFailure> {
    let (mut older, mut newer) = (IndexScan::of_all(), DatabaseScan::of_all());
    is_continued(|| next_of_index(&mut older, index), || newer.next(database))
}

fn next_of_index(scan: &mut IndexScan, index: &DiskIndex) -> Result<Option<Step>, StorageFailure> {
    Ok(Some(scan.next(index, STEP_ROWS)?).filter(|rows| !rows.is_empty()))
}

/// Each function returns the next rows of a copy, in key order.
fn is_continued(
    mut older: impl FnMut() -> Result<Option<Step>, StorageFailure>,
    mut newer: impl FnMut() -> Result<Option<Step>, StorageFailure>,
) -> Result<bool, StorageFailure> {
    let mut newer_rows = Step::new();
    while let Some(older_rows) = older()? {
        for (key, value) in older_rows.iter().filter(|(key, _)| is_permanent(key)) {
            while newer_rows.last().is_none_or(|(last, _)| last < key) {
                let Some(rows) = newer()? else {
                    return Ok(false);
                };
                newer_rows = rows;
            }
            let found = newer_rows.binary_search_by(|(other, _)| other.cmp(key));
            match found.ok().and_then(|at| newer_rows.get(at)) {
                Some((_, later)) if is_same_record(key, value, later)? => {}
                Some(_) | None => return Ok(false),
            }
        }
    }
    Ok(true)
}

fn is_permanent(key: &[u8]) -> bool {
    key.starts_with(GRANTS)
        || matches!(
            Key::decode(key),
            Key::Claim(..) | Key::Void(..) | Key::Reversal(_) | Key::Payment(_)
        )
}

/// A receipt never changes. The key of any other row identifies it.
fn is_same_record(key: &[u8], value: &[u8], later: &[u8]) -> Result<bool, StorageFailure> {
    if value == later {
        Ok(true)
    } else if key.starts_with(GRANTS) {
        Ok(Grant::decode(key, value)?.receipt == Grant::decode(key, later)?.receipt)
    } else {
        Ok(!matches!(Key::decode(key), Key::Claim(..)))
    }
}
