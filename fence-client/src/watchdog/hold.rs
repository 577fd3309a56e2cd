//! The state of one lease, shared by its handles and the watchdog.
//!
//! Every change is made under one short lock, so a loss and a late reply are always ordered. A lost lease
//! never becomes valid again.

use std::fmt;
use std::mem::{discriminant, replace};
use std::sync::Arc;
use std::time::Duration;

use lease_core::wire::LossReason as EndReason;
use lease_core::{Fence, OwnerId, Ttl};
use tokio::sync::{Notify, watch};

use crate::error::loss::LossReason;
use crate::runtime::clock::{Clock, Moment};
use crate::transport::error::CallError;
use crate::watchdog::validity::{Feeding, Terms};
use crate::watchdog::{HoldId, RenewalState};

/// The phase of a lease's lifecycle.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Phase {
    /// The lease is valid until its deadline.
    Held,
    /// A release is in flight.
    Releasing,
    /// The lease was released.
    Released,
    /// A release was sent and its outcome is unknown, so another owner may hold the lease by now.
    ReleaseUnknown,
    /// The lease was lost.
    Lost(LossReason),
}

#[derive(Debug)]
struct State {
    phase: Phase,
    /// The phase to restore if the release in flight is known to have failed. It is `ReleaseUnknown` if an
    /// earlier release had an unknown outcome.
    before_release: Phase,
    terms: Terms,
    handles: usize,
    /// Whether the watchdog has stopped renewing the lease and watching its deadline.
    is_abandoned: bool,
    renewal_failure: Option<Arc<CallError>>,
}

/// The effect of a confirmed renewal.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Extended {
    /// The lease is valid until the new deadline.
    Yes,
    /// The lease was lost before the reply arrived.
    TooLate,
    /// A release began before the reply arrived.
    #[default]
    NotWanted,
}

/// What the caller must do after giving up a handle.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Left {
    /// Nothing, because other handles still hold the lease.
    Shared,
    /// Release the lease: this was the last handle, and the store may still hold the lease.
    Last,
    /// Nothing, because the lease has ended or its release is in flight.
    #[default]
    Over,
}

/// One lease that the client has acquired.
pub(crate) struct Hold {
    pub(crate) id: HoldId,
    pub(crate) fence: Fence,
    pub(crate) owner: OwnerId,
    pub(crate) ttl: Ttl,
    /// Notified when a renewal has moved the deadline.
    pub(crate) extended: Notify,
    clock: Clock,
    state: watch::Sender<State>,
}

impl Hold {
    pub(crate) fn new(id: HoldId, fence: Fence, owner: OwnerId, ttl: Ttl, timing: (Clock, Terms)) -> Self {
        let (clock, terms) = timing;
        let state = State {
            phase: Phase::Held,
            before_release: Phase::Held,
            terms,
            handles: 1,
            is_abandoned: false,
            renewal_failure: None,
        };
        Self {
            id,
            fence,
            owner,
            ttl,
            extended: Notify::new(),
            clock,
            state: watch::Sender::new(state),
        }
    }

