//! The rule for a player's totals. A store adds its claims and reversals one at a time, or as sums.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::ClaimRecord;
use crate::types::{ClaimId, Item, Owed, SpendPart};

/// What a player has been granted and has spent of one item.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ItemTotal {
    /// The item.
    pub(crate) item: Item,
    /// The sum of all grants and bought items, including reversed ones.
    pub(crate) granted: i128,
    /// The sum of the reversed grants, and of what partial refunds have taken of the others.
    pub(crate) reversed: i128,
    /// The sum of the costs of spends that are not voided.
    pub(crate) spent: i128,
    /// The part of `reversed` that is still [owed](crate::Reversal::owed), and so remains in the wallet.
    pub(crate) owed: i128,
}

impl ItemTotal {
    /// Returns what was granted, and neither reversed nor spent.
    #[must_use]
    pub(crate) const fn net(&self) -> i128 {
        self.granted - self.reversed - self.spent
    }
}

impl ClaimRecord {
    /// What is owed of a claim, with the id of the dead letter. That is nothing, unless it is the part of a partial refund
    /// and a dead letter, or another claim whose reversal is one.
    pub(crate) fn owed(&self) -> Option<(ClaimId, Owed)> {
        let receipt = &self.receipt;
        if let Some(reversal) = self.reversal.as_ref().filter(|_| !receipt.is_cost()) {
            return reversal.owed().map(|owed| (reversal.id, owed.clone()));
        }
        let owed = || Owed {
            item: receipt.item().clone(),
            amount: receipt.amount(),
            problem: self.progress.note().clone(),
        };
        (receipt.is_partial_refund() && self.progress.is_dead()).then(|| (receipt.claim_id(), owed()))
    }
}

/// The totals of one player, while they are summed.
#[derive(Debug, Default)]
pub(super) struct Totals(BTreeMap<Item, ItemTotal>);

impl Totals {
    /// Adds the amount of some ledger rows: positive for claims, and negative for their reversals.
    pub(super) fn add(&mut self, item: &Item, part: Option<SpendPart>, amount: i128) {
        let total = self.of(item);
        match part {
            Some(SpendPart::Cost) => total.spent += amount,
            Some(SpendPart::Refund) => total.reversed += amount,
            Some(SpendPart::Item) | None if amount < 0 => total.reversed -= amount,
            Some(SpendPart::Item) | None => total.granted += amount,
        }
    }

    /// Adds what is owed of a claim.
    pub(super) fn add_owed(&mut self, record: &ClaimRecord) {
        let owed = record.owed().map_or(0, |(_, owed)| owed.amount.get());
        self.of(record.receipt.item()).owed += i128::from(owed);
    }

    pub(super) fn by_item(self) -> Vec<ItemTotal> {
        self.0.into_values().collect()
    }

    fn of(&mut self, item: &Item) -> &mut ItemTotal {
        self.0.entry(item.clone()).or_insert_with_key(|item| ItemTotal {
            item: item.clone(),
            granted: 0,
            reversed: 0,
            spent: 0,
            owed: 0,
        })
    }
}
