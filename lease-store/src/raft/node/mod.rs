//! A Raft node, through which the rest of the store proposes entries and confirms reads.
//!
//! The node owns openraft, the log, the snapshots and the lock on the data directory. Its handles are cheap
//! to clone, and any task may use them. Batching, cluster time and forwarding to the leader belong to the
//! layers above.

mod addresses;
mod config;
mod early_election;
mod history;
mod membership;
mod pending;
mod status;
mod storage;
mod transfer;

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, Weak};

use bytes::Bytes;
use lease_core::Timestamp;
use lease_core::limits::ENTRY_BYTES_MAX;
use openraft::EntryPayload;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::{LinearizableReadError, RaftError};
use openraft::type_config::TypeConfigExt as _;
use openraft::{Raft, RaftNetworkFactory, ReadPolicy};
use openraft_rt::Select2;
use tokio::sync::Notify;

use self::config::raft_config;
pub use self::config::{Formation, NodeConfig, Storage, Timings};
use self::early_election::Suspicion;
pub use self::membership::{MembershipStep, StepError};
pub use self::pending::{Applied, Pending};
pub use self::status::{MemberStatus, NodeStatus, PeerProgress, Standing};
use self::storage::open_storage;
pub use self::transfer::TransferError;
use super::applied::AppliedMark;
use super::applier::Applier;
use super::commit_notices::CommitNotices;
use super::data_dir::{DataDir, Quarantine};
use super::error::{ProposeError, ReadError, Refusal, StartError};
use super::failure::{FirstFailure, NodeFailure};
use super::leadership::{LeadershipWatch, Started};
use super::log_store::LogStore;
use super::network::NoPeers;
use super::peer_network::PeerNetwork;
use super::retention::{Droppable, Retention};
use super::snapshot::{SnapshotData, SnapshotStore};
use super::state_machine::{StateMachine, Surroundings};
use super::types::{LeadershipId, Member, Proposal, Reply, Types, Vote};
use super::work_gate::{WorkGate, WorkPass};
use crate::histogram::Histogram;
use crate::peers::PeerTransport;
use crate::runtime::Rt;

type Core<R, A> = Raft<Types<R, <A as Applier>::Outcome>, StateMachine<R, A>>;

/// A running node. Clones share it; it stops with [`RaftNode::shutdown`].
#[derive(derive_more::Debug)]
#[debug("RaftNode({})", shared.node)]
pub struct RaftNode<R: Rt, A: Applier> {
    shared: Arc<Shared<R, A>>,
}

struct Shared<R: Rt, A: Applier> {
    node: u64,
    raft: Core<R, A>,
    log: LogStore,
    snapshots: Arc<SnapshotStore>,
    storage: Storage,
    started: Started<R, A::Outcome>,
    failure: FirstFailure,
    applied: AppliedMark,
    gate: WorkGate,
    droppable: Droppable,
    suspicion: Suspicion,
    dependent_voters: Mutex<BTreeSet<u64>>,
    stopping: AtomicBool,
    /// Set right after the start. The inner value is `None` if the node has no peers.
    peers: OnceLock<Option<CommitNotices>>,
    is_muted: OnceLock<Arc<AtomicBool>>,
}

impl<R: Rt, A: Applier> RaftNode<R, A> {
    /// Opens the storage, loads the state, and starts Raft without peers.
    ///
    /// The node is not yet the leader when this returns. [`RaftNode::leadership`] reports when it is.
    ///
    /// # Errors
    /// Stored data is damaged, missing or unreadable. No request was served, and the data is unchanged.
    ///
    /// # Cancel safety
    /// Not cancel safe: drop the future only when the process exits.
    pub async fn start(config: NodeConfig, applier: A) -> Result<Self, StartError> {
        let node = Self::start_on(config, applier, NoPeers).await?;
        node.shared.peers.get_or_init(|| None);
        Ok(node)
    }

    /// Like [`RaftNode::start`], for a node that calls its peers over `transport`. Their calls arrive through
    /// [`super::peer_service::RaftService`], whose server must be stopped before this node.
    ///
    /// # Errors
    /// Stored data is damaged, missing or unreadable. No request was served, and the data is unchanged.
    ///
    /// # Cancel safety
    /// Not cancel safe: drop the future only when the process exits.
    pub async fn start_with_peers<T: PeerTransport>(
        config: NodeConfig,
        applier: A,
        transport: T,
    ) -> Result<Self, StartError> {
        let notices = CommitNotices::default();
        let timings = config.timings;
        let network = PeerNetwork::new(config.node, transport.clone(), notices.clone(), timings);
        let is_muted = network.mute_switch();
        let node = Self::start_on(config, applier, network).await?;
        node.shared.is_muted.get_or_init(|| is_muted);
        node.shared.peers.get_or_init(|| Some(notices));
        node.spawn_address_updates(transport.clone());
        node.spawn_early_election(transport, timings);
        Ok(node)
    }

