pub(crate) mod builder;
mod by_token;
pub(crate) mod election;
mod list;
pub(crate) mod watch;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use lease_core::limits::REASON_BYTES_MAX;
use lease_core::wire::{
    CancelReply, ForceReply, GetReply, HistoryEntry, HistoryReply, LeaseCommand, LeaseView, Reservation,
    TokenReply,
};
use lease_core::{FenceToken, InvalidValue, LeaseName, OwnerId, RequestId, SharedBytes};

use crate::client::builder::ClientBuilder;
use crate::client::election::Election;
use crate::client::watch::{Events, Names, Watch};
use crate::error::{ConnectError, RequestError};
use crate::lease::context::Core;
use crate::lease::request::{LeaseRequest, SeveralNames};
use crate::transport::Command;
use crate::transport::caller::{Failure, Read, Repeat};

/// A lease-store client. Clones share the connections, the renewal watchdog and the owner id.
#[derive(Clone)]
pub struct FenceClient {
    core: Arc<Core>,
    events: Events,
}

impl FenceClient {
    /// Connects to `endpoints` (comma-separated `host:port`) with the [`ClientBuilder`] defaults, and returns as soon
    /// as one server responds.
    ///
    /// # Errors
    /// [`ConnectError`]; nothing was applied.
    ///
    /// # Cancel safety
    /// Cancel safe: no state is left behind.
    pub async fn connect(endpoints: &str) -> Result<Self, ConnectError> {
        Self::builder().connect(endpoints).await
    }

    /// Creates a client for an in-process store with the [`ClientBuilder`] defaults.
    ///
    /// # Errors
    /// [`ConnectError::NoRuntime`] outside of a tokio runtime.
    #[cfg(any(test, feature = "embedded"))]
    pub fn embedded(store: lease_store::LeaseStore) -> Result<Self, ConnectError> {
        Self::builder().embedded(store)
    }

    /// Returns a builder for configuring a client.
    pub fn builder() -> ClientBuilder {
        ClientBuilder::default()
    }

    /// Returns this client's owner id.
    #[must_use]
    pub fn owner(&self) -> &OwnerId {
        &self.core.owner
    }

    /// Returns the number of leases that this client is renewing.
    #[must_use]
    pub fn held(&self) -> usize {
        self.core.watchdog.watched()
    }

    /// Starts building a lease request. An invalid name is reported on acquire.
    pub fn lease(&self, name: impl AsRef<[u8]>) -> LeaseRequest {
        LeaseRequest::new(Arc::clone(&self.core), LeaseName::new(name).map(Into::into))
    }

    /// Starts building a request for 1 to 64 different names, which [`LeaseRequest::acquire_all`] acquires together.
    pub fn leases(&self, names: impl IntoIterator<Item = impl AsRef<[u8]>>) -> LeaseRequest<SeveralNames> {
        let names: Result<Vec<_>, _> = names.into_iter().map(LeaseName::new).collect();
        LeaseRequest::new(Arc::clone(&self.core), names.and_then(TryInto::try_into))
    }

    /// Returns the leader election on a name. An invalid name is reported on use.
    pub fn election(&self, name: impl AsRef<[u8]>) -> Election {
        Election::new(self.clone(), name.as_ref())
    }

    /// Creates a watch on the lease `names`, or on a prefix if `names` ends in `*`. [`Watch::begin`] subscribes it.
    #[must_use]
    pub fn watch(&self, names: impl AsRef<[u8]>) -> Watch {
        self.events.watch(Names::parse(names.as_ref()))
    }

    /// Returns the current lease on a name, or `None` if it is not held.
    ///
    /// # Errors
    /// [`RequestError`]. The call is read-only.
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub async fn get(&self, name: impl AsRef<[u8]>) -> Result<Option<LeaseView>, RequestError> {
        let command = LeaseCommand::Get {
            name: valid(LeaseName::new(name))?,
        };
        Ok(self.ask(command, GetReply::from_reply).await?.lease)
    }

    /// Returns the reservation of a name that is not held, but kept for a waiter that needs other names too.
    ///
    /// # Errors
    /// [`RequestError`]. The call is read-only. A server without `LEASE.RESERVED` refuses it.
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub async fn reserved(&self, name: impl AsRef<[u8]>) -> Result<Option<Reservation>, RequestError> {
        let command = Command::Reserved(valid(LeaseName::new(name))?);
        self.ask(command, Reservation::from_reply).await
    }

