use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use lease_core::{InvalidValue, LeaseNames, OwnerId, RequestId, Sharing};

use crate::config::unavailable::UnfencedPermit;
use crate::error::AcquireError;
use crate::lease::Lease;
use crate::lease::acquire::{Acquiring, OnOutage};
use crate::lease::context::Core;
use crate::lease::multi::MultiLease;

/// A builder for acquiring a lease, or with [`SeveralNames`] a [`MultiLease`].
#[derive(Clone, derive_more::Debug)]
#[must_use = "a lease request does nothing until it is acquired"]
pub struct LeaseRequest<Names = OneName> {
    #[debug(skip)]
    kind: PhantomData<Names>,
    #[debug(skip)]
    pub(crate) core: Arc<Core>,
    pub(crate) names: Result<LeaseNames, InvalidValue>,
    pub(crate) sharing: Option<Result<Sharing, InvalidValue>>,
    pub(crate) owner: OwnerId,
    pub(crate) ttl: Duration,
    pub(crate) wait: Duration,
    #[debug(skip)]
    pub(crate) on_outage: OnOutage,
    pub(crate) request: Option<RequestId>,
    #[debug(skip)]
    pub(crate) metadata: Option<Vec<u8>>,
    #[debug(skip)]
    pub(crate) minimum_hold: Duration,
    #[debug(skip)]
    pub(crate) maximum_hold: Option<Duration>,
    #[debug(skip)]
    pub(crate) fed: Option<Duration>,
}

/// Marks a request made by [`FenceClient::lease`](crate::FenceClient::lease).
#[derive(Debug, Clone, Copy)]
pub enum OneName {}

/// Marks a request made by [`FenceClient::leases`](crate::FenceClient::leases).
#[derive(Debug, Clone, Copy)]
pub enum SeveralNames {}

/// The authorization to do work: a lease or an unfenced permit.
#[derive(Debug)]
#[must_use = "dropping an authority releases its lease or permit"]
pub enum Authority {
    /// A lease, with a token to send to the resource.
    Fenced(Lease),
    /// No lease: the store is unavailable and the client is configured to fail open.
    Unfenced(UnfencedPermit),
}

impl<Names> LeaseRequest<Names> {
    pub(crate) fn new(core: Arc<Core>, names: Result<LeaseNames, InvalidValue>) -> Self {
        let (owner, ttl) = (core.owner.clone(), core.settings.default_ttl);
        Self {
            kind: PhantomData,
            core,
            names,
            sharing: None,
            owner,
            ttl,
            wait: Duration::ZERO,
            on_outage: OnOutage::Wait,
            request: None,
            metadata: None,
            minimum_hold: Duration::ZERO,
            maximum_hold: None,
            fed: None,
        }
    }

    /// Shares the name with other shared holders, and excludes only exclusive ones. Default: exclusive.
    pub fn shared(mut self) -> Self {
        self.sharing = Some(Ok(Sharing::SHARED));
        self
    }

    /// Takes `permits` of a semaphore that has `limit` permits in total. All holders must give the same limit.
    pub fn semaphore(mut self, limit: u32, permits: u32) -> Self {
        self.sharing = Some(Sharing::semaphore(limit, permits));
        self
    }

    /// Sets the owner id. Default: the client's owner id.
    pub fn owner(mut self, owner: OwnerId) -> Self {
        self.owner = owner;
        self
    }

    /// Sets how long the lease lasts after its last renewal, in whole milliseconds. The client renews after a third of
    /// the TTL.
    pub const fn ttl(mut self, ttl: Duration) -> Self {
        self.ttl = ttl;
        self
    }

    /// Sets how long to wait in the queue if the lease is held. Default: zero, which returns immediately.
    ///
    /// The calls of one client are granted in order of arrival. Only the first of them is in the store's queue, so
    /// clients take turns.
    ///
    /// The wait also outlasts an unavailable or full store, and logs a warning meanwhile.
    pub const fn wait(mut self, wait: Duration) -> Self {
        self.wait = wait;
        self
    }

    /// Ends the [wait](Self::wait) early once the store has been unavailable for the operation timeout.
    pub const fn until_outage(mut self) -> Self {
        self.on_outage = OnOutage::GiveUp;
        self
    }

