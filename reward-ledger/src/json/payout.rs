//! The output of a payout.

use std::collections::{BTreeMap, BTreeSet};

use super::objects::{all, objects};
use super::{Count, Id};
use crate::payout::{Payout, PayoutRow};

objects! {
    struct PayoutReport from payout: &Payout {
        summary: PayoutSummary = payout.into(),
        results: Vec<PayoutResult> = all(payout.rows()),
    }

    struct PayoutSummary from payout: &Payout {
        rows: Count = Count(payout.rows().len() as u64),
        players: Count = Count(BTreeSet::from_iter(payout.rows().iter().map(|row| row.player.key())).len() as u64),
        /// By result, then by item
        totals: Vec<PayoutTotal> = totals(payout.rows()),
        /// The players of rows to pay whom the ledger had never had before this run
        new_players: Vec<String> = payout.new_players().iter().map(ToString::to_string).collect(),
        warnings: Vec<String> = payout.warnings().to_vec(),
        /// Why a dry run did not pass the unpaid rows to a wallet function
        wallet_not_asked?: String = payout.wallet_not_asked().map(str::to_owned),
    }

    struct PayoutTotal from ((result, item), (rows, amount)): ((&'static str, &str), (u64, i128)) {
        result: &'static str = result,
        item: String = item.to_owned(),
        rows: Count = Count(rows),
        /// The sum, which may exceed 64 bits
        amount: String = amount.to_string(),
    }

    struct PayoutResult from row: &PayoutRow {
        /// The row's number in the file
        row: u64 = row.number,
        /// applied, replayed, unpaid, zero, new-item, new-player, rejected, conflict, voided or stale-token
        result: &'static str = row.result(),
        /// Of the row's first item
        #[schema(required)]
        claim_id: Option<Id> = row.claim_id().map(Id),
        detail: String = row.detail(),
    }
}

fn totals(rows: &[PayoutRow]) -> Vec<PayoutTotal> {
    let mut totals = BTreeMap::<_, (u64, i128)>::new();
    for line in rows.iter().flat_map(PayoutRow::lines) {
        let (count, amount) = totals.entry((line.result, line.item.as_str())).or_default();
        *count += 1;
        *amount += i128::from(line.amount);
    }
    totals.into_iter().map(Into::into).collect()
}
