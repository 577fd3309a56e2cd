//! Starts a node of a simulated cluster: all that a real one does, on a simulated disk and over the network in memory.

use std::sync::Arc;

use tokio::sync::watch;

use super::StartError;
use super::cluster::Bootstrap;
use crate::api::store::Store;
use crate::cluster::formation::MissingPeers;
use crate::config::{ClusterConfig, SnapshotCadence, StoreConfig};
use crate::node::supervisor::PeerServing;
use crate::peers::testing::MemoryNet;
use crate::raft::data_dir::DataDir;
use crate::raft::testing::SimulatedDisk;
use crate::runtime::{Rt, Tasks};

/// Entries that stay in the log behind a snapshot: few, so that a node that was away needs a snapshot.
const ENTRIES_KEPT: u64 = 8;
/// Bytes of entries after which a snapshot is taken: few, so that there are many.
const SNAPSHOT_AFTER_BYTES: u64 = 4 * 1_024;

impl<R: Rt> Store<R> {
    /// Starts a node of a cluster, and returns once it serves. It waits for the others for as long as it takes.
    ///
    /// # Errors
    /// [`StartError`], as for a real node.
    ///
    /// # Cancel safety
    /// Not cancel safe: drop it only together with the node.
    pub async fn start_simulated(
        config: StoreConfig,
        cluster: ClusterConfig,
        disk: &SimulatedDisk,
        net: &MemoryNet<R>,
    ) -> Result<Self, StartError> {
        let node = config.node;
        let data_dir = DataDir::simulated(disk, node, R::random_u64())?;
        let config = config.cluster(cluster.clone()).snapshots(SnapshotCadence {
            entries_kept: Some(ENTRIES_KEPT),
            after_bytes: Some(SNAPSHOT_AFTER_BYTES),
        });
        let bootstrap = Bootstrap::new(cluster, data_dir, MissingPeers::default())?;
        net.introduce(bootstrap.identity.clone());
        let host = net.host(node);
        net.attach(host, Arc::clone(&bootstrap.handler));
        let transport = net.transport(host);
        let assembly = bootstrap.join_cluster(config, transport.clone()).await?;
        let (stop, stopped) = watch::channel(());
        let serving = PeerServing::new(stop, Tasks::new(node), move || transport.detach());
        let store = bootstrap.complete(assembly, serving).await?;
        drop(R::spawn_on(node, store.clone().monitor_readiness(stopped)));
        Ok(store)
    }
}
