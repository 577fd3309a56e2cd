//! What a payout needs to know before it pays. No call modifies anything.

use super::settings::all_typed;
use super::{Ledger, check_batch};
use crate::error::{ClaimError, StoreError};
use crate::store::{BatchRequest, ItemPage, WalletCheck};
use crate::types::{Authority, Claim, ClaimId, PlayerId, UnixMillis};

impl Ledger {
    /// Returns, for each player, whether the ledger has an entry.
    pub(crate) async fn knows_players(&self, players: Vec<PlayerId>) -> Result<Vec<bool>, StoreError> {
        let id_type = self.player_id_type().await?.widened();
        let players = players.into_iter().map(|player| id_type.admit(player));
        let players = players.collect::<Result<_, _>>()?;
        self.store.knows_players(players).await
    }

    /// Returns the items of the newest claims before an id.
    pub(crate) async fn items(&self, before: Option<ClaimId>) -> Result<ItemPage, StoreError> {
        self.store.items(before.unwrap_or(ClaimId::new(u64::MAX))).await
    }

    /// Passes new claims to the wallet function, and rolls back.
    pub(crate) async fn check_wallet(&self, claims: Vec<Claim>) -> Result<WalletCheck, ClaimError> {
        check_batch(&claims)?;
        let mut claims = all_typed(&claims, self.player_id_type().await?).map_err(StoreError::from)?;
        for claim in &mut claims {
            // A check must not lock the fence of a payout that is running.
            claim.authority = Authority::Unfenced;
        }
        let request = BatchRequest {
            claims,
            at: self.now(),
            forget_before: UnixMillis::new(0),
        };
        Ok(self.store.check_wallet(request).await?)
    }

    /// Returns the spelling under which a payout reaches each player's wallet.
    pub(crate) async fn wallet_players(&self, players: Vec<PlayerId>) -> Result<Vec<PlayerId>, StoreError> {
        self.store.wallet_players(players).await
    }
}
