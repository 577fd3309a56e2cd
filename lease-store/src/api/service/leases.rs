//! The `LEASE.*` commands.

use lease_core::limits::{HISTORY_COUNT_MAX, LIST_COUNT_MAX};
use lease_core::machine::{
    Acquire, Command, EndReason, Holder, LeaseInfo, LeaseKey, LeaseMachine, Outcome, ReleaseCause, Renewal,
    ValueKind, Wait,
};
use lease_core::wire::{
    AcquireCommand, AcquireReply, CancelReply, ForceReply, GetReply, HistoryEntry, HistoryEvent,
    HistoryReply, HoldersReply, LeaderReply, LeaseCommand, LeaseView, ListCommand, ListCursor, ListEntry,
    ListReply, LossReason, ReleaseReply, RenewCommand, RenewManyCommand, RenewManyReply, RenewReply, Reply,
    TokenReply,
};
use lease_core::{Database, FenceToken, LeaseName, OwnerId, RequestId, SharedBytes, Timestamp};

use std::sync::Arc;

use super::CallError;
use crate::api::store::{Seen, Store};
use crate::disk::crash_point::CrashPoint;
use crate::node::error::StoreError;
use crate::node::events::{LeaseEvent, LeaseEventKind};
use crate::node::orphans::IfUndelivered;
use crate::runtime::Rt;

/// Leases of one page if the client names no count.
const LIST_COUNT_DEFAULT: u64 = 100;
/// Events of one answer if the client names no count.
const HISTORY_COUNT_DEFAULT: u64 = 20;

impl<R: Rt> Store<R> {
    /// Executes a `LEASE.*` command as the server would and returns its RESP reply, which may be an error.
    ///
    /// # Cancel safety
    /// Dropping the future acts like a disconnect: logged commands remain, a wait is detached, and a grant without a
    /// request id is released.
    pub async fn execute(&self, database: Database, command: LeaseCommand) -> Reply {
        let replied = match command {
            LeaseCommand::Acquire(command) => self
                .acquire(database, command)
                .await
                .map(|reply| reply.to_reply()),
            LeaseCommand::Renew(command) => self.renew(database, command).await.map(|reply| reply.to_reply()),
            LeaseCommand::RenewMany(command) => self
                .renew_many(database, command)
                .await
                .map(|reply| reply.to_reply()),
            LeaseCommand::Release { name, token } => self
                .release(database, name, token)
                .await
                .map(|reply| reply.to_reply()),
            LeaseCommand::Cancel { name, owner, request } => self
                .cancel(database, name, owner, request)
                .await
                .map(|reply| reply.to_reply()),
            LeaseCommand::Get { name } => self.get(database, name).await.map(|reply| reply.to_reply()),
            LeaseCommand::List(command) => self.list(database, command).await.map(|reply| reply.to_reply()),
            LeaseCommand::Token { name, owner } => self
                .token(database, name, &owner)
                .await
                .map(|reply| reply.to_reply()),
            LeaseCommand::Force { name, reason, token } => self
                .force(database, name, token, reason)
                .await
                .map(|reply| reply.to_reply()),
            LeaseCommand::History { name, count } => {
                self.history(database, name, count).map(|reply| reply.to_reply())
            }
            LeaseCommand::Leader => Ok(self.leader_hint().to_reply()),
        };
        replied.unwrap_or_else(|error| error.to_reply())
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
        let AcquireCommand {
            name,
            owner,
            ttl,
            wait_ms,
            request,
            metadata,
        } = command;
        let key = LeaseKey::new(database, name);
        let if_undelivered = if request.is_some() {
            IfUndelivered::Keep
        } else {
            IfUndelivered::Release(key.clone())
        };
        let acquire = Acquire {
            key,
            owner,
            ttl,
            wait: None,
            request,
            metadata,
        };
        let outcome = if wait_ms == 0 {
            self.submit(&Command::Acquire(acquire), if_undelivered).await?
        } else {
            let command = |attachment| {
                let wait = Some(Wait {
                    for_ms: wait_ms,
                    attachment,
                });
                Command::Acquire(Acquire { wait, ..acquire }).into()
            };
            self.submit_waiting(command, if_undelivered).await?
        };
        CrashPoint::AcquireApplied.pass();
        acquired(outcome)
    }

