//! Imports an export into a ledger.

use std::io::{self, BufRead};

use thiserror::Error;

use super::reader::{Batch, Reader};
use crate::audit::{Against, Violation, audit};
use crate::error::StoreError;
use crate::ledger::Ledger;
use crate::store::{ImportStart, Restored};
use crate::types::{PlayerIdType, Settings, UnixMillis};

/// Why an import stopped. Rows already imported remain, and the ledger serves no requests until the import is finished.
#[derive(Debug, Error)]
#[non_exhaustive]
pub(crate) enum ImportError {
    /// The input could not be read.
    #[error("could not read line {line}")]
    Read {
        /// The line number, from 1.
        line: u64,
        /// The I/O error.
        source: io::Error,
    },
    /// A line is invalid, was changed, or is out of order.
    #[error("line {line}, {field}: {problem}")]
    Line {
        /// The line number, from 1.
        line: u64,
        /// The field's name.
        field: String,
        /// The cause.
        problem: String,
    },
    /// The ledger is not empty, has an unfinished import of another export, or has another type of player id. Nothing was
    /// changed.
    #[error("{problem}")]
    NotHere {
        /// The cause.
        problem: &'static str,
    },
    /// A row conflicts with one already imported, or refers to a missing one.
    #[error("line {line}: {problem}; import an unmodified export into an empty ledger")]
    Differs {
        /// The line number, from 1.
        line: u64,
        /// The conflict.
        problem: String,
    },
    /// The `end` line is missing, is not the last line, or has a different line count.
    #[error("{}", cut_off(*.lines))]
    CutOff {
        /// The number of lines read.
        lines: u64,
    },
    /// The rows of an export without checksums contradict each other.
    #[error("the export contradicts itself: {problem}; import an unmodified export into an empty ledger")]
    Inconsistent {
        /// The first contradiction.
        problem: String,
    },
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

fn cut_off(lines: u64) -> String {
    if lines == 0 {
        return "the input is empty; check that the export succeeded".to_owned();
    }
    format!(
        "line {lines}: the export is cut off, or lines were removed or added: it must close with an \"end\" line \
         that counts the lines before it; import a complete copy"
    )
}

/// Imports an export into an empty ledger, or resumes its import. Calls `progress` with the number of lines read.
///
/// Returns the number of rows, or 0 if this export had already been imported.
///
/// # Errors
/// See [`ImportError`].
///
/// # Cancel safety
/// A dropped call leaves the import unfinished. Run it again.
pub(crate) async fn import_from(
    ledger: &Ledger,
    mut reader: Reader<impl BufRead>,
    mut progress: impl FnMut(u64),
) -> Result<u64, ImportError> {
    let exported_at = reader.exported_at;
    if !begin(ledger, exported_at, &reader.settings).await? {
        while reader.batch()?.is_some() {}
        return Ok(0);
    }
    let mut done = 0;
    while let Some(Batch { lines, rows }) = reader.batch()? {
        let restored = match reader.sums {
            Some(_) => ledger.store().restore_verified(rows, exported_at),
            None => ledger.store().restore(rows, exported_at),
        };
        match restored.await? {
            Restored::Done => done += lines.len() as u64,
            Restored::Refused { index, problem } => {
                let line = lines.get(index).copied().unwrap_or(reader.line);
                return Err(ImportError::Differs { line, problem });
            }
        }
        progress(reader.line);
    }
    if reader.sums.is_none() {
        cross_check(ledger).await?;
    }
    ledger.store().finish_import().await?;
    Ok(done)
}

/// Begins or resumes an import, and stores its settings. Returns false if it has already finished.
pub(super) async fn begin(
    ledger: &Ledger,
    exported_at: UnixMillis,
    settings: &Settings,
) -> Result<bool, ImportError> {
    let not_here = |problem| Err(ImportError::NotHere { problem });
    check_id_type(ledger, settings.player_id_type()).await?;
    match ledger.store().begin_import(exported_at).await? {
        ImportStart::GoOn => {}
        ImportStart::IsInAlready => return Ok(false),
        ImportStart::OtherUnfinished => {
            return not_here(
                "the ledger has an unfinished import of another export; rerun that import, or use an empty ledger",
            );
        }
        ImportStart::NotEmpty => return not_here("the ledger is not empty; import into an empty ledger"),
    }
    // The type could change until the import began.
    check_id_type(ledger, settings.player_id_type()).await?;
    ledger.store().restore_settings(settings.clone()).await?;
    Ok(true)
}

/// Fails if the ledger was given a type of player id that the export contradicts.
pub(super) async fn check_id_type(ledger: &Ledger, exported: PlayerIdType) -> Result<(), ImportError> {
    let own = ledger.player_id_type().await?;
    if own == PlayerIdType::Auto || own == exported || own.widened() == exported {
        return Ok(());
    }
    let problem =
        "the ledger has another type of player id than the export; import into a ledger with the type auto";
    Err(ImportError::NotHere { problem })
}

/// Looks for rows that disagree where the ledger writes them in one transaction. Other violations, such as a wrong
/// delivery, are part of the history that the export holds, and must not prevent its import.
async fn cross_check(ledger: &Ledger) -> Result<(), ImportError> {
    let mut first = None;
    let found = |violation: &Violation| {
        let is_damage = matches!(
            violation,
            Violation::FenceFell { .. }
                | Violation::PaymentFenceFell { .. }
                | Violation::AttemptMissing { .. }
                | Violation::AttemptDiffers { .. }
        );
        if is_damage && first.is_none() {
            first = Some(violation.to_string());
        }
    };
    let against = Against {
        expectations: &[],
        outside: None,
        now: ledger.now(),
    };
    audit(ledger.store(), against, found, |_| {}).await?;
    first.map_or(Ok(()), |problem| Err(ImportError::Inconsistent { problem }))
}

/// Like [`import_from`], from the first line.
#[cfg(test)]
pub(crate) async fn import(
    ledger: &Ledger,
    lines: impl BufRead,
    progress: impl FnMut(u64),
) -> Result<u64, ImportError> {
    import_from(ledger, Reader::begin(lines)?, progress).await
}
