//! Starts a cluster node: connects to its peers, forms or rejoins the cluster, and then starts Raft.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use super::assemble::{Assembly, Identity};
use super::peer_handler::NodeHandler;
use super::second_cluster::listen_before_forming;
use super::{StartError, on_directory, record, while_present};
use crate::api::store::{LeaseStore, Store};
use crate::cluster::formation::{
    Creation, Decision, FormationError, FormationState, OwnFormationState, Phase, Stage, Startup,
    await_agreement, settle,
};
use crate::cluster::forward::{OverPeers, RequestHandler};
use crate::config::{Beginning, ClusterConfig, StorageConfig, StoreConfig};
use crate::node::incarnations::UnappliedStarts;
use crate::node::supervisor::PeerServing;
use crate::peers::{PeerIdentity, PeerTransport, TcpPeers, TcpServer};
use crate::raft::data_dir::DataDir;
use crate::raft::node::{Formation, NodeConfig, RaftNode, Storage};
use crate::raft::types::Member;
use crate::runtime::{AsyncRuntime as _, Rt, Tasks, Tokio};

/// How often a node logs what it is waiting for.
const SAY_EVERY: Duration = Duration::from_secs(5);
/// How often a node checks whether it was added to a cluster, or which peers are missing.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// The longest delay of a start, on a network in which a node cannot reach its own address.
const OWN_ADDRESS_WITHIN: Duration = Duration::from_millis(500);
/// How often a node that has no leader yet calls its own address again.
const OWN_ADDRESS_EVERY: Duration = Duration::from_secs(2);
/// Time for the leader to ping a new process, and for the other members to learn of it from the leader.
const ADMITTED_WITHIN: Duration = Duration::from_millis(500);

/// Starts a cluster node, and returns once it leads or knows a leader. It waits for its peers indefinitely.
pub(super) async fn start(
    config: StoreConfig,
    cluster: ClusterConfig,
    startup: Startup,
) -> Result<LeaseStore, StartError> {
    let StorageConfig::Directory(directory) = &config.storage else {
        return Err(StartError::ForgetfulMember);
    };
    let open = move |path: &Path| DataDir::open_or_reassign(path, config.node);
    let data_dir = on_directory::<Tokio, _>(directory, open).await?;
    let bootstrap = Bootstrap::new(cluster.clone(), data_dir, startup)?;
    let tls = config.peer_tls.as_ref();
    let tls = tls.map(|files| lease_tls::Node::open(config.node, &files.identity, &files.authority));
    let tls = tls.transpose()?;
    let identity = bootstrap.identity.clone().showing(tls.clone());
    let others = cluster.members.iter().filter(|(node, _)| **node != config.node);
    let peers = TcpPeers::new(
        identity.clone(),
        others.map(|(node, at)| (*node, at.clone())).collect(),
    )
    .warn_above(config.timeouts.round_trip_max());
    let handler = Arc::clone(&bootstrap.handler);
    let serving = serve(&cluster, identity, peers.clone(), handler).await?;
    let forms_alone =
        cluster.beginning == Beginning::Alone && bootstrap.startup.creation() == Creation::Automatic;
    let joined = async {
        if forms_alone && bootstrap.formation_state.get().stage.is_empty() {
            listen_before_forming::<Tokio>(&bootstrap.identity).await?;
        }
        let assembly = bootstrap.join_cluster(config, peers.clone()).await?;
        // Before this start is registered, so that a copy does not replace the original.
        if let Ok(Some(address)) = Tokio::timeout(OWN_ADDRESS_WITHIN, peers.find_original()).await {
            // The startup error says more than a failure to shut down.
            let _ = assembly.node.shutdown().await;
            return Err(StartError::from(FormationError::AlreadyRunning { address }));
        }
        Ok(assembly)
    };
    let joined = while_present::<Tokio, _>(&bootstrap.data_dir, Box::pin(joined)).await;
    let store = match joined.flatten() {
        Ok(assembly) => {
            let completed = Box::pin(bootstrap.complete(assembly, serving));
            tokio::select! {
                biased;
                store = while_present::<Tokio, _>(&bootstrap.data_dir, completed) => store??,
                address = await_original(&peers) => return Err(FormationError::AlreadyRunning { address }.into()),
            }
        }
        Err(error) => {
            serving.stop().await;
            return Err(error);
        }
    };
    if let Some(tls) = tls {
        store.metrics().peer_tls.get_or_init(|| tls);
    }
    let checked = store.check_if_alone(&cluster, bootstrap.identity.clone()).await;
    store.or_shut_down(checked).await
}

/// Waits until another process serves as this node, and returns its address.
async fn await_original(peers: &TcpPeers) -> String {
    loop {
        Tokio::sleep(OWN_ADDRESS_EVERY).await;
        if let Some(address) = peers.find_original().await {
            return address;
        }
    }
}

/// A node that is finding its cluster. It answers its peers' probes before Raft runs.
pub(super) struct Bootstrap<R: Rt> {
    cluster: ClusterConfig,
    data_dir: DataDir,
    formation_state: OwnFormationState,
    startup: Startup,
    pub(super) identity: PeerIdentity,
    pub(super) handler: Arc<NodeHandler<R>>,
}

