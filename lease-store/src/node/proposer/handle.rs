//! The way to the proposer, and an answer under way.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Poll, Waker};
use std::time::Duration;

use lease_core::machine::codec::{CodecError, EncodedCommand};
use lease_core::machine::{Command, Operation, Outcome, Repeat};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use super::BYTES_ASKED_MAX;
use super::batch::{Ask, Doubt, Origin};
use crate::node::error::StoreError;
use crate::node::forward::{Forwarded, LeaderTime, Outcomes};
use crate::node::orphans::{IfUndelivered, Orphans};
use crate::node::role::Role;
use crate::node::stalls::SharedStalls;
use crate::runtime::{Instant, Rt};

/// How long a caller waits for an outcome. Longer than a caller waits for a leader, so that whoever was surely not applied
/// is told so.
pub(super) const ANSWER_WITHIN: Duration = Duration::from_millis(2_000);

/// For the first poll of a command, which proposes it, if it is awaited later. That poll then starts no timer: most
/// commands of a pipeline have their outcome by the time that they are awaited.
pub(crate) static PIPELINE_WAKER: &Waker = Waker::noop();

/// What a caller asks to have applied.
#[derive(Debug, Clone)]
pub(crate) struct Request {
    pub(crate) command: EncodedCommand,
    /// Whether it may be applied twice.
    pub(crate) repeat: Repeat,
    pub(crate) if_undelivered: IfUndelivered,
}

impl Request {
    /// A request to apply `command`.
    ///
    /// # Errors
    /// It does not fit a log entry.
    pub(crate) fn new(command: &Command, if_undelivered: IfUndelivered) -> Result<Self, CodecError> {
        Ok(Self {
            command: EncodedCommand::new(command)?,
            repeat: command.repeat(),
            if_undelivered,
        })
    }

    /// As [`Request::new`], for any operation.
    pub(crate) fn of_operation(
        operation: &Operation,
        if_undelivered: IfUndelivered,
    ) -> Result<Self, CodecError> {
        Ok(Self {
            command: EncodedCommand::of_operation(operation)?,
            repeat: operation.repeat(),
            if_undelivered,
        })
    }

    /// A request to let time pass.
    pub(crate) const fn tick() -> Self {
        Self {
            command: EncodedCommand::tick(),
            repeat: Repeat::Harmless,
            if_undelivered: IfUndelivered::Keep,
        }
    }

    /// What another node forwards. It has its number already, if it needs one, and is not sent again from here: the node
    /// that forwarded it does that, and knows whether its caller is still there.
    pub(crate) const fn of_peer(command: EncodedCommand) -> Self {
        Self {
            command,
            repeat: Repeat::Harmless,
            if_undelivered: IfUndelivered::Keep,
        }
    }
}

/// The way to the proposer.
#[derive(Debug)]
pub(crate) struct ProposerHandle<I> {
    pub(super) mailbox: mpsc::Sender<Ask<I>>,
    /// Bytes that may still be asked.
    pub(super) room: Arc<Semaphore>,
    pub(super) orphans: Arc<Orphans>,
    /// Counts what was asked: whatever is tried again keeps its place among the others.
    pub(super) asked: Arc<AtomicU64>,
    /// Counts what had to wait for a place.
    pub(super) delayed: Arc<AtomicU64>,
    pub(crate) stalls: SharedStalls<I>,
}

impl<I: Instant> ProposerHandle<I> {
    /// Proposes one command of a caller here, and waits for its outcome.
    ///
    /// # Errors
    /// [`StoreError`] says whether it may have been applied.
    ///
    /// # Cancel safety
    /// A command that is not in the log yet is dropped. One that is stays; a grant that nobody waits for any more is
    /// treated as its request says.
    pub(crate) async fn propose<R: Rt<Instant = I>>(&self, request: Request) -> Result<Outcome, StoreError> {
        let now = R::now();
        self.propose_since::<R>(request, now, now).await
    }

    /// As [`ProposerHandle::propose`], for a caller that has just read the clock, and whose request may have reached
    /// this node as early as `received_at`.
    pub(crate) async fn propose_since<R: Rt<Instant = I>>(
        &self,
        request: Request,
        asked_at: I,
        received_at: I,
    ) -> Result<Outcome, StoreError> {
        let place = self.place::<R>(&request, asked_at).await?;
        let mut answer = self.ask(place, request, Origin::Here, received_at);
        until_awaited().await;
        if let Ok(outcome) = answer.answer.try_recv() {
            return outcome;
        }
        if answer.answer.is_terminated() {
            return Err(StoreError::Unknown);
        }
        let outcome = Box::pin(R::timeout_at(asked_at + ANSWER_WITHIN, &mut answer.answer)).await;
        // The proposer answers everything that it took, unless it was ended in the middle.
        outcome.map_or(Err(StoreError::Unknown), |told| {
            told.unwrap_or(Err(StoreError::Unknown))
        })
    }

