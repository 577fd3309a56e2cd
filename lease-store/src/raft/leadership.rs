//! This node's view of its Raft role.
//!
//! A leadership counts as started only once this node has applied that leadership's first entry. Until then,
//! entries of earlier leaderships may still be unapplied.
//!
//! A node learns late that its leadership has ended, and an isolated leader may never learn it. Safety
//! therefore does not rest on the role: each proposal names its leadership, and commits only if a quorum
//! still accepts that leadership.

use lease_core::Timestamp;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::metrics::RaftServerMetrics;
use openraft::type_config::TypeConfigExt as _;
use openraft::type_config::alias::WatchReceiverOf;
use openraft_rt::Select2;

use super::types::{LeaderId, LeadershipId, Types};
use crate::runtime::Rt;

/// The last timestamp that this node applied before its leadership began, and when it did so. The new
/// leader's cluster time is that timestamp plus the monotonic time since then.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Anchor<I> {
    /// The latest entry timestamp.
    pub stamp: Timestamp,
    /// When this node applied the entry, or loaded a snapshot that contains it, on its monotonic clock.
    pub applied_at: I,
}

/// A leadership of this node, whose first entry it has applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Leading<I> {
    /// The id that each proposal must name.
    pub id: LeadershipId,
    /// The point from which cluster time continues, or `None` if no entry has had a timestamp.
    pub anchor: Option<Anchor<I>>,
}

/// This node's role.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role<I> {
    /// This node is the leader, as far as it knows.
    Leading(Leading<I>),
    /// This node is not the leader, or has not yet applied its first entry as leader.
    Following {
        /// The leader to which requests should be forwarded, if known.
        leader: Option<u64>,
    },
}

/// Watches this node's role. It may skip intermediate roles, but always reports the latest.
#[derive(derive_more::Debug)]
#[debug("LeadershipWatch({node})")]
pub struct LeadershipWatch<R: Rt, O: Send + Sync + 'static> {
    node: u64,
    started: Started<R, O>,
    server: WatchReceiverOf<Types<R, O>, RaftServerMetrics<Types<R, O>>>,
    shown: Option<Role<R::Instant>>,
}

/// The newest leadership of this node whose first entry was applied here.
pub(super) type Started<R, O> =
    WatchReceiverOf<Types<R, O>, Option<Leading<<R as openraft::AsyncRuntime>::Instant>>>;

impl<R: Rt, O: Send + Sync + 'static> LeadershipWatch<R, O> {
    pub(super) fn new(
        node: u64,
        started: Started<R, O>,
        server: WatchReceiverOf<Types<R, O>, RaftServerMetrics<Types<R, O>>>,
    ) -> Self {
        Self {
            node,
            started,
            server,
            shown: None,
        }
    }

    /// Returns the current role.
    #[must_use]
    pub fn role(&self) -> Role<R::Instant> {
        let (leader, current_leader): (Option<LeaderId>, Option<u64>) = {
            let server = self.server.borrow_watched();
            let leads = server.vote.is_committed() && server.vote.leader_id.node_id == self.node;
            (leads.then_some(server.vote.leader_id), server.current_leader)
        };
        let started = *self.started.borrow_watched();
        match (leader, started) {
            (Some(leader), Some(leading)) if leading.id == LeadershipId::from(leader) => {
                Role::Leading(leading)
            }
            // This node is elected but has not applied its first entry, so no node can serve requests yet.
            (Some(_), _) => Role::Following { leader: None },
            (None, _) => Role::Following {
                leader: current_leader.filter(|leader| *leader != self.node),
            },
        }
    }

    /// Waits until the role differs from the one last returned. The first call returns at once. Returns
    /// `None` once Raft has stopped.
    ///
    /// # Cancel safety
    /// Cancel safe: a change that was not returned is returned by the next call.
    pub async fn changed(&mut self) -> Option<Role<R::Instant>> {
        loop {
            let role = self.role();
            if self.shown != Some(role) {
                self.shown = Some(role);
                return Some(role);
            }
            let woken = Types::<R, O>::select2(self.started.changed(), self.server.changed()).await;
            match woken {
                Select2::First(Ok(())) | Select2::Second(Ok(())) => {}
                Select2::First(Err(_)) | Select2::Second(Err(_)) => return None,
            }
        }
    }
}