    /// Changes the state under its lock, and wakes the waiters if the phase has changed.
    fn update<T: Default>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut result = T::default();
        self.state.send_if_modified(|state| {
            let before = discriminant(&state.phase);
            result = change(state);
            discriminant(&state.phase) != before
        });
        result
    }

    /// Returns how long the lease is certain to remain valid, or why it is not valid. Marks the lease as lost
    /// if its deadline has passed.
    pub(crate) fn check(&self) -> Result<Duration, LossReason> {
        let now = self.clock.now();
        {
            let state = self.state.borrow();
            match &state.phase {
                Phase::Held if state.terms.over_at(now).is_none() => return Ok(now.until(state.terms.end())),
                Phase::Held => {}
                Phase::Releasing | Phase::Released | Phase::ReleaseUnknown => {
                    return Err(LossReason::Released);
                }
                Phase::Lost(reason) => return Err(reason.clone()),
            }
        }
        self.expire();
        match &self.state.borrow().phase {
            Phase::Lost(reason) => Err(reason.clone()),
            Phase::Held | Phase::Releasing | Phase::Released | Phase::ReleaseUnknown => {
                Err(LossReason::Released)
            }
        }
    }

    /// Marks the lease as lost if its deadline has passed or the watchdog has abandoned it.
    pub(crate) fn expire(&self) {
        let now = self.clock.now();
        self.lose_if(|state| {
            let abandoned = state.is_abandoned.then_some(LossReason::WatchdogStopped);
            state.terms.over_at(now).or(abandoned)
        });
    }

    /// Records that the watchdog no longer watches the lease. A held lease is lost at once, and one that is
    /// being released is lost if the release fails.
    ///
    /// This must not log, because it may run while a panic in the logger unwinds.
    pub(crate) fn abandon(&self) {
        self.update(|state| {
            state.is_abandoned = true;
            if state.phase == Phase::Held {
                state.phase = Phase::Lost(LossReason::WatchdogStopped);
            }
        });
    }

    /// Records a loss that the store has reported.
    pub(crate) fn ended(&self, reason: EndReason) {
        self.lose_if(|_| Some(LossReason::Ended { reason }));
    }

    fn lose_if(&self, reason: impl FnOnce(&State) -> Option<LossReason>) {
        let is_lost = self.update(|state| {
            let Some(reason) = reason(state).filter(|_| state.phase == Phase::Held) else {
                return false;
            };
            state.phase = Phase::Lost(reason);
            true
        });
        if is_lost {
            self.log_loss("lease lost");
        }
    }

    /// Call this only after recording the loss and releasing the lock, because a logger may block or panic.
    fn log_loss(&self, message: &str) {
        if let Phase::Lost(reason) = self.phase() {
            tracing::warn!(lease = %self.fence, %reason, "{message}");
        }
    }

    /// Applies the deadline of a confirmed renewal, unless the lease has been lost or its release has begun.
    pub(crate) fn extend(&self, deadline: Moment) -> Extended {
        let now = self.clock.now();
        let (extended, is_lost) = self.update(|state| {
            match state.phase {
                Phase::Held => {}
                Phase::Lost(_) => return (Extended::TooLate, false),
                Phase::Releasing | Phase::Released | Phase::ReleaseUnknown => {
                    return (Extended::NotWanted, false);
                }
            }
            // Check the old deadline first: a reply that arrives after it must not revive the lease.
            let before = state.terms.over_at(now);
            state.terms.deadline = deadline;
            match before.or_else(|| state.terms.over_at(now)) {
                Some(reason) => {
                    state.phase = Phase::Lost(reason);
                    (Extended::TooLate, true)
                }
                None => (Extended::Yes, false),
            }
        });
        if is_lost {
            self.log_loss("lease lost before its renewal was confirmed");
        }
        if extended == Extended::Yes {
            self.extended.notify_one();
        }
        extended
    }

    /// Whether the lease should be renewed now.
    pub(crate) fn renewal_state(&self) -> RenewalState {
        let now = self.clock.now();
        let state = self.state.borrow();
        let hungry = state.terms.feeding.is_some_and(|feeding| feeding.is_hungry(now));
        match state.phase {
            Phase::Held if hungry => RenewalState::Withheld,
            Phase::Held => RenewalState::Wanted,
            Phase::Releasing => RenewalState::Withheld,
            Phase::Released | Phase::ReleaseUnknown | Phase::Lost(_) => RenewalState::Over,
        }
    }

    /// Whether a renewal may be sent at this moment: the lease is valid, fed, and not being released.
    pub(crate) fn may_be_renewed(&self) -> bool {
        self.renewal_state() == RenewalState::Wanted && self.check().is_ok()
    }

    /// Requires the holder to call [`Hold::feed`] at least once per `interval` from now on.
    pub(crate) fn set_feeding(&self, interval: Duration) {
        let last = self.clock.now();
        self.update(|state| state.terms.feeding = Some(Feeding { interval, last }));
    }

    /// Records that the holder has made progress.
    pub(crate) fn feed(&self) {
        let now = self.clock.now();
        self.update(|state| {
            if let Some(feeding) = &mut state.terms.feeding {
                feeding.last = now;
            }
        });
    }

    /// Adds a handle, if the lease is valid.
    pub(crate) fn enter(&self) -> Result<(), LossReason> {
        self.check()?;
        let entered = self.update(|state| {
            let is_held = state.phase == Phase::Held;
            state.handles = state.handles.saturating_add(usize::from(is_held));
            is_held
        });
        if entered {
            Ok(())
        } else {
            Err(self.check().err().unwrap_or(LossReason::Released))
        }
    }

    /// Releases one handle. Releasing the last handle begins the release of the lease. That handle is counted
    /// until it is dropped, because the release may fail.
    pub(crate) fn leave(&self) -> Left {
        self.update(|state| match state.phase {
            _ if state.handles > 1 => {
                state.handles = state.handles.saturating_sub(1);
                Left::Shared
            }
            Phase::Held | Phase::ReleaseUnknown => {
                state.before_release = replace(&mut state.phase, Phase::Releasing);
                Left::Last
            }
            Phase::Releasing | Phase::Released | Phase::Lost(_) => Left::Over,
        })
    }

    /// Records that a handle was dropped.
    pub(crate) fn drop_handle(&self) -> Left {
        self.update(|state| {
            state.handles = state.handles.saturating_sub(1);
            match &state.phase {
                _ if state.handles > 0 => Left::Shared,
                Phase::Held | Phase::ReleaseUnknown => {
                    state.phase = Phase::Released;
                    Left::Last
                }
                // A release in flight continues without the handle.
                Phase::Releasing | Phase::Released | Phase::Lost(LossReason::Ended { .. }) => Left::Over,
                // The store's deadline is slightly later than the client's, so it may still hold the lease.
                Phase::Lost(_) => Left::Last,
            }
        })
    }

    /// Records that the release is known not to have been applied. The earlier phase is restored if a handle
    /// remains.
    pub(crate) fn release_failed(&self) {
        self.update(|state| {
            if state.phase == Phase::Releasing {
                state.phase = match state.handles {
                    0 => Phase::Released,
                    _ => state.before_release.clone(),
                };
            }
        });
        self.expire();
    }

    /// Whether the release in flight follows one whose outcome is unknown.
    pub(crate) fn is_in_doubt(&self) -> bool {
        self.state.borrow().before_release == Phase::ReleaseUnknown
    }

    /// Records that the release was sent and its outcome is unknown.
    pub(crate) fn release_unknown(&self) {
        self.set_after_release(Phase::ReleaseUnknown);
    }

    /// Records that the store has confirmed the release.
    pub(crate) fn released(&self) {
        self.set_after_release(Phase::Released);
    }

    /// Records that the lease had already ended when the release reached the store.
    pub(crate) fn release_found(&self, reason: EndReason) {
        self.set_after_release(Phase::Lost(LossReason::Ended { reason }));
    }

    fn set_after_release(&self, phase: Phase) {
        self.update(|state| {
            if matches!(state.phase, Phase::Releasing | Phase::ReleaseUnknown) {
                state.phase = phase;
            }
        });
    }

    /// Whether the lease was lost, as opposed to released.
    pub(crate) fn is_lost(&self) -> bool {
        matches!(self.state.borrow().phase, Phase::Lost(_))
    }

    /// Whether the client has lost a lease that the store may still hold.
    pub(crate) fn may_stand_in_store(&self) -> bool {
        matches!(self.phase(), Phase::Lost(reason) if !matches!(reason, LossReason::Ended { .. }))
    }

    /// What remains of the minimum hold, rounded up, or `None` if it is over.
    pub(crate) fn minimum_left(&self) -> Option<Ttl> {
        let left = self.clock.now().until(self.state.borrow().terms.minimum_until);
        Ttl::from_duration(left + Duration::from_nanos(999_999)).ok()
    }

    /// The end of the maximum hold time.
    pub(crate) fn maximum_until(&self) -> Moment {
        self.state.borrow().terms.maximum_until
    }

    /// The recorded phase, without checking the deadline.
    pub(crate) fn phase(&self) -> Phase {
        self.state.borrow().phase.clone()
    }

    /// Waits until the lease has ended, and returns the reason. A release in flight is awaited too, because
    /// the lease is held again if it fails.
    pub(crate) async fn over(&self) -> LossReason {
        // Records the loss if the deadline has passed.
        let _ = self.check();
        self.wait_for_phase(|phase| match phase {
            Phase::Held | Phase::Releasing => None,
            Phase::Released | Phase::ReleaseUnknown => Some(LossReason::Released),
            Phase::Lost(reason) => Some(reason.clone()),
        })
        .await
    }

    /// Waits until `wanted` returns `Some` for the current phase.
    pub(crate) async fn wait_for_phase<T>(&self, wanted: impl Fn(&Phase) -> Option<T>) -> T {
        let mut changes = self.state.subscribe();
        loop {
            if let Some(found) = wanted(&changes.borrow_and_update().phase) {
                return found;
            }
            if changes.changed().await.is_err() {
                // The sender lives as long as `self`.
                std::future::pending::<()>().await;
            }
        }
    }

    pub(crate) fn set_renewal_failure(&self, failure: Option<Arc<CallError>>) {
        self.update(|state| state.renewal_failure = failure);
    }

    /// The error of the last renewal, or `None` if it succeeded.
    pub(crate) fn renewal_failure(&self) -> Option<Arc<CallError>> {
        self.state.borrow().renewal_failure.clone()
    }

    #[cfg(any(test, feature = "test-util"))]
    pub(crate) fn set_deadline(&self, deadline: Moment) {
        self.update(|state| state.terms.deadline = deadline);
        self.expire();
    }
}

impl fmt::Debug for Hold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Hold")
            .field("fence", &self.fence)
            .field("phase", &self.phase())
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
#[path = "hold_tests.rs"]
mod tests;
