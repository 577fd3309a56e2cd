//! The `LEASE.*` commands.

use std::slice;
use std::sync::Arc;

use lease_core::limits::{HISTORY_COUNT_MAX, LIST_COUNT_MAX};
use lease_core::machine::{Command, LeaseInfo, LeaseKey, LeaseMachine};
use lease_core::wire::{
    AcquireCommand, AcquireReply, CancelReply, ForceReply, GetReply, HistoryEntry, HistoryEvent,
    HistoryReply, HoldersReply, LeaderReply, LeaseCommand, LeaseView, ListCommand, ListCursor, ListEntry,
    ListReply, ReleaseReply, RenewCommand, RenewManyCommand, RenewManyReply, RenewReply, Reply, TokenReply,
};
use lease_core::{Database, FenceToken, LeaseName, OwnerId, RequestId, SharedBytes, Timestamp};

use super::{CallError, loss_reason, operations, outcomes};
use crate::api::store::Store;
use crate::node::error::StoreError;
use crate::node::events::{LeaseEvent, LeaseEventKind};
use crate::runtime::Rt;

/// The default page size of `LEASE.LIST`.
const LIST_COUNT_DEFAULT: u64 = 100;
/// The default number of events that `LEASE.HISTORY` returns.
const HISTORY_COUNT_DEFAULT: u64 = 20;

impl<R: Rt> Store<R> {
    /// Executes a `LEASE.*` command as the server would and returns its RESP reply, which may be an error.
    ///
    /// # Cancel safety
    /// Dropping the future acts like a disconnect: logged commands remain, a wait is detached, and a grant without a
    /// request id is released.
    #[doc(hidden)]
    pub async fn execute(&self, database: Database, command: LeaseCommand) -> Reply {
        let reply = self.try_execute(database, command).await;
        reply.unwrap_or_else(|error| error.to_reply())
    }

    async fn try_execute(&self, database: Database, command: LeaseCommand) -> Result<Reply, CallError> {
        Ok(match command {
            LeaseCommand::Acquire(command) => self.acquire(database, command).await?.to_reply(),
            LeaseCommand::Renew(command) => self.renew(database, command).await?.to_reply(),
            LeaseCommand::RenewMany(command) => self.renew_many(database, command).await?.to_reply(),
            LeaseCommand::Release { name, token } => self.release(database, name, token).await?.to_reply(),
            LeaseCommand::Cancel { name, owner, request } => {
                self.cancel(database, name, owner, request).await?.to_reply()
            }
            LeaseCommand::Get { name } => self.get(database, name).await?.to_reply(),
            LeaseCommand::List(command) => self.list(database, command).await?.to_reply(),
            LeaseCommand::Token { name, owner } => self.token(database, name, &owner).await?.to_reply(),
            LeaseCommand::Force { name, reason, token } => {
                self.force(database, name, token, reason).await?.to_reply()
            }
            LeaseCommand::History { name, count } => self.history(database, name, count)?.to_reply(),
            LeaseCommand::Leader => self.leader_hint().to_reply(),
        })
    }

    /// Acquires a lease or waits for it.
    ///
    /// # Errors
    /// [`CallError`], which reports whether the request may have been applied. If so, retry with the same request id.
    ///
    /// # Cancel safety
    /// Dropping the future acts like a disconnect. A wait is detached; with a request id it keeps its position for two
    /// seconds. A grant without a request id is released; one with an id is kept for a retry until its TTL expires.
    pub async fn acquire(
        &self,
        database: Database,
        command: AcquireCommand,
    ) -> Result<AcquireReply, CallError> {
        let (operation, wait_ms) = operations::acquire(database, command);
        outcomes::acquired(self.commit_waiting(operation, wait_ms).await?)
    }

    /// Renews a lease that is still held.
    ///
    /// # Errors
    /// [`CallError`], which reports whether the command may have been applied. Retrying is safe.
    ///
    /// # Cancel safety
    /// If the future is dropped, the command may or may not be applied. Retrying is safe.
    pub async fn renew(&self, database: Database, command: RenewCommand) -> Result<RenewReply, CallError> {
        outcomes::renewed(self.commit(operations::renew(database, command)).await?)
    }

