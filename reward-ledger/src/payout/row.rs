//! One row of a payout: its reward, the claims that pay it, and its result.

use lease_core::Fence;
use sha2::{Digest as _, Sha256};

use super::novelty::Novelty;
use crate::core::ClaimOutcome;
use crate::event_id::RewardEventId;
use crate::types::{
    Amount, AttemptId, Authority, Bundle, Claim, ClaimId, Extras, InvalidField, Item, PlayerId, Receipt,
};

/// The result of an amount of 0.
const ZERO: &str = "zero";

/// A row of a [`Payout`](super::Payout).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PayoutRow {
    /// The row's number, as a spreadsheet shows it.
    pub number: u64,
    /// The player. A check may change the spelling of a UUID to the one that the wallet knows.
    pub player: PlayerId,
    /// The reward event id.
    pub event: RewardEventId,
    pub(super) items: Vec<(Item, u64)>,
    /// One for each granted item, or one refusal. Empty while the row is not known to be paid or refused.
    pub(super) outcomes: Vec<ClaimOutcome>,
    pub(super) novelty: Option<Novelty>,
    /// What the ledger's earlier claims say about the row.
    pub(super) note: Option<String>,
    pub(super) allows_random_look: bool,
}

/// An item of a row, as the results list it.
pub(crate) struct Line<'a> {
    pub(crate) item: &'a Item,
    pub(crate) amount: u64,
    pub(crate) result: &'static str,
    pub(crate) claim_id: Option<ClaimId>,
}

impl PayoutRow {
    /// Returns the items with their amounts, sorted by item. An amount of 0 grants nothing.
    #[must_use]
    pub fn items(&self) -> &[(Item, u64)] {
        &self.items
    }

    /// Returns the ledger's refusal, or its result for the first item. It is `None` if the ledger has given neither.
    #[must_use]
    pub fn outcome(&self) -> Option<&ClaimOutcome> {
        self.outcomes.first()
    }

    /// Returns `unpaid`, `zero`, `new-item`, `new-player`, or the [name](ClaimOutcome::name) of the outcome.
    #[must_use]
    pub fn result(&self) -> &'static str {
        match (self.outcome(), self.novelty) {
            (Some(outcome), _) => outcome.name(),
            (None, Some(Novelty::Item)) => "new-item",
            (None, Some(Novelty::Player)) => "new-player",
            (None, None) if self.is_zero() => ZERO,
            (None, None) => "unpaid",
        }
    }

    pub(crate) fn outcomes(&self) -> &[ClaimOutcome] {
        &self.outcomes
    }

    pub(crate) fn is_zero(&self) -> bool {
        self.granted().next().is_none()
    }

    pub(crate) fn is_unpaid(&self) -> bool {
        self.outcomes.is_empty() && self.novelty.is_none() && !self.is_zero()
    }

    pub(crate) fn is_paid(&self) -> bool {
        self.outcome().is_some_and(ClaimOutcome::is_accepted)
    }

    pub(super) fn is_refused(&self) -> bool {
        self.novelty.is_some() || self.outcome().is_some_and(|outcome| !outcome.is_accepted())
    }

    /// The id of its first claim.
    pub(crate) fn claim_id(&self) -> Option<ClaimId> {
        self.outcome()?.receipt().map(Receipt::claim_id)
    }

    pub(crate) fn lines(&self) -> impl Iterator<Item = Line<'_>> {
        let mut receipts = self.outcomes.iter().filter_map(ClaimOutcome::receipt);
        self.items.iter().map(move |(item, amount)| {
            let (result, claim_id) = match amount {
                0 if !self.is_zero() => (ZERO, None),
                _ => (self.result(), receipts.next().map(Receipt::claim_id)),
            };
            Line {
                item,
                amount: *amount,
                result,
                claim_id,
            }
        })
    }

    /// Why the row is not paid.
    pub(crate) fn detail(&self) -> String {
        let refusal = self.outcome().filter(|outcome| !outcome.is_accepted());
        let detail = self.note.clone().or_else(|| refusal.map(ToString::to_string));
        detail.unwrap_or_default()
    }

    /// The items whose amount is not 0.
    pub(super) fn granted(&self) -> impl Iterator<Item = (&Item, Amount)> {
        let amount = |amount: u64| Amount::new(amount.try_into().ok()?).ok();
        self.items
            .iter()
            .filter_map(move |(item, it)| Some((item, amount(*it)?)))
    }

    /// Takes the results of this row's claims from those of a batch.
    pub(super) fn take_outcomes(&mut self, batch: impl Iterator<Item = Option<ClaimOutcome>>) {
        let count = self.granted().count();
        let mut own = Vec::from_iter(batch.take(count).flatten());
        self.outcomes = match own.iter().position(|outcome| !outcome.is_accepted()) {
            Some(refusal) => vec![own.swap_remove(refusal)],
            None if own.len() == count => own,
            None => Vec::new(),
        };
    }

    /// The claims that pay the row, unless all of its amounts are 0.
    #[expect(
        clippy::expect_used,
        reason = "a row whose bundle is invalid is refused when it is read"
    )]
    pub(super) fn bundle(&self, fence: Option<&Fence>) -> Option<Bundle> {
        self.try_bundle(fence).expect("the bundle is valid")
    }

    pub(super) fn claims(&self, fence: Option<&Fence>) -> Vec<Claim> {
        self.bundle(fence)
            .map(|bundle| bundle.claims().to_vec())
            .unwrap_or_default()
    }

    /// The attempt id depends only on the claims' contents, so a reordered or corrected file can be run again.
    pub(super) fn try_bundle(&self, fence: Option<&Fence>) -> Result<Option<Bundle>, InvalidField> {
        let Some((item, amount)) = self.granted().next() else {
            return Ok(None);
        };
        let mut hash = Sha256::new();
        hash.update(format!("{}\n{}\n", self.player.canonical(), self.event));
        for (item, amount) in self.granted() {
            hash.update(format!("{item}\n{amount}\n"));
        }
        hash.update(fence.map_or(&[][..], |fence| fence.resource.as_bytes()));
        let first = Claim {
            authority: fence.cloned().map_or(Authority::Unfenced, Authority::Fenced),
            player: self.player,
            event: self.event.clone(),
            item: item.clone(),
            amount,
            attempt: AttemptId::of_bits(hash.finalize().first_chunk().copied().unwrap_or_default()),
            extras: Extras {
                allows_random_look: self.allows_random_look,
                ..Extras::default()
            },
        };
        let items = self.granted().map(|(item, amount)| (None, item.clone(), amount));
        Bundle::of_entries("bundle", &first, items.collect()).map(Some)
    }
}
