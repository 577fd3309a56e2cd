//! Sums the entries of a period.

use super::rows::Rows;
use super::transaction::{claim_of, listed_outbox_row};
use crate::error::StorageFailure;
use crate::limits::QUERY_ROWS_MAX;
use crate::store::Sums;
use crate::store::schema::{Index, Key, MALFORMED, Range, Row};
use crate::types::{ClaimId, ClaimSummary};

pub(super) fn sum(rows: &dyn Rows, mut sums: Sums) -> Result<Sums, StorageFailure> {
    let period = sums.period();
    rows.visit_packed(period, &mut |claim| {
        sums.add(claim.recorded_at, claim.item, claim.kind, claim.amount.into());
    })?;
    let claims = Index::ByTime(period.from, ClaimId::new(0));
    add_listed(rows, &Range::StoredByTime, claims, &mut sums)?;
    let reversals = Index::ByReversalTime(period.from, ClaimId::new(0));
    add_listed(rows, &Range::ByReversalTime, reversals, &mut sums)?;
    Ok(sums)
}

/// Adds the entries that an index by time lists, from `start` to the end of the period.
fn add_listed(rows: &dyn Rows, range: &Range, start: Index, sums: &mut Sums) -> Result<(), StorageFailure> {
    let mut page = rows.scan(range, Some(&Key::Index(start)), QUERY_ROWS_MAX)?;
    while let Some(last) = page.last().map(Row::key) {
        for key in page.iter().map(Row::key) {
            let at = key.time().ok_or_else(|| key.corrupt(MALFORMED))?;
            if at > sums.period().to {
                return Ok(());
            }
            let (id, outbox) = listed_outbox_row(rows, &key)?;
            let receipt = claim_of(rows, id, outbox.player, &outbox.event)?;
            let receipt = receipt.ok_or_else(|| key.corrupt("its claim is missing"))?;
            let claim = ClaimSummary::read(receipt.as_bytes()).map_err(|source| key.corrupt(source))?;
            let sign = if *range == Range::ByReversalTime { -1 } else { 1 };
            sums.add(at, claim.item, claim.kind, sign * i128::from(claim.amount));
        }
        page = rows.scan(range, Some(&last), QUERY_ROWS_MAX)?;
    }
    Ok(())
}
