//! The role of this node: follower or leader.

use crate::runtime::Instant;
use lease_core::Timestamp;

use crate::node::clock::ClusterClock;
use crate::raft::types::LeadershipId;

/// The role of this node, as the leadership task last published it.
///
/// The role may be stale, because a deposed leader learns of it late. Safety does not depend on the role: Raft refuses
/// a proposal that names a leadership that has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role<I> {
    /// Another node leads, or there is no leader.
    Following {
        /// The leader, if this node knows one.
        leader: Option<u64>,
    },
    /// This node leads, and the first entry of its leadership is applied here.
    Leading(Leading<I>),
}

/// One leadership of this node, with its clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Leading<I> {
    pub(crate) id: LeadershipId,
    pub(crate) clock: ClusterClock<I>,
}

impl<I: Instant> Role<I> {
    /// The leadership, if this node is the leader.
    pub(crate) const fn leading(&self) -> Option<&Leading<I>> {
        match self {
            Self::Leading(leading) => Some(leading),
            Self::Following { .. } => None,
        }
    }

    /// The leader's id, if it is known.
    pub(crate) const fn leader(&self) -> Option<u64> {
        match self {
            Self::Leading(leading) => Some(leading.id.node),
            Self::Following { leader } => *leader,
        }
    }
}

impl<I: Instant> Leading<I> {
    /// The cluster time at the local time `now`.
    pub(crate) fn time(&self, now: I) -> Timestamp {
        self.clock.at(now)
    }
}
