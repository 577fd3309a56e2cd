//! The releases of dropped leases, until the client's next request carries them to the store.
//!
//! A release and the request that carries it share one write and one log entry. The cleanup worker sends those that no
//! request has carried in time, and retries those whose first attempt failed.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::OptionFuture;
use lease_core::Fence;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep_until};

use crate::runtime::clock::timer_now;

/// How long a release may wait for a request, before the timer's own rounding.
pub(crate) const RELEASE_DELAY: Duration = Duration::from_millis(1);
/// Releases that are pending or being carried.
const PENDING_MAX: u32 = 128;

#[derive(Debug)]
pub(crate) struct PendingReleases {
    state: Mutex<State>,
    slots: Arc<Semaphore>,
    due_earlier: Notify,
}

#[derive(Debug, Default)]
struct State {
    releases: Vec<Release>,
    /// The earliest time at which one of `releases` is due.
    due: Option<Instant>,
    last_added: Option<Instant>,
}

#[derive(Debug)]
struct Release {
    fence: Fence,
    _slot: OwnedSemaphorePermit,
}

/// A release that a request carries. It becomes pending again unless its attempt succeeds.
pub(crate) struct Carried<'a> {
    pending: &'a PendingReleases,
    release: Option<Release>,
}

impl PendingReleases {
    pub(crate) fn new() -> Self {
        Self {
            state: Mutex::default(),
            slots: Arc::new(Semaphore::new(PENDING_MAX as usize)),
            due_earlier: Notify::new(),
        }
    }

    /// Adds a release that is due after `delay`. Returns the fence if there is no room for it.
    pub(crate) fn add(&self, fence: Fence, delay: Duration) -> Result<(), Fence> {
        let Ok(slot) = Arc::clone(&self.slots).try_acquire_owned() else {
            return Err(fence);
        };
        let (mut state, now) = (self.lock(), timer_now());
        state.releases.push(Release { fence, _slot: slot });
        state.last_added = Some(now);
        self.send_by(&mut state, now + delay);
        Ok(())
    }

    /// Whether a request made now is early enough to carry the latest release, had that been delayed.
    pub(crate) fn is_client_busy(&self) -> bool {
        let last_added = self.lock().last_added;
        last_added.is_some_and(|added| timer_now() < added + RELEASE_DELAY)
    }

    /// Takes all pending releases, for a request that is about to be sent.
    pub(crate) fn carry(&self) -> Vec<Carried<'_>> {
        let carried = |release| Carried {
            pending: self,
            release: Some(release),
        };
        self.take().into_iter().map(carried).collect()
    }

    /// Makes all pending releases due.
    pub(crate) fn expedite(&self) {
        self.send_by(&mut self.lock(), timer_now());
    }

    /// Waits until every release so far has succeeded, or has been taken by the cleanup worker.
    pub(crate) async fn flush(&self) {
        self.expedite();
        let _all = self.slots.acquire_many(PENDING_MAX).await;
    }

    /// Waits until a release is due. Cancel safe.
    pub(crate) async fn due(&self) {
        loop {
            let due = self.lock().due;
            if due.is_some_and(|due| due <= timer_now()) {
                return;
            }
            tokio::select! {
                biased;
                () = self.due_earlier.notified() => {}
                Some(()) = OptionFuture::from(due.map(sleep_until)) => {}
            }
        }
    }

    /// Takes all pending releases, for the cleanup worker.
    pub(crate) fn drain(&self) -> impl Iterator<Item = Fence> {
        self.take().into_iter().map(|release| release.fence)
    }

    fn take(&self) -> Vec<Release> {
        let mut state = self.lock();
        state.due = None;
        std::mem::take(&mut state.releases)
    }

    fn send_by(&self, state: &mut State, time: Instant) {
        if !state.releases.is_empty() && state.due.is_none_or(|due| time < due) {
            state.due = Some(time);
            self.due_earlier.notify_one();
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Carried<'_> {
    /// Makes the first attempt, which returns whether it succeeded.
    pub(crate) async fn attempt<F: Future<Output = bool>>(mut self, send: impl FnOnce(Fence) -> F) {
        if let Some(release) = &self.release
            && send(release.fence.clone()).await
        {
            self.release = None;
        }
    }
}

impl Drop for Carried<'_> {
    fn drop(&mut self) {
        if let Some(release) = self.release.take() {
            let mut state = self.pending.lock();
            state.releases.push(release);
            self.pending.send_by(&mut state, timer_now());
        }
    }
}
