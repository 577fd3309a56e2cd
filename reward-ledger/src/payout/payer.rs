//! The calls that a payout makes.

use crate::core::ClaimOutcome;
use crate::error::ClaimError;
use crate::ledger::Ledger;
use crate::store::{ItemPage, WalletCheck};
use crate::types::{Bundle, Claim, ClaimId, HistoryPage, PlayerId};

/// A ledger in this process or behind a URL. The claims of a preview or a wallet check may be those of whole bundles.
pub(crate) trait Payer {
    type Error;
    async fn preview(&self, claims: Vec<Claim>) -> Result<Vec<Option<ClaimOutcome>>, Self::Error>;
    async fn claim_each(&self, claims: Vec<Claim>) -> Result<Vec<ClaimOutcome>, Self::Error>;
    /// Returns the outcomes of all items, or the first refusal.
    async fn claim_bundle(&self, bundle: &Bundle) -> Result<Vec<ClaimOutcome>, Self::Error>;
    async fn history(
        &self,
        player: PlayerId,
        before: Option<ClaimId>,
        limit: usize,
    ) -> Result<HistoryPage, Self::Error>;
    async fn knows_players(&self, players: Vec<PlayerId>) -> Result<Vec<bool>, Self::Error>;
    async fn items(&self, before: Option<ClaimId>) -> Result<ItemPage, Self::Error>;
    async fn check_wallet(&self, claims: Vec<Claim>) -> Result<WalletCheck, Self::Error>;
    async fn wallet_players(&self, players: Vec<PlayerId>) -> Result<Vec<PlayerId>, Self::Error>;
}

impl Payer for Ledger {
    type Error = ClaimError;

    async fn preview(&self, claims: Vec<Claim>) -> Result<Vec<Option<ClaimOutcome>>, ClaimError> {
        Self::preview(self, claims).await
    }

    async fn claim_each(&self, claims: Vec<Claim>) -> Result<Vec<ClaimOutcome>, ClaimError> {
        Self::claim_each(self, claims).await
    }

    async fn claim_bundle(&self, bundle: &Bundle) -> Result<Vec<ClaimOutcome>, ClaimError> {
        Ok(Self::claim_bundle(self, bundle).await?.into_bundle_outcomes())
    }

    async fn history(
        &self,
        player: PlayerId,
        before: Option<ClaimId>,
        limit: usize,
    ) -> Result<HistoryPage, ClaimError> {
        Ok(self.history_page(player, before, limit).await?)
    }

    async fn knows_players(&self, players: Vec<PlayerId>) -> Result<Vec<bool>, ClaimError> {
        Ok(Self::knows_players(self, players).await?)
    }

    async fn items(&self, before: Option<ClaimId>) -> Result<ItemPage, ClaimError> {
        Ok(Self::items(self, before).await?)
    }

    async fn check_wallet(&self, claims: Vec<Claim>) -> Result<WalletCheck, ClaimError> {
        Self::check_wallet(self, claims).await
    }

    async fn wallet_players(&self, players: Vec<PlayerId>) -> Result<Vec<PlayerId>, ClaimError> {
        Ok(Self::wallet_players(self, players).await?)
    }
}
