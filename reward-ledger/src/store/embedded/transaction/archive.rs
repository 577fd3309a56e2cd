//! Reads the rows of an export, and fails where a row that the others imply is missing.

use lease_core::LeaseName;

use super::payments::listed_payment;
use super::read::{claim_of, read_reversal};
use crate::error::StorageFailure;
use crate::store::embedded::rows::Rows;
use crate::store::outbox_records::{OutboxRow, SubjectRow};
use crate::store::schema::{Key, PlayerKey, Range, Row, Tables as _};
use crate::store::{ArchivePage, ArchiveTable, Archived, ArchivedClaim, ArchivedGrant, Cursor, missing};
use crate::types::{ClaimId, Receipt};

/// The next rows of a table, at most `rows_max`.
///
/// Claims are exported by their outbox rows, which are in the order of their numbers. So the claim and ledger tables are
/// walked afterwards, with empty pages, to check that the outbox left nothing out.
pub(crate) fn archive(
    rows: &dyn Rows,
    table: ArchiveTable,
    after: Option<&Cursor>,
    rows_max: usize,
) -> Result<ArchivePage, StorageFailure> {
    let is_in = |range: Range| after.is_some_and(|after| after.as_bytes().starts_with(&range.prefix()));
    let (range, then) = match table {
        ArchiveTable::Claims if is_in(Range::StoredLedger) => (Range::StoredLedger, None),
        ArchiveTable::Claims if is_in(Range::StoredClaims) => {
            (Range::StoredClaims, Some(Range::StoredLedger))
        }
        ArchiveTable::Claims if is_in(Range::Voids) => (Range::Voids, Some(Range::StoredClaims)),
        ArchiveTable::Claims => (Range::Outbox, Some(Range::Voids)),
        ArchiveTable::Attempts => (Range::Attempts, None),
        ArchiveTable::Payments => (Range::Payments, None),
        ArchiveTable::Fences => (Range::Fences, None),
    };
    let after = after.and_then(|cursor| cursor.key_in(&range));
    let found = rows.scan(&range, after.as_ref(), rows_max)?;
    let next = Cursor::after(&found, rows_max).or(then.map(|range| Cursor::from_bytes(range.prefix())));
    let rows = found.iter().filter_map(|row| export(rows, row).transpose());
    Ok(ArchivePage {
        rows: rows.collect::<Result<_, _>>()?,
        next,
    })
}

/// Turns a stored row into an exported one, or only checks it.
fn export(rows: &dyn Rows, row: &Row) -> Result<Option<Archived>, StorageFailure> {
    let check_outbox = |id, player: PlayerKey, event: &str| match rows.outbox(id)? {
        Some(outbox) if outbox.player == player && outbox.event == event => Ok(None),
        Some(_) | None => Err(missing(row.key().table(), id, "outbox row")),
    };
    Ok(Some(match row {
        Row::Claim(.., receipt) => {
            return check_outbox(
                receipt.claim_id(),
                receipt.player().key(),
                receipt.event().as_str(),
            );
        }
        Row::Ledger(player, id, line) => return check_outbox(*id, *player, &line.event),
        Row::Outbox(id, outbox) => return claim(rows, *id, outbox),
        Row::Void(player, key, void) => {
            Archived::Claim(void.archived(*player, key).map_err(|it| row.key().corrupt(it))?)
        }
        Row::Attempt(id, token, answer) => {
            let applied = rows.claim(answer.player, answer.event.clone())?;
            if answer.outcome(*token, applied.as_ref()).is_err() {
                return Err(missing("attempt", id, "claim"));
            }
            Archived::Attempt(answer.archived(id, *token).map_err(|it| row.key().corrupt(it))?)
        }
        Row::Payment(id, _) => {
            let payment = listed_payment(rows, row)?;
            if !has_fence(rows, &payment.fence.resource)? {
                return Err(missing(row.key().table(), id, "fence"));
            }
            Archived::Payment(payment)
        }
        Row::Fence(resource, fence) => Archived::Fence(
            resource.clone(),
            fence.state().map_err(|source| row.key().corrupt(source))?,
        ),
        Row::Head(_)
        | Row::Import(_)
        | Row::Settings(_)
        | Row::Spelling(..)
        | Row::Source(..)
        | Row::Balance(..)
        | Row::Reversal(..)
        | Row::Index(_)
        | Row::Corrupt(..) => return Err(row.unreadable()),
    }))
}

/// A claim by its outbox row; `None` for the row of a reversal, which goes with its claim.
fn claim(rows: &dyn Rows, id: ClaimId, row: &OutboxRow) -> Result<Option<Archived>, StorageFailure> {
    let receipt = claim_of(rows, id, row.player, &row.event)?;
    let receipt = receipt.filter(|receipt| receipt.claim_id() == row.claim_id(id));
    let receipt = receipt.ok_or_else(|| missing("outbox", id, "claim"))?;
    let lacks = |what| missing("claim", id, what);
    let reversal = read_reversal(rows, &receipt)?;
    if row.subject != SubjectRow::Grant {
        return match reversal {
            Some(reversal) if reversal.id == id => Ok(None),
            Some(_) | None => Err(missing("outbox", id, "reversal")),
        };
    }
    let has_fence = receipt
        .fence()
        .map_or(Ok(true), |fence| has_fence(rows, &fence.resource))?;
    if !has_answer(rows, &receipt)? {
        return Err(lacks("attempt"));
    }
    if !has_fence {
        return Err(lacks("fence"));
    }
    let reversal = match reversal {
        Some(reversal) => {
            let row = rows.outbox(reversal.id)?;
            let row = row.ok_or_else(|| missing("reversal", reversal.id, "outbox row"))?;
            Some((reversal, row.progress()))
        }
        None => None,
    };
    Ok(Some(Archived::Claim(ArchivedClaim::Granted(ArchivedGrant {
        receipt,
        progress: row.progress(),
        reversal,
    }))))
}

/// Whether the answer to the attempt that made a claim is stored. Accepted attempts are never forgotten.
pub(crate) fn has_answer(rows: &dyn Rows, receipt: &Receipt) -> Result<bool, StorageFailure> {
    if rows
        .packed(receipt.claim_id())?
        .is_some_and(|packed| packed.has_answer && packed.receipt == *receipt)
    {
        return Ok(true);
    }
    Ok(
        match rows.get(&Key::Attempt(receipt.attempt().clone(), receipt.token()))? {
            None => false,
            Some(Row::Attempt(.., row)) => {
                !row.is_refusal()
                    && row.player == receipt.player().key()
                    && row.event == receipt.event().as_str()
                    && row.resource.as_deref() == receipt.fence().map(|fence| fence.resource.as_bytes())
            }
            // A corrupt one is reported with its own table.
            Some(_) => true,
        },
    )
}

fn has_fence(rows: &dyn Rows, resource: &LeaseName) -> Result<bool, StorageFailure> {
    Ok(rows.get(&Key::Fence(resource.clone()))?.is_some())
}
