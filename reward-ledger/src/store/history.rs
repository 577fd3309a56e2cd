//! What a store reads of a player's entries.

use super::ClaimRecord;
use crate::types::{Amounts, ClaimId, HistoryEntry, Receipt, Unconfirmed};

/// One row of the ledger: a claim or its reversal.
#[derive(Debug, PartialEq, Eq)]
pub struct HistoryLine {
    /// The change that it makes.
    pub entry: HistoryEntry,
    /// The claim. It says whose the row is, since two players can have the same key.
    pub claim: Receipt,
    /// `None` once it is known to have reached the balance.
    pub unconfirmed: Option<Unconfirmed>,
}

/// A claim, with what its lines of a history need.
#[derive(Debug, PartialEq, Eq)]
pub struct ClaimLines {
    /// The claim.
    pub record: ClaimRecord,
    /// `None` unless it has a reversal that is not known to have reached the balance.
    pub reversal_unconfirmed: Option<Unconfirmed>,
}

/// A place in a player's history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HistoryPosition {
    /// The older entries have ids below this one.
    pub before: ClaimId,
    /// The balances that those entries leave, if the ledger keeps them. An absent item has 0.
    pub balances: Option<Amounts>,
}
