//! Reads the rows of an export, and fails where a row that the others imply is missing.

use lease_core::LeaseName;

use super::payments::read_payment;
use super::read::{corrupt, decode, read, read_fence_state, read_receipt, read_reversal};
use crate::error::StorageFailure;
use crate::store::codec::Record;
use crate::store::outbox_records::{OutboxRow, SubjectRow};
use crate::store::records::{AttemptRow, LedgerRow, VoidRow};
use crate::store::rows::{Row, Rows};
use crate::store::{
    ArchivePage, ArchiveTable, Archived, ArchivedAttempt, ArchivedClaim, ArchivedGrant, Cursor, keys,
};
use crate::types::{Authority, ClaimId, PlayerId, Receipt, UnixMillis};

/// Turns a stored row into an exported one, or only checks it.
type Export = fn(&dyn Rows, &Row) -> Result<Option<Archived>, StorageFailure>;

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
    let after = after.map(Cursor::as_bytes);
    let is_in = |prefix| after.is_some_and(|after| after.starts_with(prefix));
    let (prefix, export, then): (_, Export, _) = match table {
        ArchiveTable::Claims if is_in(keys::LEDGER) => (keys::LEDGER, check_ledger, None),
        ArchiveTable::Claims if is_in(keys::CLAIMS) => (keys::CLAIMS, check_claim, Some(keys::LEDGER)),
        ArchiveTable::Claims if is_in(keys::VOIDS) => (keys::VOIDS, void, Some(keys::CLAIMS)),
        ArchiveTable::Claims => (keys::OUTBOX, claim, Some(keys::VOIDS)),
        ArchiveTable::Attempts => (keys::ATTEMPTS, attempt, None),
        ArchiveTable::Payments => (keys::PAYMENTS, payment, None),
        ArchiveTable::Fences => (keys::FENCES, fence, None),
    };
    let found = rows.scan(prefix, after.filter(|after| *after != prefix), rows_max)?;
    let next = match found.last() {
        Some((key, _)) if found.len() == rows_max => Some(Cursor::from_bytes(key)),
        Some(_) | None => then.map(Cursor::from_bytes),
    };
    // Every row is tried before the first error counts: what is missing may only not be fetched yet.
    let exported: Vec<_> = found.iter().map(|row| export(rows, row)).collect();
    let rows = exported.into_iter().filter_map(Result::transpose);
    Ok(ArchivePage {
        rows: rows.collect::<Result<_, _>>()?,
        next,
    })
}

fn check_claim(rows: &dyn Rows, (key, value): &Row) -> Result<Option<Archived>, StorageFailure> {
    let receipt = Receipt::from_bytes(value).map_err(|source| corrupt("claim", key, source))?;
    check_outbox(
        rows,
        "claim",
        receipt.claim_id(),
        (receipt.player(), receipt.event().as_str()),
    )?;
    Ok(None)
}

fn check_ledger(rows: &dyn Rows, (key, value): &Row) -> Result<Option<Archived>, StorageFailure> {
    let (player, id) = keys::read_ledger(key).ok_or_else(|| bad_key(key))?;
    let row: LedgerRow = decode(key, value)?;
    check_outbox(rows, LedgerRow::NAME, id, (player, &row.event))?;
    Ok(None)
}

fn check_outbox(
    rows: &dyn Rows,
    record: &'static str,
    id: ClaimId,
    (player, event): (PlayerId, &str),
) -> Result<(), StorageFailure> {
    match read::<OutboxRow>(rows, &keys::outbox(id))? {
        Some(row) if row.player() == player.keyed() && row.event == event => Ok(()),
        Some(_) | None => Err(missing(record, id, "outbox row")),
    }
}

