//! A node's Raft status, without openraft's types.

use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::{Instant as _, RaftMetrics};

use super::RaftNode;
use crate::raft::applier::Applier;
use crate::raft::types::{LeadershipId, LogId, Types};
use crate::runtime::Rt;

/// A node's Raft status. The values are recent but are not sampled atomically.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeStatus {
    /// This node.
    pub node: u64,
    /// The node's current term, as a count of elections.
    pub term: u64,
    /// The leader, if known.
    pub leader: Option<u64>,
    /// The last entry in its log.
    pub last_index: Option<u64>,
    /// The last entry that it knows to be committed.
    pub committed_index: Option<u64>,
    /// The last entry that it applied.
    pub applied_index: Option<u64>,
    /// The last entry in its newest snapshot.
    pub snapshot_index: Option<u64>,
    /// The last entry purged from its log.
    pub purged_index: Option<u64>,
    /// On the leader, the time since it sent the latest message that a quorum acknowledged. Beyond an election timeout,
    /// it has probably lost leadership.
    pub quorum_heard_ago: Option<Duration>,
    /// Whether a membership change is in progress.
    pub change_under_way: bool,
    /// The members of the cluster.
    pub members: Vec<MemberStatus>,
}

/// One member of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberStatus {
    /// The node id.
    pub node: u64,
    /// The member's peer address.
    pub address: String,
    /// The member's voting role.
    pub standing: Standing,
    /// Replication progress. Only the leader reports it, and only for other members.
    pub progress: Option<PeerProgress>,
}

/// A member's replication progress, as seen by the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PeerProgress {
    /// The last entry known to be replicated to the member.
    pub matched_index: Option<u64>,
    /// The time since the leader sent the latest message that the member acknowledged, or `None` if it has acknowledged
    /// none.
    pub heard_ago: Option<Duration>,
}

/// A member's voting role.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    /// Counts towards the quorum.
    Voter,
    /// Counts towards the quorum until its removal completes.
    Leaving,
    /// Replicates the log without voting.
    Learner,
}

impl<R: Rt, A: Applier> RaftNode<R, A> {
    /// The current term with its random bits. Only this form orders the terms of different nodes.
    pub(crate) fn whole_term(&self) -> u64 {
        self.vote().leader_id.term.0
    }

    /// The leadership that this node follows or holds.
    pub(crate) fn known_leadership(&self) -> Option<LeadershipId> {
        let metrics = self.core().metrics();
        let metrics = metrics.borrow_watched();
        let term = metrics.current_term.0;
        metrics.current_leader.map(|node| LeadershipId { term, node })
    }
}

impl NodeStatus {
    pub(super) fn new<R: Rt, O: Send + Sync + 'static>(metrics: &RaftMetrics<Types<R, O>>) -> Self {
        let now = R::now();
        let membership = metrics.membership_config.membership();
        let voter_sets = membership.get_joint_config();
        let standing = |node: u64| match voter_sets.last() {
            Some(last) if last.contains(&node) => Standing::Voter,
            _ if voter_sets.iter().any(|voters| voters.contains(&node)) => Standing::Leaving,
            _ => Standing::Learner,
        };
        let committed = metrics.committed_membership_config.log_id();
        let members = membership.nodes().map(|(&node, member)| MemberStatus {
            node,
            address: member.address.clone(),
            standing: standing(node),
            progress: (node != metrics.id)
                .then(|| progress(metrics, node, now))
                .flatten(),
        });
        Self {
            node: metrics.id,
            term: metrics.current_term.count(),
            leader: metrics.current_leader,
            last_index: metrics.last_log_index,
            committed_index: index(metrics.local_committed.as_ref()),
            applied_index: index(metrics.last_applied.as_ref()),
            snapshot_index: index(metrics.snapshot.as_ref()),
            purged_index: index(metrics.purged.as_ref()),
            quorum_heard_ago: metrics
                .last_quorum_acked
                .map(|acked| now.saturating_duration_since(*acked)),
            change_under_way: voter_sets.len() > 1 || metrics.membership_config.log_id() != committed,
            members: members.collect(),
        }
    }

    /// The members that count for the quorum, including one that is leaving.
    pub(crate) fn quorum_members(&self) -> impl Iterator<Item = &MemberStatus> + Clone {
        let members = self.members.iter();
        members.filter(|member| member.standing != Standing::Learner)
    }
}

fn progress<R: Rt, O: Send + Sync + 'static>(
    metrics: &RaftMetrics<Types<R, O>>,
    node: u64,
    now: R::Instant,
) -> Option<PeerProgress> {
    let matched = metrics.replication.as_ref()?.get(&node)?;
    let heard = metrics.heartbeat.as_ref().and_then(|heard| *heard.get(&node)?);
    Some(PeerProgress {
        matched_index: index(matched.as_ref()),
        heard_ago: heard.map(|heard| now.saturating_duration_since(*heard)),
    })
}

fn index(id: Option<&LogId>) -> Option<u64> {
    id.map(|id| id.index)
}
