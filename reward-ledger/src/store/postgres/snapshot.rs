//! The ledger as it was at one moment, for an export: one read-only transaction over a connection of its own.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::PostgresConfig;
use super::fetch::{self, Hold};
use super::group::Purpose;
use super::link::Link;
use super::rows::{LoadedRows, OpenRows};
use super::trouble::{Trouble, describe};
use crate::error::{StorageFailure, StoreError};
use crate::limits::DATABASE_PAGE_ROWS_MAX;
use crate::store::transaction::archive;
use crate::store::{ArchivePage, ArchiveTable, Cursor, Snapshot, StoreFuture};

/// Readings of one page at the most; each brings what the one before it missed.
const RUNS_MAX: u32 = 64;

#[derive(Debug)]
pub(super) struct PostgresSnapshot {
    link: Link,
    /// Let go of last.
    _turn: Option<OwnedSemaphorePermit>,
}

impl PostgresSnapshot {
    /// Waits for its turn: a process has one at a time.
    pub(super) async fn begin(config: &PostgresConfig, turns: &Arc<Semaphore>) -> Result<Self, StoreError> {
        let turn = Arc::clone(turns).acquire_owned().await;
        let link = begin(config).await;
        Ok(Self {
            link: link.map_err(logged)?,
            _turn: turn.ok(),
        })
    }

    async fn page(&self, table: ArchiveTable, after: Option<&Cursor>) -> Result<ArchivePage, Trouble> {
        let mut rows = LoadedRows::new(OpenRows::Matter);
        for _ in 0..RUNS_MAX {
            let page = archive(&rows, table, after, DATABASE_PAGE_ROWS_MAX);
            let misses = rows.take_misses();
            if misses.are_none() {
                return Ok(page?);
            }
            fetch::fetch(&self.link, &mut rows, misses, Hold::No).await?;
        }
        Err(Trouble::Refused(StorageFailure::Database {
            action: "read a page",
            source: "it needed too many rounds of reads".into(),
        }))
    }
}

async fn begin(config: &PostgresConfig) -> Result<Link, Trouble> {
    let mut link = Link::open(config).await?;
    link.prepare(Purpose::Reads, config).await?;
    link.hold_snapshot().await?;
    Ok(link)
}

impl Snapshot for PostgresSnapshot {
    fn sorts_attempts_by_length(&self) -> bool {
        false
    }

    fn archive(&mut self, table: ArchiveTable, after: Option<Cursor>) -> StoreFuture<'_, ArchivePage> {
        Box::pin(async move {
            let page = self.page(table, after.as_ref()).await;
            page.map_err(logged)
        })
    }
}

fn logged(trouble: Trouble) -> StoreError {
    let failure = trouble.into_failure();
    tracing::warn!(cause = describe(&failure), "the export failed");
    StoreError::of_one_request(failure)
}