    pub(super) async fn start_on<N>(config: NodeConfig, applier: A, network: N) -> Result<Self, StartError>
    where
        N: RaftNetworkFactory<Types<R, A::Outcome>>,
        N::Network: openraft::network::NetSnapshot<Types<R, A::Outcome>, SnapshotData = SnapshotData>,
    {
        let failure = FirstFailure::default();
        let (log, snapshots) = open_storage::<R>(&config.storage, &failure).await?;
        log.cache_at_most(config.entries_kept);
        let applied = AppliedMark::default();
        let gate = WorkGate::default();
        let snapshot_due = Arc::new(Notify::new());
        let droppable = Droppable::default();
        let around = Surroundings {
            node: config.node,
            restored: log.vote().map(|vote| vote.leader_id),
            snapshots: Arc::clone(&snapshots),
            failure: failure.clone(),
            applied: applied.clone(),
            gate: gate.clone(),
            snapshot_after_bytes: config.snapshot_after_bytes,
            snapshot_due: Arc::clone(&snapshot_due),
            retention: Retention::new(config.bytes_kept, droppable.clone()),
        };
        let (started_sender, started) = Types::<R, A::Outcome>::watch_channel(None);
        let machine = StateMachine::new(applier, started_sender, around);
        let raft_config = raft_config(&config)?;
        let opened = Raft::new(config.node, raft_config, network, log.clone(), machine).await;
        let raft = match opened {
            Ok(raft) => raft,
            Err(error) => {
                let _ = log.close().await;
                return Err(start_error(&failure, &error));
            }
        };
        let node = Self {
            shared: Arc::new(Shared {
                node: config.node,
                raft,
                log,
                snapshots,
                storage: config.storage.clone(),
                started,
                failure,
                applied,
                gate,
                droppable,
                suspicion: Suspicion::default(),
                dependent_voters: Mutex::default(),
                stopping: AtomicBool::new(false),
                peers: OnceLock::new(),
                is_muted: OnceLock::new(),
            }),
        };
        if let Err(error) = node.form(&config).await {
            let _ = node.shutdown().await;
            return Err(error);
        }
        node.keep_watch(snapshot_due);
        Ok(node)
    }

    /// Queues a proposal, and returns a future for its outcome. Raft appends the proposal only if
    /// `leadership` is still current on this node. One task's proposals are appended in the order in which
    /// their calls return.
    ///
    /// # Errors
    /// The proposal is too long, or the node has stopped. It was not applied.
    ///
    /// # Cancel safety
    /// Not cancel safe: if the future is dropped, the proposal may or may not be queued.
    pub async fn propose(
        &self,
        at: Timestamp,
        body: Bytes,
        leadership: LeadershipId,
    ) -> Result<Pending<R, A::Outcome>, ProposeError> {
        if body.len() > ENTRY_BYTES_MAX {
            let reason = Refusal::TooLong {
                bytes: body.len(),
                max: ENTRY_BYTES_MAX,
            };
            return Err(ProposeError::NotApplied { reason });
        }
        let (reply, answer) = Reply::channel();
        let proposal = Proposal { at, body };
        let write = self
            .shared
            .raft
            .write(proposal)
            .with_leader(leadership)
            .responder(reply);
        match write.await {
            Ok(()) => Ok(Pending { answer }),
            // Raft's queue is closed, so Raft never received the proposal.
            Err(_) => Err(ProposeError::NotApplied {
                reason: Refusal::Stopped,
            }),
        }
    }

