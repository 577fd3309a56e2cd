//! `LEASE.LOCK`: several names, shared leases and semaphores.

use lease_core::machine::{Holder, LeaseKey, Lock, LockGrant, MachineVersion, Operation, Wait};
use lease_core::wire::{AcquireReply, LockCommand, LockReply, LockTokens, Reservation};
use lease_core::{Database, LeaseName};

use super::CallError;
use super::leases::acquired;
use crate::api::store::Store;
use crate::node::events::{Changes, Wake};
use crate::node::orphans::IfUndelivered;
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
        self.require(MachineVersion::LOCKS).await?;
        let for_ms = command.wait_ms;
        let lock = |wait| {
            Operation::Lock(Box::new(Lock {
                database,
                names: command.names,
                sharing: command.sharing,
                owner: command.owner,
                ttl: command.ttl,
                wait,
                request: command.request,
                metadata: command.metadata,
            }))
        };
        let outcome = if for_ms == 0 {
            self.submit_operation(&lock(None), IfUndelivered::Keep).await?
        } else {
            let waiting = |attachment| lock(Some(Wait { for_ms, attachment }));
            self.submit_waiting(waiting, IfUndelivered::Keep).await?
        };
        let grants = LockGrant::of(&outcome);
        let Some(first) = grants.first() else {
            return acquired(outcome).map(LockReply::from);
        };
        let tokens = grants.iter().map(|grant| LockTokens {
            token: grant.token,
            fence: grant.fence,
        });
        Ok(LockReply {
            result: AcquireReply::Granted {
                token: first.token,
                remaining_ms: grants.iter().filter_map(|grant| grant.remaining_ms).min(),
                waited_ms: first.waited_ms,
            },
            tokens: tokens.collect(),
        })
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
        let first = self.survey(|machine, _| machine.reserved(&key)).await?;
        Ok(first.map(|Holder { owner, waiters, .. }| Reservation { owner, waiters }))
    }

    /// Returns a notification of the grants and ends of one lease, as this node applies them.
    #[must_use]
    pub fn changes(&self, key: LeaseKey) -> Changes {
        self.parts().events.blocked.register(vec![key], Wake::OnChange)
    }
}