    /// Renews a lease that is still held.
    ///
    /// # Errors
    /// [`CallError`], which reports whether the command may have been applied. Retrying is safe.
    ///
    /// # Cancel safety
    /// If the future is dropped, the command may or may not be applied. Retrying is safe.
    pub async fn renew(&self, database: Database, command: RenewCommand) -> Result<RenewReply, CallError> {
        let RenewCommand { name, token, ttl } = command;
        let renewal = Renewal {
            key: LeaseKey::new(database, name),
            token,
            ttl,
        };
        let outcome = self.submit(&Command::Renew(renewal), IfUndelivered::Keep).await?;
        CrashPoint::RenewalApplied.pass();
        renewed(outcome)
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
        let renewals = command.leases.into_iter().map(|(name, token)| Renewal {
            key: LeaseKey::new(database, name),
            token,
            ttl: None,
        });
        let command = Command::RenewMany(renewals.collect());
        match self.submit(&command, IfUndelivered::Keep).await? {
            Outcome::RenewedMany(outcomes) => {
                let answers = outcomes.into_iter().map(renewed).collect::<Result<_, _>>()?;
                Ok(RenewManyReply { answers })
            }
            other => Err(unexpected("LEASE.MRENEW", other)),
        }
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
        let command = Command::Release {
            key,
            token,
            cause: ReleaseCause::Holder,
        };
        let outcome = self.submit(&command, IfUndelivered::Keep).await?;
        CrashPoint::ReleaseApplied.pass();
        match outcome {
            Outcome::Released { .. } => Ok(ReleaseReply::Released),
            Outcome::Lost { reason } => Ok(ReleaseReply::Lost {
                reason: loss_reason(reason),
            }),
            other => Err(unexpected("LEASE.RELEASE", other)),
        }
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
        let command = Command::Cancel {
            key: LeaseKey::new(database, name),
            owner,
            request,
        };
        match self.submit(&command, IfUndelivered::Keep).await? {
            Outcome::Cancelled => Ok(CancelReply::Cancelled),
            Outcome::Released { token } => Ok(CancelReply::Released { token }),
            Outcome::NotFound => Ok(CancelReply::NotFound),
            other => Err(unexpected("LEASE.CANCEL", other)),
        }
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
        let mut seen = self.see(&key).await?;
        if let Some(Seen { lease, .. }) = seen.as_mut().filter(|seen| seen.lease.kind == ValueKind::Set) {
            // A shared name is held until its last holder expires.
            let is_same =
                |machine: &LeaseMachine| machine.get(&key).is_some_and(|now| now.token == lease.token);
            let until = self.glance(|machine| machine.held_until(&key).filter(|_| is_same(machine)));
            lease.deadline = until.unwrap_or(lease.deadline);
        }
        let lease = seen.map(|seen| LeaseView {
            remaining_ms: seen.remaining_ms(),
            held_for_ms: seen.held_for_ms(),
            owner: seen.lease.owner,
            token: seen.lease.token,
            waiters: seen.lease.waiters,
            metadata: seen.lease.metadata,
        });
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
        let token = self
            .see(&key)
            .await?
            .and_then(|Seen { lease, .. }| match lease.kind {
                ValueKind::String => (lease.owner == *owner).then_some(lease.token),
                ValueKind::Set => self.glance(|machine| machine.token_of(&key, owner)),
            });
        Ok(TokenReply { token })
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
        let cursor = match &command.cursor {
            Some(cursor) => parse_cursor(cursor)?,
            None => 0,
        };
        let count = command.count.unwrap_or(LIST_COUNT_DEFAULT).min(LIST_COUNT_MAX);
        let count = usize::try_from(count).unwrap_or(usize::MAX);
        let look = |machine: &LeaseMachine, at| {
            (
                machine.list_holders(database, command.prefix.as_slice(), cursor, count),
                at,
            )
        };
        let (page, at) = self.survey(look).await?;
        let next = (page.next_cursor != 0).then(|| ListCursor::new(page.next_cursor.to_string()));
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
        let command = Command::Force {
            key: LeaseKey::new(database, name),
            token,
            reason,
        };
        match self.submit(&command, IfUndelivered::Keep).await? {
            Outcome::Released { token } => Ok(ForceReply::Released { token }),
            Outcome::NotFound => Ok(ForceReply::NotHeld),
            other => Err(unexpected("LEASE.FORCE", other)),
        }
    }

