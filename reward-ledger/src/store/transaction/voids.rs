//! Cancels an event, whether or not it was granted.

use super::Transaction;
use super::read::{find_receipt, read_void};
use crate::core::{ReversalOutcome, VoidOutcome};
use crate::error::StorageFailure;
use crate::store::ReversalRequest;
use crate::store::records::VoidRow;
use crate::store::schema::{Key, Row};
use crate::types::{Bundle, Receipt, Reversal, Void};

impl Transaction<'_> {
    pub(crate) fn void(&mut self, void: &Void) -> Result<VoidOutcome, StorageFailure> {
        let earlier = read_void(&self.rows, void.player, &void.event)?;
        if let Some(receipt) = find_receipt(&self.rows, void.player, &void.event)? {
            return self.reverse_bundle(&receipt, void).map(VoidOutcome::Reversed);
        }
        if let Some(earlier) = earlier {
            return Ok(VoidOutcome::Replayed(earlier));
        }
        self.put_void(void);
        Ok(VoidOutcome::Voided(void.clone()))
    }

    /// Reverses a claim and, if it is the first of a bundle, the others too.
    fn reverse_bundle(&mut self, first: &Receipt, void: &Void) -> Result<Vec<Reversal>, StorageFailure> {
        let size = first
            .bundle()
            .filter(|(position, _)| *position == 1)
            .map_or(1, |(_, size)| size);
        let mut reversals = Vec::new();
        for position in 1..=size {
            let event = Bundle::event_at(first.event(), position);
            let request = ReversalRequest {
                player: void.player,
                event: event.map_err(|source| Key::claim(void.player, first.event()).corrupt(source))?,
                reason: void.reason.clone(),
                at: void.recorded_at,
            };
            if let ReversalOutcome::Reversed(reversal) | ReversalOutcome::Replayed(reversal) =
                self.reverse(&request)?
            {
                reversals.push(reversal);
            }
        }
        Ok(reversals)
    }

    /// Imports a void. A grant of the event already prevents another.
    pub(super) fn restore_void(&mut self, void: &Void) -> Result<(), StorageFailure> {
        let earlier = read_void(&self.rows, void.player, &void.event)?;
        if find_receipt(&self.rows, void.player, &void.event)?.is_none() && earlier.is_none() {
            self.put_void(void);
        }
        Ok(())
    }

    fn put_void(&mut self, void: &Void) {
        self.rows.put(Row::Void(
            void.player.key(),
            void.event.canonical().to_owned(),
            VoidRow::of(void),
        ));
    }
}