    /// Attaches metadata that other clients can read, such as a host, build or trace id.
    pub fn metadata(mut self, metadata: impl Into<Vec<u8>>) -> Self {
        self.metadata = Some(metadata.into());
        self
    }

    /// Sets the request id, so that a retry returns the same lease and never a second one. By default each acquire
    /// generates a random id and uses it for all of its attempts.
    ///
    /// Such a request bypasses the client's queue and waits at the store, where it can be retried or cancelled. If your
    /// process is paused, the store can give the lease to each such request in turn, and each one delays other clients by
    /// one TTL.
    pub fn request_id(mut self, request: RequestId) -> Self {
        self.request = Some(request);
        self
    }

    /// Keeps the name taken for at least this long after the acquire, so that a job scheduled on several servers runs once.
    ///
    /// An earlier release or drop does not wait, and sets the lease to expire at the end of this time. If the process
    /// exits before that request is sent, only the TTL applies.
    pub const fn minimum_hold(mut self, hold: Duration) -> Self {
        self.minimum_hold = hold;
        self
    }

    /// Sets the maximum hold time. After that, the handle reports a loss and the lease expires with its TTL.
    pub const fn maximum_hold(mut self, hold: Duration) -> Self {
        self.maximum_hold = Some(hold);
        self
    }

    /// Renews the lease only while [`Lease::feed`] is called at least this often.
    pub const fn fed(mut self, interval: Duration) -> Self {
        self.fed = Some(interval);
        self
    }

    async fn run(self) -> Result<Vec<Lease>, AcquireError> {
        let core = Arc::clone(&self.core);
        let acquired = Acquiring::of(self)?.run().await;
        if !acquired.as_ref().is_err_and(AcquireError::is_unavailable) {
            core.outage.over();
        }
        acquired
    }
}

impl LeaseRequest<SeveralNames> {
    /// Acquires all names or none. Requests for overlapping names cannot deadlock, in whatever order they list them,
    /// unless a caller makes one while it holds another lease.
    ///
    /// # Errors
    /// See [`LeaseRequest::acquire`].
    ///
    /// # Cancel safety
    /// See [`LeaseRequest::acquire`].
    pub async fn acquire_all(self) -> Result<MultiLease, AcquireError> {
        self.run().await.map(MultiLease)
    }
}

impl LeaseRequest {
    /// Acquires the lease if it is free, without waiting.
    ///
    /// # Errors
    /// See [`LeaseRequest::acquire`].
    ///
    /// # Cancel safety
    /// See [`LeaseRequest::acquire`].
    pub async fn try_acquire(self) -> Result<Lease, AcquireError> {
        self.wait(Duration::ZERO).acquire().await
    }

    /// Acquires the lease.
    ///
    /// Acquiring is not reentrant: a second acquire of the same name waits for the first, even on the same client. Use
    /// [`Lease::reenter`] to get another handle to a lease that you already hold.
    ///
    /// # Errors
    /// [`AcquireError`]. After [`AcquireError::Unknown`] the lease may have been granted; the client cancels it in the
    /// background.
    ///
    /// # Cancel safety
    /// Dropping the future cancels the request in the background, ending its wait or releasing its lease. If that
    /// fails, the lease expires with its TTL.
    pub async fn acquire(self) -> Result<Lease, AcquireError> {
        Ok(self.run().await?.swap_remove(0))
    }

    /// Acquires the lease, or returns a permit to work without one if the store is unavailable and the client's
    /// [`crate::UnavailablePolicy`] allows it. A lease held by another caller is always an error. With such a policy, an
    /// outage ends a wait after the operation timeout.
    ///
    /// # Errors
    /// See [`LeaseRequest::acquire`].
    ///
    /// # Cancel safety
    /// See [`LeaseRequest::acquire`].
    pub async fn acquire_or_unfenced(mut self) -> Result<Authority, AcquireError> {
        if self.core.outage.may_permit() {
            self.on_outage = OnOutage::GiveUp;
        }
        let core = Arc::clone(&self.core);
        let name = self.names.as_ref().ok().map(|names| names.first().clone());
        self.acquire().await.map(Authority::Fenced).or_else(|error| {
            let name = name.filter(|_| error.is_unavailable());
            let permit = name.and_then(|name| core.outage.permit(&name));
            permit.map(Authority::Unfenced).ok_or(error)
        })
    }
}
