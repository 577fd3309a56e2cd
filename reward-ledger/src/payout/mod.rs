//! Pays the rows of a spreadsheet, each at most once.
//!
//! The ledger is the only record of progress: a run asks it about every row, and then pays the rows that are unpaid.

mod cells;
#[cfg(test)]
mod damage_tests;
mod exponents;
mod history;
#[cfg(test)]
mod id_type_tests;
mod likeness;
mod options;
mod padding;
#[cfg(test)]
mod paid_damage_tests;
mod read;
mod respellings;
mod results;
mod shape;
mod sheet;
mod suspects;
#[cfg(test)]
mod tests;
mod wallet;

use lease_core::Fence;
use sha2::{Digest as _, Sha256};

pub use options::PayoutOptions;
pub use read::InvalidPayout;

use crate::core::ClaimOutcome;
use crate::error::{ClaimError, StoreError};
use crate::event_id::RewardEventId;
use crate::ledger::{ClaimFilter, Ledger};
use crate::limits::{BATCH_CLAIMS_MAX, QUERY_ROWS_MAX};
use crate::store::{Cursor, Records, WalletCheck};
use crate::types::{
    Amount, AttemptId, Authority, Claim, ClaimId, Extras, InvalidField, Item, PlayerId, PlayerIdType, Receipt,
};

/// A CSV file with the columns `player_id`, `reward_event_id`, `item` and `amount`, and the result of each row.
///
/// ```
/// use lease_core::{Fence, FenceToken, LeaseName};
/// use reward_ledger::{Ledger, MemoryStore, Payout, PayoutOptions};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let file = b"player_id,reward_event_id,item,amount\n42,season-34-rank,gold,500\n";
/// let mut payout = Payout::read(file, &PayoutOptions::default())?;
/// let fence = Fence::new(LeaseName::new("lock:season-34")?, FenceToken::new(7)?);
/// payout.pay(&Ledger::open(MemoryStore::new()), &fence, |_| {}).await?;
/// assert_eq!(payout.rows()[0].result(), "applied");
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Payout {
    rows: Vec<PayoutRow>,
    warnings: Vec<String>,
    /// How many warnings are about the file alone. Each check replaces the rest.
    file_warnings: usize,
    delimiter: u8,
    id_type: PlayerIdType,
    allows_suspects: bool,
    wallet_not_asked: Option<String>,
}

/// A row of a [`Payout`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
#[expect(clippy::struct_excessive_bools, reason = "they are independent flags")]
pub struct PayoutRow {
    /// The row's number, as a spreadsheet shows it.
    pub number: u64,
    /// The player. A check may change the spelling of a UUID to the one that the wallet knows.
    pub player: PlayerId,
    /// The reward event id.
    pub event: RewardEventId,
    /// The item.
    pub item: Item,
    /// The amount.
    pub amount: Amount,
    /// The number of an earlier row that this one repeats. Only that row is paid.
    pub duplicate_of: Option<u64>,
    outcome: Option<ClaimOutcome>,
    /// What the ledger's earlier claims say about the row.
    note: Option<String>,
    has_marked_event: bool,
    allows_random_look: bool,
}

impl PayoutRow {
    /// Returns the ledger's result, or `None` if the row is a duplicate or not known to be paid or refused.
    #[must_use]
    pub const fn outcome(&self) -> Option<&ClaimOutcome> {
        self.outcome.as_ref()
    }