impl<R: Rt> Bootstrap<R> {
    pub(super) fn new(
        cluster: ClusterConfig,
        data_dir: DataDir,
        startup: Startup,
    ) -> Result<Self, StartError> {
        let stage = stage(&data_dir)?;
        let node = data_dir.node();
        let creation = if stage.is_empty() {
            startup.creation()
        } else {
            startup.enter(Phase::Existing);
            adopted_by(data_dir.hold_off_ms()?)
        };
        let identity = match (cluster.beginning, stage) {
            (_, Stage::Member { cluster })
            | (Beginning::Alone | Beginning::Joining, Stage::Adopted { cluster }) => {
                PeerIdentity::in_cluster(node, cluster)
            }
            (Beginning::Alone, Stage::Empty { proposed }) if creation == Creation::Automatic => {
                PeerIdentity::in_cluster(node, proposed)
            }
            (Beginning::Alone | Beginning::Joining, Stage::Empty { .. }) => PeerIdentity::waiting(node),
            (Beginning::Together, Stage::Adopted { .. } | Stage::Empty { .. }) => PeerIdentity::new(node),
        };
        let identity = identity.with_incarnation(data_dir.incarnation());
        let formation_state = OwnFormationState::new(FormationState {
            list: cluster.members.clone(),
            stage,
            alike: 1,
            creation,
        });
        let handler = Arc::new(NodeHandler::new(
            formation_state.clone(),
            data_dir.clone(),
            cluster.beginning,
        ));
        Ok(Self {
            cluster,
            data_dir,
            formation_state,
            startup,
            identity,
            handler,
        })
    }

    /// Agrees on the cluster, and starts Raft in it.
    pub(super) async fn join_cluster<T: PeerTransport>(
        &self,
        config: StoreConfig,
        peers: T,
    ) -> Result<Assembly<R>, StartError> {
        let formation = self.agree(config.node, &peers).await?;
        let incarnation = self.data_dir.incarnation();
        let storage = Storage::Directory(self.data_dir.clone());
        let mut raft = NodeConfig::member(config.node, storage, formation)
            .with_snapshots(config.snapshots.after_bytes, config.snapshots.entries_kept);
        raft.timings = config.timeouts.into();
        let transport = peers.clone();
        let start_raft = move |applier| RaftNode::start_with_peers(raft, applier, transport);
        let identity = Identity {
            cluster: self.formation_state.get().stage.cluster(),
            incarnation,
            hold_off_ms: self.data_dir.hold_off_ms()?.unwrap_or(0),
        };
        let mut assembly = Assembly::start(config, identity, start_raft).await?;
        assembly.forward = Arc::new(OverPeers(peers));
        // Before Raft is served. A log that cannot be read has failed the node, which `complete` reports.
        if let Ok(starts) = UnappliedStarts::read(&assembly.node).await {
            let logged = starts.with_applied(&assembly.replica, &assembly.node.status());
            assembly.forward.record_incarnations(&logged);
            assembly.unapplied_starts = starts;
        }
        self.handler.replica.get_or_init(|| assembly.replica.clone());
        self.handler.raft.serve(&assembly.node);
        assembly.directory = Arc::clone(&self.handler.directory);
        Ok(assembly)
    }

    /// Determines how this node enters its cluster. Returns at once if it is already a member.
    async fn agree(&self, own: u64, peers: &impl PeerTransport) -> Result<Formation, StartError> {
        // Its peer address is recorded once it has peers.
        let alone = Formation::With(BTreeMap::from([(own, Member::default())]));
        let proposed = self.data_dir.cluster();
        match (self.cluster.beginning, self.formation_state.get().stage) {
            (Beginning::Together, _) => return self.agree_with_others(own, peers).await,
            (_, Stage::Member { .. }) => return Ok(Formation::Wait),
            (Beginning::Alone, Stage::Empty { .. }) if self.startup.creation() == Creation::Automatic => {}
            (Beginning::Alone, Stage::Empty { .. }) => self.wait_to_be_added_or_created(own).await?,
            (Beginning::Joining, Stage::Empty { .. }) => {
                self.startup.enter(Phase::Joining);
                self.adopt(self.wait_to_be_added(own).await, None).await?;
            }
            (_, Stage::Adopted { .. }) => {}
        }
        let is_founder =
            self.cluster.beginning == Beginning::Alone && self.identity.cluster() == Some(proposed);
        Ok(if is_founder { alone } else { Formation::Wait })
    }

    async fn wait_to_be_added_or_created(&self, node: u64) -> Result<(), StartError> {
        let proposed = self.data_dir.cluster();
        let (cluster, hold_off_ms) = tokio::select! {
            biased;
            hold_off_ms = self.startup.await_request::<R>() => match self.identity.join(proposed) {
                Ok(()) => (proposed, Some(hold_off_ms)),
                Err(added) => (added.is, None),
            },
            cluster = self.wait_to_be_added(node) => (cluster, None),
        };
        self.adopt(cluster, hold_off_ms).await
    }

