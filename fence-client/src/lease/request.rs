use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use lease_core::{InvalidValue, LeaseName, OwnerId, RequestId};

use crate::config::unavailable::UnfencedPermit;
use crate::error::AcquireError;
use crate::lease::Lease;
use crate::lease::acquire::Acquiring;
use crate::lease::context::Core;

/// A builder for acquiring a lease.
#[derive(Clone)]
#[must_use = "a lease request does nothing until it is acquired"]
pub struct LeaseRequest {
    pub(crate) core: Arc<Core>,
    pub(crate) name: Result<LeaseName, InvalidValue>,
    pub(crate) owner: OwnerId,
    pub(crate) ttl: Duration,
    pub(crate) wait: Duration,
    pub(crate) request: Option<RequestId>,
    pub(crate) metadata: Option<Vec<u8>>,
    pub(crate) maximum_hold: Option<Duration>,
    pub(crate) fed: Option<Duration>,
}

/// The authorization to do work: a lease or an unfenced permit.
#[derive(Debug)]
pub enum Authority {
    /// A lease, with a token to send to the resource.
    Fenced(Lease),
    /// No lease: the store is unavailable and the client is configured to fail open.
    Unfenced(UnfencedPermit),
}

impl LeaseRequest {
    pub(crate) fn new(core: Arc<Core>, name: Result<LeaseName, InvalidValue>) -> Self {
        let (owner, ttl) = (core.owner.clone(), core.settings.default_ttl);
        Self {
            core,
            name,
            owner,
            ttl,
            wait: Duration::ZERO,
            request: None,
            metadata: None,
            maximum_hold: None,
            fed: None,
        }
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
    pub const fn wait(mut self, wait: Duration) -> Self {
        self.wait = wait;
        self
    }

    /// Attaches metadata that other clients can read, such as a host, build or trace id.
    pub fn metadata(mut self, metadata: impl Into<Vec<u8>>) -> Self {
        self.metadata = Some(metadata.into());
        self
    }

    /// Sets the request id, so that a retry returns the same lease and never a second one. By default each acquire
    /// generates a random id and uses it for all of its attempts.
    pub fn request_id(mut self, request: RequestId) -> Self {
        self.request = Some(request);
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
        let core = Arc::clone(&self.core);
        let acquired = Acquiring::of(self)?.run().await;
        if !acquired.as_ref().is_err_and(AcquireError::is_unavailable) {
            core.outage.over();
        }
        acquired
    }

    /// Acquires the lease, or returns a permit to work without one if the store is unavailable and the client's
    /// [`crate::UnavailablePolicy`] allows it. A lease held by another caller is always an error.
    ///
    /// # Errors
    /// See [`LeaseRequest::acquire`].
    ///
    /// # Cancel safety
    /// See [`LeaseRequest::acquire`].
    pub async fn acquire_or_unfenced(self) -> Result<Authority, AcquireError> {
        let (core, name) = (Arc::clone(&self.core), self.name.clone());
        let error = match self.acquire().await {
            Ok(lease) => return Ok(Authority::Fenced(lease)),
            Err(error) => error,
        };
        match name {
            Ok(name) if error.is_unavailable() => match core.outage.permit(&name) {
                Some(permit) => Ok(Authority::Unfenced(permit)),
                None => Err(error),
            },
            _ => Err(error),
        }
    }
}

impl fmt::Debug for LeaseRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LeaseRequest")
            .field("name", &self.name)
            .field("owner", &self.owner)
            .field("ttl", &self.ttl)
            .field("wait", &self.wait)
            .field("request", &self.request)
            .finish_non_exhaustive()
    }
}
