//! Tells a ledger from what an interrupted creation or import leaves in its directory.
//!
//! A ledger exists from its first commit on. Files alone prove nothing, because an import creates them before it can record
//! that it has begun. That record is the import's first commit, so no stage of an import looks like a complete ledger.

use std::path::Path;
use std::thread;

use super::row_store::RowStore;
use super::transaction::Transaction;
use crate::error::{Cause, OpenError, StoreError};
use crate::types::Settings;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Contents {
    Nothing,
    PartOfImport,
    Ledger,
}

impl Contents {
    fn of(transaction: &Transaction<'_>) -> Self {
        if transaction.is_blank() {
            Self::Nothing
        } else if transaction.refuse_unfinished_import().is_err() {
            Self::PartOfImport
        } else {
            Self::Ledger
        }
    }
}

/// Makes the first commit of a store that was just opened, which stores `settings`, and closes it.
pub(super) fn create(store: &impl RowStore, dir: &Path, settings: Settings) -> Result<(), OpenError> {
    let found = block_on(dir, "create the ledger", async {
        let found = store.run(1, |transaction| {
            let found = Contents::of(transaction);
            if found == Contents::Nothing {
                transaction.update_settings(|stored| *stored = settings)?;
            }
            Ok(found)
        });
        let found = found.await?;
        store.close().await.map(|()| found)
    })?;
    let dir = dir.to_owned();
    match found {
        Contents::Nothing => Ok(()),
        Contents::PartOfImport => Err(OpenError::ImportUnfinished { dir }),
        Contents::Ledger => Err(OpenError::AlreadyExists { dir }),
    }
}

/// Closes the store and fails, unless it has a whole ledger.
pub(super) fn require_ledger(store: &impl RowStore, dir: &Path) -> Result<(), OpenError> {
    let found = block_on(dir, "read the ledger", async {
        let found = store.run(1, |transaction| Ok(Contents::of(transaction))).await?;
        if found != Contents::Ledger {
            store.close().await?;
        }
        Ok(found)
    })?;
    let dir = dir.to_owned();
    match found {
        Contents::Nothing => Err(OpenError::NoLedger { dir }),
        Contents::PartOfImport => Err(OpenError::ImportUnfinished { dir }),
        Contents::Ledger => Ok(()),
    }
}

/// Awaits `work` on a thread of its own, because the caller may be on a runtime's thread, where Tokio refuses to block.
fn block_on<T: Send>(
    dir: &Path,
    action: &'static str,
    work: impl Future<Output = Result<T, StoreError>> + Send,
) -> Result<T, OpenError> {
    let run = || -> Result<T, Cause> {
        let runtime = tokio::runtime::Builder::new_current_thread().build()?;
        Ok(runtime.block_on(work)?)
    };
    let result = thread::scope(|scope| {
        let ended = thread::Builder::new().spawn_scoped(scope, run)?.join();
        ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    });
    result.map_err(|source| OpenError::Files {
        dir: dir.to_owned(),
        action,
        source,
    })
}
