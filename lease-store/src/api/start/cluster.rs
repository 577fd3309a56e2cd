//! A node of a cluster: its peers first, then the cluster's beginning or its own return to it, then Raft.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use super::assemble::{Assembly, Shared};
use super::peer_handler::NodeHandler;
use super::{StartError, on_directory};
use crate::api::store::{LeaseStore, Store};
use crate::cluster::formation::{Decision, OwnStanding, Stage, Standing, await_agreement, settle};
use crate::cluster::forward::{OverPeers, RequestHandler};
use crate::config::{Beginning, ClusterConfig, StorageConfig, StoreConfig};
use crate::node::supervisor::PeerServing;
use crate::peers::{PeerIdentity, PeerTransport, TcpPeers, TcpServer};
use crate::raft::data_dir::DataDir;
use crate::raft::node::{Formation, NodeConfig, RaftNode, Storage};
use crate::raft::types::Member;
use crate::runtime::{Rt, Tasks, Tokio};

/// How often it is said what a node waits for.
const SAY_EVERY: Duration = Duration::from_secs(5);
/// How often a node looks whether it was added to a cluster.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Starts a node of a cluster, and returns once it serves: as leader, or with a leader that it knows. It waits for the
/// others for as long as it takes.
pub(super) async fn start(config: StoreConfig, cluster: ClusterConfig) -> Result<LeaseStore, StartError> {
    let StorageConfig::Directory(directory) = &config.storage else {
        return Err(StartError::ForgetfulMember);
    };
    let open = move |path: &Path| DataDir::open_or_reassign(path, config.node);
    let data_dir = on_directory::<Tokio, _>(directory, open).await?;
    let introduction = Introduction::new(&cluster, &data_dir)?;
    let tls = config.peer_tls.as_ref();
    let tls = tls.map(|files| lease_tls::Node::open_as(config.node, &files.identity, &files.authority));
    let tls = tls.transpose()?;
    let identity = introduction.identity.clone().showing(tls.clone());
    let others = cluster.members.iter().filter(|(node, _)| **node != config.node);
    let peers = TcpPeers::new(
        identity.clone(),
        others.map(|(node, at)| (*node, at.clone())).collect(),
    )
    .warn_above(config.timeouts.round_trip_max());
    let handler = Arc::clone(&introduction.handler);
    let serving = serve(&cluster, identity, peers.clone(), handler).await?;
    let here = Here {
        config,
        data_dir,
        introduction,
        peers,
    };
    match here.join_cluster(&cluster).await {
        Ok(joined) => joined.complete(serving).await.inspect(|store| {
            if let Some(tls) = tls {
                store.metrics().peer_tls.get_or_init(|| tls);
            }
        }),
        Err(error) => {
            serving.stop().await;
            Err(error)
        }
    }
}

/// How this node appears to the others before Raft runs.
pub(super) struct Introduction<R: Rt> {
    pub(super) identity: PeerIdentity,
    standing: OwnStanding,
    pub(super) handler: Arc<NodeHandler<R>>,
}

/// What is there before Raft runs.
pub(super) struct Here<R: Rt, T> {
    pub(super) config: StoreConfig,
    pub(super) data_dir: DataDir,
    pub(super) introduction: Introduction<R>,
    pub(super) peers: T,
}

/// A node whose Raft runs.
pub(super) struct Joined<R: Rt, T> {
    here: Here<R, T>,
    node: crate::node::replica::Node<R>,
    schedule: watch::Receiver<crate::node::replica::Schedule>,
    shared: Shared,
    incarnation: u64,
}

