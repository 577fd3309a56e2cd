//! Reads the claims of many purchases together: the items of their bundles, and their partial refunds.

use std::collections::{BTreeMap, BTreeSet};

use super::Ledger;
use crate::error::StoreError;
use crate::event_id::RewardEventId;
use crate::store::{ClaimLines, ClaimRecord, bundle_events};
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

    /// For each claim, the other items of its bundle, in their order.
    pub(super) async fn other_items(&self, claims: &[&Receipt]) -> Result<Vec<Vec<ClaimRecord>>, StoreError> {
        let (mut bundles, mut events) = (Vec::new(), BTreeSet::new());
        for claim in claims {
            let mut items = bundle_events(claim)?;
            items.retain(|(_, place)| *place != claim.bundle());
            events.extend(items.iter().map(|(event, _)| (claim.player(), event.clone())));
            bundles.push((claim.player().key(), items));
        }
        let mut found = BTreeMap::new();
        for ClaimLines { record, .. } in self.spelled(&Vec::from_iter(events)).await? {
            let item = &record.receipt;
            found.insert((item.player().key(), item.event().clone(), item.bundle()), record);
        }
        let others = bundles.into_iter().map(|(player, items)| {
            let keys = items.into_iter().map(|(event, place)| (player, event, place));
            keys.filter_map(|key| found.get(&key).cloned()).collect()
        });
        Ok(others.collect())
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
