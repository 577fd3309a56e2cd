//! Keeps a node from serving as a cluster of its own when it is meant to be a member of another.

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

/// Before an empty node forms a cluster alone, gives an existing cluster time to call it as a member.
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
    /// Stops this node if another cluster calls it as a member while it is still alone. That cluster may have been
    /// unreachable at startup. A restored store is exempt, because it replaces the old cluster on purpose.
    pub(super) fn stop_if_listed_elsewhere(&self, identity: PeerIdentity) {
        if self.read_local(LeaseMachine::was_restored) {
            return;
        }
        let (node, mut role) = (self.parts().node.clone(), self.role());
        drop(R::spawn_on(node.node(), async move {
            let stopped = async { while role.changed().await.is_ok() {} };
            let cluster = tokio::select! {
                biased;
                () = stopped => return,
                cluster = identity.listed_by_other_cluster() => cluster,
            };
            if node.status().members.len() == 1 {
                node.quarantine(Quarantine::ListedElsewhere { cluster }).await;
            }
        }));
    }

    /// Fails if this node is alone, and no other node in its `--cluster` list has ever been a member.
    pub(super) fn check_member_list(&self, config: &ClusterConfig) -> Result<(), StartError> {
        let status = self.status();
        let was_member = |node| self.read_local(|machine| machine.lives().contains_key(node));
        let mut others = config.members.keys().filter(|node| **node != status.node);
        if config.beginning == Beginning::Together && status.members.len() == 1 && !others.any(was_member) {
            return Err(FormationError::RanAlone.into());
        }
        Ok(())
    }
}
