//! Pays the rows of a spreadsheet, each at most once.
//!
//! The ledger is the only record of progress: a run asks it about every row, and then pays the rows that are unpaid.

mod events;
#[cfg(test)]
mod fixtures;
mod grants;
mod layout;
mod novelty;
mod options;
mod parse;
mod payer;
mod read;
mod respellings;
mod results;
mod rounding;
mod row;
#[cfg(test)]
mod tests;
mod wallet;
mod zeros;

use futures_util::future::join_all;
use lease_core::Fence;

pub(crate) use events::check_prefix;
pub use options::PayoutOptions;
pub(crate) use options::Unstated;
pub(crate) use payer::Payer;
pub use read::InvalidPayout;
pub use row::PayoutRow;

use crate::core::ClaimOutcome;
use crate::error::{ClaimError, StorageFailure, StoreError};
use crate::ledger::Ledger;
use crate::limits::BATCH_CLAIMS_MAX;
use crate::types::{InvalidField, PlayerId, Settings};

/// Calls that run at once, where each row or player needs its own.
const CALLS_MAX: usize = 32;

/// A CSV file or a workbook with the columns `player_id`, `reward_event_id`, `item` and `amount`, and the result of each
/// row.
///
/// ```
/// use lease_core::{Fence, FenceToken, LeaseName};
/// use reward_ledger::{Ledger, Payout, PayoutOptions};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let file = b"player_id,reward_event_id,item,amount\n42,season-34-rank,gold,500\n";
/// let mut options = PayoutOptions::default();
/// options.events = vec!["season-34-rank".to_owned()];
/// options.expect_total = Some(500);
/// // This ledger has had neither the item nor the player.
/// options.new_items = vec!["gold".to_owned()];
/// options.max_new_players = 1;
/// let mut payout = Payout::read(file, &options)?;
/// let fence = Fence::new(LeaseName::new("lock:season-34")?, FenceToken::new(7)?);
/// payout.pay(&Ledger::in_memory(), &fence, |_| {}).await?;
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
    options: PayoutOptions,
    new_players: Vec<PlayerId>,
    wallet_not_asked: Option<String>,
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

    /// Returns the rows that are refused.
    pub fn refused(&self) -> impl Iterator<Item = &PayoutRow> {
        self.rows.iter().filter(|row| row.is_refused())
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
        let settings = ledger.settings().await?;
        let id_type = settings.player_id_type();
        // Repeated rows were found by comparing ids.
        if id_type.widened() != self.options.player_id_type.widened() {
            let (what, problem) = (
                "player_id_type",
                "differs from the ledger's; read the file again with the ledger's type",
            );
            return Err(StoreError::Field(InvalidField::Format { what, problem }).into());
        }
        self.options.player_id_type = id_type;
        self.check_with(ledger, fence, progress).await?;
        Ok(self.check_destination(&settings)?)
    }

    /// Fails if the ledger would refuse the unpaid rows because it credits nobody. A preview does not show that.
    pub(crate) fn check_destination(&self, settings: &Settings) -> Result<(), StoreError> {
        if settings.has_destination() || !self.rows.iter().any(PayoutRow::is_unpaid) {
            return Ok(());
        }
        let problem = Settings::NO_DESTINATION.to_owned();
        Err(StoreError::of_one_request(StorageFailure::NoDestination {
            problem,
        }))
    }

    /// Runs [`Payout::check`] and, unless a row is [refused](Payout::refused), pays the unpaid rows. It stops after a
    /// batch with a refusal, but passes over a row that the wallet rejects or whose player is locked.
    /// `progress` receives the number of rows checked plus the number paid.
    ///
    /// # Errors
    /// [`ClaimError`]. Some rows may have been paid; call it again to pay the rest. Nothing is paid if the options lack
    /// the [event ids](PayoutOptions::events) or the [expected totals](PayoutOptions::expect_total).
    ///
    /// # Cancel safety
    /// A dropped call may have paid some rows; call it again.
    pub async fn pay(
        &mut self,
        ledger: &Ledger,
        fence: &Fence,
        progress: impl FnMut(u64),
    ) -> Result<(), ClaimError> {
        self.check_and_pay(ledger, Some(fence), progress).await
    }

    /// As [`Payout::pay`], but without a lease. Each row is still paid at most once.
    ///
    /// # Errors
    /// As [`Payout::pay`]. Nothing is paid unless the ledger [allows unfenced claims](crate::LedgerBuilder::allow_unfenced).
    ///
    /// # Cancel safety
    /// As [`Payout::pay`].
    pub async fn pay_unfenced(
        &mut self,
        ledger: &Ledger,
        progress: impl FnMut(u64),
    ) -> Result<(), ClaimError> {
        self.check_and_pay(ledger, None, progress).await
    }

    pub(crate) fn unstated(&self) -> Option<Unstated> {
        self.options.unstated(&self.rows)
    }

    pub(crate) async fn check_and_pay(
        &mut self,
        ledger: &Ledger,
        fence: Option<&Fence>,
        mut progress: impl FnMut(u64),
    ) -> Result<(), ClaimError> {
        if let Some(unstated) = self.unstated() {
            let (what, problem) = match unstated {
                Unstated::Events => (
                    "events",
                    "is required to pay; set it to the event ids that the file's author states, or set event_prefixes",
                ),
                Unstated::Total => (
                    "expect_total",
                    "is required to pay; set it to the sum that the file's author states",
                ),
                Unstated::ItemTotals => (
                    "expect_item_totals",
                    "is required to pay several items; set it to the sums that the file's author states",
                ),
            };
            return Err(StoreError::Field(InvalidField::Format { what, problem }).into());
        }
        self.check(ledger, fence, &mut progress).await?;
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
        let (mut done, size) = (0, self.batch_rows());
        for rows in self.rows.chunks_mut(size) {
            done += rows.len() as u64;
            for row in &mut *rows {
                (row.novelty, row.note) = (None, None);
            }
            preview(payer, fence, &mut Vec::from_iter(rows)).await?;
            progress(done);
        }
        self.note_reversed();
        self.refuse_paid_zeros(payer).await?;
        self.find_new_players(payer).await?;
        self.refuse_respelled(payer).await?;
        self.refuse_new_items(payer).await?;
        self.refuse_new_players();
        Ok(())
    }

    /// Notes the replayed rows whose claims have been reversed.
    fn note_reversed(&mut self) {
        let (mut count, mut first) = (0, None);
        for row in &mut self.rows {
            if let Some(reversal) = row.outcomes.iter().find_map(ClaimOutcome::reversal) {
                row.note = Some(format!("reversed since it was paid: {}", reversal.reason));
                count += 1;
                first.get_or_insert(row.number);
            }
        }
        self.warnings.extend(first.map(|first| {
            format!(
                "rows that were paid and then reversed: {count}, the first is row {first}; they are not paid again, \
                 so use a new event id to reissue them"
            )
        }));
    }

    pub(crate) async fn pay_with<P: Payer>(
        &mut self,
        payer: &P,
        fence: Option<&Fence>,
        mut progress: impl FnMut(u64),
    ) -> Result<(), P::Error> {
        if self.refused().next().is_some() {
            return Ok(());
        }
        let has_bundles = self.options.bundle_columns.len() > 1;
        let size = if has_bundles {
            self.batch_rows().min(CALLS_MAX)
        } else {
            BATCH_CLAIMS_MAX
        };
        let (mut done, mut result) = (0, Ok(()));
        for rows in self.rows.chunks_mut(size) {
            let size = rows.len();
            let mut unpaid = Vec::from_iter(rows.iter_mut().filter(|row| row.is_unpaid()));
            let paid = match has_bundles {
                true => pay_bundles(payer, fence, &mut unpaid).await,
                false => pay_claims(payer, fence, &mut unpaid).await,
            };
            // A batch with a locked player fails after the others are paid.
            if let Err(error) = paid {
                unpaid.retain(|row| row.is_unpaid());
                let is_answered = preview(payer, fence, &mut unpaid).await.is_ok();
                if !is_answered || unpaid.iter().filter(|row| row.is_unpaid()).count() == size {
                    return Err(error);
                }
                result = Err(error);
            }
            done += size as u64;
            progress(done);
            if rows.iter().filter_map(PayoutRow::outcome).any(stops_a_payout) {
                break;
            }
        }
        result
    }

    /// The number of rows whose claims fit in one batch.
    fn batch_rows(&self) -> usize {
        BATCH_CLAIMS_MAX / self.options.bundle_columns.len().max(1)
    }
}

