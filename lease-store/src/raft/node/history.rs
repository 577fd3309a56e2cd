//! Detects a leader whose log contradicts what this node has committed.
//!
//! That happens only if a quorum has lost entries, as after a rollback of volumes. Raft assumes that it cannot happen: it
//! skips the leader's entries up to the local commit index, which would leave this node with a different state for ever.

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::raft::AppendEntriesRequest;

use super::RaftNode;
use crate::raft::applier::Applier;
use crate::raft::types::{LogId, Types};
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
        let state = self
            .core()
            .with_raft_state(|state| (*state.vote_ref(), state.local_committed().copied()));
        let Ok((vote, Some(committed))) = state.await else {
            return false;
        };
        let entries = append.entries.iter().map(|entry| entry.log_id);
        // With the commit, the first heartbeat reveals a shorter log, before a read could be served from this state.
        let mut ids = entries.chain(append.prev_log_id).chain(append.leader_commit);
        append.vote >= vote && ids.any(|id| !fit_one_log(id, committed))
    }
}

/// In one log, the order of the ids is the order of their indexes.
fn fit_one_log(one: LogId, other: LogId) -> bool {
    one.cmp(&other) == one.index.cmp(&other.index)
}
