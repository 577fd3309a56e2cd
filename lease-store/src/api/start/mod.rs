//! Starts a store: storage first, then Raft, then the actors, and waits until it serves.

mod assemble;
mod cluster;
mod peer_handler;
mod second_cluster;
#[cfg(any(test, feature = "test-util"))]
mod testing;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use thiserror::Error;

use self::assemble::{Assembly, Identity};
use crate::api::store::{LeaseStore, Store};
use crate::cluster::formation::{Creation, FormationError, Phase, Startup};
use crate::config::token_floor::{FloorError, Opened};
use crate::config::{StorageConfig, StoreConfig};
use crate::peers::OtherCluster;
use crate::raft::data_dir::{DataDir, DataDirError};
use crate::raft::error::StartError as RaftStartError;
use crate::raft::failure::NodeFailure;
use crate::raft::node::{NodeConfig, RaftNode, Storage};
use crate::runtime::{Rt, unix_time};

/// How long a node without peers may take to replay its log and become the leader.
const LEAD_WITHIN: Duration = Duration::from_secs(30);
/// The incarnation of an in-memory store, which has no earlier ones.
const FIRST_INCARNATION: u64 = 1;
/// How often a standalone node checks whether its stored membership has other nodes.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// How often a starting node checks that its data directory is still in place.
const PRESENCE_EVERY: Duration = Duration::from_millis(200);

/// An error starting a store. No requests were served.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum StartError {
    /// The data directory cannot be used.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The stored state is unusable, or Raft rejected it.
    #[error(transparent)]
    Raft(#[from] RaftStartError),
    /// A token floor cannot be derived from the system clock.
    #[error(transparent)]
    Clock(#[from] FloorError),
    /// The blocking task that opens the directory failed.
    #[error("cannot open the data directory {}", directory.display())]
    Open {
        /// The directory.
        directory: PathBuf,
        /// The I/O error.
        #[source]
        source: std::io::Error,
    },
    /// The path of the data directory no longer leads to the directory that the node has locked.
    #[error(
        "the data directory changed during startup, as when its volume is mounted late; start the node again"
    )]
    DirectoryChanged(#[source] std::io::Error),
    /// The node failed during startup.
    #[error("the node failed during startup")]
    Failed(#[source] Arc<NodeFailure>),
    /// A cluster member cannot use in-memory storage: it would lose its vote on restart and could vote twice.
    #[error(
        "a cluster member needs a data directory: with in-memory storage it would lose its vote on \
         restart and could vote twice"
    )]
    ForgetfulMember,
    /// This node cannot bootstrap or rejoin the cluster.
    #[error(transparent)]
    Formation(#[from] FormationError),
    /// This node already belongs to another cluster.
    #[error("the data directory belongs to another cluster")]
    OtherCluster(#[source] OtherCluster),
    /// The peer TLS configuration cannot be used.
    #[error("cannot configure peer TLS")]
    PeerTls(#[from] lease_tls::TlsError),
    /// The peer address cannot be bound.
    #[error("cannot listen for peers on {address}; check whether another process is using it")]
    PeerListen {
        /// The address.
        address: SocketAddr,
        /// The I/O error.
        #[source]
        source: std::io::Error,
    },
    /// The store was shut down during startup.
    #[error("startup was interrupted")]
    Interrupted,
    /// A cluster member was started in standalone mode.
    #[error(
        "the data directory belongs to a cluster with the nodes {members:?}; start it with --peer-listen \
         set to its peer address"
    )]
    HasPeers {
        /// The members of the cluster.
        members: Vec<u64>,
    },
    /// The node did not become leader in time.
    #[error("the node did not become leader within {within:?}; see the log for the cause")]
    NotLeading {
        /// The timeout.
        within: Duration,
    },
}

impl LeaseStore {
    /// Starts an in-process store and returns once it is ready. A cluster member waits for its peers indefinitely.
    ///
    /// # Errors
    /// [`StartError`] with the cause and remedy. No requests were served.
    ///
    /// # Cancel safety
    /// Not cancel safe: if the future is dropped, the data directory may stay locked until the process exits.
    pub async fn start(config: StoreConfig) -> Result<Self, StartError> {
        starting(config, Startup::default()).await
    }
}

/// Boxing the future compiles Raft and the actors once, in this crate. The body of an `async fn` would be compiled
/// again by each program that awaits it.
#[inline(never)]
pub(crate) fn starting(
    config: StoreConfig,
    startup: Startup,
) -> Pin<Box<dyn Future<Output = Result<LeaseStore, StartError>> + Send>> {
    match config.cluster.clone() {
        None => Box::pin(LeaseStore::start_alone(config, startup)),
        Some(members) => Box::pin(cluster::start(config, members, startup)),
    }
}

