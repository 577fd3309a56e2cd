//! A call that may wait first tries the shared connection, if that is likely to save a log entry or a connection.

use std::time::Duration;

use lease_core::wire::LockReply;
use tokio::time::timeout;

use super::{Acquired, Acquiring, Owed};
use crate::lease::queue::Place;
use crate::runtime::clock::{Moment, timer_now};
use crate::transport::Lane;
use crate::transport::error::CallError;
use crate::transport::pending_releases::RELEASE_DELAY;

/// After this time, the call continues on a wait connection, which tells a silent node from a slow one.
const SHARED_ATTEMPT_MAX: Duration = Duration::from_millis(100);

impl Acquiring {
    /// Returns `None` if the wait goes on.
    pub(super) async fn try_on_shared_connection(&mut self, place: &Place<'_>) -> Option<Acquired> {
        if place.may_try() || !place.is_first() {
            return None;
        }
        let is_favored = |name| self.core.traffic().favors_shared_connection(name, timer_now());
        if self.lock.names.iter().all(is_favored) {
            if let Ok(Ok((reply, sent))) = timeout(SHARED_ATTEMPT_MAX, self.attempt_once()).await {
                let mut result = self.on_reply(reply, sent).await;
                // Another request will probably follow these leases as closely, and carry their releases.
                for lease in result.iter_mut().flatten() {
                    lease.release_delay = RELEASE_DELAY;
                }
                return self.ends_wait(&result).then_some(result);
            }
            // The attempt may arrive after the next one, when the name is free.
            self.may_arrive_late = self.owed == Owed::Cancel;
            self.core.traffic().record_failure(timer_now());
        }
        // A burst of calls for free names must not open a connection for each.
        if self.core.waits.exceeds_pool() {
            return self.try_now(self.attempts()).await;
        }
        None
    }

    async fn attempt_once(&mut self) -> Result<(LockReply, Moment), CallError> {
        let mut attempts = self.attempts();
        attempts.admit(&self.core.acquires).await?;
        self.owed = Owed::Cancel;
        let request = self.request(Duration::ZERO, attempts.left());
        let answered = self.core.caller.once(Lane::Control, request, self.reader()).await;
        self.core.acquires.record(&answered);
        if answered.as_ref().is_err_and(|error| !error.may_have_applied()) {
            self.owed = Owed::Nothing;
        }
        answered
    }
}
