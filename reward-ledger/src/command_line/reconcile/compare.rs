//! Decides how the seller and the ledger differ about one purchase.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use super::seller::{SellerRow, SellerRows};
use crate::json::{Purchase, StatementEntry};
use crate::types::{ADOPTED, EntryKind, Period};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Difference {
    SoldNotGranted,
    GrantedNotSold,
    RefundedNotTakenBack,
    TakenBackNotRefunded,
    /// Both sides have a refund, but the seller's may be larger. It is listed, and not counted.
    NotCompared,
}

/// A difference, with what each side has.
pub(super) struct Finding<'a> {
    pub(super) difference: Difference,
    pub(super) row: Option<SellerRow<'a>>,
    pub(super) purchase: Option<&'a Purchase>,
    pub(super) entry: Option<&'a StatementEntry>,
    pub(super) detail: String,
}

/// The time that the report covers.
#[derive(Clone, Copy)]
pub(super) struct Coverage {
    pub(super) period: Period,
    /// How far the two sides' times of one purchase or refund may differ.
    pub(super) tolerance: Duration,
}

impl Coverage {
    /// Whether a finding is only an entry so close to an end of the period that a neighboring report may have it.
    pub(super) fn has_at_edge(self, finding: &Finding<'_>) -> bool {
        let Self { period, tolerance } = self;
        let at = finding
            .entry
            .filter(|_| finding.row.is_none())
            .map(|it| it.recorded_at_ms.0);
        at.is_some_and(|at| at < period.from.after(tolerance) || period.to.before(tolerance) < at)
    }

    fn is_earlier(self, entry: &StatementEntry) -> bool {
        entry.recorded_at_ms.0 < self.period.from.before(self.tolerance)
    }

    fn is_later(self, entry: &StatementEntry) -> bool {
        self.period.to < entry.recorded_at_ms.0
    }
}

/// `chain` is what the ledger has under the key and its numbered keys, at any date.
pub(super) fn compare<'a>(
    rows: &SellerRows<'a>,
    chain: &'a [Purchase],
    coverage: Coverage,
) -> Vec<Finding<'a>> {
    let missing = [
        missing_grant(rows, chain),
        missing_refund(rows, chain, coverage),
        missing_return(rows, chain, coverage),
    ];
    let mut findings = Vec::from_iter(missing.into_iter().flatten());
    let has_refund = !(rows.refunded.is_empty() && rows.reinstated.is_empty());
    for (number, purchase) in chain.iter().enumerate() {
        let in_period = |entry: &&StatementEntry| coverage.period.contains(entry.recorded_at_ms.0);
        let of_ledger = |difference, entry: &'a StatementEntry| Finding {
            difference,
            row: None,
            purchase: Some(purchase),
            entry: Some(entry),
            detail: with_delivery(entry, entry.reason.as_deref().unwrap_or_default()),
        };
        // A later grant under a shared key is no sale. A numbered key replaces the key before it, after a refund.
        let is_explained = match number.checked_sub(1).and_then(|before| chain.get(before)) {
            Some(replaced) => replaced.voided && (has_refund || !rows.sold.is_empty()),
            None => !rows.sold.is_empty(),
        };
        let grant = purchase
            .entries
            .first()
            .filter(in_period)
            .filter(|it| !is_explained && !is_adopted(&it.metadata));
        findings.extend(grant.map(|entry| of_ledger(Difference::GrantedNotSold, entry)));
        let taken = refunds(purchase).filter(in_period).filter(|_| !has_refund);
        findings.extend(taken.map(|entry| of_ledger(Difference::TakenBackNotRefunded, entry)));
    }
    if findings.iter().all(|finding| coverage.has_at_edge(finding)) {
        findings.extend(not_compared(rows, chain));
    }
    findings
}

pub(super) fn is_adopted(metadata: &BTreeMap<String, String>) -> bool {
    metadata.get(ADOPTED.0).is_some_and(|value| value == ADOPTED.1)
}

/// The player keeps a part of a purchase that the seller has refunded, and only the amounts could tell whether rightly.
fn not_compared<'a>(rows: &SellerRows<'a>, chain: &'a [Purchase]) -> Option<Finding<'a>> {
    let (row, purchase) = (rows.refunded.last()?, chain.last().filter(|it| !it.voided)?);
    refunds(purchase).next()?;
    let shares = purchase.entries.first()?.items.iter().map(|(item, granted)| {
        let changes = refunds(purchase).filter_map(|it| it.items.get(item)?.parse::<i128>().ok());
        format!("{} of {granted} {item}", -changes.sum::<i128>())
    });
    let detail = format!("the ledger has taken back {}", Vec::from_iter(shares).join(", "));
    Some(of_seller(Difference::NotCompared, *row, Some(purchase), detail))
}

