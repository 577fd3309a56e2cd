use derive_more::{Display, Into};
use serde::{Deserialize, Serialize};

use super::invalid::{InvalidValue, check_range};
use crate::limits::DATABASES_MAX;

/// A numbered namespace, as in Redis `SELECT`. The same name in two databases refers to two leases.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display, Into)]
#[into(u64)]
#[serde(try_from = "u64", into = "u64")]
pub struct Database(u8);

impl Database {
    /// The database that a connection starts in.
    pub const ZERO: Self = Self(0);

    /// A database from its number.
    ///
    /// # Errors
    /// [`InvalidValue::Range`] at [`DATABASES_MAX`] and above.
    pub fn new(number: u64) -> Result<Self, InvalidValue> {
        let last = u64::from(DATABASES_MAX).saturating_sub(1);
        check_range("database", 0, last, number)?;
        let number = u8::try_from(number).map_err(|_| InvalidValue::NotANumber { what: "database" })?;
        Ok(Self(number))
    }

    /// The number.
    #[must_use]
    pub const fn get(self) -> u8 {
        self.0
    }
}

impl TryFrom<u64> for Database {
    type Error = InvalidValue;
    fn try_from(number: u64) -> Result<Self, InvalidValue> {
        Self::new(number)
    }
}
