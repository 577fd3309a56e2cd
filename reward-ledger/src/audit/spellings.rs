//! Finds events that 0.1.0 granted under several spellings, without relying on the store's index of them.

use std::collections::BTreeMap;

use super::Violation;
use crate::store::ClaimEntry;
use crate::types::{ClaimId, PlayerId};

/// The unreversed claims of the current player, by canonical event id.
#[derive(Debug, Default)]
pub(super) struct Spellings {
    player: Option<PlayerId>,
    seen: BTreeMap<Box<str>, ClaimId>,
}

impl Spellings {
    /// Claims must arrive grouped by player.
    pub(super) fn check(&mut self, claim: &ClaimEntry) -> Option<Violation> {
        if self.player.replace(claim.player) != Some(claim.player) {
            self.seen.clear();
        }
        if claim.reversal.is_some() {
            return None;
        }
        let claim_id = claim.receipt.claim_id();
        let other = *self
            .seen
            .entry(claim.event.of(claim.receipt.player()).canonical().into())
            .or_insert(claim_id);
        (other != claim_id).then(|| Violation::SpelledTwice {
            player: claim.receipt.player(),
            event: claim.event.clone(),
            claim_id,
            other,
        })
    }
}
