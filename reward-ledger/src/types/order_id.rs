use std::fmt;
use std::sync::Arc;

use super::{InvalidField, check_text, spelling};
use crate::event_id::starts_with_uuid;
use crate::limits::ORDER_ID_BYTES_MAX;

const UUID_BYTES: usize = 36;

/// Identifies something that is paid for once, such as an order, an invoice or one month of a subscription.
///
/// An id keeps its spelling, and `==` compares spellings. The ledger compares [canonical forms](Self::canonical).
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OrderId(Arc<str>);

impl OrderId {
    /// Creates an order id.
    ///
    /// # Errors
    /// [`InvalidField::Length`] outside 1 to [`ORDER_ID_BYTES_MAX`] bytes, [`InvalidField::Character`] for control
    /// characters.
    pub fn new(text: impl AsRef<str>) -> Result<Self, InvalidField> {
        let text = text.as_ref();
        check_text("order id", 1, ORDER_ID_BYTES_MAX, text)?;
        Ok(Self(Arc::from(text)))
    }

    /// Returns the id as it was written.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the form in which ids are compared: Unicode NFKC with look-alike characters replaced, no invisible
    /// characters, single spaces between words, and a leading word or trailing UUID in lower case. Other letters keep their
    /// case, because `ord_aB3` and `ord_Ab3` can be different orders.
    #[must_use]
    pub fn canonical(&self) -> String {
        Self::canonical_of(&self.0)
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

impl fmt::Display for OrderId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
