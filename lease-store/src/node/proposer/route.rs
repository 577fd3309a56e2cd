//! Where commands go now, and what the proposer remembers between batches.

use std::collections::VecDeque;

use tokio::sync::oneshot;

use super::batch::Ask;
use super::commit_delay::CommitDelay;
use super::sequence::{Life, Numbers};
use super::{Proposer, Route};
use crate::node::role::{Leading, Role};
use crate::node::stalls::{Queue, SLOW_COMMIT};
use crate::raft::types::LeadershipId;
use crate::runtime::{Instant, Rt};

/// What the proposer remembers between batches.
pub(super) struct State<I> {
    /// Callers that wait for a leader, oldest first.
    pub(super) waiting: VecDeque<Ask<I>>,
    /// A leadership of this node that Raft did not serve, and until when it is left alone: its end is seen late.
    pub(super) refused: Option<(LeadershipId, I)>,
    /// Where the batches under way went. Another way is taken only once they are back: what they bring back comes first.
    pub(super) target: Option<Target>,
    pub(super) target_since: I,
    /// When the last batch was forwarded.
    pub(super) forwarded_at: I,
    /// When the last batch was sent that had no room for more commands.
    pub(super) full_batch_at: I,
    /// No forwarding before: the leader that is known was not there.
    pub(super) not_before: Option<I>,
    /// Each stops the wait for a forwarded batch when it is dropped.
    pub(super) recalls: Vec<oneshot::Sender<()>>,
    pub(super) numbers: Numbers,
    pub(super) delay: CommitDelay<I>,
}

/// Where a batch went.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Target {
    Here(LeadershipId),
    To(u64),
}

impl<I: Instant> State<I> {
    pub(super) const fn new(life: Life, now: I) -> Self {
        Self {
            waiting: VecDeque::new(),
            refused: None,
            target: None,
            target_since: now,
            forwarded_at: now,
            full_batch_at: now,
            not_before: None,
            recalls: Vec::new(),
            numbers: Numbers::new(life),
            delay: CommitDelay::NONE,
        }
    }

    pub(super) fn queue(&self) -> Queue<I> {
        Queue {
            leading_since: matches!(self.target, Some(Target::Here(_))).then_some(self.target_since),
            full_batch_at: self.full_batch_at,
        }
    }

    /// When something is to be done although nothing happens.
    pub(super) fn wakes_at(&self) -> Option<I> {
        let overdue = self.waiting.iter().map(Ask::waits_until).min();
        let again = self.refused.map(|(_, until)| until);
        overdue.into_iter().chain(self.not_before).chain(again).min()
    }
}

impl<I> Route<I> {
    pub(super) const fn target(&self) -> Option<Target> {
        match self {
            Self::Here(leading) => Some(Target::Here(leading.id)),
            Self::To(leader) => Some(Target::To(*leader)),
            Self::Nowhere => None,
        }
    }
}

impl<R: Rt> Proposer<R> {
    /// To the current leadership of this node, unless it failed, or Raft has just refused it; else to the leader that is
    /// known. A batch that was forwarded to another leader is called back: its commands can be sent again, and their
    /// callers shall not wait for one that may be gone.
    pub(super) fn route(&mut self, state: &mut State<R::Instant>) -> Route<R::Instant> {
        let role = *self.role.borrow_and_update();
        if state.not_before.is_some_and(|at| R::now() >= at) {
            state.not_before = None;
        }
        if state.refused.is_some_and(|(_, until)| R::now() >= until) {
            state.refused = None;
        }
        if let Some(Target::To(asked)) = state.target
            && role.leader() != Some(asked)
        {
            state.recalls.clear();
        }
        match role {
            _ if self.node.failure().is_some() => Route::Nowhere,
            Role::Leading(leading) if is_refused(state, &leading) => Route::Nowhere,
            Role::Following { .. } if state.not_before.is_some() => Route::Nowhere,
            Role::Leading(leading) => Route::Here(leading),
            Role::Following { leader: Some(leader) } if self.has_reached(leader) => Route::To(leader),
            Role::Following { .. } => Route::Nowhere,
        }
    }

    /// Whether the last forwarded batch waits at a leader that commits slowly, so that the next may follow it. Pings
    /// share its connection, so the answer to a later one shows that the batch cannot be overtaken.
    pub(super) fn is_committing_slowly(&self, state: &State<R::Instant>) -> bool {
        let (sent_at, stalls) = (state.forwarded_at, self.stalls.borrow());
        stalls.is_some_and(|stalls| stalls.has_answered_since(sent_at)) && R::now() >= sent_at + SLOW_COMMIT
    }

    /// A forwarded command needs a deadline on the leader's clock, which the first ping brings.
    fn has_reached(&self, leader: u64) -> bool {
        self.stalls.borrow().is_none_or(|stalls| stalls.knows(leader))
    }
}

fn is_refused<I>(state: &State<I>, leading: &Leading<I>) -> bool {
    state.refused.as_ref().is_some_and(|(id, _)| *id == leading.id)
}
