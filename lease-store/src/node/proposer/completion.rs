//! Handles a completed batch: replies to each caller, or queues its command for a retry.

use std::sync::Arc;

use lease_core::machine::{Outcome, Refusal as MachineRefusal, Repeat};

use super::batch::{Doubt, Origin, PendingCommand, Requester};
use super::route::State;
use super::{FORWARD_AGAIN_AFTER, PROPOSE_AGAIN_AFTER, Proposer};
use crate::node::error::StoreError;
use crate::node::orphans::{IfUndelivered, Undoing};
use crate::raft::error::{ProposeError, Refusal};
use crate::raft::types::LeadershipId;
use crate::runtime::Rt;

/// A batch that is no longer in flight.
pub(super) struct Done<I> {
    pub(super) requesters: Vec<Requester<I>>,
    pub(super) sent_at: I,
    pub(super) completion: Completion,
}

impl<I: Copy> Done<I> {
    /// When the batch was proposed, if this node proposed it and it holds no forwarded command. A follower holds
    /// commands back during a commit, so a commit delay cannot wait for its callers.
    pub(super) fn proposed_at(&self) -> Option<I> {
        let is_of_peer = |requester: &Requester<I>| matches!(requester, Requester::Caller(pending) if pending.origin == Origin::Peer);
        match self.completion {
            Completion::Proposed { .. } => (!self.requesters.iter().any(is_of_peer)).then_some(self.sent_at),
            Completion::Forwarded(_) => None,
        }
    }
}

/// The result of proposing or forwarding a batch.
pub(super) enum Completion {
    Proposed {
        id: LeadershipId,
        result: Result<Vec<Outcome>, ProposeError>,
    },
    Forwarded(Vec<Result<Outcome, StoreError>>),
}

impl<R: Rt> Proposer<R> {
    /// Delivers the outcomes of a batch, and queues the commands that can be retried.
    pub(super) fn on_done(
        &self,
        Done {
            requesters,
            sent_at,
            completion,
        }: Done<R::Instant>,
        state: &mut State<R::Instant>,
    ) {
        self.stalls.send_if_modified(|stalls| {
            stalls
                .iter_mut()
                .for_each(|stalls| stalls.note_batch(sent_at, R::now()));
            false
        });
        match completion {
            Completion::Proposed {
                result: Ok(outcomes), ..
            } => {
                for (requester, outcome) in requesters.into_iter().zip(outcomes) {
                    self.deliver(requester, Ok(outcome), state);
                }
            }
            Completion::Proposed {
                id,
                result: Err(error),
            } => {
                tracing::debug!(%error, commands = requesters.len(), "proposal failed or has an unknown outcome");
                if error.is_retryable() {
                    state.refused = Some((id, R::now() + PROPOSE_AGAIN_AFTER));
                }
                let failure = self.store_error(&error);
                for requester in requesters {
                    self.deliver_or_put_aside(requester, Err(failure.clone()), state);
                }
            }
            Completion::Forwarded(outcomes) => {
                let last_applied = outcomes.iter().rposition(Result::is_ok);
                for (position, (requester, outcome)) in requesters.into_iter().zip(outcomes).enumerate() {
                    // Do not retry: the command would take effect after one that was submitted later.
                    if Some(position) < last_applied || sent_at < state.forwarded_at {
                        self.deliver(requester, outcome, state);
                        continue;
                    }
                    if outcome.as_ref().is_err_and(StoreError::is_retryable) {
                        state
                            .not_before
                            .get_or_insert_with(|| R::now() + FORWARD_AGAIN_AFTER);
                    }
                    self.deliver_or_put_aside(requester, outcome, state);
                }
            }
        }
    }

    /// Delivers an outcome, or queues the command for a retry if it was certainly not applied or is safe to resend.
    /// These retries hide a short failover from callers.
    fn deliver_or_put_aside(
        &self,
        requester: Requester<R::Instant>,
        outcome: Result<Outcome, StoreError>,
        state: &mut State<R::Instant>,
    ) {
        match (requester, outcome) {
            (Requester::Caller(pending), Err(StoreError::Unavailable { .. })) => {
                self.put_aside(pending, state)
            }
            (Requester::Caller(mut pending), Err(StoreError::Unknown)) if pending.may_be_sent_again() => {
                pending.doubt = Doubt::MayBeApplied;
                self.put_aside(pending, state);
            }
            (requester, outcome) => self.deliver(requester, outcome, state),
        }
    }

    /// Queues a command until a leader is available, in its original order. Refuses it instead if it is late, if a peer
    /// forwarded it, or if this node has failed.
    pub(super) fn put_aside(&self, mut pending: PendingCommand<R::Instant>, state: &mut State<R::Instant>) {
        if let Some(stalls) = &*self.stalls.borrow() {
            pending.deadline.hold(stalls);
        }
        let late = R::now() >= pending.waits_until();
        if late || pending.origin == Origin::Peer || self.node.failure().is_some() {
            self.refuse(pending, state);
        } else {
            let place = state
                .waiting
                .partition_point(|other| other.sequence < pending.sequence);
            state.waiting.insert(place, pending);
        }
    }

