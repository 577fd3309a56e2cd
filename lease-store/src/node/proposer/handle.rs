//! Submits commands to the proposer. They are applied in the order of submission.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use lease_core::machine::codec::EncodedCommand;
use lease_core::machine::{Operation, Outcome, Repeat};
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use super::BYTES_ASKED_MAX;
use super::batch::{Doubt, Origin, PendingCommand};
use crate::node::error::StoreError;
use crate::node::forward::{Forwarded, Outcomes};
use crate::node::orphans::{IfUndelivered, Orphans};
use crate::node::role::Role;
use crate::node::stalls::{ANSWER_WITHIN, Deadline, IfLate, SharedStalls};
use crate::runtime::{Instant, Rt};

/// An encoded operation, and how the proposer must treat it.
#[derive(Debug, Clone)]
pub(crate) struct Request {
    pub(crate) command: EncodedCommand,
    pub(crate) repeat: Repeat,
    pub(crate) if_undelivered: IfUndelivered,
    pub(crate) if_late: IfLate,
}

impl Request {
    /// Encodes an operation, whose state machine version must be active.
    pub(crate) fn new(operation: &Operation) -> Result<Self, StoreError> {
        let command = EncodedCommand::of_operation(operation).map_err(|error| {
            tracing::debug!(%error, "a command does not fit a log entry");
            StoreError::TooLarge
        })?;
        Ok(Self {
            command,
            repeat: operation.repeat(),
            if_undelivered: IfUndelivered::of(operation),
            if_late: IfLate::of(operation),
        })
    }

    /// Encodes a read. If it is resent it returns its first result, because later writes may have been applied by then.
    pub(crate) fn read(operation: &Operation) -> Result<Self, StoreError> {
        Ok(Self {
            repeat: Repeat::NeedsNumber,
            if_late: IfLate::Invisible,
            ..Self::new(operation)?
        })
    }

    /// A command that needs no sequence number and no cleanup: a tick, or one for which a forwarding node provides both.
    pub(crate) const fn idempotent(command: EncodedCommand) -> Self {
        Self {
            command,
            repeat: Repeat::Harmless,
            if_undelivered: IfUndelivered::Keep,
            if_late: IfLate::Harmful,
        }
    }

    pub(super) fn is_read(&self) -> bool {
        self.if_late == IfLate::Invisible
    }

    fn bytes(&self) -> u32 {
        u32::try_from(self.command.body_len().min(BYTES_ASKED_MAX)).unwrap_or(u32::MAX)
    }
}

/// The sending side of the proposer's mailbox.
#[derive(Debug, Clone)]
pub(crate) struct ProposerHandle<I> {
    pub(super) mailbox: mpsc::Sender<PendingCommand<I>>,
    /// The byte budget: one permit for each byte that may still be submitted.
    pub(super) room: Arc<Semaphore>,
    pub(super) orphans: Arc<Orphans>,
    /// Counts submissions, so that a retried command keeps its position.
    pub(super) submitted: Arc<AtomicU64>,
    /// Held while a forwarded batch is submitted, so that a later batch cannot overtake one that is waiting for
    /// capacity.
    pub(super) peer_order: Arc<Mutex<()>>,
    pub(crate) stalls: SharedStalls<I>,
}

/// Reserved capacity for one command: its bytes and a mailbox slot.
pub(crate) struct Permit<'a, I>(OwnedSemaphorePermit, mpsc::Permit<'a, PendingCommand<I>>);

impl<I: Instant> ProposerHandle<I> {
    /// Submits a command of this node, and waits for its outcome.
    pub(crate) async fn propose<R: Rt<Instant = I>>(&self, request: Request) -> Result<Outcome, StoreError> {
        let now = R::now();
        let permit = self.reserve::<R>(&request, now).await?;
        self.submit(permit, request, Origin::Here, Deadline::starting(now))
            .outcome::<R>()
            .await
    }

