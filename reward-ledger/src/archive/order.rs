//! The order of an export's rows: by table, then strictly ascending by key.

use crate::json::BadField;
use crate::store::records::VoidRow;
use crate::store::schema::Key;
use crate::store::{Archived, ArchivedClaim};

/// How a store sorts attempts. Every other table has the same order in all stores.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
#[display(rename_all = "lowercase")]
pub(super) enum AttemptOrder {
    /// By the id's length, then by its bytes.
    Length,
    /// By the id's bytes.
    Bytes,
}

impl AttemptOrder {
    pub(super) const ALL: [Self; 2] = [Self::Length, Self::Bytes];

    /// What `row` is sorted by.
    pub(super) fn position(self, row: &Archived) -> Position {
        let of_void = |(player, key, _): (_, _, VoidRow)| (1, 0, Key::Void(player, key).encode(), 0);
        match row {
            Archived::Fence(resource, _) => (0, 0, resource.as_bytes().to_vec(), 0),
            Archived::Claim(ArchivedClaim::Granted(claim)) => {
                (1, 0, Vec::new(), claim.receipt.claim_id().get())
            }
            Archived::Claim(ArchivedClaim::Voided(void)) => of_void(VoidRow::keyed(void)),
            Archived::Claim(ArchivedClaim::SourceVoided(void)) => of_void(VoidRow::keyed_source(void)),
            Archived::Attempt(attempt) => {
                let id = attempt.attempt.as_str();
                let length = if self == Self::Length { id.len() } else { 0 };
                (2, length, id.into(), attempt.token.map_or(0, |token| token.get()))
            }
            Archived::Payment(payment) => (3, 0, payment.attempt.as_str().into(), 0),
        }
    }
}

/// The table, then the key as a length, a text and a number.
type Position = (u8, usize, Vec<u8>, u64);

/// The orders that all rows so far are in, each with the position of the last row.
#[derive(Debug, Default)]
pub(super) struct Order(Vec<(AttemptOrder, Option<Position>)>);

impl Order {
    pub(super) fn any_of(orders: impl IntoIterator<Item = AttemptOrder>) -> Self {
        Self(orders.into_iter().map(|order| (order, None)).collect())
    }

    /// Checks that `row` follows the rows before it.
    pub(super) fn admit(&mut self, row: &Archived) -> Result<(), BadField> {
        self.0.retain_mut(|(order, last)| {
            let before = last.replace(order.position(row));
            before < *last
        });
        if self.0.is_empty() {
            let problem = "repeated or out of order; import an unmodified copy of the export";
            return Err(BadField::new("row", problem));
        }
        Ok(())
    }
}
