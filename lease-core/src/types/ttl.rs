use std::num::NonZeroU64;
use std::time::Duration;

use derive_more::{Display, Into};
use serde::{Deserialize, Serialize};

use super::invalid::{InvalidValue, check_range};
use crate::limits::TTL_MS_MAX;

/// Time to live of a lease: 1 to 2^63 - 1 milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display, Into)]
#[display("{_0} ms")]
#[into(u64)]
#[serde(try_from = "u64", into = "u64")]
pub struct Ttl(NonZeroU64);

impl Ttl {
    /// A time to live from milliseconds.
    ///
    /// # Errors
    /// [`InvalidValue::Range`] for 0 and above 2^63 - 1.
    pub fn from_millis(millis: u64) -> Result<Self, InvalidValue> {
        check_range("ttl in milliseconds", 1, TTL_MS_MAX, millis)?;
        Ok(Self(NonZeroU64::new(millis).unwrap_or(NonZeroU64::MIN)))
    }

    /// A time to live from a duration, rounded down to the millisecond.
    ///
    /// # Errors
    /// [`InvalidValue::Range`] below one millisecond and above 2^63 - 1.
    pub fn from_duration(duration: Duration) -> Result<Self, InvalidValue> {
        Self::from_millis(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX))
    }

    /// Returns the TTL in milliseconds.
    #[must_use]
    pub const fn as_millis(self) -> u64 {
        self.0.get()
    }

    /// Returns the TTL as a duration.
    #[must_use]
    pub const fn as_duration(self) -> Duration {
        Duration::from_millis(self.0.get())
    }
}

impl TryFrom<u64> for Ttl {
    type Error = InvalidValue;
    fn try_from(millis: u64) -> Result<Self, InvalidValue> {
        Self::from_millis(millis)
    }
}
