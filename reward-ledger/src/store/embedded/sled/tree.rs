use std::ops::Bound;

use ::sled::IVec;

use super::failed;
use crate::error::StorageFailure;
use crate::store::embedded::rows::{Batch, scan_start};

const READ: &str = "read from the database";

/// sled's default tree: one tree, so that one batch is one transaction. For the writer's thread only, so that no scan runs
/// beside a write.
#[derive(Debug)]
pub(super) struct Tree(pub(super) ::sled::Db);

impl Tree {
    /// Applies all writes or none. They are visible at once, and not yet durable.
    pub(super) fn apply(&self, writes: Batch) -> Result<(), StorageFailure> {
        let mut batch = ::sled::Batch::default();
        for (key, value) in writes {
            match value {
                Some(value) => batch.insert(key, value),
                None => batch.remove(key),
            }
        }
        self.0.apply_batch(batch).map_err(failed("write to the database"))
    }

    pub(super) fn get(&self, key: &[u8]) -> Result<Option<IVec>, StorageFailure> {
        self.0.get(key).map_err(failed(READ))
    }

    /// The first `rows_max` keys that begin with `prefix` and follow `after`, with their values.
    pub(super) fn scan(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        rows_max: usize,
    ) -> Result<Vec<(IVec, IVec)>, StorageFailure> {
        let rows = self
            .0
            .range::<&[u8], _>((scan_start(prefix, after), Bound::Unbounded));
        rows.take(rows_max)
            .take_while(|row| !row.as_ref().is_ok_and(|(key, _)| !key.starts_with(prefix)))
            .collect::<Result<_, _>>()
            .map_err(failed(READ))
    }
}
