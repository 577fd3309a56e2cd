//! The in-memory store, for tests and experiments. It persists nothing.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Mutex, MutexGuard};

use tokio::sync::watch;

use super::row_store::RowStore;
use super::rows::{Batch, Rows, encode_writes, scan_start};
use super::transaction::{Transaction, archive};
use crate::core::Protections;
use crate::error::{StorageFailure, StoreError};
use crate::limits::{MEMORY_ROWS_MAX, PAGE_ROWS_MAX};
use crate::mutex::lock;
use crate::store::schema::{Key, PlayerKey, Range, Row};
use crate::store::{ArchivePage, ArchiveTable, Cursor, Health, Sealed, Snapshot, StoreFuture};
use crate::types::ClaimId;

/// An in-memory store whose claims are lost when the process exits. All other guarantees match the durable stores.
#[derive(Debug)]
pub struct MemoryStore {
    rows: Mutex<MemoryRows>,
    rows_max: usize,
    protections: Protections,
    health: watch::Sender<Health>,
}

impl MemoryStore {
    /// Creates an empty store, which [uses the outbox](crate::Ledger::use_outbox) unless you make it keep balances.
    #[must_use]
    pub fn new() -> Self {
        Self::with(Protections::ALL)
    }

    #[expect(clippy::expect_used, reason = "a new store is open and empty")]
    pub(crate) fn with_balances() -> Self {
        let store = Self::new();
        store
            .write(|it| it.keep_balances(crate::store::Backlog::Refuse))
            .expect("an empty store accepts the setting");
        store
    }

    /// Creates an empty store for a negative-control test.
    #[cfg(any(test, feature = "test-util"))]
    #[must_use]
    pub fn with_protections(protections: Protections) -> Self {
        Self::with(protections)
    }

    /// Sets the maximum number of rows. A claim uses about ten. Default: 20 million.
    ///
    /// Claims are rejected at the limit. If it is too high, the process runs out of memory first.
    #[must_use]
    pub const fn rows_max(mut self, rows_max: usize) -> Self {
        self.rows_max = rows_max;
        self
    }

    /// Changes rows behind everybody's back, to see an audit find it.
    #[cfg(test)]
    pub(crate) fn tamper(&self, change: impl FnOnce(&mut BTreeMap<Vec<u8>, Vec<u8>>)) {
        change(&mut self.rows.lock().unwrap().0);
    }

    fn with(protections: Protections) -> Self {
        Self {
            rows: Mutex::default(),
            rows_max: MEMORY_ROWS_MAX,
            protections,
            health: watch::Sender::new(Health::Serving),
        }
    }

    /// Runs one transaction. It does not wait, so a caller that goes away cannot cut it short.
    fn write<T>(
        &self,
        work: impl FnOnce(&mut Transaction<'_>) -> Result<T, StorageFailure>,
    ) -> Result<T, StoreError> {
        let mut rows = self.open_rows()?;
        // Nothing can fail here but on a row that does not make sense.
        let refused = StoreError::of_one_request;
        let mut transaction = Transaction::begin(&*rows, self.protections).map_err(refused)?;
        let answer = work(&mut transaction).map_err(refused)?;
        let Some((writes, _)) = transaction.finish() else {
            return Ok(answer);
        };
        if rows.0.len().saturating_add(writes.len()) > self.rows_max {
            return Err(StoreError::Full {
                rows_max: self.rows_max,
            });
        }
        rows.apply(encode_writes(writes).map_err(refused)?);
        Ok(answer)
    }

    fn open_rows(&self) -> Result<MutexGuard<'_, MemoryRows>, StoreError> {
        match *self.health.borrow() {
            Health::Closed => Err(StoreError::Closed),
            // Rows are changed only after everything that can panic.
            Health::Serving | Health::ReadOnly | Health::Stalled | Health::Stopped(_) => Ok(lock(&self.rows)),
        }
    }
}

impl Default for MemoryStore {
    fn default() -> Self {
        Self::new()
    }
}

fn ready<'a, T: Send + 'a>(answer: Result<T, StoreError>) -> StoreFuture<'a, T> {
    Box::pin(std::future::ready(answer))
}

impl Sealed for MemoryStore {}

impl RowStore for MemoryStore {
    fn run<T: Send + 'static>(
        &self,
        _weight: usize,
        job: impl FnOnce(&mut Transaction<'_>) -> Result<T, StorageFailure> + Send + 'static,
    ) -> StoreFuture<'_, T> {
        ready(self.write(job))
    }

    /// A copy: it takes as much memory again.
    fn snapshot(&self) -> StoreFuture<'_, Box<dyn Snapshot>> {
        let copied = self.open_rows().map(|rows| rows.clone());
        ready(copied.map(|rows| Box::new(rows) as Box<dyn Snapshot>))
    }

    fn watch_health(&self) -> watch::Receiver<Health> {
        self.health.subscribe()
    }

    fn close(&self) -> StoreFuture<'_, ()> {
        self.health.send_replace(Health::Closed);
        ready(Ok(()))
    }
}

impl Snapshot for MemoryRows {
    fn archive(&mut self, table: ArchiveTable, after: Option<Cursor>) -> StoreFuture<'_, ArchivePage> {
        ready(archive(self, table, after.as_ref(), PAGE_ROWS_MAX).map_err(StoreError::of_one_request))
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct MemoryRows(BTreeMap<Vec<u8>, Vec<u8>>);

impl MemoryRows {
    pub(super) fn apply(&mut self, batch: Batch) {
        for (key, value) in batch {
            match value {
                Some(value) => self.0.insert(key, value),
                None => self.0.remove(&key),
            };
        }
    }
}

impl Rows for MemoryRows {
    fn get(&self, key: &Key) -> Result<Option<Row>, StorageFailure> {
        let key = key.encode();
        Ok(self.0.get(&key).map(|value| Row::decode(&key, value)))
    }

    fn ledger_before(
        &self,
        player: PlayerKey,
        before: ClaimId,
        rows_max: usize,
    ) -> Result<Vec<Row>, StorageFailure> {
        let keys = Range::Ledger(Some(player)).prefix()..Key::Ledger(player, before).encode();
        let newest = self.0.range(keys).rev().take(rows_max);
        Ok(newest.map(|(key, value)| Row::decode(key, value)).collect())
    }

    fn scan(&self, range: &Range, after: Option<&Key>, rows_max: usize) -> Result<Vec<Row>, StorageFailure> {
        let (prefix, after) = (range.prefix(), after.map(Key::encode));
        Ok(self
            .0
            .range::<[u8], _>((scan_start(&prefix, after.as_deref()), Bound::Unbounded))
            .take_while(|(key, _)| key.starts_with(&prefix))
            .take(rows_max)
            .map(|(key, value)| Row::decode(key, value))
            .collect())
    }
}
