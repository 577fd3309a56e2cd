use std::fmt;
use std::sync::Arc;

use super::{InvalidField, check_text};
use crate::limits::ATTEMPT_ID_BYTES_MAX;

/// The idempotency key of a claim attempt. A retry with the same id returns the original result. A message id is a good
/// choice.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AttemptId(Arc<str>);

impl AttemptId {
    /// An attempt id from its text.
    ///
    /// # Errors
    /// [`InvalidField::Length`] outside 1 to [`ATTEMPT_ID_BYTES_MAX`] bytes, [`InvalidField::Character`] for control
    /// characters.
    pub fn new(text: impl AsRef<str>) -> Result<Self, InvalidField> {
        let text = text.as_ref();
        check_text("attempt id", 1, ATTEMPT_ID_BYTES_MAX, text)?;
        Ok(Self(Arc::from(text)))
    }

    /// A fresh one that no other attempt has: 128 random bits as 32 hex digits.
    pub(crate) fn fresh() -> Option<Self> {
        let mut bits = [0_u8; 16];
        getrandom::fill(&mut bits).ok()?;
        Some(Self::of_bits(bits))
    }

    pub(crate) fn of_bits(bits: [u8; 16]) -> Self {
        Self(Arc::from(hex::encode(bits)))
    }

    /// Returns the id as a string.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl AsRef<str> for AttemptId {
    fn as_ref(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for AttemptId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