    /// Returns `duplicate`, `unpaid`, or the [name](ClaimOutcome::name) of the outcome.
    #[must_use]
    pub fn result(&self) -> &'static str {
        match self.duplicate_of {
            Some(_) => "duplicate",
            None => self.outcome().map_or("unpaid", ClaimOutcome::name),
        }
    }

    pub(crate) fn claim_id(&self) -> Option<ClaimId> {
        self.outcome()?.receipt().map(Receipt::claim_id)
    }

    /// Why the row is not paid.
    pub(crate) fn detail(&self) -> String {
        if let Some(note) = &self.note {
            return note.clone();
        }
        match (self.duplicate_of, self.outcome()) {
            (Some(first), _) => format!("repeats row {first}"),
            (None, Some(outcome)) if !outcome.is_accepted() => outcome.to_string(),
            (None, _) => String::new(),
        }
    }

    /// The attempt id depends only on the claim's contents, so a reordered or corrected file can be run again.
    fn claim(&self, fence: Option<&Fence>) -> Claim {
        let mut hash = Sha256::new();
        hash.update(format!(
            "{}\n{}\n{}\n{}\n",
            self.player.canonical(),
            self.event,
            self.item,
            self.amount
        ));
        hash.update(fence.map_or(&[][..], |fence| fence.resource.as_bytes()));
        Claim {
            authority: fence.cloned().map_or(Authority::Unfenced, Authority::Fenced),
            player: self.player,
            event: self.event.clone(),
            item: self.item.clone(),
            amount: self.amount,
            attempt: AttemptId::of_bits(hash.finalize().first_chunk().copied().unwrap_or_default()),
            extras: Extras {
                allows_random_look: self.allows_random_look,
                ..Extras::default()
            },
        }
    }
}

/// A ledger in this process or behind a URL.
pub(crate) trait Payer {
    type Error;
    async fn preview(&self, claims: Vec<Claim>) -> Result<Vec<Option<ClaimOutcome>>, Self::Error>;
    async fn claim_each(&self, claims: Vec<Claim>) -> Result<Vec<ClaimOutcome>, Self::Error>;
    async fn search(&self, filter: &ClaimFilter, after: Option<Cursor>) -> Result<Records, Self::Error>;
    async fn check_wallet(&self, claims: Vec<Claim>) -> Result<WalletCheck, Self::Error>;
    async fn wallet_players(&self, players: Vec<PlayerId>) -> Result<Vec<PlayerId>, Self::Error>;

    /// Whether the error means that the caller's role does not allow the request.
    fn is_forbidden(_error: &Self::Error) -> bool {
        false
    }
}

impl Payer for Ledger {
    type Error = ClaimError;

    async fn preview(&self, claims: Vec<Claim>) -> Result<Vec<Option<ClaimOutcome>>, ClaimError> {
        Self::preview(self, claims).await
    }

    async fn claim_each(&self, claims: Vec<Claim>) -> Result<Vec<ClaimOutcome>, ClaimError> {
        Self::claim_each(self, claims).await
    }

    async fn search(&self, filter: &ClaimFilter, after: Option<Cursor>) -> Result<Records, ClaimError> {
        Ok(Self::search(self, filter, after, QUERY_ROWS_MAX).await?)
    }

    async fn check_wallet(&self, claims: Vec<Claim>) -> Result<WalletCheck, ClaimError> {
        Self::check_wallet(self, claims).await
    }

    async fn wallet_players(&self, players: Vec<PlayerId>) -> Result<Vec<PlayerId>, ClaimError> {
        Ok(Self::wallet_players(self, players).await?)
    }
}

impl Payout {
    /// Returns the rows, in the file's order.
    #[must_use]
    pub fn rows(&self) -> &[PayoutRow] {
        &self.rows
    }

    pub(crate) fn into_rows(self) -> Vec<PayoutRow> {
        self.rows
    }

    /// Returns the rows that the ledger has refused.
    pub fn refused(&self) -> impl Iterator<Item = &PayoutRow> {
        self.rows
            .iter()
            .filter(|row| row.outcome().is_some_and(|outcome| !outcome.is_accepted()))
    }