/// Gives each row the result that it would get, unless it would be granted.
async fn preview<P: Payer>(
    payer: &P,
    fence: Option<&Fence>,
    rows: &mut [&mut PayoutRow],
) -> Result<(), P::Error> {
    let claims = Vec::from_iter(rows.iter().flat_map(|row| row.claims(fence)));
    if !claims.is_empty() {
        let mut outcomes = payer.preview(claims).await?.into_iter();
        rows.iter_mut().for_each(|row| row.take_outcomes(&mut outcomes));
    }
    Ok(())
}

/// Pays rows that have one item, in one commit.
async fn pay_claims<P: Payer>(
    payer: &P,
    fence: Option<&Fence>,
    rows: &mut [&mut PayoutRow],
) -> Result<(), P::Error> {
    let claims = Vec::from_iter(rows.iter().flat_map(|row| row.claims(fence)));
    if !claims.is_empty() {
        let mut outcomes = payer.claim_each(claims).await?.into_iter().map(Some);
        rows.iter_mut().for_each(|row| row.take_outcomes(&mut outcomes));
    }
    Ok(())
}

/// Pays each row whole or not at all. The calls run at once, so that they share commits.
async fn pay_bundles<P: Payer>(
    payer: &P,
    fence: Option<&Fence>,
    rows: &mut [&mut PayoutRow],
) -> Result<(), P::Error> {
    let bundles = Vec::from_iter(rows.iter().filter_map(|row| row.bundle(fence)));
    let calls = Vec::from_iter(bundles.iter().map(|bundle| payer.claim_bundle(bundle)));
    let (replies, mut result) = (join_all(calls).await, Ok(()));
    for (row, reply) in rows.iter_mut().zip(replies) {
        match reply {
            Ok(outcomes) => row.outcomes = outcomes,
            Err(error) => result = Err(error),
        }
    }
    result
}

/// A rejection concerns one wallet. Any other refusal casts doubt on the file or the lease.
const fn stops_a_payout(outcome: &ClaimOutcome) -> bool {
    !outcome.is_accepted() && !matches!(outcome, ClaimOutcome::Rejected { .. })
}