    /// Returns the leader known to this node, as a routing hint for clients.
    #[must_use]
    pub fn leader_hint(&self) -> LeaderReply {
        let status = self.status();
        LeaderReply {
            node: status.node,
            leader: self.confirmed_leader(),
            term: status.term,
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

pub(super) fn acquired(outcome: Outcome) -> Result<AcquireReply, CallError> {
    match outcome {
        Outcome::Granted {
            token,
            remaining_ms,
            waited_ms,
        } => Ok(AcquireReply::Granted {
            token,
            remaining_ms,
            waited_ms,
        }),
        Outcome::Held(Holder {
            token,
            owner,
            remaining_ms,
            held_for_ms,
            waiters,
        }) => Ok(AcquireReply::Held {
            token,
            remaining_ms,
            owner,
            held_for_ms,
            waiters,
        }),
        Outcome::Ended { token, reason } => Ok(AcquireReply::Ended {
            token,
            reason: loss_reason(reason),
        }),
        Outcome::Cancelled => Ok(AcquireReply::Ended {
            token: None,
            reason: LossReason::Cancelled,
        }),
        Outcome::Moved => Err(CallError::Moved),
        Outcome::WaitOver => Err(CallError::WaitOver),
        other => Err(unexpected("LEASE.ACQUIRE", other)),
    }
}

fn renewed(outcome: Outcome) -> Result<RenewReply, CallError> {
    match outcome {
        Outcome::Renewed { remaining_ms } => Ok(RenewReply::Renewed { remaining_ms }),
        Outcome::Lost { reason } => Ok(RenewReply::Lost {
            reason: loss_reason(reason),
        }),
        other => Err(unexpected("LEASE.RENEW", other)),
    }
}

pub(super) fn unexpected(command: &'static str, outcome: Outcome) -> CallError {
    if let Outcome::Refused(refusal) = outcome {
        return CallError::Refused(refusal);
    }
    tracing::error!(
        command,
        ?outcome,
        "the state machine returned an unexpected outcome for this command"
    );
    CallError::Unexpected { command }
}

pub(crate) fn loss_reason(reason: EndReason) -> LossReason {
    match reason {
        EndReason::Expired => LossReason::Expired,
        EndReason::Released => LossReason::Released,
        EndReason::Forced { reason } => LossReason::Forced { reason },
        EndReason::Superseded => LossReason::Superseded,
        EndReason::Overridden => LossReason::Overridden,
        EndReason::Orphaned => LossReason::Orphaned,
        EndReason::Cancelled => LossReason::Cancelled,
        EndReason::Unknown => LossReason::Unknown,
    }
}

fn parse_cursor(cursor: &ListCursor) -> Result<u32, CallError> {
    let number = std::str::from_utf8(cursor.as_bytes())
        .ok()
        .and_then(|text| text.parse().ok());
    number.ok_or(CallError::Invalid(lease_core::InvalidValue::NotANumber {
        what: "cursor",
    }))
}

fn listed(lease: LeaseInfo, at: Timestamp) -> ListEntry {
    let remaining_ms = (lease.deadline != Timestamp::NEVER).then(|| lease.deadline.millis_since(at));
    ListEntry {
        name: lease.name,
        owner: lease.owner,
        token: lease.token,
        remaining_ms,
        waiters: lease.waiters,
    }
}

fn history_entry(event: LeaseEvent) -> HistoryEntry {
    let LeaseEvent {
        owner,
        token,
        at,
        kind,
        ..
    } = event;
    let (event, reason) = match kind {
        LeaseEventKind::Granted => (HistoryEvent::Granted, None),
        LeaseEventKind::Ended { reason } => (HistoryEvent::Ended, Some(loss_reason(reason))),
    };
    HistoryEntry {
        event,
        token,
        owner,
        at,
        reason,
    }
}