    /// Proposes what another node forwarded, in its order, but for what is too old for an answer. That node bounds how long
    /// it waits for the outcomes.
    pub(crate) async fn propose_for_peer<R: Rt<Instant = I>>(
        &self,
        commands: Vec<Forwarded>,
        role: Role<I>,
    ) -> Outcomes {
        let arrived_at = R::now();
        let mut answers = Vec::with_capacity(commands.len());
        for Forwarded {
            command,
            age,
            deadline,
        } in commands
        {
            let Some(received_at) = self.received_at(deadline, role, arrived_at) else {
                answers.push(Err(StoreError::Unavailable {
                    leader: role.leader(),
                }));
                continue;
            };
            let request = Request::of_peer(command);
            let place = self
                .place::<R>(&request, arrived_at - age.min(ANSWER_WITHIN))
                .await;
            answers.push(place.map(|place| self.ask(place, request, Origin::Peer, received_at)));
        }
        let mut outcomes = Vec::with_capacity(answers.len());
        for answer in answers {
            outcomes.push(match answer {
                Ok(mut answer) => (&mut answer.answer).await.unwrap_or(Err(StoreError::Unknown)),
                Err(refused) => Err(refused),
            });
        }
        outcomes
    }

    /// When a forwarded command that arrives at `now` counts as received; `None` if it has missed its deadline.
    fn received_at(&self, deadline: Option<LeaderTime>, role: Role<I>, now: I) -> Option<I> {
        let (Some(deadline), Some(stalls)) = (deadline, *self.stalls.borrow()) else {
            return Some(now);
        };
        let leading = role
            .leading()
            .filter(|leading| leading.id.term == deadline.term)?;
        let left = leading.clock.until(deadline.time, now).min(ANSWER_WITHIN);
        (!left.is_zero()).then(|| stalls.received_at(now + left))
    }

    /// Takes a place for a command: first there must be room for its bytes, then in the mailbox.
    /// A command without a place is surely not applied.
    async fn place<R: Rt<Instant = I>>(
        &self,
        request: &Request,
        asked_at: I,
    ) -> Result<Place<'_, I>, StoreError> {
        let sequence = self.asked.fetch_add(1, Ordering::Relaxed);
        let bytes = request.command.body_len().min(BYTES_ASKED_MAX);
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        let place = move |room, slot| Place {
            room,
            slot,
            sequence,
            asked_at,
        };
        if let Ok(room) = Arc::clone(&self.room).try_acquire_many_owned(bytes)
            && let Ok(slot) = self.mailbox.try_reserve()
        {
            return Ok(place(room, slot));
        }
        self.delayed.fetch_add(1, Ordering::Relaxed);
        let freed = async move {
            let room = Arc::clone(&self.room).acquire_many_owned(bytes).await.ok()?;
            Some(place(room, self.mailbox.reserve().await.ok()?))
        };
        // Boxed: the wait is rare, and would be most of every caller's future.
        Box::pin(async move {
            tokio::select! {
                biased;
                place = freed => place.ok_or(StoreError::ShutDown),
                () = R::sleep_until(asked_at + ANSWER_WITHIN) => Err(StoreError::Unavailable { leader: None }),
            }
        })
        .await
    }

    /// How many commands have had to wait for a place. One that waits is handed over only when it is polled again, so a
    /// later one can overtake it; if this is the same before and after a command's first poll, none can.
    pub(crate) fn delayed(&self) -> u64 {
        self.delayed.load(Ordering::Relaxed)
    }

    /// Hands a command to the proposer.
    fn ask(&self, place: Place<'_, I>, request: Request, origin: Origin, received_at: I) -> Answer {
        let (reply, answer) = oneshot::channel();
        let if_undelivered = request.if_undelivered.clone();
        place.slot.send(Ask {
            request,
            origin,
            number: None,
            doubt: Doubt::None,
            sequence: place.sequence,
            asked_at: place.asked_at,
            received_at,
            deadline: place.asked_at + ANSWER_WITHIN,
            reply,
            _room: Some(place.room),
        });
        Answer {
            answer,
            if_undelivered,
            orphans: Arc::clone(&self.orphans),
        }
    }
}

/// Is pending once if polled with [`PIPELINE_WAKER`].
fn until_awaited() -> impl Future<Output = ()> {
    let mut is_first = true;
    poll_fn(
        move |context| match std::mem::take(&mut is_first) && context.waker().will_wake(PIPELINE_WAKER) {
            true => Poll::Pending,
            false => Poll::Ready(()),
        },
    )
}

impl<I> Clone for ProposerHandle<I> {
    fn clone(&self) -> Self {
        Self {
            mailbox: self.mailbox.clone(),
            room: Arc::clone(&self.room),
            orphans: Arc::clone(&self.orphans),
            asked: Arc::clone(&self.asked),
            delayed: Arc::clone(&self.delayed),
            stalls: self.stalls.clone(),
        }
    }
}

/// Room for one command with the proposer.
struct Place<'a, I> {
    room: OwnedSemaphorePermit,
    slot: mpsc::Permit<'a, Ask<I>>,
    sequence: u64,
    asked_at: I,
}

/// An answer under way. Dropping it before it was looked at leaves a grant to the orphans.
struct Answer {
    answer: oneshot::Receiver<Result<Outcome, StoreError>>,
    if_undelivered: IfUndelivered,
    orphans: Arc<Orphans>,
}

impl Drop for Answer {
    fn drop(&mut self) {
        self.answer.close();
        if let Ok(Ok(outcome)) = self.answer.try_recv() {
            self.orphans.undelivered(&outcome, &self.if_undelivered);
        }
    }
}
