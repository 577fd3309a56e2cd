//! The report of a period. The doc comments are published in the OpenAPI description.

use super::Count;
use super::objects::objects;
use crate::ledger::{self, ReportQuery};

objects! {
    struct Report from (query, report): (&ReportQuery, ledger::Report) {
        /// The start of the period, in ISO 8601
        from: String = query.zone.format(query.period.from),
        /// The first moment after the period, in ISO 8601
        to: String = query.zone.format(query.period.end()),
        zone: String = query.zone.to_string(),
        /// The source keys that were first granted in the period, without the adopted ones
        purchase_count: Count = Count(report.purchases.granted),
        /// The source keys that had a partial refund or a reversal in the period
        refunded_count: Count = Count(report.purchases.refunded),
        /// By day, and then by item
        rows: Vec<ReportRow> = report.rows.into_iter().map(ReportRow::from).collect(),
    }

    /// Sums are decimal strings, and may exceed 64 bits. What the players lost is negative
    struct ReportRow from row: ledger::ReportRow {
        /// Only in a report by day
        day?: String = row.day.map(|day| day.date.to_string()),
        item: String = row.item,
        /// The sum of all earlier entries; only with totals
        opening?: String = row.opening.map(|opening| opening.to_string()),
        /// Grants without a source key
        grants: String = row.changes.grants.to_string(),
        /// Grants with a source key
        purchases: String = row.changes.purchases.to_string(),
        /// The costs of spends
        spends: String = row.changes.spends.to_string(),
        /// The items that spends bought
        exchanges: String = row.changes.exchanges.to_string(),
        /// Partial refunds, and reversals of purchases
        refunds: String = row.changes.refunds.to_string(),
        /// Reversals of other grants, and of spends
        reversals: String = row.changes.reversals.to_string(),
        /// Grants and spends that were recorded as adopted, which the other sums leave out
        adopted: String = row.changes.adopted.to_string(),
        /// The opening total plus the seven sums; only with totals
        closing?: String = row.opening.map(|opening| (opening + row.changes.net()).to_string()),
    }
}
