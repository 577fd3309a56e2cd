//! The stages of a wait: in the client's queue, for a wait connection, and in the store's queue.

use std::pin::pin;
use std::sync::Arc;

use tokio::task::unconstrained;
use tokio::time::sleep;

use super::{Acquired, Acquiring, OnOutage, left_until};
use crate::error::AcquireError;
use crate::lease::queue::Place;
use crate::transport::Lane;
use crate::transport::caller::Attempts;

impl Acquiring {
    /// Waits until the call is first in the client's queues, and then at the store.
    pub(super) async fn wait_in_turn(&mut self, place: &Place<'_>) -> Acquired {
        let core = Arc::clone(&self.core);
        if let Some(result) = self.try_on_shared_connection(place).await {
            return result;
        }
        loop {
            if let Some(result) = self.try_with_co_holders(place).await {
                return result;
            }
            place.block();
            if place.is_first() {
                return self.wait_at_store().await;
            }
            tokio::select! {
                biased;
                () = unconstrained(sleep(left_until(self.wait_until))) => {}
                () = core.wait_failed.notified(), if self.on_outage == OnOutage::GiveUp => {}
                () = place.changed() => continue,
            }
            let (denial, called_at) = (place.last_denial(), self.called_at);
            let result = denial.or_ask(called_at, self.ask_out_of_turn()).await;
            if self.ends_wait(&result) {
                return result;
            }
        }
    }

    /// Waits in the store's queue, and polls for as long as all wait connections are in use.
    pub(super) async fn wait_at_store(&mut self) -> Acquired {
        let core = Arc::clone(&self.core);
        let mut permit = core.waits.permits.try_acquire().ok();
        let mut next_permit = pin!(unconstrained(core.waits.permits.acquire()));
        while permit.is_none() {
            if let Some(result) = self.try_now(self.attempts()).await {
                return result;
            }
            permit = tokio::select! {
                biased;
                permit = &mut next_permit => permit.ok(),
                () = unconstrained(sleep(left_until(self.wait_until))) => None,
                () = core.wait_failed.notified(), if self.on_outage == OnOutage::GiveUp => None,
                () = unconstrained(core.waits.pace()) => None,
            };
        }
        self.ask(Lane::Wait, self.attempts()).await
    }

    async fn try_with_co_holders(&mut self, place: &Place<'_>) -> Option<Acquired> {
        if !place.may_try() {
            return None;
        }
        let mut attempts = self.attempts();
        attempts.admit(&self.core.acquires).await.ok()?;
        // An earlier call may have been denied meanwhile.
        if !place.may_try() {
            return None;
        }
        self.try_now(attempts).await
    }

    /// Asks without joining the store's queue. Returns `None` if the wait goes on.
    pub(super) async fn try_now(&mut self, attempts: Attempts) -> Option<Acquired> {
        let result = self.ask(Lane::Control, attempts).await;
        self.ends_wait(&result).then_some(result)
    }

    /// Finds out whether the name is held or the store is unavailable, for a call that is still in the client's queue.
    async fn ask_out_of_turn(&mut self) -> Acquired {
        let settings = &self.core.settings;
        let mut budget = settings.operation_timeout;
        if left_until(self.wait_until).is_zero() {
            let one_reconnect = budget.min(settings.request_timeout + settings.connect_timeout);
            budget = budget.saturating_sub(self.called_at.elapsed()).max(one_reconnect);
        }
        let attempts = Attempts::new(budget, settings.backoff);
        self.ask(Lane::Control, attempts).await
    }

    pub(super) fn ends_wait(&self, result: &Acquired) -> bool {
        !matches!(result, Err(AcquireError::Held { .. })) || left_until(self.wait_until).is_zero()
    }
}