    /// Performs a ReadIndex: confirms this node's leadership with a quorum, and waits until it has applied
    /// every entry that was committed before the call. A local read after that is linearizable. So is a read
    /// on another node, once that node has applied the returned index.
    ///
    /// # Errors
    /// This node is not the leader, no quorum answers, or the node has stopped.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn read_barrier(&self) -> Result<u64, ReadError> {
        match self.shared.raft.ensure_linearizable(ReadPolicy::ReadIndex).await {
            Ok(proven) => Ok(proven.index()),
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => {
                let leader = forward.leader_id;
                Err(ReadError::NotLeader { leader })
            }
            Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => Err(ReadError::NoQuorum),
            Err(RaftError::Fatal(_)) => Err(ReadError::Stopped),
        }
    }

    /// Whether this node has neither failed nor begun to stop.
    pub(crate) fn is_running(&self) -> bool {
        !self.shared.stopping.load(Ordering::Acquire) && self.failure().is_none()
    }

    /// Whether this node is running and has no peers.
    pub(crate) fn is_running_standalone(&self) -> bool {
        matches!(self.shared.peers.get(), Some(None)) && self.is_running()
    }

    /// Reports that a peer has sent a client's request, and so needs to learn of commits without delay.
    pub(super) fn peer_has_clients(&self, peer: u64) {
        if let Some(Some(notices)) = self.shared.peers.get() {
            notices.expedite(peer);
        }
    }

    /// Returns a watch on this node's role.
    #[must_use]
    pub fn leadership(&self) -> LeadershipWatch<R, A::Outcome> {
        let server = self.shared.raft.server_metrics();
        LeadershipWatch::new(self.shared.node, self.shared.started.clone(), server)
    }

    /// Waits for a fatal error, and never returns if there is none. The process must then report the error
    /// and exit.
    ///
    /// # Cancel safety
    /// Cancel safe: the failure stays recorded.
    pub async fn failed(&self) -> NodeFailure {
        self.shared.failure.wait().await
    }

    /// The failure that [`RaftNode::failed`] waits for, if it has happened.
    #[must_use]
    pub fn failure(&self) -> Option<NodeFailure> {
        self.shared.failure.get()
    }

    /// Waits until every entry appended so far is on this node's disk.
    pub(crate) async fn wait_synced(&self) -> std::io::Result<()> {
        self.shared.log.wait_synced().await
    }

    pub(crate) fn sync_times(&self) -> &Histogram {
        &self.shared.log.syncs
    }

    /// The bodies of the proposals that are in the log and have not been applied.
    pub(crate) async fn unapplied_bodies(&self) -> std::io::Result<Vec<Bytes>> {
        let entries = self.shared.log.read(&(self.applied_next()..), usize::MAX).await?;
        let bodies = entries.into_iter().filter_map(|entry| match entry.payload {
            EntryPayload::Normal(proposal) => Some(proposal.body),
            EntryPayload::Blank | EntryPayload::Membership(_) => None,
        });
        Ok(bodies.collect())
    }

    /// Returns `None` if the node keeps its data in memory.
    pub(crate) fn data_dir(&self) -> Option<DataDir> {
        match &self.shared.storage {
            Storage::Directory(dir) => Some(dir.clone()),
            Storage::Memory => None,
        }
    }

    /// Runs a blocking probe of the data directory, without occupying the log's writer.
    pub(crate) async fn probe_disk(&self, probe: fn(&DataDir) -> std::io::Result<()>) -> std::io::Result<()> {
        match self.shared.storage.clone() {
            Storage::Directory(dir) => R::run_blocking(move || probe(&dir)).await?,
            Storage::Memory => Ok(()),
        }
    }

    /// Fails the node because an essential task ended.
    pub(crate) fn task_ended(&self, name: &'static str) {
        self.shared.failure.set(NodeFailure::Task { name });
    }

    /// Fails the node, and marks its directory so that it cannot start again.
    pub(crate) async fn quarantine(&self, reason: Quarantine) {
        // The shutdown that follows the failure waits for the mark.
        let pass = self.enter_gate();
        self.shared.failure.set(NodeFailure::Quarantined {
            reason: reason.to_string(),
        });
        let Storage::Directory(dir) = self.shared.storage.clone() else {
            return;
        };
        let mark = move || {
            let _pass = pass;
            dir.quarantine(reason).map_err(std::io::Error::other)
        };
        if let Err(error) = R::run_blocking(mark).await.flatten() {
            tracing::error!(%error, "cannot quarantine the data directory; do not start this node again");
        }
    }

    /// The index after the last entry that this node has applied. It never decreases while the node runs.
    #[must_use]
    pub fn applied_next(&self) -> u64 {
        self.shared.applied.next()
    }

    /// Waits until this node has applied the entry at `index`. There is no timeout.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn wait_applied(&self, index: u64) {
        self.shared.applied.wait(index).await;
    }

    /// Returns this node's Raft status.
    #[must_use]
    pub fn status(&self) -> NodeStatus {
        let metrics = self.shared.raft.metrics();
        let metrics = metrics.borrow_watched();
        NodeStatus::new(&metrics)
    }

    /// Stops Raft, waits for file operations, syncs and closes the log, and unlocks the data directory.
    /// Proposals in flight end with an unknown outcome. A second call does nothing.
    ///
    /// # Errors
    /// The node had already failed, or the last sync failed. No acknowledged write is lost.
    ///
    /// # Cancel safety
    /// Not cancel safe: drop the future only when the process exits.
    pub async fn shutdown(&self) -> Result<(), NodeFailure> {
        if self.shared.stopping.swap(true, Ordering::AcqRel) {
            return Ok(());
        }
        if self.shared.raft.shutdown().await.is_err() {
            tracing::error!("Raft did not shut down cleanly");
        }
        self.shared.gate.empty().await;
        let closed = self.shared.log.close().await;
        if let Storage::Directory(dir) = &self.shared.storage {
            dir.release();
        }
        match self.shared.failure.get() {
            Some(failure) => Err(failure),
            None => closed.map_err(|error| NodeFailure::storage("closing the log", error)),
        }
    }

    /// Returns the node id.
    #[must_use]
    pub fn node(&self) -> u64 {
        self.shared.node
    }

    pub(super) fn core(&self) -> &Core<R, A> {
        &self.shared.raft
    }

    pub(super) fn vote(&self) -> Vote {
        self.shared.raft.server_metrics().borrow_watched().vote
    }

    pub(super) fn snapshots(&self) -> &Arc<SnapshotStore> {
        &self.shared.snapshots
    }

    /// Delays a shutdown until the returned pass is dropped.
    pub(super) fn enter_gate(&self) -> WorkPass {
        self.shared.gate.enter()
    }

    async fn form(&self, config: &NodeConfig) -> Result<(), StartError> {
        let refused = |reason: String| StartError::Raft { reason };
        let raft = &self.shared.raft;
        let formed = raft
            .is_initialized()
            .await
            .map_err(|error| refused(error.to_string()))?;
        let members = match &config.formation {
            Formation::Wait => None,
            Formation::Alone => Some(BTreeMap::from([(config.node, Member::default())])),
            Formation::With(members) => Some(members.clone()),
        };
        if let (false, Some(members)) = (formed, members) {
            raft.initialize(members)
                .await
                .map_err(|error| refused(error.to_string()))?;
        }
        Ok(())
    }

    /// Starts a task that triggers each snapshot that is due, and records a failure if Raft stops
    /// unexpectedly.
    fn keep_watch(&self, snapshot_due: Arc<Notify>) {
        let mut server = self.shared.raft.server_metrics();
        let metrics = self.shared.raft.metrics();
        // A weak reference, so that this task does not keep the node alive.
        let shared = Arc::downgrade(&self.shared);
        let failure = self.shared.failure.clone();
        let watched = R::spawn_on(self.shared.node, async move {
            // Raft closes this channel when it stops. Its other metrics would wake this task for every entry.
            let mut ended = pin!(async { while server.changed().await.is_ok() {} });
            while let Select2::Second(()) = R::select2(ended.as_mut(), snapshot_due.notified()).await {
                take_snapshot(&shared).await;
            }
            if shared
                .upgrade()
                .is_none_or(|shared| shared.stopping.load(Ordering::Acquire))
            {
                return;
            }
            let reason = match &metrics.borrow_watched().running_state {
                Err(fatal) => fatal.to_string(),
                Ok(()) => "the Raft task exited".to_owned(),
            };
            failure.set(NodeFailure::Raft { reason });
        });
        // The task is detached, and ends with Raft.
        drop(watched);
    }
}

impl<R: Rt, A: Applier> Clone for RaftNode<R, A> {
    fn clone(&self) -> Self {
        let shared = Arc::clone(&self.shared);
        Self { shared }
    }
}

async fn take_snapshot<R: Rt, A: Applier>(shared: &Weak<Shared<R, A>>) {
    let Some(shared) = shared.upgrade() else { return };
    // These triggers fail only if Raft has stopped, which the calling task detects separately.
    if let Some(upto) = shared.droppable.upto() {
        // Raft purges only entries that a snapshot already covers.
        let _ = shared.raft.trigger().purge_log(upto).await;
    }
    let _ = shared.raft.trigger().snapshot().await;
}

fn start_error(failure: &FirstFailure, error: &dyn std::fmt::Display) -> StartError {
    match failure.get() {
        Some(failure) => StartError::Failed(failure),
        None => StartError::Raft {
            reason: error.to_string(),
        },
    }
}
