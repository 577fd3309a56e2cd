use derive_more::{Display, Into};
use serde::{Deserialize, Serialize};

use super::SharedBytes;
use super::invalid::{InvalidValue, check_length};
use crate::limits::REQUEST_ID_BYTES_MAX;

/// The binary-safe idempotency key of an acquire: a retry after a lost reply returns the same token. It is scoped by
/// database, name and owner.
#[derive(
    Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, derive_more::Debug, Display, Into,
)]
#[debug("{_0:?}")]
#[serde(try_from = "SharedBytes", into = "SharedBytes")]
pub struct RequestId(SharedBytes);

impl RequestId {
    /// A request id.
    ///
    /// # Errors
    /// [`InvalidValue::Length`] outside 1 to [`REQUEST_ID_BYTES_MAX`] bytes.
    pub fn new(bytes: impl AsRef<[u8]>) -> Result<Self, InvalidValue> {
        let bytes = bytes.as_ref();
        check_length("request id", 1, REQUEST_ID_BYTES_MAX, bytes.len())?;
        Ok(Self(SharedBytes::from(bytes)))
    }

    /// The bytes.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        self.0.as_slice()
    }
}

impl TryFrom<SharedBytes> for RequestId {
    type Error = InvalidValue;
    fn try_from(bytes: SharedBytes) -> Result<Self, InvalidValue> {
        check_length("request id", 1, REQUEST_ID_BYTES_MAX, bytes.len())?;
        Ok(Self(bytes))
    }
}