    /// Renews several leases independently in one log entry.
    ///
    /// # Errors
    /// [`CallError`], which reports whether the command may have been applied. Retrying is safe.
    ///
    /// # Cancel safety
    /// If the future is dropped, the command may or may not be applied. Retrying is safe.
    pub async fn renew_many(
        &self,
        database: Database,
        command: RenewManyCommand,
    ) -> Result<RenewManyReply, CallError> {
        outcomes::renewed_many(self.commit(operations::renew_many(database, command)).await?)
    }

    /// Releases a lease by token.
    ///
    /// # Errors
    /// [`CallError`], which reports whether the command may have been applied. Retrying is safe.
    ///
    /// # Cancel safety
    /// If the future is dropped, the command may or may not be applied. Retrying is safe.
    pub async fn release(
        &self,
        database: Database,
        name: LeaseName,
        token: FenceToken,
    ) -> Result<ReleaseReply, CallError> {
        let key = LeaseKey::new(database, name);
        outcomes::released(self.commit(operations::release(key, token)).await?)
    }

    /// Cancels a request permanently, ending its wait or releasing its lease.
    ///
    /// # Errors
    /// [`CallError`], which reports whether the command may have been applied. Retrying is safe.
    ///
    /// # Cancel safety
    /// If the future is dropped, the command may or may not be applied. Retrying is safe.
    pub async fn cancel(
        &self,
        database: Database,
        name: LeaseName,
        owner: OwnerId,
        request: RequestId,
    ) -> Result<CancelReply, CallError> {
        let key = LeaseKey::new(database, name);
        outcomes::cancelled(self.commit(Command::Cancel { key, owner, request }).await?)
    }

    /// Returns the holder of a lease. Linearizable.
    ///
    /// # Errors
    /// [`CallError`]; nothing was applied.
    ///
    /// # Cancel safety
    /// Cancel safe: the call is read-only.
    pub async fn get(&self, database: Database, name: LeaseName) -> Result<GetReply, CallError> {
        let key = LeaseKey::new(database, name);
        let view = |machine: &LeaseMachine, at: Timestamp| {
            let lease = machine.get(&key)?;
            Some(LeaseView {
                // A shared name is held until its last holder expires.
                remaining_ms: remaining_ms(machine.held_until(&key)?, at),
                held_for_ms: at.millis_since(lease.granted_at),
                owner: lease.owner,
                token: lease.token,
                waiters: lease.waiters,
                metadata: lease.metadata,
            })
        };
        let lease = self.read(slice::from_ref(&key), view).await?;
        Ok(GetReply { lease })
    }

    /// The token of a lease, if `owner` holds it, or of the field `owner` of a hash. Linearizable.
    ///
    /// # Errors
    /// [`CallError`]; nothing was applied.
    ///
    /// # Cancel safety
    /// Cancel safe: the call is read-only.
    pub async fn token(
        &self,
        database: Database,
        name: LeaseName,
        owner: &OwnerId,
    ) -> Result<TokenReply, CallError> {
        let key = LeaseKey::new(database, name);
        let token = self.read(slice::from_ref(&key), |machine, _| machine.token_of(&key, owner));
        Ok(TokenReply { token: token.await? })
    }

    /// One page of the leases of a database.
    ///
    /// # Errors
    /// [`CallError`]; nothing was applied.
    ///
    /// # Cancel safety
    /// Cancel safe: the call is read-only.
    pub async fn list(&self, database: Database, command: ListCommand) -> Result<ListReply, CallError> {
        Ok(self.list_holders(database, command).await?.page)
    }

