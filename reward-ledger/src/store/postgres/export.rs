//! Streams the rows of an export, and fails where a row that the others imply is missing.

use lease_core::LeaseName;
use tokio::sync::OwnedSemaphorePermit;

use super::decode::{Decoded, Fields, INCONSISTENT};
use super::lookup::Found;
use super::scan::{Pages, Scan, Source};
use super::{payments, reversals};
use crate::store::missing;
use crate::store::{
    ArchivePage, ArchiveTable, Archived, ArchivedClaim, ArchivedGrant, Cursor, Snapshot, StoreFuture, corrupt,
};

const FENCES: &str = "SELECT resource, token, reset_from, reset_at_ms, reset_reason FROM resource_fence \
     WHERE token > 0 OR reset_from IS NOT NULL ORDER BY resource";

#[derive(Debug)]
pub(super) struct PostgresSnapshot {
    pub(super) reading: Option<(ArchiveTable, Pages<Archived>)>,
    pub(super) scan: Scan,
    /// A process has one export at a time.
    pub(super) _turn: Option<OwnedSemaphorePermit>,
}

impl Snapshot for PostgresSnapshot {
    fn sorts_attempts_by_length(&self) -> bool {
        false
    }

    fn archive(&mut self, table: ArchiveTable, after: Option<Cursor>) -> StoreFuture<'_, ArchivePage> {
        self.reading
            .take_if(|(of, pages)| *of != table || !pages.reaches(after.as_ref()));
        let (_, pages) = self
            .reading
            .get_or_insert_with(|| (table, self.scan.pages(sources(table))));
        Box::pin(async move {
            let (rows, next) = pages.page(after.as_ref()).await?;
            Ok(ArchivePage { rows, next })
        })
    }
}

fn sources(table: ArchiveTable) -> Vec<Source<Archived>> {
    match table {
        ArchiveTable::Fences => vec![(FENCES.into(), fence)],
        ArchiveTable::Claims => vec![
            (include_str!("sql/export_losses.sql").into(), loss),
            (
                Found::query("SELECT claim_id FROM reward_claim ORDER BY 1"),
                grant,
            ),
            (
                format!("{} ORDER BY player_id, event_key", reversals::VOIDS),
                |row| reversals::read_void(row).map(Archived::Claim),
            ),
        ],
        ArchiveTable::Attempts => vec![(answers("c.player_id IS NOT NULL") + "ORDER BY 1, 2", attempt)],
        ArchiveTable::Payments => {
            let query = format!(
                "SELECT {} FROM payment_attempt p ORDER BY attempt_id",
                payments::COLUMNS
            );
            vec![(query, |row| payments::read(row).map(Archived::Payment))]
        }
    }
}

/// The query for all answers. Its last column is `claim`, an expression on the claim `c`.
pub(super) fn answers(claim: &str) -> String {
    include_str!("sql/answers.sql").replace("{claim}", claim)
}

fn fence(row: &mut Fields<'_>) -> Decoded<Archived> {
    let name: &[u8] = row.get()?;
    let fence = LeaseName::new(name).ok().zip(row.fence()?);
    let (resource, state) = fence.ok_or_else(|| corrupt("fence", name.escape_ascii(), INCONSISTENT))?;
    Ok(Archived::Fence(resource, state))
}

fn loss(row: &mut Fields<'_>) -> Decoded<Archived> {
    let (record, id, what): (&str, &str, &str) = (row.get()?, row.get()?, row.get()?);
    let known = ["outbox", "ledger", "payment attempt"]
        .into_iter()
        .find(|it| *it == record);
    Err(missing(known.unwrap_or("claim"), id, what))
}

fn grant(row: &mut Fields<'_>) -> Decoded<Archived> {
    let found = Found::read(row)?;
    let lost = |record| missing(record, found.id, "outbox row");
    let (receipt, progress) = found.receipt.zip(found.progress).ok_or_else(|| lost("claim"))?;
    let reversal = match found.reversal {
        Some(reversal) => Some((reversal, found.reversal_progress.ok_or_else(|| lost("reversal"))?)),
        None => None,
    };
    Ok(Archived::Claim(ArchivedClaim::Granted(ArchivedGrant {
        receipt,
        progress,
        reversal,
    })))
}

/// An answer, followed by whether its event has a claim.
pub(super) fn attempt(row: &mut Fields<'_>) -> Decoded<Archived> {
    let stored = row.answer()?;
    if stored.answer.has_receipt() && !row.get::<bool>()? {
        return Err(missing("attempt", stored.attempt, "claim"));
    }
    Ok(Archived::Attempt(stored))
}
