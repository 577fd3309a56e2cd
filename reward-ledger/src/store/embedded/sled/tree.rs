use std::any::Any;
use std::mem::ManuallyDrop;
use std::ops::Bound;
use std::panic::{AssertUnwindSafe, catch_unwind};

use ::sled::IVec;

use super::damage::{damaged, panic_text};
use super::failed;
use crate::error::StorageFailure;
use crate::store::embedded::rows::{Batch, Rows, scan_start};
use crate::store::schema::{Key, PlayerKey, Range, Row};
use crate::types::ClaimId;

const WRITE: &str = "write to the database";
const READ: &str = "read from the database";

/// sled's default tree: one tree, so that one batch is one transaction. One thread uses it, so that no scan runs
/// beside a write.
///
/// Dropping it leaves sled open. After an error, closing sled would sync again, or wait for ever for a log that is held.
#[derive(Debug)]
pub(super) struct Tree(pub(super) ManuallyDrop<::sled::Db>);

impl Tree {
    pub(super) const fn new(db: ::sled::Db) -> Self {
        Self(ManuallyDrop::new(db))
    }

    /// sled panics if its last sync fails.
    pub(super) fn close(self) -> Result<(), StorageFailure> {
        let closed = catch_unwind(AssertUnwindSafe(|| drop(ManuallyDrop::into_inner(self.0))));
        closed.map_err(|panic| failed("close the database")(panic_text(&*panic)))
    }

    /// Runs `work`, and returns a panic of sled as an error.
    pub(super) fn guarded<T>(
        &self,
        work: impl FnOnce() -> Result<T, StorageFailure>,
    ) -> Result<T, StorageFailure> {
        catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|panic| Err(self.failure_of(&*panic)))
    }

    /// sled panics over damaged pages, and after some failed writes.
    pub(super) fn failure_of(&self, panic: &(dyn Any + Send)) -> StorageFailure {
        match self.0.context.global_error() {
            Ok(()) => damaged(panic_text(panic)),
            Err(error) => failed(WRITE)(error),
        }
    }

    /// Applies all writes or none. They are visible at once, and not yet durable.
    pub(super) fn apply(&self, writes: Batch) -> Result<(), StorageFailure> {
        let mut batch = ::sled::Batch::default();
        for (key, value) in writes {
            match value {
                Some(value) => batch.insert(key, value),
                None => batch.remove(key),
            }
        }
        self.0.apply_batch(batch).map_err(failed(WRITE))
    }

    pub(super) fn insert(&self, key: &[u8], value: &[u8]) -> Result<(), StorageFailure> {
        self.0.insert(key, value).map(drop).map_err(failed(WRITE))
    }

    pub(super) fn key_before(&self, key: &[u8]) -> Result<Option<IVec>, StorageFailure> {
        Ok(self.0.get_lt(key).map_err(failed(READ))?.map(|(key, _)| key))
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

/// The stored rows, without those of packed grants.
impl Rows for Tree {
    fn get(&self, key: &Key) -> Result<Option<Row>, StorageFailure> {
        let key = key.encode();
        Ok(self.get(&key)?.map(|value| Row::decode(&key, &value)))
    }

    fn ledger_before(
        &self,
        player: PlayerKey,
        before: ClaimId,
        rows_max: usize,
    ) -> Result<Vec<Row>, StorageFailure> {
        let keys = Range::Ledger(Some(player)).prefix()..Key::Ledger(player, before).encode();
        let newest = self.0.range(keys).rev().take(rows_max);
        let rows = newest.map(|found| found.map(|(key, value)| Row::decode(&key, &value)));
        rows.collect::<Result<_, _>>().map_err(failed(READ))
    }

    fn scan(&self, range: &Range, after: Option<&Key>, rows_max: usize) -> Result<Vec<Row>, StorageFailure> {
        let found = self.scan(&range.prefix(), after.map(Key::encode).as_deref(), rows_max)?;
        Ok(found.iter().map(|(key, value)| Row::decode(key, value)).collect())
    }
}
