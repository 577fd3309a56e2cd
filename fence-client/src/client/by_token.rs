//! Leases whose token is kept elsewhere: by a script that acquires, works and releases in separate commands,
//! or after [`crate::Lease::into_fence`]. They are not renewed automatically, and their loss is not reported.

use std::time::Duration;

use lease_core::wire::{ForceReply, LeaseCommand, ReleaseReply, RenewCommand, RenewReply};
use lease_core::{Fence, Ttl};

use crate::client::{FenceClient, request_error, valid, valid_reason};
use crate::error::RequestError;
use crate::transport::caller::Repeat;

impl FenceClient {
    /// Renews a lease by token, for `ttl` from now or, by default, for the TTL it was acquired with.
    ///
    /// Measure the remaining time in the reply from the start of this call, not from its return.
    ///
    /// # Errors
    /// [`RequestError`], which reports whether the lease may have been renewed. A lease that has already ended is a
    /// reply, not an error.
    ///
    /// # Cancel safety
    /// Not cancel safe: if the future is dropped, the lease may or may not be renewed. Retrying is safe.
    pub async fn renew(&self, fence: &Fence, ttl: Option<Duration>) -> Result<RenewReply, RequestError> {
        let command = LeaseCommand::Renew(RenewCommand {
            name: fence.resource.clone(),
            token: fence.token,
            ttl: valid(ttl.map(Ttl::from_duration).transpose())?,
        });
        self.ask(command, RenewReply::from_reply).await
    }

    /// Releases a lease by token. A later grant of the same name is never affected.
    ///
    /// # Errors
    /// [`RequestError`], which reports whether the lease may have been released. A lease that has already ended is a
    /// reply, not an error.
    ///
    /// # Cancel safety
    /// Not cancel safe: if the future is dropped, the lease may or may not be released. Retrying is safe.
    pub async fn release(&self, fence: &Fence) -> Result<ReleaseReply, RequestError> {
        let caller = &self.core.caller;
        let released = caller.release(fence, caller.operation_timeout).await;
        released.map_err(request_error)
    }

    /// Revokes a lease by token and returns whether it was still held. Unlike [`FenceClient::force`], this never
    /// affects a later grant.
    ///
    /// # Errors
    /// [`RequestError`], which reports whether the lease may have been revoked.
    ///
    /// # Cancel safety
    /// Not cancel safe: if the future is dropped, the lease may or may not be revoked. Retrying is safe.
    pub async fn force_release(&self, fence: &Fence, reason: impl AsRef<[u8]>) -> Result<bool, RequestError> {
        let command = LeaseCommand::Force {
            name: fence.resource.clone(),
            reason: valid_reason(reason.as_ref())?,
            token: Some(fence.token),
        };
        let caller = &self.core.caller;
        let asked = caller.ask(&command, Repeat::Safely, ForceReply::from_reply);
        let understood = asked.await.map_err(request_error)?;
        // An attempt whose answer was lost may have ended it.
        Ok(understood.answer != ForceReply::NotHeld || understood.may_have_applied)
    }
}
