//! Decides how the seller and the ledger differ about one purchase.

use std::time::Duration;

use serde::Serialize;

use super::seller::SellerRows;
use crate::json::{Purchase, StatementEntry};
use crate::types::{EntryKind, Period};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Difference {
    SoldNotGranted,
    GrantedNotSold,
    RefundedNotTakenBack,
    TakenBackNotRefunded,
}

/// A difference, with what each side has.
pub(super) struct Finding<'a> {
    pub(super) difference: Difference,
    /// The row of the seller's report.
    pub(super) row: Option<u64>,
    pub(super) purchase: Option<&'a Purchase>,
    pub(super) entry: Option<&'a StatementEntry>,
    pub(super) detail: String,
}

impl Finding<'_> {
    /// Whether it is only an entry so close to an end of the period that a neighboring report may have it.
    pub(super) fn is_at_edge(&self, period: Period, tolerance: Duration) -> bool {
        let at = self
            .entry
            .filter(|_| self.row.is_none())
            .map(|it| it.recorded_at_ms.0);
        at.is_some_and(|at| at < period.from.after(tolerance) || period.to.before(tolerance) < at)
    }
}

/// `chain` is what the ledger has under the key and its numbered keys, at any date.
pub(super) fn compare<'a>(rows: &SellerRows, chain: &'a [Purchase], period: Period) -> Vec<Finding<'a>> {
    let missing = [
        missing_grant(rows, chain, period),
        missing_refund(rows, chain, period),
    ];
    let mut findings = Vec::from_iter(missing.into_iter().flatten());
    let has_refund = !(rows.refunded.is_empty() && rows.reinstated.is_empty());
    for (number, purchase) in chain.iter().enumerate() {
        let in_period = |entry: &&StatementEntry| period.contains(entry.recorded_at_ms.0);
        let of_ledger = |difference, entry: &'a StatementEntry| Finding {
            difference,
            row: None,
            purchase: Some(purchase),
            entry: Some(entry),
            detail: entry.reason.clone().unwrap_or_default(),
        };
        // A later grant under a shared key is no sale, and a numbered key follows a refund.
        let is_explained = !rows.sold.is_empty() || (number > 0 && has_refund);
        let grant = purchase
            .entries
            .first()
            .filter(in_period)
            .filter(|_| !is_explained);
        findings.extend(grant.map(|entry| of_ledger(Difference::GrantedNotSold, entry)));
        let refund = refunds(purchase).filter(in_period).find(|_| !has_refund);
        findings.extend(refund.map(|entry| of_ledger(Difference::TakenBackNotRefunded, entry)));
    }
    findings
}

fn missing_grant<'a>(rows: &SellerRows, chain: &'a [Purchase], period: Period) -> Option<Finding<'a>> {
    let last = chain.last();
    let void_reason = last.and_then(|it| it.void_reason.as_deref());
    let (row, detail) = if chain.iter().all(|it| it.entries.is_empty()) {
        let row = rows.sold.first().or(rows.reinstated.first())?;
        match void_reason {
            Some(_) if is_refunded(rows) => return None,
            Some(reason) => (row, format!("voided before its grant: {reason}")),
            None => (row, String::new()),
        }
    } else {
        let row = rows.reinstated.last().filter(|_| !is_refunded(rows))?;
        // A void after the period belongs to a later refund.
        let voided = last?.entries.last();
        void_reason.filter(|_| voided.is_none_or(|it| it.recorded_at_ms.0 <= period.to))?;
        (
            row,
            "the refund was undone; grant it again under a numbered key".to_owned(),
        )
    };
    Some(of_seller(Difference::SoldNotGranted, *row, last, detail))
}

fn missing_refund<'a>(rows: &SellerRows, chain: &'a [Purchase], period: Period) -> Option<Finding<'a>> {
    let row = rows.refunded.last().filter(|_| is_refunded(rows))?;
    // A numbered key of a later date undoes this refund, and so is not what it had to take back.
    let is_later = |it: &&Purchase| {
        it.entries
            .first()
            .is_some_and(|it| period.to < it.recorded_at_ms.0)
    };
    let purchase = chain.iter().rfind(|it| !is_later(it)).or(chain.first());
    let detail = match purchase {
        None if rows.sold.is_empty() => "the ledger has neither a grant nor a void".to_owned(),
        // It is listed as not granted.
        None => return None,
        Some(purchase) if !purchase.owed.is_empty() => {
            let owed = purchase
                .owed
                .iter()
                .map(|it| format!("{} {}", it.amount.0, it.item.0));
            format!("still owed: {}", Vec::from_iter(owed).join(", "))
        }
        Some(purchase) if purchase.voided || refunds(purchase).next().is_some() => return None,
        Some(_) => String::new(),
    };
    Some(of_seller(
        Difference::RefundedNotTakenBack,
        *row,
        purchase,
        detail,
    ))
}

fn of_seller(difference: Difference, row: u64, purchase: Option<&Purchase>, detail: String) -> Finding<'_> {
    Finding {
        difference,
        row: Some(row),
        purchase,
        entry: purchase.and_then(|it| it.entries.first()),
        detail,
    }
}

/// Whether a refund of the report still stands at its end.
fn is_refunded(rows: &SellerRows) -> bool {
    rows.refunded.len() > rows.reinstated.len()
}

fn refunds(purchase: &Purchase) -> impl Iterator<Item = &StatementEntry> {
    purchase.entries.iter().filter(|it| it.kind != EntryKind::Grant)
}