/// A claim by its outbox row; `None` for the row of a reversal, which goes with its claim.
fn claim(rows: &dyn Rows, (key, value): &Row) -> Result<Option<Archived>, StorageFailure> {
    let row: OutboxRow = decode(key, value)?;
    let id = keys::read_outbox(key).ok_or_else(|| bad_key(key))?;
    let event = row
        .event()
        .map_err(|source| corrupt(OutboxRow::NAME, key, source))?;
    let about = row.claim_id(id);
    let receipt = read_receipt(rows, row.player(), &event)?.filter(|receipt| receipt.claim_id() == about);
    let receipt = receipt.ok_or_else(|| missing(OutboxRow::NAME, id, "claim"))?;
    let reversal = read_reversal(rows, &receipt)?;
    if row.subject != SubjectRow::Grant {
        return match reversal {
            Some(reversal) if reversal.id == id => Ok(None),
            Some(_) | None => Err(missing(OutboxRow::NAME, id, "reversal")),
        };
    }
    let has_fence = match receipt.authority() {
        Authority::Fenced(fence) => has_fence(rows, &fence.resource)?,
        Authority::Unfenced => true,
    };
    if !has_answer(rows, &receipt)? {
        return Err(missing("claim", id, "attempt"));
    }
    if !has_fence {
        return Err(missing("claim", id, "fence"));
    }
    let reversal = match reversal {
        Some(reversal) => {
            let row = read::<OutboxRow>(rows, &keys::outbox(reversal.id))?;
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

fn void(_: &dyn Rows, (key, value): &Row) -> Result<Option<Archived>, StorageFailure> {
    let void = decode::<VoidRow>(key, value)?.void();
    let void = void.map_err(|source| corrupt(VoidRow::NAME, key, source))?;
    Ok(Some(Archived::Claim(ArchivedClaim::Voided(void))))
}

/// Whether the answer to the attempt that made a claim is stored. Accepted attempts are never forgotten.
pub(crate) fn has_answer(rows: &dyn Rows, receipt: &Receipt) -> Result<bool, StorageFailure> {
    let fence = match receipt.authority() {
        Authority::Fenced(fence) => Some(fence),
        Authority::Unfenced => None,
    };
    let key = keys::attempt(receipt.attempt(), fence.map(|fence| fence.token));
    let Some(value) = rows.get(&key)? else {
        return Ok(false);
    };
    // One that does not decode is reported with its own table.
    Ok(decode::<AttemptRow>(&key, &value).ok().is_none_or(|row| {
        !row.is_refusal()
            && row.player == receipt.player().key()
            && row.event == receipt.event().as_str()
            && row.resource.as_deref() == fence.map(|fence| fence.resource.as_bytes())
    }))
}

fn has_fence(rows: &dyn Rows, resource: &LeaseName) -> Result<bool, StorageFailure> {
    Ok(rows.get(&keys::fence(resource))?.is_some())
}

fn attempt(rows: &dyn Rows, (key, value): &Row) -> Result<Option<Archived>, StorageFailure> {
    let (attempt, token) = keys::read_attempt(key).ok_or_else(|| bad_key(key))?;
    let row: AttemptRow = decode(key, value)?;
    let bad = |source| corrupt(AttemptRow::NAME, key, source);
    let body = row.body().map_err(bad)?;
    let applied = read_receipt(rows, body.player, &body.event)?;
    if row.outcome(token, applied.as_ref()).is_err() {
        return Err(missing(AttemptRow::NAME, attempt, "claim"));
    }
    Ok(Some(Archived::Attempt(ArchivedAttempt {
        attempt,
        token,
        at: UnixMillis::new(row.at_ms),
        answer: row.archived_answer().map_err(bad)?,
        body,
    })))
}

fn payment(rows: &dyn Rows, (key, _): &Row) -> Result<Option<Archived>, StorageFailure> {
    let attempt = keys::read_payment(key).ok_or_else(|| bad_key(key))?;
    let payment = read_payment(rows, &attempt)?.ok_or_else(|| bad_key(key))?;
    if !has_fence(rows, &payment.fence.resource)? {
        return Err(missing("payment", attempt, "fence"));
    }
    Ok(Some(Archived::Payment(payment)))
}

fn fence(rows: &dyn Rows, (key, _): &Row) -> Result<Option<Archived>, StorageFailure> {
    let resource = keys::read_fence(key).ok_or_else(|| bad_key(key))?;
    let state = read_fence_state(rows, &resource)?.ok_or_else(|| bad_key(key))?;
    Ok(Some(Archived::Fence(resource, state)))
}

fn missing(record: &'static str, id: impl ToString, what: &str) -> StorageFailure {
    let cause = format!(
        "its {what} is missing, so the export would be incomplete; run an audit and restore the rows that it reports"
    );
    corrupt(record, id.to_string().as_bytes(), cause)
}

fn bad_key(key: &[u8]) -> StorageFailure {
    corrupt("exported", key, "its key is malformed")
}
