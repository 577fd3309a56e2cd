//! Refuses a row that grants nothing although its event has been paid. A corrected file would otherwise exceed its total.

use super::grants::{Depth, grants};
use super::{Payer, Payout, PayoutRow};
use crate::core::{ClaimOutcome, ConflictSubject};
use crate::limits::BATCH_CLAIMS_MAX;
use crate::types::{Claim, ClaimField, Item};

impl Payout {
    pub(super) async fn refuse_paid_zeros<P: Payer>(&mut self, payer: &P) -> Result<(), P::Error> {
        let mut zeros = Vec::from_iter(self.rows.iter_mut().filter(|row| row.is_zero()));
        for rows in zeros.chunks_mut(BATCH_CLAIMS_MAX) {
            let probes = Vec::from_iter(rows.iter().flat_map(|row| probe(row)));
            let outcomes = payer.preview(probes).await?;
            for (row, outcome) in rows.iter_mut().zip(outcomes) {
                row.outcomes.clear();
                if outcome.is_some() {
                    refuse_if_paid(payer, row).await?;
                }
            }
        }
        Ok(())
    }
}

/// A claim that the ledger would grant unless the row's event is taken.
fn probe(row: &PayoutRow) -> Vec<Claim> {
    let items = vec![(Item::none(), 1)];
    PayoutRow { items, ..row.clone() }.claims(None)
}

/// An event that was voided, or whose items were all reversed, has paid nothing.
async fn refuse_if_paid<P: Payer>(payer: &P, row: &mut PayoutRow) -> Result<(), P::Error> {
    let grants = grants(payer, row.player, Depth::All).await?;
    let mut standing = grants.iter().filter(|grant| !grant.is_reversed);
    if let Some(paid) = standing.find(|grant| grant.event.canonical() == row.event.canonical()) {
        row.note = Some(format!(
            "the row grants nothing, but claim {} has paid its event; void the event, or restore the amount",
            paid.id
        ));
        row.outcomes = vec![ClaimOutcome::Conflict {
            subject: ConflictSubject::Event,
            fields: vec![ClaimField::Amount],
        }];
    }
    Ok(())
}