fn missing_grant<'a>(rows: &SellerRows<'a>, chain: &'a [Purchase]) -> Option<Finding<'a>> {
    let (row, last) = (rows.sold.first().or(rows.reinstated.first())?, chain.last());
    let grant = chain.iter().rev().find_map(|it| it.entries.first());
    let detail = match (grant, last.and_then(|it| it.void_reason.as_deref())) {
        (None, None) => String::new(),
        (None, Some(reason)) if !is_refunded(rows) => format!("voided before its grant: {reason}"),
        (Some(grant), None) if !grant.unapplied.is_empty() => "recorded, but not applied".to_owned(),
        _ => return None,
    };
    Some(of_seller(Difference::SoldNotGranted, *row, last, detail))
}

fn missing_refund<'a>(
    rows: &SellerRows<'a>,
    chain: &'a [Purchase],
    coverage: Coverage,
) -> Option<Finding<'a>> {
    let row = rows.refunded.last().filter(|_| is_refunded(rows))?;
    // A numbered key of a later date undoes this refund, and so is not what it had to take back.
    let is_later = |it: &Purchase| it.entries.first().is_some_and(|it| coverage.is_later(it));
    let purchase = chain.iter().rfind(|it| !is_later(it)).or(chain.first());
    let detail = match purchase {
        Some(purchase) => not_taken_back(purchase, coverage)?,
        None if rows.sold.is_empty() => "the ledger has neither a grant nor a void".to_owned(),
        // It is listed as not granted.
        None => return None,
    };
    Some(of_seller(
        Difference::RefundedNotTakenBack,
        *row,
        purchase,
        detail,
    ))
}

/// What to add, if a refund of the period has not been taken from a purchase.
fn not_taken_back(purchase: &Purchase, coverage: Coverage) -> Option<String> {
    if !purchase.owed.is_empty() {
        let owed = purchase
            .owed
            .iter()
            .map(|it| format!("{} {}", it.amount.0, it.item.0));
        return Some(format!("still owed: {}", Vec::from_iter(owed).join(", ")));
    }
    // What has never arrived need not be taken.
    let has_arrived = |item: &String| {
        purchase
            .entries
            .first()
            .is_some_and(|it| !it.unapplied.contains(item))
    };
    if refunds(purchase).flat_map(|it| &it.unapplied).any(has_arrived) {
        return Some("recorded, but not applied".to_owned());
    }
    match refunds(purchase).rfind(|it| it.kind == EntryKind::PartialRefund) {
        _ if purchase.voided => None,
        Some(part) => coverage
            .is_earlier(part)
            .then(|| "its last partial refund precedes the period".to_owned()),
        None if refunds(purchase).next().is_some() => {
            Some("only some of its claims were reversed".to_owned())
        }
        None => Some(String::new()),
    }
}

/// The seller has undone a refund, and the ledger has not granted the purchase again, or has taken it back once more.
fn missing_return<'a>(
    rows: &SellerRows<'a>,
    chain: &'a [Purchase],
    coverage: Coverage,
) -> Option<Finding<'a>> {
    let row = rows.reinstated.last().filter(|_| !is_refunded(rows))?;
    let last = chain.last()?;
    let is_granted_again = chain.len() > 1 && last.entries.first().is_some_and(|it| !coverage.is_earlier(it));
    // If the period began with a refund, a part of that may stand, or a refund of the report may follow its undoing.
    let began_refunded = chain.iter().flat_map(refunds).any(|it| coverage.is_earlier(it));
    let may_stand = |refund: &StatementEntry| {
        began_refunded && (refund.kind == EntryKind::PartialRefund || !rows.refunded.is_empty())
    };
    let refund = refunds(last)
        .rfind(|it| !coverage.is_later(it))
        .filter(|it| !(is_granted_again && may_stand(it)))?;
    Some(Finding {
        difference: Difference::TakenBackNotRefunded,
        row: Some(*row),
        purchase: Some(last),
        entry: Some(refund),
        detail: with_delivery(refund, "the seller has undone the refund"),
    })
}

/// A refund that is owed or was forgiven has taken nothing, so a new grant would pay twice.
fn with_delivery(entry: &StatementEntry, detail: &str) -> String {
    let note = match (entry.unapplied.is_empty(), entry.in_doubt.is_empty()) {
        (false, _) => "recorded, but not applied",
        (true, false) => "may not be applied",
        (true, true) => "",
    };
    Vec::from_iter([note, detail].into_iter().filter(|it| !it.is_empty())).join("; ")
}

fn of_seller<'a>(
    difference: Difference,
    row: SellerRow<'a>,
    purchase: Option<&'a Purchase>,
    detail: String,
) -> Finding<'a> {
    Finding {
        difference,
        row: Some(row),
        purchase,
        entry: purchase.and_then(|it| it.entries.first()),
        detail,
    }
}

/// Whether a refund of the report still stands at its end.
fn is_refunded(rows: &SellerRows<'_>) -> bool {
    rows.refunded.len() > rows.reinstated.len()
}

fn refunds(purchase: &Purchase) -> impl DoubleEndedIterator<Item = &StatementEntry> {
    purchase.entries.iter().filter(|it| it.kind != EntryKind::Grant)
}
