use std::fmt;
use std::sync::Arc;

use super::{InvalidField, check_text};
use crate::limits::REASON_BYTES_MAX;

/// An operator's reason for a manual action: 1 to 256 bytes without control characters.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Reason(Arc<str>);

impl Reason {
    /// Creates a reason.
    ///
    /// # Errors
    /// [`InvalidField::Length`] outside 1 to [`REASON_BYTES_MAX`] bytes, [`InvalidField::Character`] for control
    /// characters.
    pub fn new(text: impl AsRef<str>) -> Result<Self, InvalidField> {
        let text = text.as_ref();
        check_text("reason", 1, REASON_BYTES_MAX, text)?;
        Ok(Self(Arc::from(text)))
    }

    /// Returns the text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub(crate) fn into_text(self) -> Arc<str> {
        self.0
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A diagnostic message, such as an error from a downstream service. It is truncated rather than refused.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Note(Arc<str>);

impl Note {
    /// Replaces control characters with spaces and truncates the text to [`REASON_BYTES_MAX`] bytes.
    #[must_use]
    pub fn new(text: impl AsRef<str>) -> Self {
        let mut kept = String::new();
        for character in text
            .as_ref()
            .chars()
            .map(|c| if c.is_control() { ' ' } else { c })
        {
            if kept.len() + character.len_utf8() > REASON_BYTES_MAX {
                break;
            }
            kept.push(character);
        }
        Self(Arc::from(kept))
    }

    /// Returns the text, which may be empty.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl From<&str> for Note {
    fn from(text: &str) -> Self {
        Self::new(text)
    }
}
