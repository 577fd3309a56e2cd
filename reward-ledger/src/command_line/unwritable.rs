//! Exports a sled ledger whose directory cannot be written, such as a read-only snapshot or a full disk.
//!
//! sled writes whenever it opens, so the export reads a temporary copy.

use std::io;
use std::path::Path;

use lease_core::error_chain;
use tempfile::TempDir;

use super::Failure;
use super::backend::Backend;
use super::output::say_progress;
use crate::error::OpenError;
use crate::ledger::Ledger;
use crate::store::SledStore;

/// An open copy of a ledger. Dropping it removes the files.
pub(super) struct TemporaryCopy {
    pub(super) ledger: Backend,
    _dir: TempDir,
}

impl TemporaryCopy {
    /// Opens a copy of the ledger that failed to open with `error`. Returns that error if it has another cause.
    pub(super) async fn after(error: Failure) -> Result<Self, Failure> {
        let Some(original) = unwritable_dir(&error).map(Path::to_owned) else {
            return Err(error);
        };
        let temporary = std::env::temp_dir();
        say_progress(&format!(
            "{}; exporting from a copy in {}",
            error_chain(&*error),
            temporary.display()
        ));
        let open = move || -> Result<Self, Failure> {
            let dir = tempfile::Builder::new().prefix("reward-ledger-").tempdir()?;
            let ledger = Backend::Local(Ledger::open(SledStore::open_copy(&original, dir.path())?));
            Ok(Self { ledger, _dir: dir })
        };
        tokio::task::spawn_blocking(open).await?.map_err(|error| {
            let error = error_chain(&*error);
            format!("cannot export from a copy, which needs room for the whole ledger in TMPDIR: {error}")
                .into()
        })
    }

    /// Waits until no thread of the ledger writes, and then removes the files.
    pub(super) async fn remove(self) {
        if let Backend::Local(ledger) = &self.ledger {
            let _only_a_copy = ledger.close().await;
        }
    }
}

fn unwritable_dir(error: &Failure) -> Option<&Path> {
    let Some(OpenError::Files { dir, source, .. }) = error.downcast_ref() else {
        return None;
    };
    let is_unwritable = matches!(
        SledStore::io_error(source)?.kind(),
        io::ErrorKind::ReadOnlyFilesystem
            | io::ErrorKind::PermissionDenied
            | io::ErrorKind::StorageFull
            | io::ErrorKind::QuotaExceeded
    );
    is_unwritable.then_some(dir)
}
