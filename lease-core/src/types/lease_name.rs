use derive_more::{Display, Into};
use serde::{Deserialize, Serialize};

use super::SharedBytes;
use super::invalid::{InvalidValue, check_length};
use crate::limits::{NAME_BYTES_MAX, VALUE_BYTES_MAX};

/// The binary-safe name of a lease, shared by all contenders and the protected resource.
#[derive(
    Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, derive_more::Debug, Display, Into,
)]
#[debug("{_0:?}")]
#[serde(try_from = "SharedBytes", into = "SharedBytes")]
pub struct LeaseName(SharedBytes);

impl LeaseName {
    /// Creates a name that is valid in `LEASE.*` commands.
    ///
    /// # Errors
    /// [`InvalidValue::Length`] outside 1 to [`NAME_BYTES_MAX`] bytes.
    pub fn new(bytes: impl AsRef<[u8]>) -> Result<Self, InvalidValue> {
        let bytes = bytes.as_ref();
        check_length("lease name", 1, NAME_BYTES_MAX, bytes.len())?;
        Ok(Self(SharedBytes::from(bytes)))
    }

    /// Creates a name from a Redis key: 0 to [`VALUE_BYTES_MAX`] arbitrary bytes, as accepted by `SET`.
    ///
    /// # Errors
    /// [`InvalidValue::Length`] above the limit.
    pub fn redis_key(bytes: impl AsRef<[u8]>) -> Result<Self, InvalidValue> {
        let bytes = bytes.as_ref();
        check_length("key", 0, VALUE_BYTES_MAX, bytes.len())?;
        Ok(Self(SharedBytes::from(bytes)))
    }

    /// The bytes.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        self.0.as_slice()
    }
}

impl TryFrom<SharedBytes> for LeaseName {
    type Error = InvalidValue;
    fn try_from(bytes: SharedBytes) -> Result<Self, InvalidValue> {
        check_length("lease name", 0, VALUE_BYTES_MAX, bytes.len())?;
        Ok(Self(bytes))
    }
}

impl AsRef<[u8]> for LeaseName {
    fn as_ref(&self) -> &[u8] {
        self.as_bytes()
    }
}
