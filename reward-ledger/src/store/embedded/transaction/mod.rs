//! One transaction over ordered rows. It reads a view, calls [`crate::core`], and records the writes in an overlay.
//!
//! The store then applies the writes atomically, and makes them durable.

mod archive;
mod backlog;
mod balances;
mod claims;
mod fences;
mod import;
mod leasing;
mod outbox;
mod payments;
mod read;
mod refunds;
mod restore;
mod rewards;
mod settings;
mod source_search;
mod voids;

pub(crate) use archive::{archive, has_answer};
pub(crate) use payments::{listed_payment, read_payments};
#[cfg(feature = "sled")]
pub(crate) use read::read_first_spelling;
pub(crate) use read::{
    claim_of, find_receipt, is_applied, join_delivery, join_record, join_reversal, listed_outbox_row,
    read_fence_state, read_receipt, read_redeemer, read_reversal, read_source_void, read_void,
    read_void_against,
};

use self::settings::Lifecycle;
use super::open_payments::OpenPayments;
use super::rows::{Overlay, Rows, Writes};
use crate::core::Protections;
use crate::error::StorageFailure;
use crate::limits::PRUNE_ROWS_MAX;
use crate::store::records::{HeadRow, ImportRow};
use crate::store::schema::{Index, Key, Range, Row, Tables as _};
use crate::store::{Standing, split_failure};
use crate::types::{ClaimId, PlayerIdType, UnixMillis};

/// A transaction in the making; it may answer many requests, each on top of the ones before it.
pub(crate) struct Transaction<'a> {
    rows: Overlay<'a>,
    head: HeadRow,
    protections: Protections,
    /// Refusals from before this were looked for already.
    forgotten: Option<UnixMillis>,
    /// The import that this ledger began with, if it did.
    import: Option<ImportRow>,
    id_type: PlayerIdType,
    keeps_balances: bool,
    lifecycle: Lifecycle,
}

impl<'a> Transaction<'a> {
    pub(crate) fn begin(rows: &'a dyn Rows, protections: Protections) -> Result<Self, StorageFailure> {
        let head = rows.head()?.unwrap_or_default();
        let settings = rows.settings()?.unwrap_or_default();
        Ok(Self {
            head,
            import: rows.import()?,
            id_type: settings.player_id_type(),
            keeps_balances: settings.keeps_balances(),
            lifecycle: Lifecycle::of(&settings),
            rows: Overlay::new(rows),
            protections,
            forgotten: None,
        })
    }

    /// The rows with this transaction's writes.
    pub(crate) const fn rows(&self) -> &Overlay<'a> {
        &self.rows
    }

    /// The number of the last claim or reversal, this transaction included.
    pub(crate) const fn last_number(&self) -> ClaimId {
        ClaimId::new(self.head.last_claim)
    }

    /// Whether nothing was ever committed.
    #[cfg(feature = "sled")]
    pub(crate) const fn is_blank(&self) -> bool {
        self.head.commits == 0
    }

    /// The ledger's counters.
    pub(crate) fn standing(&self) -> Result<Standing, StorageFailure> {
        let payments = match self.rows.payment_counts()? {
            Some(counts) => counts,
            None => OpenPayments::read(&self.rows)?.counts(),
        };
        Ok(Standing {
            last: self.last_number(),
            outbox_open: self.head.outbox_open,
            // The audit reports a corrupt row.
            outbox_oldest: split_failure(self.oldest_open())?.unwrap_or(None),
            outbox_dead: self.head.outbox_dead,
            payments_contradicted: self.rows.scan(&Range::Contradicted, None, usize::MAX)?.len() as u64,
            payments_unresolved: payments.unresolved,
            payments_oldest: payments.oldest,
            payments_oldest_pending: payments.oldest_pending,
            payments_unrecorded: payments.unrecorded,
        })
    }

    /// What is to be written, if anything is, and the number of the commit that writes it.
    pub(crate) fn finish(mut self) -> Option<(Writes, u64)> {
        if self.rows.is_clean() {
            return None;
        }
        self.head.commits = self.head.commits.saturating_add(1);
        self.rows.put(Row::Head(self.head));
        Some((self.rows.into_writes(), self.head.commits))
    }

    /// Runs `work`, and undoes its writes unless it succeeds with a result that `keeps` accepts.
    fn savepoint<T>(
        &mut self,
        keeps: fn(&T) -> bool,
        work: impl FnOnce(&mut Self) -> Result<T, StorageFailure>,
    ) -> Result<T, StorageFailure> {
        let (savepoint, before) = (
            self.rows.savepoint(),
            (
                self.head,
                self.forgotten,
                self.import,
                self.id_type,
                self.keeps_balances,
                self.lifecycle,
            ),
        );
        let result = work(self);
        if !result.as_ref().is_ok_and(keeps) {
            self.rows.roll_back(savepoint);
            (
                self.head,
                self.forgotten,
                self.import,
                self.id_type,
                self.keeps_balances,
                self.lifecycle,
            ) = before;
        }
        result
    }

    /// Runs `work`. A failure of this request alone undoes it and is the inner error; a storage error is the outer one.
    pub(crate) fn isolate<T>(
        &mut self,
        work: impl FnOnce(&mut Self) -> Result<T, StorageFailure>,
    ) -> Result<Result<T, StorageFailure>, StorageFailure> {
        split_failure(self.savepoint(|_| true, work))
    }

    /// Forgets refused attempts from before `before`; a bounded number, so a backlog goes over several calls.
    pub(crate) fn forget_refusals(&mut self, before: UnixMillis) -> Result<(), StorageFailure> {
        if self.forgotten.is_some_and(|done| done >= before) {
            return Ok(());
        }
        self.forgotten = Some(before);
        let is_due = |row: &Row| matches!(row, Row::Index(Index::Refusal(at, ..)) if *at < before);
        if !self.rows.scan(&Range::Refusals, None, 1)?.iter().any(is_due) {
            return Ok(());
        }
        for row in self.rows.scan(&Range::Refusals, None, PRUNE_ROWS_MAX)? {
            if is_due(&row)
                && let Row::Index(Index::Refusal(at, attempt, token)) = row
            {
                self.rows.remove(Key::Attempt(attempt.clone(), token));
                self.rows.index(Index::Refusal(at, attempt, token), false);
            }
        }
        Ok(())
    }
}
