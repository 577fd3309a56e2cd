use bytes::Bytes;
use derive_more::Display;

use crate::types::SharedBytes;

/// A single protocol line. It contains no CR or LF, so it cannot inject a second reply.
///
/// It displays printable characters as they are, and everything else as `\xNN`.
#[derive(Clone, PartialEq, Eq, Hash, derive_more::Debug, Display)]
#[display("{}", SharedBytes::from(self.as_bytes()))]
#[debug("\"{self}\"")]
pub struct Line(Bytes);

impl Line {
    /// Creates a line from a static string.
    ///
    /// # Panics
    /// If the text contains CR or LF. In a constant, this is a compile-time error.
    #[must_use]
    pub const fn from_static(text: &'static str) -> Self {
        let bytes = text.as_bytes();
        let mut rest = bytes;
        while let [first, tail @ ..] = rest {
            assert!(
                *first != b'\r' && *first != b'\n',
                "a protocol line must not contain CR or LF"
            );
            rest = tail;
        }
        Self(Bytes::from_static(bytes))
    }

    /// Creates a line from `text`, replacing each CR and LF with a space as Redis does.
    #[must_use]
    pub fn new(text: Bytes) -> Self {
        if !text.iter().any(|byte| matches!(byte, b'\r' | b'\n')) {
            return Self(text);
        }
        let clean = text.iter().map(|byte| match byte {
            b'\r' | b'\n' => b' ',
            other => *other,
        });
        Self(clean.collect())
    }

    /// Returns the bytes without the line terminator.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl From<String> for Line {
    fn from(text: String) -> Self {
        Self::new(Bytes::from(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_break_inside_becomes_a_space() {
        let line = Line::from("ERR a\r\n+OK\n".to_owned());
        assert_eq!(line.as_bytes(), b"ERR a  +OK ");
    }
}