    /// Like [`Self::list`], with the mode and fencing token of each co-holder.
    ///
    /// # Errors
    /// [`CallError`]; nothing was applied.
    ///
    /// # Cancel safety
    /// Cancel safe: the call is read-only.
    pub async fn list_holders(
        &self,
        database: Database,
        command: ListCommand,
    ) -> Result<HoldersReply, CallError> {
        let cursor = command.cursor.as_ref().map(parse_cursor).transpose()?;
        let count = command.count.unwrap_or(LIST_COUNT_DEFAULT).min(LIST_COUNT_MAX);
        let count = usize::try_from(count).unwrap_or(usize::MAX);
        let look = |machine: &LeaseMachine, at| {
            let layout = self.parts().replica.layout();
            let slot = match cursor {
                None => 0,
                Some((of_cursor, slot)) if of_cursor == layout => slot,
                Some(_) => return Err(CallError::ForeignCursor),
            };
            let page = machine.list_holders(database, command.prefix.as_slice(), slot, count);
            Ok((page, layout, at))
        };
        let (page, layout, at) = self.read_all(look).await??;
        let next = (page.next_cursor != 0).then(|| ListCursor::new(format!("{layout}-{}", page.next_cursor)));
        let holders = page.holders.into_iter();
        let (leases, shares) = holders.map(|(lease, share)| (listed(lease, at), share)).unzip();
        let page = ListReply { next, leases };
        Ok(HoldersReply { page, shares })
    }

    /// Revokes a lease, either from any holder or only the grant with `token`. Mutual exclusion ends immediately; the
    /// holder finds out at its next renewal.
    ///
    /// # Errors
    /// [`CallError`], which reports whether the command may have been applied. Without a token, a retry could revoke
    /// the next holder's lease.
    ///
    /// # Cancel safety
    /// Not cancel safe: if the future is dropped, the command may or may not be applied. Without a token, a retry could
    /// revoke the next holder's lease.
    pub async fn force(
        &self,
        database: Database,
        name: LeaseName,
        token: Option<FenceToken>,
        reason: SharedBytes,
    ) -> Result<ForceReply, CallError> {
        let key = LeaseKey::new(database, name);
        outcomes::forced(self.commit(Command::Force { key, token, reason }).await?)
    }

    /// Returns the leader known to this node, as a routing hint for clients.
    pub(crate) fn leader_hint(&self) -> LeaderReply {
        let node = &self.parts().node;
        LeaderReply {
            node: node.node(),
            leader: self.confirmed_leader(),
            term: node.whole_term(),
        }
    }

    /// Returns a lease's recent events from this node's memory.
    ///
    /// # Errors
    /// [`CallError`] if the node has failed; a failed node serves no local reads.
    pub fn history(
        &self,
        database: Database,
        name: LeaseName,
        count: Option<u64>,
    ) -> Result<HistoryReply, CallError> {
        if let Some(failure) = self.failure() {
            return Err(StoreError::Failed(Arc::new(failure)).into());
        }
        let count = count.unwrap_or(HISTORY_COUNT_DEFAULT).min(HISTORY_COUNT_MAX);
        let events = self.events(
            &LeaseKey::new(database, name),
            usize::try_from(count).unwrap_or(usize::MAX),
        );
        Ok(HistoryReply {
            events: events.into_iter().map(history_entry).collect(),
        })
    }
}

/// Returns the layout of the replica that made the cursor, and a slot in it.
fn parse_cursor(cursor: &ListCursor) -> Result<(u64, u32), CallError> {
    let parse = || {
        let (layout, slot) = std::str::from_utf8(cursor.as_bytes()).ok()?.split_once('-')?;
        layout.parse().ok().zip(slot.parse().ok())
    };
    parse().ok_or(CallError::ForeignCursor)
}

fn remaining_ms(deadline: Timestamp, at: Timestamp) -> Option<u64> {
    (deadline != Timestamp::NEVER).then(|| deadline.millis_since(at))
}

fn listed(lease: LeaseInfo, at: Timestamp) -> ListEntry {
    ListEntry {
        name: lease.name,
        owner: lease.owner,
        token: lease.token,
        remaining_ms: remaining_ms(lease.deadline, at),
        waiters: lease.waiters,
    }
}

pub(super) fn history_entry(event: LeaseEvent) -> HistoryEntry {
    let (kind, reason) = match event.kind {
        LeaseEventKind::Granted => (HistoryEvent::Granted, None),
        LeaseEventKind::Ended { reason } => (HistoryEvent::Ended, Some(loss_reason(reason))),
    };
    HistoryEntry {
        event: kind,
        token: event.token,
        owner: event.owner,
        at: event.at,
        reason,
    }
}
