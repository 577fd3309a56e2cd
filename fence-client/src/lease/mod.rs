mod acquire;
pub(crate) mod context;
mod denial;
pub(crate) mod multi;
mod queue;
pub(crate) mod release;
pub(crate) mod request;
mod running;
mod traffic;
mod wait_limit;

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use lease_core::{Fence, FenceToken, LeaseName, OwnerId};
use tokio::sync::oneshot;
use tracing::info_span;

use crate::error::ReleaseError;
use crate::error::loss::{LossReason, Lost};
use crate::lease::context::Core;
use crate::lease::release::{Part, Released, Releasing};
use crate::runtime::clock::timer_now;
use crate::runtime::tasks;
use crate::transport::error::CallError;
use crate::watchdog::hold::{Hold, Left, Phase};

/// A handle to an acquired lease, renewed in the background until it is released, lost or dropped.
///
/// The token never changes: after a loss, the handle still returns its own token, never the next holder's.
///
/// Dropping the last handle releases the lease in the background on a best-effort basis. Call [`Lease::release`] to get
/// the result.
///
/// # Delayed releases
///
/// Under load, the client can send the release of a dropped lease up to 2 ms late, so that it travels in one request
/// with the client's next acquire. A waiter in another process then gets the name that much later. The client delays
/// only the release of a lease that was requested within 1 ms of the release of another lease. It never delays:
///
/// - a release that you await;
/// - the release of a lease that had to be waited for, or that another call of the client is waiting for;
/// - the release of a lease that was requested without `wait`, from an embedded store, or by a client with a `TestKit`.
///
/// To send the delayed releases at once, call [`crate::FenceClient::settle`], or drop the client and all of its leases.
#[derive(derive_more::Debug)]
#[debug("Lease({hold:?})")]
#[must_use = "dropping a lease releases it"]
pub struct Lease {
    core: Arc<Core>,
    hold: Arc<Hold>,
    /// The hold has the holder's own token, which differs from this one if the name is shared.
    fencing_token: FenceToken,
    part: Arc<Mutex<Part>>,
    /// How long the release may wait for another request, if this handle is dropped last.
    release_delay: Duration,
}

impl Lease {
    pub(crate) fn new(core: Arc<Core>, hold: Arc<Hold>, fencing_token: FenceToken) -> Self {
        Self {
            core,
            hold,
            fencing_token,
            part: Arc::new(Mutex::new(Part::Open)),
            release_delay: Duration::ZERO,
        }
    }

    /// The fencing token of this grant. The co-holders of a shared lease or semaphore have the same one.
    ///
    /// For SQL, bind `i64::from(lease.token())`.
    #[must_use]
    pub const fn token(&self) -> FenceToken {
        self.fencing_token
    }

    /// The token that identifies this holder in renewals, releases, listings and history. It equals [`Lease::token`] for
    /// an exclusive lease. Do not send it to a resource: it would fence out the co-holders.
    #[must_use]
    pub fn holder_token(&self) -> FenceToken {
        self.hold.fence.token
    }

    /// The lease name.
    #[must_use]
    pub fn name(&self) -> &LeaseName {
        &self.hold.fence.resource
    }

    /// Returns the lease name and token, to send with every read and write of the protected resource.
    #[must_use]
    pub fn fence(&self) -> Fence {
        Fence::new(self.name().clone(), self.fencing_token)
    }

    /// Returns the owner id recorded in the store.
    #[must_use]
    pub fn owner(&self) -> &OwnerId {
        &self.hold.owner
    }

    /// Returns how long the lease is guaranteed to last without another renewal, or zero if it is lost.
    #[must_use]
    pub fn remaining(&self) -> Duration {
        self.hold.check().unwrap_or_default()
    }

