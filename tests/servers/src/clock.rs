//! The harness's clock, with deadlines and waits for a condition.

use std::sync::mpsc;
use std::time::{Duration, Instant};

/// The timeout for anything that a healthy server does at once. It allows for a host that is busy with other tests.
pub const SOON: Duration = Duration::from_secs(30);
/// The shortest and the longest pause between two checks of a condition.
const PAUSE_MIN: Duration = Duration::from_millis(2);
const PAUSE_MAX: Duration = Duration::from_millis(100);

/// Returns the current time on this process's monotonic clock.
#[must_use]
#[expect(
    clippy::disallowed_methods,
    reason = "the clock that the rest of the harness reads"
)]
pub fn now() -> Instant {
    Instant::now()
}

/// The time at which a wait times out.
#[derive(Debug, Clone, Copy)]
pub struct Deadline(Instant);

impl Deadline {
    /// Returns the deadline that is `time` from now.
    #[must_use]
    pub fn after(time: Duration) -> Self {
        Self(now() + time)
    }

    /// Returns the remaining time, or `None` once the deadline has passed.
    #[must_use]
    pub fn left(self) -> Option<Duration> {
        self.0
            .checked_duration_since(now())
            .filter(|left| !left.is_zero())
    }
}

/// Measures the elapsed time of a run.
#[derive(Debug, Clone, Copy)]
pub struct Stopwatch(Instant);

impl Stopwatch {
    /// Starts a stopwatch.
    #[must_use]
    pub fn start() -> Self {
        Self(now())
    }

    /// Microseconds since its start.
    #[must_use]
    pub fn micros(self) -> u64 {
        u64::try_from(now().duration_since(self.0).as_micros()).unwrap_or(u64::MAX)
    }
}

/// Polls until `condition` returns a value. Panics with `what` if that takes longer than [`SOON`].
pub fn wait_until<T>(what: &str, condition: impl FnMut() -> Option<T>) -> T {
    wait_within(SOON, what, condition)
}

/// Like [`wait_until`], with a timeout of `time`.
pub fn wait_within<T>(time: Duration, what: &str, mut condition: impl FnMut() -> Option<T>) -> T {
    let (began, deadline) = (now(), Deadline::after(time));
    // Nothing is ever sent, so a receive acts as a sleep.
    let (_sender, nobody) = mpsc::sync_channel::<()>(0);
    loop {
        let checked_at = now();
        if let Some(found) = condition() {
            return found;
        }
        assert!(deadline.left().is_some(), "waited in vain until {what}");
        let _ = nobody.recv_timeout(pause_after(began, checked_at));
    }
}

/// Like [`wait_until`], for an asynchronous condition.
pub async fn eventually<T, F: Future<Output = Option<T>>>(what: &str, mut condition: impl FnMut() -> F) -> T {
    let (began, deadline) = (now(), Deadline::after(SOON));
    loop {
        let checked_at = now();
        if let Some(found) = condition().await {
            return found;
        }
        assert!(deadline.left().is_some(), "waited in vain until {what}");
        tokio::time::sleep(pause_after(began, checked_at)).await;
    }
}

/// A costly check, such as a request, gets a pause that leaves the CPU to the servers. The pause stays a small part of
/// the whole wait, so that a short wait ends promptly.
fn pause_after(wait_began: Instant, check_began: Instant) -> Duration {
    let pause = (check_began.elapsed() * 50).min(wait_began.elapsed() / 4);
    pause.clamp(PAUSE_MIN, PAUSE_MAX)
}

/// Repeats an attempt while its result says to try again, as servers do after the host has stalled. Returns the last
/// result, which still says so if [`SOON`] has passed.
pub fn repeat_while<T>(says_try_again: impl Fn(&T) -> bool, mut attempt: impl FnMut() -> T) -> T {
    let deadline = Deadline::after(SOON);
    wait_within(2 * SOON, "an attempt has an outcome", || {
        Some(attempt()).filter(|result| !says_try_again(result) || deadline.left().is_none())
    })
}
