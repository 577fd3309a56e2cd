//! Bounds the requests in flight, so that a burst waits in the client instead of timing out at the store.

use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::unconstrained;
use tokio::time::{Instant, timeout_at};

use crate::runtime::clock::timer_now;
use crate::transport::error::CallError;

/// Enough to fill the store's batches, and few enough to be answered well within a request timeout.
pub(crate) const IN_FLIGHT_MAX: usize = 256;

/// Admits requests in order of arrival.
#[derive(Debug)]
pub(crate) struct InFlight {
    permits: Arc<Semaphore>,
    answered_at: Mutex<Instant>,
}

impl InFlight {
    pub(crate) fn new() -> Self {
        Self {
            permits: Arc::new(Semaphore::new(IN_FLIGHT_MAX)),
            answered_at: Mutex::new(timer_now()),
        }
    }

    /// Waits for a permit until `deadline`, which is postponed for as long as the store answers earlier requests, but by
    /// no more than `grace`.
    pub(crate) async fn admit(
        &self,
        deadline: &mut Instant,
        grace: Duration,
    ) -> Option<OwnedSemaphorePermit> {
        if let Ok(permit) = Arc::clone(&self.permits).try_acquire_owned() {
            return Some(permit);
        }
        let (arrived_at, first_deadline) = (timer_now(), *deadline);
        let mut permit = pin!(Arc::clone(&self.permits).acquire_owned());
        loop {
            // Tokio's task budget would reorder the calls of one `join_all`, and poll all of them repeatedly.
            let admitted = unconstrained(timeout_at(*deadline, &mut permit)).await;
            let answered_at = *self.answered_at.lock().unwrap_or_else(PoisonError::into_inner);
            *deadline = first_deadline + answered_at.saturating_duration_since(arrived_at).min(grace);
            if *deadline <= timer_now() {
                return None;
            }
            if let Ok(permit) = admitted {
                return permit.ok();
            }
        }
    }

    /// Records the result of an admitted request.
    pub(crate) fn record<T>(&self, result: &Result<T, CallError>) {
        if result
            .as_ref()
            .err()
            .is_none_or(|error| error.refusal().is_some())
        {
            *self.answered_at.lock().unwrap_or_else(PoisonError::into_inner) = timer_now();
        }
    }
}
