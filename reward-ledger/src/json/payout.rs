//! The output of a payout.

use std::collections::{BTreeMap, BTreeSet};

use super::objects::{all, objects};
use super::{Count, Id};
use crate::payout::{Payout, PayoutRow};

/// Event ids that a summary lists.
const EVENTS_SHOWN_MAX: usize = 20;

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
        /// The number of different event ids
        event_count: Count = Count(BTreeSet::from_iter(payout.rows().iter().map(|row| &row.event)).len() as u64),
        /// The first 20 event ids, in the file's order
        events: Vec<PayoutEvent> = events(payout.rows()),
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

    struct PayoutEvent from (event, paid, unpaid): (&str, u64, u64) {
        reward_event_id: String = event.to_owned(),
        /// Rows that this run or an earlier one has paid
        paid_rows: Count = Count(paid),
        /// The other rows that grant something
        unpaid_rows: Count = Count(unpaid),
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

fn events(rows: &[PayoutRow]) -> Vec<PayoutEvent> {
    let mut events = Vec::<(&str, u64, u64)>::new();
    for row in rows {
        let id = row.event.as_str();
        let (paid, unpaid) = (row.is_paid(), !row.is_paid() && !row.is_zero());
        if let Some((_, paid_rows, unpaid_rows)) = events.iter_mut().find(|(other, ..)| *other == id) {
            *paid_rows += u64::from(paid);
            *unpaid_rows += u64::from(unpaid);
        } else if events.len() < EVENTS_SHOWN_MAX {
            events.push((id, paid.into(), unpaid.into()));
        }
    }
    events.into_iter().map(Into::into).collect()
}
