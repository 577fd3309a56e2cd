//! The embedded store: one process, one directory, one writer.
//!
//! ```text
//! Ledger clones ──claim, read──▶ writer (a thread; a mailbox is one group, one batch, one barrier) ──▶ files
//!        ▲                         │ progress                 ▲
//!        └──────── health ─────────┴──────▶ watchdog (a thread)│
//! ```
//! The writer is the only one who touches the database, reads included: a row is visible to readers before it is
//! durable, and what readers are told must be durable.

mod barrier;
mod config;
#[cfg(test)]
pub(crate) mod corrupt_tests;
#[cfg(test)]
mod crash_tests;
mod directory;
#[cfg(all(test, feature = "server"))]
mod export_tests;
mod grant;
#[cfg(test)]
#[cfg(target_os = "linux")]
mod growth_tests;
mod hold;
mod id_set;
mod index;
#[cfg(test)]
mod layout_tests;
mod loader;
mod mailbox;
mod past;
#[cfg(test)]
mod power_tests;
mod progress;
mod receipts;
#[cfg(test)]
mod recovery_tests;
mod rows;
mod startup;
#[cfg(test)]
mod tests;
mod tree;
mod watchdog;
mod witness;
mod writer;

use std::path::PathBuf;
use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

pub use config::{SledConfig, SledConfigBuilder};
pub use progress::Stage;

use super::row_store::RowStore;
use super::transaction::Transaction;
use crate::error::{Cause, OpenError, StorageFailure};
use crate::store::{ArchivePage, ArchiveTable, Cursor, Health, Sealed, Snapshot, StoreFuture};
use mailbox::WriterHandle;

/// An embedded store that keeps claims in a local sled database, with its own durability barrier.
///
/// The directory contains `sled/` (the database), `lock` (the process that has it open) and `witness` (commit progress,
/// used to detect a truncated log).
///
/// It is intended for about a million claims, and logs a warning beyond that.
#[derive(Debug)]
pub struct SledStore {
    writer: WriterHandle,
    /// Held by the export that is under way: there are copies for one at a time.
    export: Arc<Semaphore>,
}

impl SledStore {
    /// Opens the ledger in `dir`, creating it if necessary. Blocks during recovery, and while it indexes the claims.
    ///
    /// # Errors
    /// [`OpenError`]: the ledger is in use, unreadable, corrupt, truncated or in another format. No claim was applied.
    /// After a disk error, the directory may stay locked until this process ends.
    pub fn open(dir: impl Into<PathBuf>) -> Result<Self, OpenError> {
        Self::open_with(SledConfig::of(dir.into()))
    }

    /// Whether a ledger was ever opened in `dir`.
    #[cfg(feature = "server")]
    pub(crate) fn exists(dir: &std::path::Path) -> std::io::Result<bool> {
        dir.join(directory::DATABASE).try_exists()
    }

    /// Like [`SledStore::open`], with a custom configuration.
    ///
    /// # Errors
    /// See [`SledStore::open`].
    pub fn open_with(config: SledConfig) -> Result<Self, OpenError> {
        let opened = directory::open(&config)?;
        let writer = writer::spawn(opened, &config)?;
        Ok(Self {
            writer,
            export: Arc::new(Semaphore::new(1)),
        })
    }
}

/// The ledger as an export reads it.
#[derive(Debug)]
struct SledSnapshot {
    writer: WriterHandle,
    /// Rows are copied for as long as this exists.
    _turn: Arc<Option<OwnedSemaphorePermit>>,
}

impl Snapshot for SledSnapshot {
    fn archive(&mut self, table: ArchiveTable, after: Option<Cursor>) -> StoreFuture<'_, ArchivePage> {
        Box::pin(
            self.writer
                .ask(1, move |it| it.exports.page(it.rows, table, after.as_ref())),
        )
    }
}

impl Sealed for SledStore {}

impl RowStore for SledStore {
    fn run<T: Send + 'static>(
        &self,
        weight: usize,
        job: impl FnOnce(&mut Transaction<'_>) -> Result<T, StorageFailure> + Send + 'static,
    ) -> StoreFuture<'_, T> {
        Box::pin(self.writer.ask(weight, |group| group.transaction.isolate(job)))
    }

    fn snapshot(&self) -> StoreFuture<'_, Box<dyn Snapshot>> {
        Box::pin(async {
            let _turn = Arc::new(Arc::clone(&self.export).acquire_owned().await.ok());
            let (reader, writer) = (Arc::downgrade(&_turn), self.writer.clone());
            writer.ask(1, |group| Ok(group.exports.begin(reader))).await?;
            Ok(Box::new(SledSnapshot { writer, _turn }) as Box<dyn Snapshot>)
        })
    }

    fn watch_health(&self) -> watch::Receiver<Health> {
        self.writer.health.clone()
    }

    fn close(&self) -> StoreFuture<'_, ()> {
        Box::pin(self.writer.close())
    }
}

/// Wraps an error of the files.
fn failed<E: Into<Cause>>(action: &'static str) -> impl FnOnce(E) -> StorageFailure {
    move |source| StorageFailure::Files {
        action,
        source: source.into(),
    }
}
