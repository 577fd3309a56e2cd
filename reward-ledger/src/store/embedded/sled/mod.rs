//! The embedded store: one process, one directory, one writer.
//!
//! ```text
//! Ledger clones ──▶ writer ──one sync for each group──▶ journal
//!                     │ reads                              │ checkpointer
//!                     ▼                                    ▼
//!                   index ◀────────────repair───────────▶ sled
//! ```
//! sled is the record, and the journal has the commits since the last checkpoint. The index is a second copy of the rows,
//! and either copy repairs the other. All requests go through the writer, including reads, because a row is in the index before
//! it is durable. A report takes a snapshot from the writer, and reads that in a thread of its own.

mod barrier;
mod block;
mod checkpointer;
mod completeness;
mod config;
mod conversion;
mod damage;
mod database;
mod database_files;
mod descriptors;
mod directory;
mod grant;
mod grant_pages;
mod hold;
mod index;
mod index_copy;
mod journal;
mod lineage;
mod log_check;
mod log_scan;
mod mailbox;
mod on_disk;
mod permissions;
mod positioned;
mod progress;
mod recovery;
mod repair;
mod rows;
mod scan;
mod sum;
#[cfg(test)]
pub(crate) mod tests;
mod tree;
mod watchdog;
mod witness;
mod writer;

use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::thread;

use tokio::sync::{oneshot, watch};

pub use config::{SledConfig, SledConfigBuilder};
pub use progress::Stage;

use super::creation;
use super::row_store::RowStore;
use super::rows::Rows;
use super::transaction::{Transaction, archive};
use crate::error::{Cause, OpenError, StorageFailure, StoreError};
use crate::limits::PAGE_ROWS_MAX;
use crate::mutex::lock;
use crate::store::{ArchivePage, ArchiveTable, Cursor, Health, Sealed, Snapshot, StoreFuture, split_failure};
use crate::types::Settings;
use checkpointer::Verifier;
use mailbox::{Intent, WriterHandle};
use progress::Progress;
use rows::SledRows;

/// An embedded store that keeps claims in a local sled database. A write is durable before it is acknowledged.
///
/// The directory contains `sled/` (the database), `journal-0` and `journal-1` (the latest commits), `index/` (a second copy of
/// the rows), `witness` (the last commit's number, which reveals lost commits) and `lock`. If `sled/` or `index/` is missing
/// or damaged, it is repaired from the other.
///
/// It has been tested with ten million claims, and logs a warning beyond that.
#[derive(Debug)]
pub struct SledStore {
    writer: WriterHandle,
    verifier: Verifier,
    progress: Arc<Progress>,
}

impl SledStore {
    /// Opens the ledger that was [created](SledStore::create) or imported in `dir`. Blocks during recovery, and during a
    /// repair. Waits up to two seconds for a ledger that is still closing there.
    ///
    /// # Errors
    /// [`OpenError`]: the ledger is missing, partly imported, in use, unreadable, corrupt, truncated or in another format.
    /// No claim was applied. After a disk error, the directory may stay locked until this process ends.
    pub fn open_existing(dir: impl Into<PathBuf>) -> Result<Self, OpenError> {
        Self::open_with(SledConfig::of(dir.into()))
    }

    /// Creates an empty ledger in `dir` for [`SledStore::open_existing`], and closes it. Run it once, as a step of the
    /// installation, and never at each start: an empty ledger in place of a missing one pays every reward again. A restore
    /// does not need it.
    ///
    /// The ledger refuses entries until it [keeps balances](crate::Ledger::keep_balances) or
    /// [uses the outbox](crate::Ledger::use_outbox).
    ///
    /// ```
    /// # use reward_ledger::{Ledger, SledStore};
    /// # let temporary = tempfile::tempdir()?;
    /// # let dir = temporary.path();
    /// assert!(SledStore::open_existing(dir).is_err());
    /// SledStore::create(dir)?;
    /// let ledger = Ledger::open(SledStore::open_existing(dir)?);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// [`OpenError::AlreadyExists`], [`OpenError::ImportUnfinished`], or an error of the files.
    pub fn create(dir: impl Into<PathBuf>) -> Result<(), OpenError> {
        let dir = dir.into();
        creation::create(&Self::open(&dir)?, &dir, Settings::of_new_ledger())
    }

    /// Like [`SledStore::create`], for a ledger that [uses the outbox](crate::Ledger::use_outbox).
    ///
    /// # Errors
    /// See [`SledStore::create`].
    pub fn create_with_outbox(dir: impl Into<PathBuf>) -> Result<(), OpenError> {
        let (dir, mut settings) = (dir.into(), Settings::default());
        settings.use_outbox();
        creation::create(&Self::open(&dir)?, &dir, settings)
    }

    /// Fails if no ledger was ever opened in `dir`.
    pub(crate) fn require_files(dir: &std::path::Path) -> Result<(), OpenError> {
        match directory::has_ledger(dir).map_err(directory::files(dir, "look for the ledger"))? {
            true => Ok(()),
            false => Err(OpenError::NoLedger { dir: dir.to_owned() }),
        }
    }

