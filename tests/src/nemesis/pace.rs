//! The time of a run: one clock for all its processes, and waits that end as soon as anything has failed.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

use super::failure::{Failure, Result};
use crate::clock::Deadline;
use crate::history::Micros;

/// For so long new faults may stand in the way of what is awaited.
const DISTURBED_MAX: Duration = Duration::from_secs(15);
/// What has not happened so long after the last fault began, never heals. A publisher alone may pause for a minute.
const RECOVERY_MAX: Duration = Duration::from_secs(105);
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// The machine's monotonic clock from the beginning of a run on: the same in every process, and never stepped.
#[derive(Debug, Clone, Copy)]
pub(super) struct RunClock {
    pub(super) origin: Micros,
}

impl RunClock {
    pub(super) fn now(self) -> Micros {
        let time = clock_gettime(ClockId::Monotonic);
        (time.tv_sec * 1_000_000 + time.tv_nsec / 1_000).unsigned_abs() - self.origin
    }
}

/// What all threads of a run wait on.
#[derive(Debug)]
pub struct Pace {
    pub(super) clock: RunClock,
    failure: Mutex<Option<Failure>>,
    failed: Condvar,
    /// Waits that are overdue. While there is one, no fault begins.
    overdue: AtomicU32,
}

impl Pace {
    /// Of a run that begins now.
    #[must_use]
    pub fn start() -> Self {
        let origin = RunClock { origin: 0 }.now();
        Self {
            clock: RunClock { origin },
            failure: Mutex::default(),
            failed: Condvar::new(),
            overdue: AtomicU32::new(0),
        }
    }

    /// Ends the run soon.
    pub fn interrupt(&self) {
        self.fail(Failure::Interrupted);
    }

    /// Ends every wait. The first failure is the one that is told.
    pub(super) fn fail(&self, failure: Failure) {
        lock(&self.failure).get_or_insert(failure);
        self.failed.notify_all();
    }

    pub(super) fn failure(&self) -> Option<Failure> {
        lock(&self.failure).clone()
    }

    /// Lets time pass: that of a fault, or between two.
    pub(super) fn pass(&self, time: Duration) -> Result {
        let waited = self
            .failed
            .wait_timeout_while(lock(&self.failure), time, |failure| failure.is_none());
        let (failure, _) = waited.unwrap_or_else(PoisonError::into_inner);
        failure.clone().map_or(Ok(()), Err)
    }

    /// Waits for what need not happen.
    pub(super) fn wait_within<T>(
        &self,
        time: Duration,
        mut look: impl FnMut() -> Option<T>,
    ) -> Result<Option<T>> {
        let deadline = Deadline::after(time);
        loop {
            let found = look();
            if found.is_some() || deadline.left().is_none() {
                return Ok(found);
            }
            self.pass(LOOK_EVERY)?;
        }
    }

    /// Waits for what the product owes. It owes nothing while faults go on, so they stop before it is blamed.
    pub(super) fn wait_until<T>(&self, what: &str, mut look: impl FnMut() -> Option<T>) -> Result<T> {
        if let Some(found) = self.wait_within(DISTURBED_MAX, &mut look)? {
            return Ok(found);
        }
        self.overdue.fetch_add(1, Ordering::Relaxed);
        let found = self.wait_within(RECOVERY_MAX, look);
        self.overdue.fetch_sub(1, Ordering::Relaxed);
        let time = DISTURBED_MAX + RECOVERY_MAX;
        found?.ok_or_else(|| Failure::Product(format!("liveness: waited {time:?} in vain until {what}")))
    }

    /// Waits for what another thread of the harness is to leave, whose own waits all have an end.
    pub(super) fn wait_for_turn<T>(&self, mut look: impl FnMut() -> Option<T>) -> Result<T> {
        loop {
            if self.overdue.load(Ordering::Relaxed) == 0
                && let Some(found) = look()
            {
                return Ok(found);
            }
            self.pass(LOOK_EVERY)?;
        }
    }
}

/// A thread that panicked has failed the run; the others still clear up.
pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
