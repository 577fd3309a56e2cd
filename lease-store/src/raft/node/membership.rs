//! Membership changes. Each takes effect only if the membership is still the one on which it was decided.

use openraft::ChangeMembers;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::{ClientWriteError, RaftError};
use openraft::raft::Precondition;
use thiserror::Error;

use super::{NodeStatus, RaftNode};
use crate::raft::applier::Applier;
use crate::raft::types::Member;
use crate::runtime::Rt;

/// One step of a membership change. A majority commits each step before the next is decided.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MembershipStep {
    /// Adds a node as a learner.
    Follow {
        /// The new node's id.
        node: u64,
        /// The new node's peer address.
        address: String,
    },
    /// Sets a member's peer address.
    Locate {
        /// The member.
        node: u64,
        /// The new peer address.
        address: String,
    },
    /// Makes a learner a voter.
    Promote {
        /// The learner.
        node: u64,
    },
    /// Removes a voter or a learner.
    Remove {
        /// The member.
        node: u64,
    },
    /// Completes a change of voters that was left in joint consensus when its leader was lost.
    Finish,
}

/// The failure of a membership step.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum StepError {
    /// Raft refused the step, for example because this node is not the leader or the membership has changed.
    /// The caller must decide again.
    #[error("nothing was changed: {reason}")]
    NotDone {
        /// The Raft error.
        reason: String,
    },
    /// The step may have been applied, in whole or in part. The caller must decide again.
    #[error("the membership may or may not be changed: {reason}")]
    Unknown {
        /// The Raft error.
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

    /// Passes the current status to `decide`, and takes the step that it returns, provided that this node
    /// leads and the membership is unchanged. The outer error is the one that `decide` returned.
    ///
    /// # Errors
    /// [`StepError`] tells whether anything may have changed.
    ///
    /// # Cancel safety
    /// If the future is dropped, the step may be applied in whole or in part. [`MembershipStep::Finish`]
    /// completes a partial step.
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
        // `false` removes a former voter entirely. Otherwise it would remain a learner indefinitely.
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