    /// Returns what was ignored or looks doubtful in the file, and what the last check found in the ledger.
    #[must_use]
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// Finds the rows that are already paid or would be refused. `progress` receives the number of rows done.
    ///
    /// # Errors
    /// [`ClaimError`]. Nothing is paid.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn check(
        &mut self,
        ledger: &Ledger,
        fence: Option<&Fence>,
        progress: impl FnMut(u64),
    ) -> Result<(), ClaimError> {
        let id_type = ledger.player_id_type().await?;
        // Duplicates were found by comparing ids.
        if id_type.widened() != self.id_type.widened() {
            let (what, problem) = (
                "player_id_type",
                "differs from the ledger's; read the file again with the ledger's type",
            );
            return Err(StoreError::Field(InvalidField::Format { what, problem }).into());
        }
        self.id_type = id_type;
        self.check_with(ledger, fence, progress).await
    }

    /// Runs [`Payout::check`] and, unless a row is [refused](Payout::refused), pays the unpaid rows. It stops after a
    /// batch with a refusal, but passes over a row that the wallet rejects or whose player is locked.
    /// `progress` receives the number of rows checked plus the number paid.
    ///
    /// # Errors
    /// [`ClaimError`]. Some rows may have been paid; call it again to pay the rest.
    ///
    /// # Cancel safety
    /// A dropped call may have paid some rows; call it again.
    pub async fn pay(
        &mut self,
        ledger: &Ledger,
        fence: &Fence,
        mut progress: impl FnMut(u64),
    ) -> Result<(), ClaimError> {
        self.check(ledger, Some(fence), &mut progress).await?;
        let checked = self.rows.len() as u64;
        self.pay_with(ledger, fence, |paid| progress(checked + paid))
            .await
    }

    pub(crate) async fn check_with<P: Payer>(
        &mut self,
        payer: &P,
        fence: Option<&Fence>,
        mut progress: impl FnMut(u64),
    ) -> Result<(), P::Error> {
        self.warnings.truncate(self.file_warnings);
        self.wallet_not_asked = None;
        self.use_wallet_spellings(payer).await?;
        let mut done = 0;
        for rows in self.rows.chunks_mut(BATCH_CLAIMS_MAX) {
            let outcomes = payer
                .preview(rows.iter().map(|row| row.claim(fence)).collect())
                .await?;
            for (row, outcome) in rows.iter_mut().zip(outcomes) {
                row.outcome = outcome.filter(|_| row.duplicate_of.is_none());
                row.note = None;
            }
            done += rows.len() as u64;
            progress(done);
        }
        self.note_reversed();
        self.find_damaged(payer, fence).await?;
        self.find_respelled(payer).await
    }

    pub(crate) async fn pay_with<P: Payer>(
        &mut self,
        payer: &P,
        fence: &Fence,
        mut progress: impl FnMut(u64),
    ) -> Result<(), P::Error> {
        let mut is_refused = self.refused().next().is_some();
        let (mut done, mut result) = (0, Ok(()));
        for rows in self.rows.chunks_mut(BATCH_CLAIMS_MAX) {
            if is_refused {
                break;
            }
            let size = rows.len();
            let unpaid = Vec::from_iter(rows.iter_mut().filter(|row| row.is_unpaid()));
            let claims = Vec::from_iter(unpaid.iter().map(|row| row.claim(Some(fence))));
            let paid = match claims.is_empty() {
                true => Ok(Vec::new()),
                false => payer.claim_each(claims.clone()).await,
            };
            let outcomes = match paid {
                Ok(outcomes) => outcomes.into_iter().map(Some).collect(),
                // A batch with a locked player fails after the others are paid.
                Err(error) => match payer.preview(claims).await {
                    Ok(outcomes) if unpaid.len() < size || outcomes.iter().any(Option::is_some) => {
                        result = Err(error);
                        outcomes
                    }
                    Ok(_) | Err(_) => return Err(error),
                },
            };
            is_refused = outcomes.iter().flatten().any(stops_a_payout);
            for (row, outcome) in unpaid.into_iter().zip(outcomes) {
                row.outcome = outcome;
            }
            done += size as u64;
            progress(done);
        }
        result
    }
}

/// A rejection concerns one wallet. Any other refusal casts doubt on the file or the lease.
const fn stops_a_payout(outcome: &ClaimOutcome) -> bool {
    !outcome.is_accepted() && !matches!(outcome, ClaimOutcome::Rejected { .. })
}