impl<R: Rt> Introduction<R> {
    pub(super) fn new(cluster: &ClusterConfig, data_dir: &DataDir) -> Result<Self, StartError> {
        let stage = stage(data_dir)?;
        let node = data_dir.node();
        let identity = match (cluster.beginning, stage) {
            (_, Stage::Member { cluster })
            | (Beginning::Alone | Beginning::Joining, Stage::Adopted { cluster })
            | (Beginning::Alone, Stage::Empty { proposed: cluster }) => {
                PeerIdentity::in_cluster(node, cluster)
            }
            (Beginning::Joining, Stage::Empty { .. }) => PeerIdentity::waiting(node),
            (Beginning::Together, Stage::Adopted { .. } | Stage::Empty { .. }) => PeerIdentity::new(node),
        };
        let standing = OwnStanding::new(Standing {
            list: cluster.members.clone(),
            stage,
            alike: 1,
        });
        let handler = Arc::new(NodeHandler::new(standing.clone(), data_dir.clone()));
        Ok(Self {
            identity,
            standing,
            handler,
        })
    }
}

impl<R: Rt, T: PeerTransport> Here<R, T> {
    /// Agrees on the cluster, and starts Raft in it.
    pub(super) async fn join_cluster(self, cluster: &ClusterConfig) -> Result<Joined<R, T>, StartError> {
        let formation = self.agree(cluster).await?;
        let incarnation = self.data_dir.incarnation();
        let (shared, applier, schedule) = Shared::new(self.config.node, incarnation);
        let usual = NodeConfig::member(
            self.config.node,
            Storage::Directory(self.data_dir.clone()),
            formation,
        )
        .with_snapshots(
            self.config.snapshots.after_bytes,
            self.config.snapshots.entries_kept,
        );
        let config = NodeConfig {
            timings: self.config.timeouts.into(),
            ..usual
        };
        let node = RaftNode::start_with_peers(config, applier, self.peers.clone()).await?;
        self.introduction.handler.raft().serve(&node);
        Ok(Joined {
            here: self,
            node,
            schedule,
            shared,
            incarnation,
        })
    }

    /// How this node comes to its cluster; at once if it is in one.
    async fn agree(&self, cluster: &ClusterConfig) -> Result<Formation, StartError> {
        match (cluster.beginning, self.introduction.standing.get().stage) {
            (Beginning::Together, _) => self.agree_with_others(cluster).await,
            (Beginning::Alone, Stage::Empty { .. }) => {
                // Where others reach it is said when there are some.
                let own = BTreeMap::from([(self.config.node, Member::default())]);
                Ok(Formation::With(own))
            }
            (Beginning::Joining, Stage::Empty { .. }) => self.wait_to_be_added().await,
            (Beginning::Alone | Beginning::Joining, Stage::Member { .. } | Stage::Adopted { .. }) => {
                Ok(Formation::Wait)
            }
        }
    }

    /// Waits until the leader of a cluster calls this node, since an operator has added it there.
    async fn wait_to_be_added(&self) -> Result<Formation, StartError> {
        let Introduction {
            identity, standing, ..
        } = &self.introduction;
        let mut say_at = R::now();
        loop {
            if let Some(cluster) = identity.cluster() {
                // Before anything of that cluster is stored here.
                self.note_agreement(cluster).await?;
                standing.advance(Stage::Adopted { cluster });
                tracing::info!(
                    cluster = format!("{cluster:016x}"),
                    "this node was added to a cluster"
                );
                return Ok(Formation::Wait);
            }
            if R::now() >= say_at {
                let node = self.config.node;
                tracing::info!(
                    "waiting to be added to a cluster: lease-store cluster add {node}=HOST:PORT --admin http://ONE-OF-ITS-NODES"
                );
                say_at = R::now() + SAY_EVERY;
            }
            R::sleep(LOOK_EVERY).await;
        }
    }

    async fn note_agreement(&self, cluster: u64) -> Result<(), StartError> {
        let data_dir = self.data_dir.clone();
        on_directory::<R, _>(self.data_dir.path(), move |_| data_dir.agree(cluster)).await
    }