    /// Returns whether the lease is still held, using a clock that includes system suspend. The lease can expire right
    /// after this check; only fencing prevents a stale write.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        self.hold.check().is_ok()
    }

    /// Like [`Lease::is_valid`], but returns the reason for a loss.
    ///
    /// # Errors
    /// [`Lost`] if the lease is no longer held.
    pub fn check(&self) -> Result<(), Lost> {
        self.hold
            .check()
            .map(drop)
            .map_err(|reason| self.lost_for(reason))
    }

    /// Waits until the lease ends and returns the reason.
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub async fn lost(&self) -> LossReason {
        self.hold.over().await
    }

    /// Waits until the lease has been renewed since the last call. For `fence lock`, whose reaper needs each deadline.
    ///
    /// # Cancel safety
    /// Cancel safe.
    #[doc(hidden)]
    pub async fn renewed(&self) {
        self.hold.extended.notified().await;
    }

    /// Runs `work` while the lease is held. The lease is checked before every poll, and `work` is dropped when the
    /// lease is lost. A wait for the same name inside `work` is [refused](crate::AcquireError::WaitsForItself).
    ///
    /// It cannot interrupt code that blocks the thread, or recall a write that was already sent.
    ///
    /// # Errors
    /// [`Lost`] if the lease was lost first. The work may be partially complete.
    ///
    /// # Cancel safety
    /// Dropping the future drops the work and keeps the lease.
    pub async fn run<F: IntoFuture>(&self, work: F) -> Result<F::Output, Lost> {
        multi::run_under(std::slice::from_ref(self), work.into_future()).await
    }

    /// Like [`Lease::run`], but continues after a loss. For the ledger's transactions, whose commit decides.
    #[doc(hidden)]
    pub fn scope<F: Future>(&self, work: F) -> impl Future<Output = F::Output> + use<F> {
        running::scope(std::slice::from_ref(self), work)
    }

    /// Makes further renewals conditional on [`Lease::feed`] being called at least this often. Automatic renewal alone
    /// shows that the process is alive, not that the work is progressing. If the calls stop, the lease is not released
    /// but expires at its deadline.
    pub fn fed(&self, interval: Duration) {
        self.hold.set_feeding(interval);
    }

    /// Reports that the work is making progress.
    pub fn feed(&self) {
        self.hold.feed();
    }

    /// Returns the error from the last renewal, or `None` if it did not fail. This reveals a revoked password before
    /// the lease is lost.
    #[must_use]
    pub fn renewal_failure(&self) -> Option<Arc<CallError>> {
        self.hold.renewal_failure()
    }

    /// Returns another handle to the same lease and token, for reentrant use. The lease is released with its last
    /// handle.
    ///
    /// # Errors
    /// [`Lost`] if the lease is no longer held.
    pub fn reenter(&self) -> Result<Self, Lost> {
        self.hold.enter().map_err(|reason| self.lost_for(reason))?;
        Ok(Self::new(
            Arc::clone(&self.core),
            Arc::clone(&self.hold),
            self.fencing_token,
        ))
    }

    /// Detaches the lease from this handle, which neither renews nor releases it, so it is held until it expires. Any
    /// client with the token can renew or release it ([`FenceClient::renew`], [`FenceClient::release`]).
    ///
    /// Other handles to the lease ([`Lease::reenter`]) are unaffected. The result has the [holder's
    /// token](Lease::holder_token), so a co-holder must take [`Lease::fence`] for its writes first.
    ///
    /// # Errors
    /// [`Lost`] if the lease is no longer held.
    ///
    /// [`FenceClient::renew`]: crate::FenceClient::renew
    /// [`FenceClient::release`]: crate::FenceClient::release
    pub fn into_fence(self) -> Result<Fence, Lost> {
        self.check()?;
        if self.take_part() == Part::Open && self.hold.drop_handle() == Left::Last {
            self.core.watchdog.forget(self.hold.id);
            tracing::debug!(lease = %self.hold.fence, "lease detached; it is no longer renewed");
        }
        Ok(self.hold.fence.clone())
    }

    /// Releases the lease, retrying within the client's operation timeout.
    ///
    /// Renewal stops and the handle becomes invalid as soon as this is called. If other handles share the lease, only
    /// this handle is released. Calling it again is safe and never affects a later grant.
    ///
    /// Within a [minimum hold](crate::LeaseRequest::minimum_hold), the lease is set to expire at the end of that time.
    ///
    /// # Errors
    /// [`ReleaseError`]. After `Unavailable` and `Refused` nothing was applied, and the handle is valid and renewed as
    /// before. After `Unknown` the lease may have been released: the handle stays invalid.
    ///
    /// # Cancel safety
    /// If the future is dropped, the release continues in the background.
    pub async fn release(&self) -> Result<Released, ReleaseError> {
        self.release_within(self.core.caller.operation_timeout).await
    }

    /// Like [`Lease::release`], with `budget` as the timeout. Nothing is sent if no time remains.
    ///
    /// # Errors
    /// See [`Lease::release`].
    ///
    /// # Cancel safety
    /// See [`Lease::release`].
    pub async fn release_within(&self, budget: Duration) -> Result<Released, ReleaseError> {
        if budget.is_zero() {
            let source = CallError::NotSent { patience: budget };
            return Err(ReleaseError::Unavailable { source });
        }
        loop {
            match self.begin_release() {
                Some(Left::Last) => return self.finish_release(budget).await,
                Some(Left::Shared) => return Ok(Released::Shared),
                Some(Left::Over) => return self.already_over(),
                None => {
                    self.hold
                        .wait_for_phase(|phase| (*phase != Phase::Releasing).then_some(()))
                        .await;
                }
            }
        }
    }

    /// Gives up this handle. Returns `None` while another call is releasing it.
    fn begin_release(&self) -> Option<Left> {
        let mut part = self.part.lock().unwrap_or_else(PoisonError::into_inner);
        let left = match *part {
            Part::Open => self.hold.leave(),
            Part::Releasing => return None,
            Part::Gone if self.hold.phase() == Phase::Held => return Some(Left::Shared),
            Part::Gone => return Some(Left::Over),
        };
        *part = match left {
            Left::Last => Part::Releasing,
            Left::Shared | Left::Over => Part::Gone,
        };
        drop(part);
        if left == Left::Over && self.hold.may_stand_in_store() {
            self.core.cleanup.end(&self.hold);
        }
        Some(left)
    }

    /// Sends the release, in a task of its own, so that it is not lost with its caller.
    async fn finish_release(&self, budget: Duration) -> Result<Released, ReleaseError> {
        let (reply, answer) = oneshot::channel();
        let releasing = Releasing {
            core: Arc::clone(&self.core),
            hold: Arc::clone(&self.hold),
            part: Arc::clone(&self.part),
            budget,
        };
        let fence = self.hold.fence.clone();
        tasks::spawn(info_span!("release", lease = %fence), async move {
            let released = releasing.run().await;
            match &released {
                Ok(when) => tracing::debug!(lease = %fence, ?when, "lease released"),
                Err(error) => tracing::debug!(lease = %fence, %error, "release failed"),
            }
            let _ = reply.send(released);
        });
        answer.await.unwrap_or(Err(ReleaseError::Unknown {
            source: CallError::Stopped,
        }))
    }

    fn release_in_background(&self) {
        let (core, fence) = (&self.core, self.hold.fence.clone());
        // The logger itself may be what panicked, and a second panic would abort the process.
        if !std::thread::panicking() {
            tracing::debug!(lease = %fence, "lease dropped; releasing it in the background");
        }
        if !core.settings.carries_releases || self.hold.minimum_left().is_some() {
            return core.cleanup.end(&self.hold);
        }
        let now = timer_now();
        core.traffic().record_drop(now);
        let is_wanted =
            core.queues.has_calls_for(self.name()) || core.traffic().is_contended(self.name(), now);
        let delay = if is_wanted {
            Duration::ZERO
        } else {
            self.release_delay
        };
        core.cleanup.release_within(fence, delay);
    }

    fn already_over(&self) -> Result<Released, ReleaseError> {
        match self.hold.phase() {
            Phase::Lost(reason) => Err(ReleaseError::Lost {
                source: self.lost_for(reason),
            }),
            Phase::Held | Phase::Releasing | Phase::Released | Phase::ReleaseUnknown => Ok(Released::Before),
        }
    }

    /// What this handle had to do with the lease; from now on nothing.
    fn take_part(&self) -> Part {
        let mut part = self.part.lock().unwrap_or_else(PoisonError::into_inner);
        std::mem::replace(&mut *part, Part::Gone)
    }

    fn lost_for(&self, reason: LossReason) -> Lost {
        let fence = self.fence();
        Lost { fence, reason }
    }

    #[cfg(any(test, feature = "test-util"))]
    pub(crate) fn hold(&self) -> &Arc<Hold> {
        &self.hold
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        if self.take_part() == Part::Gone {
            return;
        }
        match self.hold.drop_handle() {
            Left::Last => self.release_in_background(),
            Left::Shared => return,
            Left::Over => {}
        }
        self.core.watchdog.forget(self.hold.id);
    }
}
