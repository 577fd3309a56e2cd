//! Reads the claims of many purchases together: the items of their bundles, and their partial refunds.

use std::collections::BTreeSet;

use super::Ledger;
use crate::error::StoreError;
use crate::event_id::RewardEventId;
use crate::store::{ClaimLines, bundle_events};
use crate::types::{PartialRefund, PlayerId, Receipt};

impl Ledger {
    /// The items of these claims' bundles, and their parts. No other claim can have a source key that pays once.
    pub(super) async fn purchase_claims(&self, firsts: &[&Receipt]) -> Result<Vec<ClaimLines>, StoreError> {
        let mut events = Vec::new();
        for first in firsts {
            let items = bundle_events(first)?.into_iter();
            events.extend(items.map(|(event, _)| (first.player(), event)));
        }
        let mut claims = self.spelled(&events).await?;
        let items = Vec::from_iter(claims.iter().map(|it| &it.record.receipt));
        claims.append(&mut self.parts(items).await?);
        Ok(claims)
    }

    /// What partial refunds have taken of these claims. The parts of each are oldest first.
    pub(super) async fn parts(&self, mut claims: Vec<&Receipt>) -> Result<Vec<ClaimLines>, StoreError> {
        claims.retain(|claim| claim.source_once() && !claim.is_spend());
        let (mut parts, mut number) = (Vec::new(), 0);
        while !claims.is_empty() {
            number += 1;
            let mut events = Vec::new();
            for claim in &claims {
                events.push((claim.player(), PartialRefund::part_event(claim, number)?));
            }
            let found = self.spelled(&events).await?;
            let part_events = found.iter().map(|it| it.record.receipt.event());
            let refunded = BTreeSet::from_iter(part_events.filter_map(PartialRefund::claim_of));
            claims.retain(|claim| refunded.contains(&claim.claim_id()));
            parts.extend(found);
        }
        Ok(parts)
    }

    /// The claims with exactly these spellings of their event ids.
    pub(super) async fn spelled(
        &self,
        events: &[(PlayerId, RewardEventId)],
    ) -> Result<Vec<ClaimLines>, StoreError> {
        let mut claims = Vec::new();
        for page in events.chunks(self.store.scanned_rows_max()) {
            claims.extend(self.store.spelled(page.to_vec()).await?);
        }
        Ok(claims)
    }
}