impl<R: Rt> Store<R> {
    /// Starts a store of one node.
    pub(crate) async fn start_alone(config: StoreConfig, startup: Startup) -> Result<Self, StartError> {
        // Report an implausible clock now. Otherwise the node would become leader and never serve.
        config.floor.at_election(Opened::Yes, &[unix_time::<R>()], 1)?;
        let (storage, identity) = open_storage::<R>(&config, &startup).await?;
        let raft = NodeConfig::alone(config.node, storage)
            .with_snapshots(config.snapshots.after_bytes, config.snapshots.entries_kept);
        let assembly = Assembly::start(config, identity, |applier| RaftNode::start(raft, applier));
        let store = assembly.await?.complete();
        let ready = store.wait_until_leading(LEAD_WITHIN).await;
        store.or_shut_down(ready).await
    }

    /// Returns the store if it became ready, and otherwise shuts it down.
    async fn or_shut_down(self, ready: Result<(), StartError>) -> Result<Self, StartError> {
        if ready.is_err() {
            // The startup error says more than a failure to shut down.
            let _ = self.shutdown().await;
        }
        ready.map(|()| self)
    }

    /// Waits until this node is a serving leader.
    async fn wait_until_leading(&self, within: Duration) -> Result<(), StartError> {
        let mut role = self.role();
        let leading = role.wait_for(|role| role.leading().is_some());
        tokio::select! {
            biased;
            failure = self.failed() => Err(StartError::Failed(Arc::new(failure))),
            led = leading => led.map(|_| ()).map_err(|_| StartError::NotLeading { within }),
            members = self.has_peers() => Err(StartError::HasPeers { members }),
            () = R::sleep(within) => Err(StartError::NotLeading { within }),
        }
    }

    /// Waits until the stored membership includes other nodes, and returns the members. Never completes otherwise.
    async fn has_peers(&self) -> Vec<u64> {
        loop {
            let members = self.status().members;
            if members.len() > 1 {
                return members.into_iter().map(|member| member.node).collect();
            }
            R::sleep(LOOK_EVERY).await;
        }
    }
}

async fn open_storage<R: Rt>(
    config: &StoreConfig,
    startup: &Startup,
) -> Result<(Storage, Identity), StartError> {
    match &config.storage {
        StorageConfig::Memory => {
            let identity = Identity {
                cluster: R::random_u64(),
                incarnation: FIRST_INCARNATION,
                hold_off_ms: 0,
            };
            Ok((Storage::Memory, identity))
        }
        StorageConfig::Directory(directory) => {
            let node = config.node;
            let data_dir = on_directory::<R, _>(directory, move |path| DataDir::open(path, node)).await?;
            if data_dir.is_member() {
                startup.enter(Phase::Existing);
            } else if startup.creation() != Creation::Automatic {
                let hold_off_ms = while_present::<R, _>(&data_dir, startup.await_request::<R>()).await?;
                record::<R>(&data_dir, data_dir.cluster(), Some(hold_off_ms)).await?;
                startup.enter(Phase::Created { hold_off_ms });
            }
            let identity = Identity {
                cluster: data_dir.agreed()?.unwrap_or_else(|| data_dir.cluster()),
                incarnation: data_dir.incarnation(),
                hold_off_ms: data_dir.hold_off_ms()?.unwrap_or(0),
            };
            Ok((Storage::Directory(data_dir), identity))
        }
    }
}

/// Runs a step of startup that may wait indefinitely. If a volume is mounted over the directory meanwhile, it fails, so
/// that the node exits and is started again on that volume.
async fn while_present<R: Rt, T>(data_dir: &DataDir, step: impl Future<Output = T>) -> Result<T, StartError> {
    let changed = async {
        loop {
            R::sleep(PRESENCE_EVERY).await;
            let data_dir = data_dir.clone();
            if let Ok(Err(error)) = R::run_blocking(move || data_dir.check_presence()).await {
                return StartError::DirectoryChanged(error);
            }
        }
    };
    tokio::select! {
        biased;
        done = step => Ok(done),
        error = changed => Err(error),
    }
}

/// Records on disk which cluster the node belongs to, and the hold-off if `cluster init` creates it.
async fn record<R: Rt>(data_dir: &DataDir, cluster: u64, hold_off_ms: Option<u64>) -> Result<(), StartError> {
    let clone = data_dir.clone();
    on_directory::<R, _>(data_dir.path(), move |_| clone.agree(cluster, hold_off_ms)).await
}

/// Runs a blocking operation on the data directory.
async fn on_directory<R: Rt, T: Send + 'static>(
    directory: &Path,
    operation: impl FnOnce(&Path) -> Result<T, DataDirError> + Send + 'static,
) -> Result<T, StartError> {
    let (directory, path) = (directory.to_owned(), directory.to_owned());
    let done = R::run_blocking(move || operation(&path)).await;
    Ok(done.map_err(|source| StartError::Open { directory, source })??)
}
