//! The canonical form of an order id.

use super::{OrderId, spelling};
use crate::event_id::starts_with_uuid;

const UUID_BYTES: usize = 36;

impl OrderId {
    /// Returns the form in which ids are compared: Unicode NFKC with look-alike characters replaced, no invisible
    /// characters, single spaces between words, and a leading word or trailing UUID in lower case. Other letters keep their
    /// case, because `ord_aB3` and `ord_Ab3` can be different orders.
    #[must_use]
    pub fn canonical(&self) -> String {
        Self::canonical_of(self.as_str())
    }

    /// The result is stored in indexes, so a change requires a migration.
    pub(crate) fn canonical_of(text: &str) -> String {
        let folded = spelling::fold(text);
        let mut id = folded.split_whitespace().collect::<Vec<_>>().join(" ");
        let tail = id.len().saturating_sub(UUID_BYTES);
        if let Some(uuid) = id
            .get_mut(tail..)
            .filter(|tail| starts_with_uuid(tail.as_bytes()))
        {
            uuid.make_ascii_lowercase();
        }
        match id
            .find(|c: char| c.is_ascii() && !c.is_ascii_alphabetic())
            .map(|end| id.split_at(end))
        {
            Some((word, rest)) if !rest.starts_with(|c: char| c.is_ascii_digit()) => {
                spelling::lower_case(word) + rest
            }
            Some(_) | None => id,
        }
    }
}
