//! Begins and ends an import. The ledger serves no requests in between: an event whose claim is not imported yet would
//! be granted again, and new claims would conflict with the remaining rows.

use super::Transaction;
use crate::error::StorageFailure;
use crate::store::embedded::rows::Rows as _;
use crate::store::records::ImportRow;
use crate::store::schema::{Range, Row};
use crate::store::{ImportStart, ImportState};
use crate::types::UnixMillis;

impl Transaction<'_> {
    /// To be asked before anything is served.
    pub(crate) fn refuse_unfinished_import(&self) -> Result<(), StorageFailure> {
        match &self.import {
            Some(import) if !import.is_finished => Err(StorageFailure::ImportUnfinished),
            Some(_) | None => Ok(()),
        }
    }

    /// Begins the import of the export that was made at `exported_at`, or goes on with it.
    pub(crate) fn begin_import(&mut self, exported_at: UnixMillis) -> Result<ImportStart, StorageFailure> {
        self.refuse_if_sealed()?;
        let start = ImportStart::of(self.import, exported_at, || self.is_empty())?;
        if start == ImportStart::GoOn {
            self.put_import(ImportRow {
                exported_ms: exported_at.get(),
                is_finished: false,
            });
        }
        Ok(start)
    }

    pub(crate) fn import_state(&self) -> Result<ImportState, StorageFailure> {
        Ok(ImportState {
            import: self.import,
            is_empty: self.is_empty()?,
        })
    }

    /// All of it is in; the ledger serves.
    pub(crate) fn finish_import(&mut self) {
        if let Some(import) = self.import {
            self.put_import(ImportRow {
                is_finished: true,
                ..import
            });
        }
    }

    fn put_import(&mut self, import: ImportRow) {
        self.import = Some(import);
        self.rows.put(Row::Import(import));
    }

    fn is_empty(&self) -> Result<bool, StorageFailure> {
        for range in [
            Range::Outbox,
            Range::Fences,
            Range::Attempts,
            Range::Payments,
            Range::Voids,
        ] {
            if !self.rows.scan(&range, None, 1)?.is_empty() {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
