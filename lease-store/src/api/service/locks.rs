//! `LEASE.LOCK`: several names, shared leases and semaphores.

use lease_core::machine::{Holder, LeaseKey};
use lease_core::wire::{LockCommand, LockReply, Reservation};
use lease_core::{Database, LeaseName};

use super::{CallError, operations, outcomes};
use crate::api::store::Store;
use crate::runtime::Rt;

impl<R: Rt> Store<R> {
    /// Acquires all names of a request or none, or waits for them. Each lease is renewed and released on its own.
    ///
    /// # Errors
    /// [`CallError`], which reports whether the request may have been applied. If so, retry with the same request id.
    ///
    /// # Cancel safety
    /// Dropping the future acts like a disconnect. A wait keeps its position for two seconds, and a grant is kept for a
    /// retry until its TTL expires.
    pub async fn lock(&self, database: Database, command: LockCommand) -> Result<LockReply, CallError> {
        let (operation, wait_ms) = operations::lock(database, command);
        self.require(operation.since()).await?;
        outcomes::locked(self.commit_waiting(operation, wait_ms).await?)
    }

    /// Returns the reservation of a name that is free, but kept for a waiter that needs other names too. Linearizable.
    ///
    /// # Errors
    /// [`CallError`]; nothing was applied.
    ///
    /// # Cancel safety
    /// Cancel safe: the call is read-only.
    pub async fn reserved(
        &self,
        database: Database,
        name: LeaseName,
    ) -> Result<Option<Reservation>, CallError> {
        let key = LeaseKey::new(database, name);
        let first = self.read_all(|machine, _| machine.reserved(&key)).await?;
        Ok(first.map(|Holder { owner, waiters, .. }| Reservation { owner, waiters }))
    }
}
