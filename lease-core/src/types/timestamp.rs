use std::fmt;

use serde::{Deserialize, Serialize};

use super::Ttl;

/// A point in cluster time, in milliseconds since the cluster was created. This is not wall-clock time: the leader
/// assigns it to log entries, and it does not advance while there is no leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Timestamp(u64);

impl Timestamp {
    /// The start of cluster time.
    pub const ZERO: Self = Self(0);
    /// A time that is never reached.
    pub const NEVER: Self = Self(u64::MAX);
    /// The last timestamp before [`Timestamp::NEVER`].
    pub const LAST: Self = Self(u64::MAX - 1);

    /// Creates a timestamp from milliseconds.
    #[must_use]
    pub const fn from_millis(millis: u64) -> Self {
        Self(millis)
    }

    /// Milliseconds since the cluster began.
    #[must_use]
    pub const fn as_millis(self) -> u64 {
        self.0
    }

    /// Adds milliseconds, saturating at [`Timestamp::LAST`].
    #[must_use]
    pub const fn after_millis(self, millis: u64) -> Self {
        let sum = self.0.saturating_add(millis);
        if sum == u64::MAX { Self::LAST } else { Self(sum) }
    }

    /// Adds `ttl`, saturating like [`Timestamp::after_millis`].
    #[must_use]
    pub const fn after(self, ttl: Ttl) -> Self {
        self.after_millis(ttl.as_millis())
    }

    /// Returns the milliseconds elapsed since `earlier`, saturating at 0.
    #[must_use]
    pub const fn millis_since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == Self::NEVER {
            f.write_str("never")
        } else {
            write!(f, "{} ms", self.0)
        }
    }
}
