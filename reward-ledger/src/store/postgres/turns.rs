//! A queue for some of a pool's connections.

use std::pin::pin;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use tokio::sync::{AcquireError, Semaphore, SemaphorePermit};

use crate::clock::monotonic_now;
use crate::mutex::lock;

/// Admits requests in their order of arrival.
#[derive(Debug)]
pub(super) struct Turns {
    size: u32,
    permits: Semaphore,
    /// The total duration of the successful turns, per connection.
    served: Mutex<Duration>,
}

/// The right to use one connection.
pub(super) struct Turn<'a> {
    turns: &'a Turns,
    since: Instant,
    _permit: SemaphorePermit<'a>,
}

impl Turns {
    pub(super) fn new(size: usize) -> Self {
        Self {
            size: u32::try_from(size).unwrap_or(u32::MAX),
            permits: Semaphore::new(size),
            served: Mutex::default(),
        }
    }

    /// Waits for a turn, or returns `None` at the deadline. Waiting behind requests that succeed postpones the deadline, so a
    /// long queue alone fails nobody.
    pub(super) async fn take(&self, deadline: &mut Instant) -> Option<Result<Turn<'_>, AcquireError>> {
        let mut acquire = pin!(self.permits.acquire());
        loop {
            let served = *lock(&self.served);
            let acquired = tokio::time::timeout_at((*deadline).into(), &mut acquire).await;
            let progress = lock(&self.served).saturating_sub(served);
            *deadline += progress;
            match acquired {
                Ok(permit) => {
                    return Some(permit.map(|_permit| Turn {
                        turns: self,
                        since: monotonic_now(),
                        _permit,
                    }));
                }
                Err(_) if progress.is_zero() => return None,
                Err(_) => {}
            }
        }
    }

    /// Waits for the turns in progress, and refuses new ones.
    pub(super) async fn close(&self) {
        let _all = self.permits.acquire_many(self.size).await;
        self.permits.close();
    }
}

impl Turn<'_> {
    pub(super) fn note_success(&self) {
        *lock(&self.turns.served) += monotonic_now().duration_since(self.since) / self.turns.size;
    }
}