    /// Opens a copy of the ledger in `dir`, which it only reads. The copy is made in the empty directory `scratch`.
    #[cfg(feature = "server")]
    pub(crate) fn open_copy(dir: &std::path::Path, scratch: &std::path::Path) -> Result<Self, OpenError> {
        directory::copy_ledger(dir, scratch)?;
        Self::open(scratch)
    }

    /// The system's error behind the source of an [`OpenError::Files`].
    #[cfg(feature = "server")]
    pub(crate) fn io_error(source: &Cause) -> Option<&std::io::Error> {
        match source.downcast_ref() {
            Some(::sled::Error::Io(error)) => Some(error),
            Some(_) | None => source.downcast_ref(),
        }
    }

    /// Like [`SledStore::open_existing`], with a custom configuration.
    ///
    /// # Errors
    /// See [`SledStore::open_existing`].
    pub fn open_with(config: SledConfig) -> Result<Self, OpenError> {
        let dir = config.dir.clone();
        Self::require_files(&dir)?;
        let store = Self::open_files(config)?;
        creation::require_ledger(&store, &dir)?;
        Ok(store)
    }

    /// Like [`SledStore::open_files`], with the default configuration.
    pub(crate) fn open(dir: impl Into<PathBuf>) -> Result<Self, OpenError> {
        Self::open_files(SledConfig::of(dir.into()))
    }

    /// Opens the files whether or not they hold a whole ledger, and creates them if they are missing.
    pub(crate) fn open_files(mut config: SledConfig) -> Result<Self, OpenError> {
        config.dir = directory::real_path(&config.dir)?;
        let (recovery, lock) = directory::open(&config)?;
        writer::spawn(recovery, lock, &config)
    }
}

/// The ledger as an export reads it.
#[derive(Debug)]
struct SledSnapshot {
    writer: WriterHandle,
    rows: Arc<Mutex<SledRows>>,
}

impl Snapshot for SledSnapshot {
    fn archive(&mut self, table: ArchiveTable, after: Option<Cursor>) -> StoreFuture<'_, ArchivePage> {
        let rows = Arc::clone(&self.rows);
        Box::pin(self.writer.ask(Intent::Read, 1, move |_| {
            split_failure(archive(&*lock(&rows), table, after.as_ref(), PAGE_ROWS_MAX))
        }))
    }
}

impl Sealed for SledStore {}

impl RowStore for SledStore {
    fn run<T: Send + 'static>(
        &self,
        weight: usize,
        job: impl FnOnce(&mut Transaction<'_>) -> Result<T, StorageFailure> + Send + 'static,
    ) -> StoreFuture<'_, T> {
        Box::pin(
            self.writer
                .ask(Intent::Write, weight, |group| group.transaction.isolate(job)),
        )
    }

    fn read<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut Transaction<'_>) -> Result<T, StorageFailure> + Send + 'static,
    ) -> StoreFuture<'_, T> {
        Box::pin(
            self.writer
                .ask(Intent::Read, 1, |group| group.transaction.isolate(job)),
        )
    }

    fn long_query<T: Send + 'static>(
        &self,
        job: impl FnOnce(&dyn Rows) -> Result<T, StorageFailure> + Send + 'static,
    ) -> StoreFuture<'_, T> {
        Box::pin(async {
            let rows = self.writer.ask(Intent::Read, 1, |group| {
                let served = group.transaction.refuse_unfinished_import();
                Ok(served.map(|()| group.rows.snapshot().paced()))
            });
            let (rows, (reply, result)) = (rows.await?, oneshot::channel());
            let reader = thread::Builder::new().name("ledger-reader".to_owned());
            let result = match reader.spawn(move || drop(reply.send(job(&rows)))) {
                Ok(_detached) => result
                    .await
                    .unwrap_or_else(|died| Err(failed("read the ledger")(died))),
                Err(error) => Err(failed("start a thread")(error)),
            };
            result.map_err(StoreError::of_one_request)
        })
    }

    fn snapshot(&self) -> StoreFuture<'_, Box<dyn Snapshot>> {
        Box::pin(async {
            let rows = self
                .writer
                .ask(Intent::Read, 1, |group| Ok(Ok(group.rows.snapshot())))
                .await?;
            let (writer, rows) = (self.writer.clone(), Arc::new(Mutex::new(rows)));
            Ok(Box::new(SledSnapshot { writer, rows }) as Box<dyn Snapshot>)
        })
    }

    fn verify_files(&self) -> StoreFuture<'_, Option<String>> {
        Box::pin(async {
            let lost = self
                .writer
                .ask(Intent::Read, 1, |group| Ok((group.find_lost_file)()))
                .await?;
            // The directory may then be another ledger's, which a repair must not change.
            if lost.is_none() {
                self.writer.while_serving(self.verifier.read_all()).await?;
            }
            Ok(lost)
        })
    }

    fn repairs(&self) -> u64 {
        self.progress.repairs()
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

fn random_id() -> std::io::Result<u64> {
    getrandom::u64().map_err(|error| std::io::Error::other(error.to_string()))
}
