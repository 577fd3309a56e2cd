//! Computes the deadline by which a write must be forwarded or proposed. Pure: time is an argument.

use std::time::Duration;

use lease_core::machine::{Command, Operation, Renewal};

use super::Stalls;
use crate::config::timeouts::RaftTimeouts;
use crate::node::forward::{FORWARD_TIMEOUT, Forwarded};
use crate::node::role::Leading;
use crate::runtime::Instant;

/// How long a forwarded batch holds back the next one. A batch cannot be retried once the next has been sent, so this
/// is well above the time of a typical commit.
pub(crate) const SLOW_COMMIT: Duration = Duration::from_millis(200);
/// How long a caller waits for a leader to be known. An election takes about as long.
const LEADER_WITHIN: Duration = Duration::from_millis(1_500);
/// How long a caller waits for an outcome.
pub(crate) const ANSWER_WITHIN: Duration = Duration::from_millis(2_000);

const _: () = {
    let stall_limit = RaftTimeouts::DEFAULT.election().as_millis();
    // A write that waits behind a slow commit is not late.
    assert!(3 * SLOW_COMMIT.as_millis() < stall_limit);
    assert!(2 * stall_limit <= LEADER_WITHIN.as_millis());
    // A caller learns of a refusal or a failed forward before it gives up with an unknown outcome.
    assert!(LEADER_WITHIN.as_millis() < FORWARD_TIMEOUT.as_millis());
    assert!(FORWARD_TIMEOUT.as_millis() < ANSWER_WITHIN.as_millis());
};

/// What a command can do if it is applied after its client has given up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum IfLate {
    /// It can undo the client's later writes.
    Harmful,
    /// It extends or ends only the grant whose token it names.
    Harmless,
    /// It serves a read, and changes nothing that a client can see.
    Invisible,
}

impl IfLate {
    /// Classifies a write. A request id does not make an acquisition harmless, because the id is not recorded if the
    /// name was held. A renewal with a TTL is harmful because it could shorten a later renewal.
    pub(crate) fn of(write: &Operation) -> Self {
        let keeps_ttl = |renewal: &Renewal| renewal.ttl.is_none();
        let Operation::Command(command) = write else {
            return Self::Harmful;
        };
        let is_harmless = matches!(command, Command::Release { .. })
            || matches!(command, Command::Renew(renewal) if keeps_ttl(renewal))
            || matches!(command, Command::RenewMany(renewals) if renewals.iter().all(keeps_ttl));
        if is_harmless {
            Self::Harmless
        } else {
            Self::Harmful
        }
    }
}

/// When a request came to this node.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Arrival<I> {
    /// The earliest time at which it may have reached the cluster.
    pub(crate) received_at: I,
    /// When the request became the first in its connection's pipeline.
    pub(crate) turn_at: I,
}

/// The facts about the proposer's queue that exempt a wait from the stall limit.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Queue<I> {
    /// Since when this node has been the leader. A write that was queued after that cannot be overtaken, because its
    /// client's retry would join the same queue.
    pub(crate) leading_since: Option<I>,
    /// When the last full batch left the queue. Writes wait behind full batches on healthy nodes too.
    pub(crate) full_batch_at: I,
}

/// The deadline of one write. It can only move earlier, so retries cannot extend it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Deadline<I> {
    arrival: Arrival<I>,
    started_at: I,
    at: I,
}

impl<I: Instant> Deadline<I> {
    /// The deadline of a command that has not waited yet.
    pub(crate) fn starting(now: I) -> Self {
        let arrival = Arrival {
            received_at: now,
            turn_at: now,
        };
        Self::new(arrival, now)
    }

    /// The deadline of a client's command that is submitted now. Earlier delays count only for [`IfLate::Harmful`].
    pub(crate) fn of_client(arrival: Arrival<I>, if_late: IfLate, now: I) -> Self {
        match if_late {
            IfLate::Harmful => Self::new(arrival, now),
            IfLate::Harmless | IfLate::Invisible => Self::starting(now),
        }
    }

    /// The deadline of a forwarded command. Returns `None` if the command is late or was meant for another term.
    pub(crate) fn of_peer(
        forwarded: &Forwarded,
        stalls: Option<&Stalls<I>>,
        leading: Option<&Leading<I>>,
        now: I,
    ) -> Option<Self> {
        let received_at = match forwarded.deadline.zip(stalls) {
            None => now,
            Some((deadline, stalls)) => {
                let leading = leading.filter(|leading| leading.id.term == deadline.term)?;
                let left = leading.clock.until(deadline.time, now).min(ANSWER_WITHIN);
                (!left.is_zero()).then(|| now + left - stalls.limit)?
            }
        };
        let arrival = Arrival {
            received_at,
            turn_at: received_at,
        };
        Some(Self::new(arrival, now - forwarded.age.min(ANSWER_WITHIN)))
    }

    fn new(arrival: Arrival<I>, started_at: I) -> Self {
        Self {
            arrival,
            started_at,
            at: started_at + ANSWER_WITHIN,
        }
    }

    /// Applies the stall limit to a write that must wait for a leader.
    pub(crate) fn hold(&mut self, stalls: &Stalls<I>) {
        self.at = self.at.min(stalls.deadline(self.arrival.received_at));
    }

    /// Applies the stall limit to a write that is about to be sent. The limit covers stalls, and every wait that
    /// `queue` does not exempt.
    pub(crate) fn dequeue(&mut self, stalls: &Stalls<I>, queue: Queue<I>, now: I) {
        let excused_until = match queue.leading_since {
            Some(since) if self.started_at >= since => now,
            _ => queue.full_batch_at,
        };
        let excused = excused_until.saturating_duration_since(self.started_at);
        self.at = self.at.min(self.arrival.turn_at + excused + stalls.limit);
        self.hold(stalls);
    }

    /// The write is not forwarded or proposed from this time on.
    pub(crate) const fn at(&self) -> I {
        self.at
    }

    /// When a write that was never sent stops waiting for a leader.
    pub(crate) fn for_leader(&self) -> I {
        self.at.min(self.started_at + LEADER_WITHIN)
    }

    /// When the caller began to wait for the outcome.
    pub(crate) const fn started_at(&self) -> I {
        self.started_at
    }
}
