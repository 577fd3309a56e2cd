//! Sums the entries of a period.

use std::collections::HashMap;

use super::rows::Rows;
use super::transaction::{claim_of, listed_outbox_row};
use crate::error::StorageFailure;
use crate::limits::QUERY_ROWS_MAX;
use crate::store::Sums;
use crate::store::schema::{Index, Key, MALFORMED, Range, Row, Tables as _};
use crate::store::sums::Entries;
use crate::types::{ClaimId, ClaimKind, ClaimSummary, UnixMillis};

struct Reading {
    sums: Sums,
    /// The earliest grant that was read of each shared key. The index is locked during a visit, so they are looked up later.
    shared: HashMap<String, (ClaimId, UnixMillis)>,
}

pub(super) fn sum(rows: &dyn Rows, sums: Sums) -> Result<Sums, StorageFailure> {
    let (period, shared) = (sums.period(), HashMap::new());
    let mut reading = Reading { sums, shared };
    rows.visit_packed(period, &mut |claim| reading.add(claim, None))?;
    let claims = Index::ByTime(period.from, ClaimId::new(0));
    reading.add_listed(rows, &Range::StoredByTime, claims)?;
    let reversals = Index::ByReversalTime(period.from, ClaimId::new(0));
    reading.add_listed(rows, &Range::ByReversalTime, reversals)?;
    for (key, (id, at)) in reading.shared {
        if rows.source(key)?.is_some_and(|first| first.claim_id == id.get()) {
            reading.sums.count_purchases(at, 1);
        }
    }
    Ok(reading.sums)
}

impl Reading {
    /// Adds the entries that an index by time lists, from `start` to the end of the period.
    fn add_listed(&mut self, rows: &dyn Rows, range: &Range, start: Index) -> Result<(), StorageFailure> {
        let mut page = rows.scan(range, Some(&Key::Index(start)), QUERY_ROWS_MAX)?;
        while let Some(last) = page.last().map(Row::key) {
            for key in page.iter().map(Row::key) {
                let at = key.time().ok_or_else(|| key.corrupt(MALFORMED))?;
                if at > self.sums.period().to {
                    return Ok(());
                }
                let (id, outbox) = listed_outbox_row(rows, &key)?;
                let receipt = claim_of(rows, id, outbox.player, &outbox.event)?;
                let receipt = receipt.ok_or_else(|| key.corrupt("its claim is missing"))?;
                let claim = ClaimSummary::read(receipt.as_bytes()).map_err(|source| key.corrupt(source))?;
                self.add(claim, (*range == Range::ByReversalTime).then_some(at));
            }
            page = rows.scan(range, Some(&last), QUERY_ROWS_MAX)?;
        }
        Ok(())
    }

    /// Adds a claim, or its reversal.
    fn add(&mut self, claim: ClaimSummary<'_>, reversed_at: Option<UnixMillis>) {
        let key = claim.source_key.unwrap_or_default();
        if !key.starts_with(self.sums.key_start.as_deref().unwrap_or_default()) {
            return;
        }
        let is_refund = matches!(
            (claim.kind, reversed_at),
            (ClaimKind::Purchase, Some(_)) | (ClaimKind::PartialRefund, None)
        );
        let sign = if reversed_at.is_some() { -1 } else { 1 };
        self.sums.add(&Entries {
            at: reversed_at.unwrap_or(claim.recorded_at),
            item: claim.item,
            kind: claim.kind,
            is_adopted: claim.is_adopted,
            amount: sign * i128::from(claim.amount),
            refunded_key: is_refund.then_some(key),
        });
        if reversed_at.is_some() || claim.is_adopted || !self.sums.counted.contains(claim.recorded_at) {
            return;
        }
        match claim.is_first_grant {
            Some(is_first) => self.sums.count_purchases(claim.recorded_at, is_first.into()),
            None => {
                let grant = (claim.id, claim.recorded_at);
                let earliest = self.shared.entry(key.to_owned()).or_insert(grant);
                *earliest = grant.min(*earliest);
            }
        }
    }
}
