use derive_more::{Display, Into};
use serde::{Deserialize, Serialize};

use super::SharedBytes;
use super::invalid::{InvalidValue, check_length};
use crate::limits::METADATA_BYTES_MAX;

/// Binary-safe data that a holder attaches to its lease for others to read, such as a host, build or trace id.
#[derive(
    Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, derive_more::Debug, Display, Into,
)]
#[debug("{_0:?}")]
#[serde(try_from = "SharedBytes", into = "SharedBytes")]
pub struct Metadata(SharedBytes);

impl Metadata {
    /// Metadata of a lease.
    ///
    /// # Errors
    /// [`InvalidValue::Length`] outside 0 to [`METADATA_BYTES_MAX`] bytes.
    pub fn new(bytes: impl AsRef<[u8]>) -> Result<Self, InvalidValue> {
        let bytes = bytes.as_ref();
        check_length("metadata", 0, METADATA_BYTES_MAX, bytes.len())?;
        Ok(Self(SharedBytes::from(bytes)))
    }

    /// The bytes.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        self.0.as_slice()
    }
}

impl TryFrom<SharedBytes> for Metadata {
    type Error = InvalidValue;
    fn try_from(bytes: SharedBytes) -> Result<Self, InvalidValue> {
        check_length("metadata", 0, METADATA_BYTES_MAX, bytes.len())?;
        Ok(Self(bytes))
    }
}
