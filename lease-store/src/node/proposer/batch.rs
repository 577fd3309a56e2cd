//! Fills one log entry with commands, and records the requester of each.

use std::collections::VecDeque;
use std::time::Duration;

use lease_core::limits::BATCH_COMMANDS_MAX;
use lease_core::machine::Outcome;
use lease_core::machine::codec::EncodedCommand;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};

use super::handle::Request;
use crate::node::error::StoreError;
use crate::node::forward::Forwarded;
use crate::node::orphans::{Orphans, Undoing};
use crate::node::stalls::{Deadline, Queue, Stalls};
use crate::runtime::Instant;

/// The size at which an entry takes no more commands. Small entries keep the log's cache and the frames sent to
/// followers small.
const ENTRY_BYTES_TARGET: usize = 1_024 * 1_024;

pub(super) type ReplyTo = oneshot::Sender<Result<Outcome, StoreError>>;

/// A submitted command whose caller has not received a reply yet.
#[derive(Debug)]
pub(super) struct PendingCommand<I> {
    pub(super) request: Request,
    pub(super) origin: Origin,
    /// The number by which the state machine recognizes a duplicate. It is assigned when a command that is not
    /// idempotent is first forwarded.
    pub(super) number: Option<u64>,
    pub(super) doubt: Doubt,
    /// The command's position in this node's order of submission.
    pub(super) sequence: u64,
    pub(super) deadline: Deadline<I>,
    pub(super) reply: ReplyTo,
    /// The command's share of the proposer's byte budget, released on drop.
    pub(super) _room: Option<OwnedSemaphorePermit>,
}

impl<I: Instant> PendingCommand<I> {
    /// The time at which the command stops waiting for a leader.
    pub(super) fn waits_until(&self) -> I {
        match self.doubt {
            Doubt::None => self.deadline.for_leader(),
            Doubt::MayBeApplied => self.deadline.at(),
        }
    }
}

/// Whether an earlier attempt to send a command had an unknown outcome.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Doubt {
    None,
    MayBeApplied,
}

/// Where a command comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    /// A caller on this node. The command may be forwarded to the leader.
    Here,
    /// A peer that believed this node to be the leader. The command is never forwarded again, so it cannot loop.
    Peer,
}

/// The source of one command in an entry: a caller, or the cleanup of an orphan.
#[derive(Debug)]
pub(super) enum Requester<I> {
    Caller(PendingCommand<I>),
    Orphans(Undoing),
}

impl<I: Instant> Requester<I> {
    /// Prepares `command` for forwarding. A cleanup command has no age or deadline, so the leader never drops it as
    /// late.
    pub(super) fn forwarded(&self, command: EncodedCommand, stalls: Option<&Stalls<I>>, now: I) -> Forwarded {
        let (age, deadline) = match self {
            Self::Caller(pending) => (
                now - pending.deadline.started_at(),
                stalls.and_then(|stalls| stalls.leader_time(pending.deadline.at())),
            ),
            Self::Orphans(_) => (Duration::ZERO, None),
        };
        Forwarded {
            command,
            age,
            deadline,
        }
    }
}

/// The commands of one entry, before it is proposed or forwarded.
pub(super) struct Batch<I> {
    pub(super) requesters: Vec<Requester<I>>,
    /// Commands that were left out because their callers have gone.
    pub(super) gone: Vec<PendingCommand<I>>,
    bytes: usize,
}

impl<I: Instant> Batch<I> {
    /// Fills an entry from these sources, in order: cleanup commands, `first`, `waiting` and `inbox`.
    ///
    /// The entry never exceeds [`BATCH_COMMANDS_MAX`] commands. A larger one would stop every replica permanently.
    pub(super) fn fill(
        orphans: &Orphans,
        first: Option<PendingCommand<I>>,
        waiting: &mut VecDeque<PendingCommand<I>>,
        inbox: &mut mpsc::Receiver<PendingCommand<I>>,
    ) -> Self {
        let asked = waiting.len().saturating_add(inbox.len()).saturating_add(1);
        let mut batch = Self {
            requesters: Vec::with_capacity(asked.min(BATCH_COMMANDS_MAX)),
            gone: Vec::new(),
            bytes: 0,
        };
        let kept_for_first = usize::from(first.is_some());
        while batch.has_room_beside(kept_for_first)
            && let Some(undoing) = orphans.pop()
        {
            batch.push(undoing.command.body_len(), Requester::Orphans(undoing));
        }
        first.into_iter().for_each(|pending| batch.push_pending(pending));
        while batch.has_room_beside(0)
            && let Some(pending) = waiting.pop_front()
        {
            batch.push_pending(pending);
        }
        while batch.has_room_beside(0)
            && let Ok(pending) = inbox.try_recv()
        {
            batch.push_pending(pending);
        }
        batch
    }

    /// Whether one more command fits while `kept` slots stay reserved.
    const fn has_room_beside(&self, kept: usize) -> bool {
        self.requesters.len().saturating_add(kept) < BATCH_COMMANDS_MAX && self.bytes < ENTRY_BYTES_TARGET
    }

    pub(super) const fn is_full(&self) -> bool {
        !self.has_room_beside(0)
    }

    /// Adds a command, unless its caller has gone.
    fn push_pending(&mut self, pending: PendingCommand<I>) {
        if pending.reply.is_closed() {
            self.gone.push(pending);
        } else {
            self.push(pending.request.command.body_len(), Requester::Caller(pending));
        }
    }

