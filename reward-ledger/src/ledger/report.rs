//! What was granted, sold, spent and taken back in a period. An entry counts at the time when it was recorded.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tokio::sync::OwnedSemaphorePermit;

use super::Ledger;
use crate::error::StoreError;
use crate::limits::QUERY_ROWS_MAX;
use crate::store::{Changes, Cursor, PurchaseCounts, Query, Records, Sums};
use crate::types::{Day, Period, Zone};

/// The claims that one call examines for purchases, which bounds its time.
const EXAMINED_CLAIMS_MAX: usize = 16_384;

#[derive(Debug, Clone)]
pub(crate) struct ReportQuery {
    pub(crate) period: Period,
    pub(crate) zone: Zone,
    /// The period's [days](Zone::days), for a report by day.
    pub(crate) days: Option<Vec<Day>>,
    /// Whether to read all earlier entries too, for opening and closing totals.
    pub(crate) has_totals: bool,
    /// Only entries whose source key starts with this count.
    pub(crate) key_start: Option<String>,
}

#[derive(Debug)]
pub(crate) struct Report {
    /// By day and item.
    pub(crate) rows: Vec<ReportRow>,
    pub(crate) purchases: PurchaseCounts,
}

/// The changes of one item, in the whole period or on one day.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ReportRow {
    pub(crate) day: Option<Day>,
    pub(crate) item: String,
    /// The sum of all earlier entries.
    pub(crate) opening: Option<i128>,
    pub(crate) changes: Changes,
}

/// The time of a claim by which it is listed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Moment {
    Recorded,
    Reversed,
}

impl Ledger {
    /// The `turn` is released when the store stops reading.
    pub(crate) async fn report(
        &self,
        query: &ReportQuery,
        turn: Option<OwnedSemaphorePermit>,
    ) -> Result<Report, StoreError> {
        let days = match &query.days {
            Some(days) => Vec::from_iter(days.iter().copied().map(Some)),
            None => vec![None],
        };
        let starts = days
            .iter()
            .map(|day| day.map_or(query.period.from, |day| day.start));
        let earlier = query.has_totals.then_some(Period::ALL.from);
        let starts = earlier.into_iter().chain(starts).collect();
        let sums = Sums::new(starts, query.period, query.key_start.clone(), turn);
        let sums = self.store.sum(sums).await?;
        let purchases = sums.purchase_counts();
        let mut spans = sums.into_spans();

        let mut totals = BTreeMap::new();
        if query.has_totals {
            let earlier = spans.next().into_iter().flatten();
            totals.extend(earlier.map(|(item, changes)| (item, changes.net())));
        }
        // An item that players hold has a row even without an entry in the period.
        let held = totals.iter().filter(|(_, total)| **total != 0);
        let mut held = Vec::from_iter(held.map(|(item, _)| item.clone()));
        let mut rows = Vec::new();
        for (day, mut span) in days.into_iter().zip(spans) {
            for item in held.drain(..) {
                span.entry(item).or_default();
            }
            for (item, changes) in span {
                let total = totals.entry(item.clone()).or_default();
                rows.push(ReportRow {
                    day,
                    item,
                    opening: query.has_totals.then_some(*total),
                    changes,
                });
                *total += changes.net();
            }
        }
        Ok(Report { rows, purchases })
    }

    /// Returns a page of the claims with a source key, including partial refunds, that were recorded or reversed in a period.
    pub(crate) async fn purchases_in(
        &self,
        moment: Moment,
        Period { from, to }: Period,
        after: Option<Cursor>,
    ) -> Result<Records, StoreError> {
        let query = match moment {
            Moment::Recorded => Query::Time { from, to },
            Moment::Reversed => Query::ReversalTime { from, to },
        };
        let mut found = Records {
            records: Vec::new(),
            next: after,
        };
        let rows_max = self.store.scanned_rows_max();
        for _ in 0..EXAMINED_CLAIMS_MAX / rows_max {
            let page = self.find(query.clone(), found.next, rows_max).await?;
            let records = page.records.into_iter();
            found
                .records
                .extend(records.filter(|record| record.receipt.source_key().is_some()));
            found.next = page.next;
            if found.records.len() >= QUERY_ROWS_MAX || found.next.is_none() {
                break;
            }
        }
        Ok(found)
    }
}
