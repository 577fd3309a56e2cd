//! The only file that reads clocks.

use std::fmt;
#[cfg(any(feature = "sled", feature = "postgres", feature = "service", feature = "sqlx"))]
use std::time::Instant;
use std::time::{SystemTime, UNIX_EPOCH};

use crate::types::UnixMillis;

/// The ledger's wall clock. It timestamps receipts, expires stored rejections and tracks the target's deduplication
/// window. It never determines whether a claim is granted.
pub trait Clock: fmt::Debug + Send + Sync + 'static {
    /// Returns the current time.
    fn now(&self) -> UnixMillis;
}

/// The system's wall clock.
#[derive(Debug, Clone, Copy, Default)]
pub struct SystemClock;

impl Clock for SystemClock {
    #[expect(clippy::disallowed_methods, reason = "this is the crate's clock")]
    fn now(&self) -> UnixMillis {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        UnixMillis::new(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
    }
}

/// A point on a clock that only goes forward, to measure how long something takes.
#[cfg(any(feature = "sled", feature = "postgres", feature = "service", feature = "sqlx"))]
#[expect(clippy::disallowed_methods, reason = "this is the crate's clock")]
pub(crate) fn monotonic_now() -> Instant {
    Instant::now()
}

/// The time of Tokio's timers, which a test can pause.
#[cfg(any(feature = "leases", feature = "sqlx"))]
#[expect(clippy::disallowed_methods, reason = "this is the crate's clock")]
pub(crate) fn timer_now() -> tokio::time::Instant {
    tokio::time::Instant::now()
}

/// A wall clock that advances with Tokio's, which a test can pause.
#[cfg(feature = "test-store")]
#[derive(Debug)]
pub(crate) struct TokioClock {
    start: UnixMillis,
    started: tokio::time::Instant,
}

#[cfg(feature = "test-store")]
impl TokioClock {
    pub(crate) fn start() -> Self {
        Self {
            start: SystemClock.now(),
            started: timer_now(),
        }
    }
}

#[cfg(feature = "test-store")]
impl Clock for TokioClock {
    fn now(&self) -> UnixMillis {
        self.start.after(self.started.elapsed())
    }
}
