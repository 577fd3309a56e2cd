//! Moves a ledger to another store, so that at no time both accept writes.
//!
//! 1. Check the target, and read the whole source. A failure here seals nothing.
//! 2. Seal the source.
//! 3. Copy the rows as an import, during which the target serves nothing.
//! 4. Read them back, and compare their sum with the source's.
//! 5. Make the seal final, and finish the import.
//!
//! The seal and the import have the same time, by which a rerun recognizes its target. Until the seal is final, a rerun may name
//! another empty target. That one gets a new time, so the first can never finish.

use thiserror::Error;

use super::checksum::Sums;
use super::import::{self, ImportError};
use crate::error::StoreError;
use crate::json::write_archived;
use crate::ledger::Ledger;
use crate::store::{ArchiveTable, Archived, ImportState, Restored, Snapshot};
use crate::types::{Seal, UnixMillis, counted};

/// The fewest rows that one transaction copies, except for the last.
const BATCH_ROWS: usize = 256;

/// Why a move stopped. It is safe to repeat.
#[derive(Debug, Error)]
pub(crate) enum MoveError {
    #[error("the target is not empty, or has another unfinished import; move into an empty database")]
    TargetInUse,
    #[error(
        "the ledger has already moved to another target, and a second one would pay the same events again; if that target \
         is lost, restore its backup"
    )]
    MovedElsewhere,
    #[error("the target differs from the source: {0}; drop the target, and move into an empty database")]
    Differs(String),
    #[error(transparent)]
    Import(#[from] ImportError),
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// What is compared of two ledgers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
#[display("{} with the sum {sum:08x}", counted(&rows.to_string(), "row", "rows"))]
struct Summary {
    rows: u64,
    sum: u32,
}

/// The checks of [`move_ledger`] that need no source. Only the source's seal tells whether a target's import is this move's.
pub(crate) async fn check_move_target(target: &Ledger) -> Result<(), MoveError> {
    let state = target.store().import_state().await?;
    match state.is_empty || state.import.is_some() {
        true => Ok(()),
        false => Err(MoveError::TargetInUse),
    }
}

/// Moves `source`, which nothing else may be using, or resumes its move. Calls `progress` with the number of rows copied.
///
/// Returns the number of rows, or 0 if the move had already finished.
///
/// # Cancel safety
/// A dropped call may leave the source sealed, and the target unfinished. Run it again.
pub(crate) async fn move_ledger(
    source: &Ledger,
    target: &Ledger,
    progress: impl FnMut(u64),
) -> Result<u64, MoveError> {
    let settings = source.settings().await?;
    let state = target.store().import_state().await?;
    let at = time_of_move(settings.seal(), state, source.now())?;
    if state
        .import
        .is_some_and(|it| it.is_finished && it.exported_ms == at.get())
    {
        return Ok(0);
    }
    import::check_id_type(target, settings.player_id_type()).await?;
    // A sealed ledger that cannot be exported could be neither moved nor used again.
    let expected = summarize(source.store().snapshot().await?).await?;

    source.store().seal(Seal { at, is_final: false }).await?;
    import::begin(target, at, &settings.without_seal()).await?;
    copy(source, target, at, progress).await?;
    let found = summarize(target.store().snapshot_of_import().await?).await?;
    if found != expected {
        return Err(MoveError::Differs(format!(
            "it has {found}, instead of {expected}"
        )));
    }
    source.store().seal(Seal { at, is_final: true }).await?;
    target.store().finish_import().await?;
    Ok(found.rows)
}

/// The time of the move that this target has begun, or else a new one. Fails if the target cannot take the ledger.
fn time_of_move(seal: Option<Seal>, target: ImportState, now: UnixMillis) -> Result<UnixMillis, MoveError> {
    let is_free = target.is_empty && target.import.is_none_or(|import| import.is_finished);
    match seal {
        Some(Seal { at, .. }) if target.import.is_some_and(|it| it.exported_ms == at.get()) => Ok(at),
        Some(Seal { is_final: true, .. }) => Err(MoveError::MovedElsewhere),
        Some(_) | None if !is_free => Err(MoveError::TargetInUse),
        Some(earlier) => Ok(now.max(UnixMillis::new(earlier.at.get().saturating_add(1)))),
        None => Ok(now),
    }
}

async fn copy(
    source: &Ledger,
    target: &Ledger,
    at: UnixMillis,
    mut progress: impl FnMut(u64),
) -> Result<(), MoveError> {
    let mut copied = 0;
    each_batch(source.store().snapshot().await?, async |rows| {
        copied += rows.len() as u64;
        if let Restored::Refused { problem, .. } = target.store().restore_verified(rows, at).await? {
            return Err(MoveError::Differs(problem));
        }
        progress(copied);
        Ok(())
    })
    .await
}

async fn summarize(snapshot: Box<dyn Snapshot>) -> Result<Summary, MoveError> {
    let (mut rows, mut sums) = (0, Sums::default());
    each_batch(snapshot, async |batch| {
        for row in &batch {
            rows += 1;
            sums.seal(write_archived(row));
        }
        Ok(())
    })
    .await?;
    let sum = sums.of_rows();
    Ok(Summary { rows, sum })
}

/// Passes all rows to `take`, in the order of an export.
async fn each_batch(
    mut snapshot: Box<dyn Snapshot>,
    mut take: impl AsyncFnMut(Vec<Archived>) -> Result<(), MoveError>,
) -> Result<(), MoveError> {
    let mut batch = Vec::new();
    for table in ArchiveTable::ALL {
        let mut after = None;
        loop {
            let page = snapshot.archive(table, after).await?;
            batch.extend(page.rows);
            if batch.len() >= BATCH_ROWS {
                take(std::mem::take(&mut batch)).await?;
            }
            after = page.next;
            if after.is_none() {
                break;
            }
        }
    }
    take(batch).await
}
