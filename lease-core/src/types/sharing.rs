use derive_more::Into;
use serde::{Deserialize, Serialize};

use super::invalid::{InvalidValue, check_range};
use crate::limits::PERMITS_MAX;

/// How a lease shares its name with other holders. A shared lease is one permit of a semaphore without a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, Into)]
#[serde(try_from = "(Option<u32>, u32)", into = "(Option<u32>, u32)")]
pub struct Sharing {
    limit: Option<u32>,
    permits: u32,
}

impl Sharing {
    /// A shared lease, which excludes only exclusive holders.
    pub const SHARED: Self = Self {
        limit: None,
        permits: 1,
    };

    /// `permits` of a semaphore that has `limit` permits in total.
    ///
    /// # Errors
    /// [`InvalidValue::Range`] if either is 0, `limit` exceeds [`PERMITS_MAX`], or `permits` exceeds `limit`.
    pub fn semaphore(limit: u32, permits: u32) -> Result<Self, InvalidValue> {
        check_range("limit", 1, PERMITS_MAX.into(), limit.into())?;
        check_range("permits", 1, limit.into(), permits.into())?;
        let limit = Some(limit);
        Ok(Self { limit, permits })
    }

    /// The semaphore's limit, or `None` for a shared lease.
    #[must_use]
    pub const fn limit(self) -> Option<u32> {
        self.limit
    }

    /// The permits that the holder takes.
    #[must_use]
    pub const fn permits(self) -> u32 {
        self.permits
    }
}

impl TryFrom<(Option<u32>, u32)> for Sharing {
    type Error = InvalidValue;

    fn try_from((limit, permits): (Option<u32>, u32)) -> Result<Self, InvalidValue> {
        match limit {
            Some(limit) => Self::semaphore(limit, permits),
            None => check_range("permits", 1, 1, permits.into()).map(|()| Self::SHARED),
        }
    }
}
