//! The position of a paged read.

use super::schema::{Key, Range, Row};
use crate::types::{ClaimId, PlayerId};

/// An opaque position from which to read the next page.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cursor(pub(super) Vec<u8>);

impl Cursor {
    /// Restores a cursor from [`Cursor::as_bytes`]. Arbitrary bytes are safe, but select other rows.
    #[must_use]
    pub fn from_bytes(bytes: impl AsRef<[u8]>) -> Self {
        Self(bytes.as_ref().to_vec())
    }

    /// Returns the cursor's bytes.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// The position after an id in [`Query::Player`](super::Query::Player). The bytes of a player's positions sort as their ids do.
    pub(crate) fn of_player(player: PlayerId, after: ClaimId) -> Self {
        Self(Key::Ledger(player.key(), after).encode())
    }

    /// The cursor after a page of at most `rows_max` rows; `None` if it was the last.
    pub(super) fn after(page: &[Row], rows_max: usize) -> Option<Self> {
        let last = page.last().filter(|_| page.len() == rows_max);
        last.map(|row| Self(row.key().encode()))
    }

    /// The key to continue after, unless the cursor is at the start of the range or belongs to another.
    pub(super) fn key_in(&self, range: &Range) -> Option<Key> {
        let rest = self.0.strip_prefix(range.prefix().as_slice())?;
        (!rest.is_empty()).then(|| Key::decode(&self.0))
    }
}
