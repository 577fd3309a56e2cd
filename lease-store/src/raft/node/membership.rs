//! Changes of the membership, each bound to the membership that it was decided on.

use openraft::ChangeMembers;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::{ClientWriteError, RaftError};
use openraft::raft::Precondition;
use thiserror::Error;

use super::{NodeStatus, RaftNode};
use crate::raft::applier::Applier;
use crate::raft::types::Member;
use crate::runtime::Rt;

/// One step of a change. Each is committed by a majority before the next one is decided.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MembershipStep {
    /// A new node follows, without a vote.
    Follow {
        /// Its id.
        node: u64,
        /// Where its peers reach it.
        address: String,
    },
    /// It becomes known where a member is reached.
    Locate {
        /// The member.
        node: u64,
        /// Where its peers reach it.
        address: String,
    },
    /// A node that follows gets its vote.
    Promote {
        /// The node.
        node: u64,
    },
    /// A member is none any more.
    Remove {
        /// The member.
        node: u64,
    },
    /// Ends a change of voters that was left half-way, as its leader was lost.
    Finish,
}

/// Why a step was not seen to be taken.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum StepError {
    /// Nothing was done: this node does not lead, or another change came in between. Decide anew.
    #[error("nothing was changed: {reason}")]
    NotDone {
        /// What Raft said.
        reason: String,
    },
    /// Nobody can tell: it may be done, or half of it. Decide anew.
    #[error("the membership may or may not be changed: {reason}")]
    Unknown {
        /// What Raft said.
        reason: String,
    },
}

impl<R: Rt, A: Applier> RaftNode<R, A> {
    /// Whether this node is the only member that its log names.
    pub(crate) fn is_only_member(&self) -> bool {
        let server = self.core().server_metrics();
        let server = server.borrow_watched();
        let members = server.membership_config.membership().nodes();
        members.map(|(id, _)| *id).eq([self.node()])
    }

    /// Has `decide` look at the membership, and takes the step that it gives, if this node leads and the membership is still
    /// the same. The outer result is what `decide` says in place of a step.
    ///
    /// # Errors
    /// [`StepError`] tells whether anything may have changed.
    ///
    /// # Cancel safety
    /// A step whose call was dropped may be taken, or half of it: [`MembershipStep::Finish`] ends it.
    pub async fn step_members<E>(
        &self,
        decide: impl FnOnce(&NodeStatus) -> Result<MembershipStep, E>,
    ) -> Result<Result<(), StepError>, E> {
        let (status, seen) = {
            let metrics = self.core().metrics();
            let metrics = metrics.borrow_watched();
            (NodeStatus::new(&metrics), *metrics.membership_config.log_id())
        };
        let change = change(decide(&status)?, &status);
        let same = Precondition::LastMembershipLogId {
            last_membership_log_id: seen,
        };
        // Who has lost its vote is no member any more; it would follow for ever otherwise.
        let changed = self.core().change_membership_if(change, false, [same]).await;
        Ok(match changed {
            Ok(_) => Ok(()),
            Err(RaftError::APIError(
                error @ (ClientWriteError::ForwardToLeader(_)
                | ClientWriteError::ChangeMembershipError(_)
                | ClientWriteError::PreconditionFailed(_)),
            )) => Err(StepError::NotDone {
                reason: error.to_string(),
            }),
            Err(error) => Err(StepError::Unknown {
                reason: error.to_string(),
            }),
        })
    }
}

fn change(step: MembershipStep, status: &NodeStatus) -> ChangeMembers<u64, Member> {
    let at = |node, address| [(node, Member { address })].into();
    match step {
        MembershipStep::Follow { node, address } => ChangeMembers::AddNodes(at(node, address)),
        MembershipStep::Locate { node, address } => ChangeMembers::SetNodes(at(node, address)),
        MembershipStep::Promote { node } => ChangeMembers::AddVoterIds([node].into()),
        MembershipStep::Remove { node } if status.quorum_members().any(|member| member.node == node) => {
            ChangeMembers::RemoveVoters([node].into())
        }
        MembershipStep::Remove { node } => ChangeMembers::RemoveNodes([node].into()),
        MembershipStep::Finish => ChangeMembers::AddVoterIds([].into()),
    }
}
