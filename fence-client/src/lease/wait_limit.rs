//! Bounds the calls that wait at the store, each on its own connection, and paces those that have to poll instead.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::{Mutex, Semaphore};
use tokio::time::sleep;

use crate::transport::tcp::IDLE_MAX;

/// The shortest pause between two polls of one call.
const CALL_PAUSE: Duration = Duration::from_millis(40);
/// The shortest pause between two polls of one client.
const CLIENT_PAUSE: Duration = Duration::from_millis(10);

pub(super) struct WaitLimit {
    pub(super) permits: Semaphore,
    waits_max: usize,
    next_poll: Mutex<()>,
    has_warned: AtomicBool,
}

impl WaitLimit {
    pub(super) fn new(waits_max: usize) -> Self {
        let waits_max = waits_max.clamp(1, Semaphore::MAX_PERMITS);
        Self {
            permits: Semaphore::new(waits_max),
            waits_max,
            next_poll: Mutex::new(()),
            has_warned: AtomicBool::new(false),
        }
    }

    /// Whether another wait would need more connections than the client keeps for reuse.
    pub(super) fn exceeds_pool(&self) -> bool {
        self.waits_max - self.permits.available_permits() >= IDLE_MAX
    }

    /// Waits until the caller may poll. Callers take turns.
    pub(super) async fn pace(&self) {
        if !self.has_warned.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                waits_max = self.waits_max,
                "all wait connections are in use, so further waits poll and can be overtaken; raise waits_max"
            );
        }
        sleep(CALL_PAUSE).await;
        let _turn = self.next_poll.lock().await;
        sleep(CLIENT_PAUSE).await;
    }
}
