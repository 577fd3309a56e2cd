use derive_more::{Display, Into};
use serde::{Deserialize, Serialize};

use super::SharedBytes;
use super::invalid::{InvalidValue, check_length};
use crate::limits::{OWNER_BYTES_MAX, VALUE_BYTES_MAX};

/// The binary-safe id of a lease holder or requester. Two workers must never share one. For Redis clients, the lock
/// value is the owner id.
#[derive(
    Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, derive_more::Debug, Display, Into,
)]
#[debug("{_0:?}")]
#[serde(try_from = "SharedBytes", into = "SharedBytes")]
pub struct OwnerId(SharedBytes);

impl OwnerId {
    /// Creates an owner id that is valid in `LEASE.*` commands.
    ///
    /// # Errors
    /// [`InvalidValue::Length`] outside 1 to [`OWNER_BYTES_MAX`] bytes.
    pub fn new(bytes: impl AsRef<[u8]>) -> Result<Self, InvalidValue> {
        let bytes = bytes.as_ref();
        check_length("owner", 1, OWNER_BYTES_MAX, bytes.len())?;
        Ok(Self(SharedBytes::from(bytes)))
    }

    /// Creates an owner id from the value of a Redis `SET`: 0 to [`VALUE_BYTES_MAX`] arbitrary bytes.
    ///
    /// # Errors
    /// [`InvalidValue::Length`] above the limit.
    pub fn redis_value(bytes: impl AsRef<[u8]>) -> Result<Self, InvalidValue> {
        let bytes = bytes.as_ref();
        check_length("value", 0, VALUE_BYTES_MAX, bytes.len())?;
        Ok(Self(SharedBytes::from(bytes)))
    }

    /// Wraps bytes that are known to be within the limit for values.
    pub(crate) const fn from_checked(bytes: SharedBytes) -> Self {
        Self(bytes)
    }

    /// The bytes.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        self.0.as_slice()
    }
}

impl TryFrom<SharedBytes> for OwnerId {
    type Error = InvalidValue;
    fn try_from(bytes: SharedBytes) -> Result<Self, InvalidValue> {
        check_length("owner", 0, VALUE_BYTES_MAX, bytes.len())?;
        Ok(Self(bytes))
    }
}
