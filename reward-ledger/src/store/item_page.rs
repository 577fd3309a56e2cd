//! One step of the search for an item that the ledger has had.

use std::collections::BTreeSet;

use crate::types::{ClaimId, Item};

/// The items of some consecutive claims.
#[derive(Debug, Default)]
pub struct ItemPage {
    /// Costs count too.
    pub items: BTreeSet<Item>,
    /// If older claims may exist, the id before which the next page starts.
    pub next: Option<ClaimId>,
}
