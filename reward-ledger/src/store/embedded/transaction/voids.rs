//! Cancels an event or a source key, whether or not it was granted.

use super::Transaction;
use super::read::{read_any_spelling, read_receipt, read_source_void, read_void};
use crate::core::{SourceVoidOutcome, VoidOutcome, reversal};
use crate::error::StorageFailure;
use crate::store::records::VoidRow;
use crate::store::rules::bundle_events;
use crate::store::schema::{Key, Row};
use crate::types::{Reason, Receipt, Reversal, SourceVoid, UnixMillis, Void};

impl Transaction<'_> {
    pub(crate) fn void(&mut self, void: &Void) -> Result<VoidOutcome, StorageFailure> {
        self.check_player(void.player)?;
        let earlier = read_void(&self.rows, void.player, &void.event)?;
        let granted = read_any_spelling(&self.rows, void.player, &void.event)?;
        if let Some(refusal) = reversal::check_void(void, granted.as_ref(), earlier.as_ref()) {
            return Ok(VoidOutcome::Refused(refusal));
        }
        Ok(match (granted, earlier) {
            (Some(receipt), _) => {
                let items = self.bundle(&receipt)?;
                self.reverse_spend(&items, &void.reason, void.recorded_at)?;
                VoidOutcome::Reversed(self.reverse_all(&items, &void.reason, void.recorded_at)?)
            }
            (None, Some(earlier)) => VoidOutcome::Replayed(earlier),
            (None, None) => self.put_void(void).map(|()| VoidOutcome::Voided(void.clone()))?,
        })
    }

    /// `grants` are what [`Transaction::search_source`] has just found.
    pub(crate) fn void_source(
        &mut self,
        void: &SourceVoid,
        grants: &[Receipt],
    ) -> Result<SourceVoidOutcome, StorageFailure> {
        let earlier = self.put_source_void(void)?;
        Ok(SourceVoidOutcome {
            reversals: self.reverse_all(grants, &void.reason, void.recorded_at)?,
            was_voided: earlier.is_some(),
            void: earlier.unwrap_or_else(|| void.clone()),
        })
    }

    /// All items of a claim's bundle, or the claim alone.
    pub(super) fn bundle(&self, receipt: &Receipt) -> Result<Vec<Receipt>, StorageFailure> {
        let corrupt = |source| Key::claim(receipt.player(), receipt.event()).corrupt(source);
        let mut items = Vec::new();
        for (event, place) in bundle_events(receipt).map_err(corrupt)? {
            let item = read_receipt(&self.rows, receipt.player(), &event)?;
            items.extend(item.filter(|item| item.bundle() == place));
        }
        Ok(items)
    }

    fn reverse_all(
        &mut self,
        grants: &[Receipt],
        reason: &Reason,
        at: UnixMillis,
    ) -> Result<Vec<Reversal>, StorageFailure> {
        let mut reversals = Vec::new();
        for grant in grants {
            reversals.extend(self.reverse_grant(grant, reason, at)?.into_reversal());
        }
        Ok(reversals)
    }

    /// Stores the void of an event, unless it has one.
    pub(super) fn put_void(&mut self, void: &Void) -> Result<(), StorageFailure> {
        if read_void(&self.rows, void.player, &void.event)?.is_none() {
            let (player, key, row) = VoidRow::keyed(void);
            self.rows.put(Row::Void(player, key, row));
        }
        Ok(())
    }

    /// Stores the void of a source key, or returns the one that it has.
    pub(super) fn put_source_void(
        &mut self,
        void: &SourceVoid,
    ) -> Result<Option<SourceVoid>, StorageFailure> {
        let earlier = read_source_void(&self.rows, &void.source_key)?;
        if earlier.is_none() {
            let (player, key, row) = VoidRow::keyed_source(void);
            self.rows.put(Row::Void(player, key, row));
        }
        Ok(earlier)
    }
}
