//! Checks a payout against the ledger's wallet function.

use super::{Payer, Payout, PayoutRow};
use crate::core::ClaimOutcome;
use crate::error::ClaimError;
use crate::ledger::Ledger;
use crate::limits::BATCH_CLAIMS_MAX;
use crate::store::WalletCheck;
use crate::types::PlayerIdType;

/// Rows in one transaction of a check, which locks their players and may need a savepoint for each.
const TRIAL_ROWS: usize = 50;

impl Payout {
    /// After [`Payout::check`], passes the unpaid rows to the wallet function in short transactions that are rolled back.
    /// The rows that it rejects become [refused](Payout::refused). `progress` receives the number of rows done.
    ///
    /// # Errors
    /// [`ClaimError`], for example if a player stays locked. Nothing is paid.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn check_wallet(
        &mut self,
        ledger: &Ledger,
        progress: impl FnMut(u64),
    ) -> Result<(), ClaimError> {
        self.check_wallet_with(ledger, progress).await
    }

    /// Returns why [`Payout::check_wallet`] could not call a wallet function, if it could not.
    #[must_use]
    pub fn wallet_not_asked(&self) -> Option<&str> {
        self.wallet_not_asked.as_deref()
    }

    pub(crate) fn skip_wallet(&mut self) {
        self.wallet_not_asked = Some("the check was skipped".to_owned());
    }

    pub(crate) async fn check_wallet_with<P: Payer>(
        &mut self,
        payer: &P,
        mut progress: impl FnMut(u64),
    ) -> Result<(), P::Error> {
        let (total, rows_max) = (self.rows.len(), self.batch_rows());
        let mut unpaid = Vec::from_iter(self.rows.iter_mut().filter(|row| row.is_unpaid()));
        unpaid.sort_by_key(|row| row.player.key());
        let mut rest = unpaid.as_mut_slice();
        while !rest.is_empty() {
            let (rows, later) = rest.split_at_mut(trial_size(rest).min(rows_max));
            let claims = Vec::from_iter(rows.iter().flat_map(|row| row.claims(None)));
            let rejections = match payer.check_wallet(claims).await? {
                WalletCheck::Asked(rejections) => rejections,
                WalletCheck::NotAsked(reason) => {
                    self.wallet_not_asked = Some(reason);
                    break;
                }
            };
            let rejected = |reason: Option<String>| reason.map(|reason| ClaimOutcome::Rejected { reason });
            let mut outcomes = rejections.into_iter().map(rejected);
            rows.iter_mut().for_each(|row| row.take_outcomes(&mut outcomes));
            rest = later;
            progress((total - rest.len()) as u64);
        }
        Ok(())
    }

    /// Respells UUIDs, so that no row opens a second wallet in a text column.
    pub(super) async fn use_wallet_spellings<P: Payer>(&mut self, payer: &P) -> Result<(), P::Error> {
        if self.options.player_id_type != PlayerIdType::Uuid {
            return Ok(());
        }
        for rows in self.rows.chunks_mut(BATCH_CLAIMS_MAX) {
            let players = rows.iter().map(|row| row.player).collect();
            let players = payer.wallet_players(players).await?;
            for (row, player) in rows.iter_mut().zip(players) {
                row.player = player;
            }
        }
        Ok(())
    }
}

/// The number of rows in the next transaction. A player's rows stay together, since a wallet may limit their sum.
fn trial_size(rows: &[&mut PayoutRow]) -> usize {
    let mut size = 0;
    for of_player in rows.chunk_by(|one, next| one.player.is(next.player)) {
        if size > 0 && size + of_player.len() > TRIAL_ROWS {
            break;
        }
        size += of_player.len();
    }
    size
}