    pub(super) fn refuse_overdue(&self, state: &mut State<R::Instant>) {
        let now = R::now();
        let (overdue, waiting) = std::mem::take(&mut state.waiting)
            .into_iter()
            .partition::<Vec<_>, _>(|pending| now >= pending.waits_until());
        state.waiting = waiting.into();
        for pending in overdue {
            self.refuse(pending, state);
        }
    }

    pub(super) fn refuse(&self, pending: PendingCommand<R::Instant>, state: &mut State<R::Instant>) {
        let failed = |failure| StoreError::Failed(Arc::new(failure));
        let unavailable = StoreError::Unavailable {
            leader: self.role.borrow().leader(),
        };
        let error = self.node.failure().map_or(unavailable, failed);
        self.deliver(Requester::Caller(pending), Err(error), state);
    }

    pub(super) fn deliver(
        &self,
        requester: Requester<R::Instant>,
        outcome: Result<Outcome, StoreError>,
        state: &mut State<R::Instant>,
    ) {
        match requester {
            Requester::Caller(pending) => self.answer(pending, outcome, state),
            Requester::Orphans(undoing) => match outcome {
                Ok(_) => self.undone(&undoing, state),
                Err(_) => self.orphans.again(undoing),
            },
        }
    }

    fn answer(
        &self,
        pending: PendingCommand<R::Instant>,
        outcome: Result<Outcome, StoreError>,
        state: &mut State<R::Instant>,
    ) {
        let outcome = match outcome {
            // The state machine has no cached outcome for the first copy, which may or may not have been applied.
            Ok(Outcome::Refused(MachineRefusal::NotRemembered | MachineRefusal::StaleIncarnation { .. }))
                if pending.number.is_some() && pending.doubt == Doubt::MayBeApplied =>
            {
                Err(StoreError::Unknown)
            }
            // This attempt failed, but an earlier copy may have been applied.
            Err(error) if pending.doubt == Doubt::MayBeApplied && !error.may_have_applied() => {
                Err(StoreError::Unknown)
            }
            outcome => outcome,
        };
        let is_own_write = pending.origin == Origin::Here && !pending.request.is_read();
        if outcome.is_err() && is_own_write && R::now() >= pending.deadline.at() {
            self.metrics.write_late();
        }
        let PendingCommand {
            request,
            number,
            reply,
            ..
        } = pending;
        if let Some(number) = number {
            let may_hold = outcome.as_ref().is_err_and(StoreError::may_have_applied);
            match &request.if_undelivered {
                // The caller gets an unknown outcome and no token, so it could never release the lock. Withdraw the
                // command.
                IfUndelivered::Release(key) if may_hold => {
                    self.orphans.withdraw(state.numbers.once(number), key.clone());
                }
                IfUndelivered::Release(_) | IfUndelivered::Keep => state.numbers.settle(number),
            }
        }
        if let Err(Ok(outcome)) = reply.send(outcome) {
            self.orphans.undelivered(&outcome, &request.if_undelivered);
        }
    }

    fn undone(&self, undoing: &Undoing, state: &mut State<R::Instant>) {
        self.orphans.undone();
        if let Some(attachment) = undoing.detaches {
            self.waiters.forget(attachment);
        }
        if let Some(number) = undoing.withdraws {
            state.numbers.settle(number);
        }
    }

    /// Fails a command that will not be sent, because its caller has gone or its deadline has passed.
    pub(super) fn give_up(&self, pending: PendingCommand<R::Instant>, state: &mut State<R::Instant>) {
        self.answer(pending, Err(StoreError::Unavailable { leader: None }), state);
    }

    fn store_error(&self, error: &ProposeError) -> StoreError {
        let failure = self.node.failure();
        match (error, failure) {
            (
                ProposeError::NotApplied {
                    reason: Refusal::TooLong { .. },
                },
                _,
            ) => StoreError::TooLarge,
            (_, Some(failure)) => StoreError::Failed(Arc::new(failure)),
            (ProposeError::NotApplied { .. }, None) => StoreError::Unavailable {
                leader: self.role.borrow().leader(),
            },
            (ProposeError::Unknown { .. }, None) => StoreError::Unknown,
        }
    }
}

impl<I> PendingCommand<I> {
    /// Whether this node may resend the command: it comes from a local caller, and it is either idempotent or numbered.
    const fn may_be_sent_again(&self) -> bool {
        let harmless = matches!(self.request.repeat, Repeat::Harmless);
        matches!(self.origin, Origin::Here) && (harmless || self.number.is_some())
    }
}