    async fn agree_with_others(&self, cluster: &ClusterConfig) -> Result<Formation, StartError> {
        let own = self.config.node;
        let Introduction {
            identity, standing, ..
        } = &self.introduction;
        let decision = settle::<R, _>(own, standing, &self.peers).await?;
        let (id, forms) = match decision {
            Decision::Form { cluster } => (cluster, true),
            Decision::GoOn { cluster } => (cluster, false),
            Decision::Wait => return Err(StartError::Interrupted),
        };
        identity.join(id).map_err(StartError::OtherCluster)?;
        if !forms {
            return Ok(Formation::Wait);
        }
        self.note_agreement(id).await?;
        standing.advance(Stage::Adopted { cluster: id });
        if cluster.members.keys().next() != Some(&own) {
            return Ok(Formation::Wait);
        }
        // Nobody must still look for an empty cluster when this one has begun.
        await_agreement::<R, _>(own, standing, &self.peers).await?;
        tracing::info!(cluster = format!("{id:016x}"), "forming the cluster");
        let members = cluster.members.clone().into_iter();
        let members = members.map(|(node, address)| (node, Member { address }));
        Ok(Formation::With(members.collect()))
    }
}

impl<R: Rt, T: PeerTransport> Joined<R, T> {
    /// Puts the store together, and waits until it serves.
    pub(super) async fn complete(self, serving: PeerServing<R>) -> Result<Store<R>, StartError> {
        let Self { here, node, .. } = self;
        let store = Assembly {
            config: here.config,
            incarnation: self.incarnation,
            node: node.clone(),
            schedule: self.schedule,
            shared: self.shared,
            forward: Arc::new(OverPeers::new(here.peers.clone())),
            directory: Arc::clone(&here.introduction.handler.directory),
            peers: Some(serving),
        }
        .complete();
        let requests = RequestHandler::new(
            node,
            store.role(),
            (store.parts().proposer.clone(), store.parts().controller.clone()),
        );
        here.introduction.handler.serve_requests(requests);
        match store.wait_until_serving().await {
            Ok(()) => Ok(store),
            Err(error) => {
                // The reason that is returned says more than a second failure.
                let _ = store.shutdown().await;
                Err(error)
            }
        }
    }
}

impl<R: Rt> Store<R> {
    /// Waits until this node leads, or knows who does and is known to it.
    async fn wait_until_serving(&self) -> Result<(), StartError> {
        let mut role = self.role();
        loop {
            tokio::select! {
                biased;
                // First, since roles end with the node: the reason says more.
                failure = self.failed() => return Err(StartError::Failed(Arc::new(failure))),
                serves = role.wait_for(|role| role.leader().is_some()) => {
                    return serves.map(|_| ()).map_err(|_| StartError::Interrupted);
                }
                () = R::sleep(SAY_EVERY) => tracing::info!("waiting for a leader: a majority of the nodes is needed"),
            }
        }
    }
}

fn stage(data_dir: &DataDir) -> Result<Stage, StartError> {
    let agreed = data_dir.agreed()?;
    Ok(match (data_dir.is_member(), agreed) {
        (true, agreed) => Stage::Member {
            cluster: agreed.unwrap_or_else(|| data_dir.cluster()),
        },
        (false, Some(cluster)) => Stage::Adopted { cluster },
        (false, None) => Stage::Empty {
            proposed: data_dir.cluster(),
        },
    })
}

async fn serve(
    cluster: &ClusterConfig,
    identity: PeerIdentity,
    peers: TcpPeers,
    handler: Arc<NodeHandler<Tokio>>,
) -> Result<PeerServing<Tokio>, StartError> {
    let node = identity.node();
    let address = cluster.peer_listen;
    let server = TcpServer::bind(address, identity).await;
    let server = server.map_err(|source| StartError::PeerListen { address, source })?;
    let (stop, stopped) = watch::channel(());
    let mut tasks = Tasks::new(node);
    tasks.spawn("peers", server.run(handler, stopped));
    Ok(PeerServing::new(stop, tasks, move || peers.stop()))
}