    /// Returns the recent events for a name that the responding node retains, newest first.
    ///
    /// # Errors
    /// [`RequestError`]. The call is read-only.
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub async fn history(
        &self,
        name: impl AsRef<[u8]>,
        count: Option<u64>,
    ) -> Result<Vec<HistoryEntry>, RequestError> {
        let command = LeaseCommand::History {
            name: valid(LeaseName::new(name))?,
            count,
        };
        Ok(self.ask(command, HistoryReply::from_reply).await?.events)
    }

    /// Returns the token of a lease that `owner` acquired with Redis `SET`, or `None` if `owner` does not hold it.
    ///
    /// # Errors
    /// [`RequestError`]. The call is read-only.
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub async fn token(
        &self,
        name: impl AsRef<[u8]>,
        owner: &OwnerId,
    ) -> Result<Option<FenceToken>, RequestError> {
        let command = LeaseCommand::Token {
            name: valid(LeaseName::new(name))?,
            owner: owner.clone(),
        };
        Ok(self.ask(command, TokenReply::from_reply).await?.token)
    }

    /// Revokes a lease, with a reason that the holder can see. Returns the revoked token, or `None` if the lease was
    /// not held.
    ///
    /// Intended for operators. Mutual exclusion ends immediately: the previous holder keeps working until it notices,
    /// and only fencing stops its writes. The request is not retried after a lost reply, because a retry could revoke
    /// the next holder's lease.
    ///
    /// # Errors
    /// [`RequestError`], which reports whether the lease may have been revoked.
    ///
    /// # Cancel safety
    /// Not cancel safe: if the future is dropped, the lease may or may not be revoked.
    pub async fn force(
        &self,
        name: impl AsRef<[u8]>,
        reason: impl AsRef<[u8]>,
    ) -> Result<Option<FenceToken>, RequestError> {
        let reason = valid_reason(reason.as_ref())?;
        let command = LeaseCommand::Force {
            name: valid(LeaseName::new(name))?,
            reason,
            token: None,
        };
        let caller = &self.core.caller;
        let asked = caller.ask(&command, Repeat::IfNotApplied, ForceReply::from_reply);
        match asked.await.map_err(request_error)?.answer {
            ForceReply::Released { token } => Ok(Some(token)),
            ForceReply::NotHeld => Ok(None),
        }
    }

    /// Cancels an acquire by its request id ([`LeaseRequest::request_id`]), ending its wait or releasing its lease. The
    /// request is never granted afterwards.
    ///
    /// # Errors
    /// [`RequestError`], which reports whether the request may have been cancelled.
    ///
    /// # Cancel safety
    /// Not cancel safe: if the future is dropped, the request may or may not be cancelled. Retrying is safe.
    pub async fn cancel(
        &self,
        name: impl AsRef<[u8]>,
        owner: &OwnerId,
        request: &RequestId,
    ) -> Result<CancelReply, RequestError> {
        let command = LeaseCommand::Cancel {
            name: valid(LeaseName::new(name))?,
            owner: owner.clone(),
            request: request.clone(),
        };
        self.ask(command, CancelReply::from_reply).await
    }

    /// Waits up to `limit` for background cleanup: releasing dropped leases and cancelling abandoned acquires. Call
    /// this before the process exits. Any lease left over expires with its TTL.
    ///
    /// # Cancel safety
    /// Cancel safe: the cleanup continues.
    pub async fn settle(&self, limit: Duration) {
        self.core.cleanup.settle(limit).await;
    }

    /// Sends a command that is safe to retry.
    async fn ask<R>(&self, command: impl Clone + Into<Command>, read: Read<R>) -> Result<R, RequestError> {
        let asked = self.core.caller.ask(&command, Repeat::Safely, read).await;
        Ok(asked.map_err(request_error)?.answer)
    }
}

impl fmt::Debug for FenceClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FenceClient")
            .field("owner", self.owner())
            .field("held", &self.held())
            .finish_non_exhaustive()
    }
}

pub(crate) fn request_error(failure: Failure) -> RequestError {
    match failure.error.refusal() {
        Some(reply) if !failure.may_have_applied => RequestError::Refused { reply: reply.clone() },
        _ => RequestError::Failed {
            source: failure.error,
            may_have_applied: failure.may_have_applied,
        },
    }
}

fn valid<T>(value: Result<T, InvalidValue>) -> Result<T, RequestError> {
    value.map_err(|invalid| RequestError::Invalid { invalid })
}

pub(crate) fn valid_reason(reason: &[u8]) -> Result<SharedBytes, RequestError> {
    if reason.len() > REASON_BYTES_MAX {
        let invalid = InvalidValue::Length {
            what: "reason",
            min: 0,
            max: REASON_BYTES_MAX,
            len: reason.len(),
        };
        return Err(RequestError::Invalid { invalid });
    }
    Ok(SharedBytes::from(reason))
}