    /// Proposes the commands that a peer forwarded, in order, except those that have missed their deadlines. The wait
    /// for the outcomes has no timeout here, because the peer has one.
    pub(crate) async fn propose_for_peer<R: Rt<Instant = I>>(
        &self,
        commands: Vec<Forwarded>,
        role: Role<I>,
    ) -> Outcomes {
        let arrived_at = R::now();
        let mut receipts = Vec::with_capacity(commands.len());
        let in_order = self.peer_order.lock().await;
        let stalls = *self.stalls.borrow();
        for forwarded in commands {
            let Some(deadline) = Deadline::of_peer(&forwarded, stalls.as_ref(), role.leading(), arrived_at)
            else {
                let leader = role.leader();
                receipts.push(Err(StoreError::Unavailable { leader }));
                continue;
            };
            let request = Request::idempotent(forwarded.command);
            let permit = self.reserve::<R>(&request, deadline.started_at()).await;
            receipts.push(permit.map(|permit| self.submit(permit, request, Origin::Peer, deadline)));
        }
        drop(in_order);
        let mut outcomes = Vec::with_capacity(receipts.len());
        for receipt in receipts {
            outcomes.push(match receipt {
                Ok(mut receipt) => (&mut receipt.receiver).await.unwrap_or(Err(StoreError::Unknown)),
                Err(refused) => Err(refused),
            });
        }
        outcomes
    }

    /// Reserves capacity for a command, if that needs no waiting.
    pub(crate) fn try_reserve(&self, request: &Request) -> Option<Permit<'_, I>> {
        let room = Arc::clone(&self.room)
            .try_acquire_many_owned(request.bytes())
            .ok()?;
        Some(Permit(room, self.mailbox.try_reserve().ok()?))
    }

    /// Waits for capacity for a command. After an error, the command is certainly not applied.
    pub(crate) async fn reserve<R: Rt<Instant = I>>(
        &self,
        request: &Request,
        started_at: I,
    ) -> Result<Permit<'_, I>, StoreError> {
        if let Some(permit) = self.try_reserve(request) {
            return Ok(permit);
        }
        // The wait is rare. It is boxed because it would otherwise be most of the size of every caller's future.
        Box::pin(async move {
            let freed = async {
                let room = Arc::clone(&self.room).acquire_many_owned(request.bytes()).await.ok()?;
                Some(Permit(room, self.mailbox.reserve().await.ok()?))
            };
            tokio::select! {
                biased;
                permit = freed => permit.ok_or(StoreError::ShutDown),
                () = R::sleep_until(started_at + ANSWER_WITHIN) => Err(StoreError::Unavailable { leader: None }),
            }
        })
        .await
    }

    /// Hands a command to the proposer.
    pub(crate) fn submit(
        &self,
        Permit(room, slot): Permit<'_, I>,
        request: Request,
        origin: Origin,
        deadline: Deadline<I>,
    ) -> Receipt<I> {
        let (reply, receiver) = oneshot::channel();
        let receipt = Receipt {
            receiver,
            started_at: deadline.started_at(),
            if_undelivered: request.if_undelivered.clone(),
            is_read: request.is_read(),
            orphans: Arc::clone(&self.orphans),
        };
        slot.send(PendingCommand {
            request,
            origin,
            number: None,
            doubt: Doubt::None,
            sequence: self.submitted.fetch_add(1, Ordering::Relaxed),
            deadline,
            reply,
            _room: Some(room),
        });
        receipt
    }
}

/// Receives the outcome of a submitted command.
///
/// If the receipt is dropped before the outcome is read, a command that has not been sent yet is discarded, and a grant
/// is treated as undelivered.
pub(crate) struct Receipt<I> {
    receiver: oneshot::Receiver<Result<Outcome, StoreError>>,
    pub(crate) started_at: I,
    pub(crate) if_undelivered: IfUndelivered,
    pub(crate) is_read: bool,
    orphans: Arc<Orphans>,
}

impl<I: Instant> Receipt<I> {
    /// Waits for the outcome. [`StoreError`] says whether the command may have been applied.
    pub(crate) async fn outcome<R: Rt<Instant = I>>(&mut self) -> Result<Outcome, StoreError> {
        // Most commands of a pipeline have their outcome by now, and need no timer.
        let received = match self.receiver.try_recv() {
            Err(oneshot::error::TryRecvError::Empty) => {
                let waited = Box::pin(R::timeout_at(self.started_at + ANSWER_WITHIN, &mut self.receiver));
                waited.await.ok().and_then(Result::ok)
            }
            received => received.ok(),
        };
        received.unwrap_or(Err(StoreError::Unknown))
    }
}

impl<I> Drop for Receipt<I> {
    fn drop(&mut self) {
        self.receiver.close();
        if let Ok(Ok(outcome)) = self.receiver.try_recv() {
            self.orphans.undelivered(&outcome, &self.if_undelivered);
        }
    }
}
