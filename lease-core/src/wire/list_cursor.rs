use crate::types::SharedBytes;

/// How the beginning and the end of a listing are written, as in Redis's `SCAN`.
const EDGE: &[u8] = b"0";
/// Before the bytes of a place in between, so that none can look like the edge.
const PLACE: u8 = b':';

/// An opaque pagination cursor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListCursor(SharedBytes);

impl ListCursor {
    /// Creates a cursor from `bytes`.
    #[must_use]
    pub fn new(bytes: impl AsRef<[u8]>) -> Self {
        Self(SharedBytes::from(bytes.as_ref()))
    }

    /// The server's bytes.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        self.0.as_slice()
    }

    /// Encodes a cursor. `None` means the start of the listing in a request and its end in a reply.
    #[must_use]
    pub fn write(cursor: Option<&Self>) -> Vec<u8> {
        cursor.map_or_else(|| EDGE.to_vec(), |cursor| [&[PLACE], cursor.as_bytes()].concat())
    }

    /// Parses a cursor. `Ok(None)` means the start or end of the listing.
    ///
    /// # Errors
    /// [`NotACursor`] if the input is not in the server's cursor format.
    pub fn read(text: &[u8]) -> Result<Option<Self>, NotACursor> {
        match text {
            [PLACE, place @ ..] => Ok(Some(Self::new(place))),
            EDGE => Ok(None),
            _ => Err(NotACursor),
        }
    }
}

/// An invalid cursor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("invalid list cursor")]
pub struct NotACursor;