    /// Waits until an operator has added this node to a cluster, and that cluster's leader calls it. Returns its id.
    async fn wait_to_be_added(&self, node: u64) -> u64 {
        let mut say_at = R::now();
        loop {
            if let Some(cluster) = self.identity.cluster() {
                tracing::info!(
                    cluster = format!("{cluster:016x}"),
                    "this node was added to a cluster"
                );
                return cluster;
            }
            if R::now() >= say_at {
                tracing::info!(
                    "waiting to be added; to join an existing cluster, run: lease-store cluster add {node}=HOST:PORT --admin http://ONE-OF-ITS-NODES"
                );
                say_at = R::now() + SAY_EVERY;
            }
            R::sleep(LOOK_EVERY).await;
        }
    }

    /// Records the cluster on disk, before any of its data, and then reports it to probes and to `cluster init`.
    async fn adopt(&self, cluster: u64, hold_off_ms: Option<u64>) -> Result<(), StartError> {
        record::<R>(&self.data_dir, cluster, hold_off_ms).await?;
        self.formation_state.adopt(cluster, adopted_by(hold_off_ms));
        let created = hold_off_ms.map(|hold_off_ms| Phase::Created { hold_off_ms });
        self.startup.enter(created.unwrap_or(Phase::Existing));
        Ok(())
    }

    async fn agree_with_others(&self, own: u64, peers: &impl PeerTransport) -> Result<Formation, StartError> {
        let (id, hold_off_ms) = match settle::<R, _>(own, &self.formation_state, peers, &self.startup).await?
        {
            Decision::Form { cluster, hold_off_ms } => (cluster, hold_off_ms),
            Decision::GoOn { cluster } => {
                self.identity.join(cluster).map_err(StartError::OtherCluster)?;
                return Ok(Formation::Wait);
            }
            Decision::Wait => return Err(StartError::Interrupted),
        };
        self.identity.join(id).map_err(StartError::OtherCluster)?;
        self.adopt(id, hold_off_ms).await?;
        if self.cluster.members.keys().next() != Some(&own) {
            return Ok(Formation::Wait);
        }
        // Wait for all members, so that none is still probing for an empty cluster when this one starts.
        await_agreement::<R, _>(own, &self.formation_state, peers).await?;
        tracing::info!(cluster = format!("{id:016x}"), "forming the cluster");
        let members = self.cluster.members.clone().into_iter();
        let members = members.map(|(node, address)| (node, Member { address }));
        Ok(Formation::With(members.collect()))
    }

    /// Starts the actors, and waits until the store serves.
    pub(super) async fn complete(
        &self,
        mut assembly: Assembly<R>,
        serving: PeerServing<R>,
    ) -> Result<Store<R>, StartError> {
        assembly.peers = Some(serving);
        let store = assembly.complete();
        self.handler.requests.get_or_init(|| RequestHandler {
            node: store.parts().node.clone(),
            role: store.role(),
            proposer: store.parts().proposer.clone(),
            controller: store.parts().controller.clone(),
            health: store.parts().health.clone(),
            forward: Arc::clone(&store.parts().forward),
        });
        let ready = store.wait_until_serving(&self.startup).await;
        let store = store.or_shut_down(ready).await?;
        self.identity.set_registered();
        // A peer that is down must not keep this node from serving.
        let _ = R::timeout(ADMITTED_WITHIN, store.wait_until_admitted()).await;
        Ok(store)
    }
}

impl<R: Rt> Store<R> {
    /// Waits until every peer has answered this process, because the leader may be stopped as soon as it is ready.
    async fn wait_until_admitted(&self) {
        while !self.parts().health.borrow().unreachable().is_empty() {
            R::sleep(LOOK_EVERY).await;
        }
    }

    /// Waits until this node leads, or knows a leader that knows it.
    async fn wait_until_serving(&self, startup: &Startup) -> Result<(), StartError> {
        let (mut role, mut say_at) = (self.role(), R::now() + SAY_EVERY);
        loop {
            tokio::select! {
                biased;
                // Check this first: a failure also closes the role channel, and is the more useful error.
                failure = self.failed() => return Err(StartError::Failed(Arc::new(failure))),
                serves = role.wait_for(|role| role.leader().is_some()) => {
                    return serves.map(|_| ()).map_err(|_| StartError::Interrupted);
                }
                () = R::sleep(LOOK_EVERY) => {}
            }
            let unreachable = self.parts().health.borrow().unreachable();
            if R::now() >= say_at {
                tracing::info!(
                    ?unreachable,
                    "waiting for a leader: a majority of the nodes is needed, and must reach this one at its recorded address"
                );
                say_at = R::now() + SAY_EVERY;
            }
            startup.set_missing(unreachable);
        }
    }
}

fn adopted_by(hold_off_ms: Option<u64>) -> Creation {
    hold_off_ms.map_or(Creation::Automatic, |hold_off_ms| Creation::Requested {
        hold_off_ms,
    })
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
    tasks.spawn("own_address", peers.clone().find_self(stopped.clone()));
    tasks.spawn("peers", server.admitting(peers.clone()).run(handler, stopped));
    Ok(PeerServing::new(stop, tasks, move || peers.stop()))
}
