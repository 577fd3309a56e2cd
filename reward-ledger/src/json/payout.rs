//! The output of a payout.

use std::collections::BTreeMap;

use serde::Serialize;
use utoipa::ToSchema;

use super::{Count, Id};
use crate::payout::{Payout, PayoutRow};

#[derive(Serialize, ToSchema)]
pub(crate) struct PayoutSummary {
    rows: Count,
    players: Count,
    /// By result, then by item
    totals: Vec<PayoutTotal>,
    warnings: Vec<String>,
}

#[derive(Serialize, ToSchema)]
struct PayoutTotal {
    result: &'static str,
    item: String,
    rows: Count,
    /// The sum, which may exceed 64 bits
    amount: String,
}

impl From<&Payout> for PayoutSummary {
    fn from(payout: &Payout) -> Self {
        let mut totals = BTreeMap::<_, (u64, i128)>::new();
        for row in payout.rows() {
            let (rows, amount) = totals.entry((row.result(), row.item.as_str())).or_default();
            *rows += 1;
            *amount += i128::from(row.amount.get());
        }
        let totals = totals
            .into_iter()
            .map(|((result, item), (rows, amount))| PayoutTotal {
                result,
                item: item.to_owned(),
                rows: Count(rows),
                amount: amount.to_string(),
            });
        let players = payout.rows().iter().map(|row| row.player.key());
        Self {
            rows: Count(payout.rows().len() as u64),
            players: Count(std::collections::BTreeSet::from_iter(players).len() as u64),
            totals: totals.collect(),
            warnings: payout.warnings().to_vec(),
        }
    }
}

#[derive(Serialize, ToSchema)]
pub(crate) struct PayoutReport {
    summary: PayoutSummary,
    results: Vec<PayoutResult>,
}

#[derive(Serialize, ToSchema)]
struct PayoutResult {
    /// The row's number in the file
    row: u64,
    /// applied, replayed, unpaid, duplicate, conflict, voided or stale-token
    result: &'static str,
    #[schema(required)]
    claim_id: Option<Id>,
    detail: String,
}

impl From<&Payout> for PayoutReport {
    fn from(payout: &Payout) -> Self {
        let result = |row: &PayoutRow| PayoutResult {
            row: row.number,
            result: row.result(),
            claim_id: row.claim_id().map(Id),
            detail: row.detail(),
        };
        Self {
            summary: payout.into(),
            results: payout.rows().iter().map(result).collect(),
        }
    }
}
