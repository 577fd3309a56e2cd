//! Detects a leader whose log contradicts what this node has committed.
//!
//! That happens only if a quorum has lost entries, as after a rollback of volumes, or if two processes have served as
//! one member. Raft assumes that it cannot happen: it skips the leader's entries up to the local commit index, which
//! would leave this node with a permanently different state.
//!
//! The checks compare only log ids. That is enough because [terms are unique](crate::raft::term), so an id names one
//! entry in any history.
//!
//! If this node's volume is from a later term, Raft would instead depose that leader and elect this node,
//! which would then contradict the majority. In either case, this node is the one that stops.

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::raft::AppendEntriesRequest;

use super::RaftNode;
use crate::raft::applier::Applier;
use crate::raft::types::{LogId, Types, Vote};
use crate::runtime::Rt;

impl<R: Rt, A: Applier> RaftNode<R, A> {
    /// Whether `append` is from a current leader whose log lacks an entry that is committed here.
    pub(in crate::raft) async fn is_contradicted_by(
        &self,
        append: &AppendEntriesRequest<Types<R, A::Outcome>>,
    ) -> bool {
        let applied = self.core().metrics().borrow_watched().last_applied;
        if applied.is_some_and(|applied| applied.leader_id == append.vote.leader_id) {
            return false;
        }
        // The metrics can lag, so Raft itself is asked until an entry of this leader has been applied.
        let entries = append.entries.iter().map(|entry| entry.log_id);
        // Including the commit index lets the first heartbeat reveal a shorter log, before this node serves a
        // read.
        let ids = entries.chain(append.prev_log_id).chain(append.leader_commit);
        self.conflicts_with(append.vote, ids).await
    }

    /// Whether `leader` is current, and one of its `ids` cannot be in a log with this node's committed entries.
    pub(in crate::raft) async fn conflicts_with(
        &self,
        leader: Vote,
        ids: impl IntoIterator<Item = LogId>,
    ) -> bool {
        let state = self
            .core()
            .with_raft_state(|state| (*state.vote_ref(), state.local_committed().copied()));
        let Ok((vote, Some(committed))) = state.await else {
            return false;
        };
        leader >= vote && ids.into_iter().any(|id| !fit_one_log(id, committed))
    }

    /// Whether this node has no leader, and would win an election although it lacks an entry that `leader` has
    /// `committed`. Without a rollback, the log of every later leader has that entry.
    pub(in crate::raft) async fn would_overrule(&self, leader: Vote, committed: Option<LogId>) -> bool {
        let Some(committed) = committed.filter(|_| leader.leader_id != self.vote().leader_id) else {
            return false;
        };
        let verdict = self.core().with_raft_state(move |state| {
            let log = &state.log_ids;
            let has_leader = state.server_state.is_leader() || state.last_leader_contact().is_some();
            let is_later = log.last().is_some_and(|last| last.leader_id > leader.leader_id);
            let may_have_entry = match log.purged() {
                Some(purged) if committed.index <= purged.index => fit_one_log(committed, *purged),
                _ => log.get(committed.index) == Some(committed),
            };
            !has_leader && is_later && !may_have_entry
        });
        verdict.await.unwrap_or(false)
    }
}

/// Whether both ids can belong to one log, in which ids and indexes have the same order.
fn fit_one_log(one: LogId, other: LogId) -> bool {
    one.cmp(&other) == one.index.cmp(&other.index)
}