    /// Removes and returns the commands that have missed their deadlines.
    pub(super) fn take_late(
        &mut self,
        stalls: Option<&Stalls<I>>,
        queue: Queue<I>,
        now: I,
    ) -> Vec<PendingCommand<I>> {
        self.take(|pending| {
            if let Some(stalls) = stalls {
                pending.deadline.dequeue(stalls, queue, now);
            }
            now >= pending.deadline.at()
        })
    }

    /// Removes and returns the commands that peers forwarded.
    pub(super) fn take_of_peers(&mut self) -> Vec<PendingCommand<I>> {
        self.take(|pending| pending.origin == Origin::Peer)
    }

    fn take(&mut self, mut is_taken: impl FnMut(&mut PendingCommand<I>) -> bool) -> Vec<PendingCommand<I>> {
        let taken = self.requesters.extract_if(.., |requester| match requester {
            Requester::Caller(pending) => is_taken(pending),
            Requester::Orphans(_) => false,
        });
        let commands = taken.filter_map(|requester| match requester {
            Requester::Caller(pending) => Some(pending),
            Requester::Orphans(_) => None,
        });
        commands.collect()
    }

    fn push(&mut self, bytes: usize, requester: Requester<I>) {
        self.bytes = self.bytes.saturating_add(bytes);
        self.requesters.push(requester);
    }
}

#[cfg(test)]
mod tests {
    use lease_core::machine::codec;
    use lease_core::{Attachment, limits};

    use super::*;
    use crate::node::stalls::ANSWER_WITHIN;
    use crate::runtime::{AsyncRuntime, Rt as _, Tokio};

    type Instant = <Tokio as AsyncRuntime>::Instant;
    type Answers = Vec<oneshot::Receiver<Result<Outcome, StoreError>>>;

    fn pending_commands(
        count: usize,
        command: &EncodedCommand,
    ) -> (VecDeque<PendingCommand<Instant>>, Answers) {
        let pending = |sequence| {
            let (reply, answer) = oneshot::channel();
            let pending = PendingCommand {
                request: Request::idempotent(command.clone()),
                origin: Origin::Here,
                number: None,
                doubt: Doubt::None,
                sequence,
                deadline: Deadline::starting(Tokio::now()),
                reply,
                _room: None,
            };
            (pending, answer)
        };
        (0..count as u64).map(pending).unzip()
    }

    fn orphans(count: u64) -> Orphans {
        let orphans = Orphans::default();
        for number in 1..=count {
            orphans.detach(Attachment {
                node: 1,
                incarnation: 1,
                number,
            });
        }
        orphans
    }

    /// Fills entries until no command is left, and returns the number of commands in each.
    fn fill_all(
        orphans: &Orphans,
        mut first: Option<PendingCommand<Instant>>,
        mut waiting: VecDeque<PendingCommand<Instant>>,
    ) -> Vec<usize> {
        let (_mailbox, mut inbox) = mpsc::channel(1);
        let mut entries = Vec::new();
        loop {
            let batch = Batch::fill(orphans, first.take(), &mut waiting, &mut inbox);
            if batch.requesters.is_empty() {
                return entries;
            }
            let commands = batch.requesters.iter().map(|requester| match requester {
                Requester::Caller(pending) => pending.request.command.clone(),
                Requester::Orphans(undoing) => undoing.command.clone(),
            });
            let body = codec::join(&commands.collect::<Vec<_>>()).unwrap();
            assert_eq!(
                codec::decode_body(&body).unwrap().operations.len(),
                batch.requesters.len()
            );
            entries.push(batch.requesters.len());
        }
    }

    #[test]
    fn an_entry_never_holds_more_commands_than_replicas_accept_with_or_without_callers() {
        let (mut one, _answer) = pending_commands(1, &EncodedCommand::tick());
        let entries = fill_all(&orphans(1_300), one.pop_front(), VecDeque::new());
        assert_eq!(entries.iter().sum::<usize>(), 1_301);
        let (waiting, _answers) = pending_commands(600, &EncodedCommand::tick());
        let entries = fill_all(&orphans(5), None, waiting);
        assert_eq!(entries, [BATCH_COMMANDS_MAX, 605 - BATCH_COMMANDS_MAX]);
    }

    #[test]
    fn a_command_that_waited_too_long_is_left_out_although_its_connection_is_open() {
        let (mut waiting, _answers) = pending_commands(2, &EncodedCommand::tick());
        let (_mailbox, mut inbox) = mpsc::channel(1);
        let late = Tokio::now() + ANSWER_WITHIN;
        waiting.back_mut().unwrap().deadline = Deadline::starting(late);
        let queue = Queue {
            leading_since: None,
            full_batch_at: late,
        };
        let mut batch = Batch::fill(&orphans(0), None, &mut waiting, &mut inbox);
        assert_eq!(
            (batch.take_late(None, queue, late).len(), batch.requesters.len()),
            (1, 1)
        );
    }

    #[test]
    fn callers_that_were_put_aside_with_large_values_are_not_refused_together() {
        let large = lease_core::machine::Set {
            key: lease_core::machine::LeaseKey::new(
                lease_core::Database::ZERO,
                lease_core::LeaseName::new("a").unwrap(),
            ),
            value: lease_core::OwnerId::redis_value(vec![b'v'; limits::VALUE_BYTES_DEFAULT]).unwrap(),
            expiry: lease_core::machine::SetExpiry::Never,
            condition: lease_core::machine::SetCondition::Always,
        };
        let large = EncodedCommand::new(&lease_core::machine::Command::Set(large)).unwrap();
        let (waiting, _answers) = pending_commands(100, &large);
        assert_eq!(fill_all(&orphans(1), None, waiting).iter().sum::<usize>(), 101);
    }
}
