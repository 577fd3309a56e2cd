//! Keeps a node from serving as a cluster of its own when it is meant to be a member of another.

use std::sync::Arc;
use std::time::Duration;

use lease_core::machine::LeaseMachine;

use super::StartError;
use crate::api::store::Store;
use crate::cluster::formation::FormationError;
use crate::config::{Beginning, ClusterConfig};
use crate::peers::PeerIdentity;
use crate::raft::data_dir::Quarantine;
use crate::runtime::Rt;

/// Longer than the longest pause between two of a peer's attempts to connect.
const LISTEN_FOR: Duration = Duration::from_secs(3);
/// Longer than the pause after a refused connection, and short enough for holders to outlast a restart.
const LISTEN_AT_RESTART_FOR: Duration = Duration::from_millis(700);
/// Raft's blank entry, and the one that opens the leadership.
const ENTRIES_PER_START: u64 = 2;

/// Before an empty embedded node forms a cluster alone, gives an existing cluster time to call it as a member.
pub(super) async fn listen_before_forming<R: Rt>(identity: &PeerIdentity) -> Result<(), StartError> {
    tracing::info!(
        "the data directory is empty; forming a new cluster unless an existing one calls within {LISTEN_FOR:?}"
    );
    match R::timeout(LISTEN_FOR, identity.listed_by_other_cluster()).await {
        Ok(cluster) => Err(FormationError::ListedElsewhere { cluster }.into()),
        Err(_) => Ok(()),
    }
}

impl<R: Rt> Store<R> {
    /// Checks that a node which is its cluster's only member is meant to be. A new one may be an emptied member, and
    /// waits briefly before it serves, so that a cluster which lists it can call first.
    pub(super) async fn check_if_alone(
        &self,
        config: &ClusterConfig,
        identity: PeerIdentity,
    ) -> Result<(), StartError> {
        if !self.parts().node.is_only_member() {
            return Ok(());
        }
        self.check_member_list(config)?;
        if self.has_served_before() {
            return Ok(());
        }
        self.stop_if_listed_elsewhere(identity);
        match R::timeout(LISTEN_AT_RESTART_FOR, self.failed()).await {
            Ok(failure) => Err(StartError::Failed(Arc::new(failure))),
            Err(_) => Ok(()),
        }
    }

    /// Whether an earlier run has committed a write. Such a store only refuses the calls of another cluster.
    fn has_served_before(&self) -> bool {
        if self.read_local(LeaseMachine::was_restored) {
            // A restore and the ticks of a hold-off write without serving, so only the trace of a lease counts.
            let stats = self.stats();
            return stats.leases > 0 || stats.endings > 0;
        }
        // Each run of a sole member is one term.
        let status = self.status();
        status.term > 1 && status.last_index > Some(ENTRIES_PER_START.saturating_mul(status.term))
    }

    /// Stops this node whenever another cluster calls it as a member, unless it has other members by then.
    fn stop_if_listed_elsewhere(&self, identity: PeerIdentity) {
        let (node, mut role) = (self.parts().node.clone(), self.role());
        drop(R::spawn_on(node.node(), async move {
            let stopped = async { while role.changed().await.is_ok() {} };
            let cluster = tokio::select! {
                biased;
                () = stopped => return,
                cluster = identity.listed_by_other_cluster() => cluster,
            };
            if node.is_only_member() {
                node.quarantine(Quarantine::ListedElsewhere { cluster }).await;
            }
        }));
    }

    /// Fails if no other node in the `--cluster` list has ever been a member.
    fn check_member_list(&self, config: &ClusterConfig) -> Result<(), StartError> {
        let status = self.status();
        let was_member = |node| self.read_local(|machine| machine.lives().contains_key(node));
        let mut others = config.members.keys().filter(|node| **node != status.node);
        if config.beginning == Beginning::Together && !others.any(was_member) {
            return Err(FormationError::RanAlone.into());
        }
        Ok(())
    }
}
