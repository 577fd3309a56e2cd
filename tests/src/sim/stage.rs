//! The simulated cluster. Its nodes are processes with disks, which start, crash, fail and restart.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use lease_core::machine::Limits;
use lease_store::peers::Kind;
use lease_store::peers::testing::MemoryNet;
use lease_store::raft::testing::SimulatedDisk;
use lease_store::runtime::{AsyncRuntime as _, Rt as _};
use lease_store::testing::{self, ClockRate, NodeRt, Steps};
use lease_store::{ClusterConfig, Startup, Store, StoreConfig};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::forks;
use super::keys::quota;
use super::note::Notes;
use super::plan::Plan;
use super::rewards::Rewards;
use crate::random::Random;

/// The nodes with which a cluster begins.
pub(super) const NODES: [u64; 3] = [1, 2, 3];
const VOLUMES_LOST: &str = "volume lost";

/// A store on the simulated runtime.
pub(super) type SimStore = Store<NodeRt>;

/// A shared handle to the simulated cluster.
#[derive(Clone)]
pub(super) struct Stage {
    shared: Arc<Shared>,
}

struct Shared {
    net: MemoryNet<NodeRt>,
    notes: Notes,
    rewards: Rewards,
    last_id: AtomicU64,
    is_forked: AtomicBool,
    needs_init: AtomicBool,
    operator: Semaphore,
    skew_ppm: u32,
    nodes: Mutex<BTreeMap<u64, Node>>,
    phase: Mutex<Phase>,
    limits: Limits,
}

/// The phase of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    /// Faults are being injected.
    Safety,
    /// Faults are healed, and clients stop.
    Liveness,
}

struct Node {
    disk: SimulatedDisk,
    cluster: ClusterConfig,
    state: NodeState,
    startup: Startup,
    store: Option<SimStore>,
    life: u64,
    ppm: i32,
    random: Random,
    /// The term and the leader that the node last reported.
    term: u64,
    leader: Option<u64>,
    /// Whether the operator has requested its removal.
    is_leaving: bool,
}

/// What a node is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NodeState {
    Down,
    Starting,
    Up,
}

impl Stage {
    pub(super) fn new(seed: u64, plan: &Plan, limits: Limits) -> Self {
        testing::begin(
            lease_store::peers::testing::WIRES,
            ClockRate::default(),
            Steps::Prompt,
        );
        let stage = Self {
            shared: Arc::new(Shared {
                net: MemoryNet::new(),
                notes: Notes::default(),
                rewards: Rewards::new(plan.without),
                nodes: Mutex::default(),
                last_id: AtomicU64::new(0),
                is_forked: AtomicBool::new(false),
                needs_init: AtomicBool::new(false),
                operator: Semaphore::new(1),
                phase: Mutex::new(Phase::Safety),
                skew_ppm: plan.skew_ppm,
                limits,
            }),
        };
        let mut random = Random::new(seed ^ 0x5747);
        for _ in NODES {
            let id = stage.fresh_id();
            let members = NODES.map(|node| (node, address(node).to_string()));
            let cluster =
                ClusterConfig::new(members, address(id)).unwrap_or_else(|error| panic!("harness: {error}"));
            stage.install(id, cluster, SimulatedDisk::new(), &mut random);
        }
        stage
    }

    /// Returns an unused node id.
    pub(super) fn fresh_id(&self) -> u64 {
        self.shared.last_id.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Sets up a node's host, without starting the node.
    pub(super) fn install(&self, id: u64, cluster: ClusterConfig, disk: SimulatedDisk, random: &mut Random) {
        let node = Node {
            disk,
            cluster,
            state: NodeState::Down,
            startup: Startup::default(),
            store: None,
            life: 0,
            ppm: skew(random, self.shared.skew_ppm),
            random: Random::new(random.bits()),
            term: 0,
            leader: None,
            is_leaving: false,
        };
        self.nodes().insert(id, node);
    }

    pub(super) fn note_leaving(&self, id: u64) {
        self.nodes().entry(id).and_modify(|node| node.is_leaving = true);
    }

    /// Removes a node permanently, with its disk.
    pub(super) fn retire(&self, id: u64) {
        self.crash(id);
        self.nodes().remove(&id);
        self.notes().say(&format!("node {id} is gone for good"));
        self.notes()
            .add("snapshot installed", self.net().served(id, Kind::SnapshotEnd));
        self.notes()
            .add("request forwarded", self.net().served(id, Kind::Request));
    }

    /// Returns the ids of the current nodes, running or not.
    pub(super) fn ids(&self) -> Vec<u64> {
        self.nodes().keys().copied().collect()
    }

    /// Chooses a current node, or a retired one if there is none.
    pub(super) fn some_node(&self, random: &mut Random) -> u64 {
        let ids = self.ids();
        *random.choose(if ids.is_empty() { &NODES } else { &ids })
    }

    /// Reserves the only operator, who changes the membership. Returns `None` while a change is in progress.
    pub(super) fn operator(&self) -> Option<SemaphorePermit<'_>> {
        self.shared.operator.try_acquire().ok()
    }

    pub(super) fn rewards(&self) -> &Rewards {
        &self.shared.rewards
    }

    pub(super) fn notes(&self) -> &Notes {
        &self.shared.notes
    }

    pub(super) fn net(&self) -> &MemoryNet<NodeRt> {
        &self.shared.net
    }

    pub(super) fn phase(&self) -> Phase {
        *self.shared.phase.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn set_phase(&self, phase: Phase) {
        *self.shared.phase.lock().unwrap_or_else(PoisonError::into_inner) = phase;
        self.notes().say(&format!("phase {phase:?}"));
    }

    /// The store of a node that serves.
    pub(super) fn store(&self, node: u64) -> Option<SimStore> {
        self.nodes().get(&node)?.store.clone()
    }

    pub(super) fn stores(&self) -> Vec<(u64, SimStore)> {
        let nodes = self.nodes();
        let up = nodes
            .iter()
            .filter_map(|(id, node)| Some((*id, node.store.clone()?)));
        up.collect()
    }

    pub(super) fn state(&self, node: u64) -> NodeState {
        self.nodes().get(&node).map_or(NodeState::Down, |node| node.state)
    }

    pub(super) fn disk(&self, node: u64) -> Option<SimulatedDisk> {
        Some(self.nodes().get(&node)?.disk.clone())
    }

    /// From now on, a node that starts on an empty disk waits for `cluster init`.
    pub(super) fn require_init(&self) {
        self.shared.needs_init.store(true, Ordering::Relaxed);
    }

    fn needs_init(&self) -> bool {
        self.shared.needs_init.load(Ordering::Relaxed)
    }

    /// Where a running node receives `cluster init`.
    pub(super) fn startup(&self, id: u64) -> Option<Startup> {
        let nodes = self.nodes();
        let running = nodes.get(&id).filter(|node| node.state != NodeState::Down);
        running.map(|node| node.startup.clone())
    }

    /// Starts a node that is down.
    pub(super) fn start(&self, id: u64) {
        let Some((disk, cluster, life, rate)) = self.begin_life(id) else {
            return;
        };
        testing::begin(id, rate, Steps::Disturbed);
        self.notes().say(&format!("node {id} starts, life {life}"));
        let (net, limits) = (self.net().clone(), self.shared.limits);
        let startup = self.startup(id).unwrap_or_default();
        let started = NodeRt::spawn_on(id, async move {
            let usual = StoreConfig::in_directory("simulated").node(id);
            let config = usual.limits(limits).quotas(vec![quota()]);
            Store::start_simulated(config, cluster, &disk, &net, startup).await
        });
        let stage = self.clone();
        drop(NodeRt::spawn(async move {
            match started.await {
                Ok(Ok(store)) => stage.is_up(id, life, store),
                Ok(Err(error)) => stage.did_not_start(id, life, &error),
                // The node crashed, or it panicked, which is counted elsewhere.
                Err(_) => {}
            }
        }));
    }

    fn begin_life(&self, id: u64) -> Option<(SimulatedDisk, ClusterConfig, u64, ClockRate)> {
        let mut nodes = self.nodes();
        let node = nodes.get_mut(&id).filter(|node| node.state == NodeState::Down)?;
        node.state = NodeState::Starting;
        node.startup = match self.needs_init() {
            true => Startup::awaiting_init(),
            false => Startup::default(),
        };
        node.life += 1;
        let ahead = Duration::from_millis(node.random.below(1_000_000_000));
        let rate = ClockRate { ppm: node.ppm, ahead };
        Some((node.disk.clone(), node.cluster.clone(), node.life, rate))
    }

    fn is_up(&self, id: u64, life: u64, store: SimStore) {
        self.notes().say(&format!("node {id} serves"));
        let mut nodes = self.nodes();
        if let Some(node) = nodes.get_mut(&id).filter(|node| node.life == life) {
            node.state = NodeState::Up;
            node.store = Some(store);
        }
    }

    fn did_not_start(&self, id: u64, life: u64, error: &lease_store::StartError) {
        let text = lease_core::error_chain(error);
        self.notes().say(&format!("node {id} did not start: {text}"));
        if self.stops_for_fork(id, &text) {
            return;
        }
        // Only a failed disk, a lost volume or its own removal may keep a node from starting.
        let is_leaving = self.nodes().get(&id).is_some_and(|node| node.is_leaving);
        let is_removed = is_leaving && text.contains("has removed the node");
        let is_emptied = self.notes().counted(VOLUMES_LOST) > 0 && text.contains("this node is empty");
        if !is_removed && !is_emptied && !text.contains("simulated disk failed") {
            self.notes().wrong(format!("node {id} did not start: {text}"));
        }
        let current = self.nodes().get(&id).is_some_and(|node| node.life == life);
        if current {
            self.crash(id);
            let stage = self.clone();
            drop(NodeRt::spawn(async move {
                NodeRt::sleep(Duration::from_millis(700)).await;
                stage.start(id);
            }));
        }
    }

    /// Kills a node, which loses a random part of its unsynced writes.
    pub(super) fn crash(&self, id: u64) {
        let (store, disk, kept) = {
            let mut nodes = self.nodes();
            let Some(node) = nodes.get_mut(&id).filter(|node| node.state != NodeState::Down) else {
                return;
            };
            if node.state == NodeState::Starting {
                self.notes().count("crash while starting");
            }
            node.state = NodeState::Down;
            node.life += 1;
            let unsynced = node.disk.unsynced() as u64;
            let kept = node.random.below(unsynced + 1);
            (node.store.take(), node.disk.clone(), kept)
        };
        self.notes().say(&format!("node {id} crashes"));
        testing::crash(id);
        self.net().detach(id);
        drop(store);
        let before = disk.counts().lost;
        disk.lose_unsynced(usize::try_from(kept).unwrap_or(usize::MAX));
        let lost = disk.counts().lost - before;
        if lost > 0 {
            self.notes().add("records lost at a crash", lost);
        }
    }

    /// Kills a node, and replaces its disk with an earlier image.
    pub(super) fn roll_back(&self, id: u64, image: SimulatedDisk) {
        self.crash(id);
        self.nodes().entry(id).and_modify(|node| node.disk = image);
        self.notes().say(&format!("node {id} is rolled back"));
        self.notes().forget_fingerprints();
    }

    /// Kills a node, and replaces its disk with an empty one.
    pub(super) fn lose_volume(&self, id: u64) {
        self.roll_back(id, SimulatedDisk::new());
        self.notes().count(VOLUMES_LOST);
    }

    /// Announces a second history. From now on, states may differ at one index, and a node may stop because of that.
    pub(super) fn fork(&self) {
        self.shared.is_forked.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_forked(&self) -> bool {
        self.shared.is_forked.load(Ordering::Relaxed)
    }

    /// Leaves a node down if its `failure` names an announced fork, and returns whether it does.
    pub(super) fn stops_for_fork(&self, id: u64, failure: &str) -> bool {
        let names_fork = self.is_forked() && failure.contains("was rolled back");
        if names_fork {
            self.notes().count(forks::STOPPED);
            self.crash(id);
        }
        names_fork
    }

    /// Pauses a serving node and leaves it at `site`. The node is then down, with an image of its disk.
    pub(super) fn abandon(&self, id: u64, site: u64) -> Option<SimStore> {
        let mut nodes = self.nodes();
        let node = nodes.get_mut(&id)?;
        let store = node.store.take()?;
        node.state = NodeState::Down;
        node.disk = node.disk.image();
        drop(nodes);
        self.notes().say(&format!("the host of node {id} is silent"));
        testing::pause(id);
        testing::renumber(id, site + id);
        self.net().at_site(site).abandon(id);
        Some(store)
    }

    /// Records the leader that a node reports, and counts leader changes.
    pub(super) fn heard_of_leader(&self, id: u64, term: u64, leader: Option<u64>) {
        let mut nodes = self.nodes();
        let is_new_term = nodes.values().all(|node| node.term < term);
        let Some(node) = nodes.get_mut(&id) else { return };
        if leader.is_some() && (node.term, node.leader) != (term, leader) {
            node.term = term;
            node.leader = leader;
            drop(nodes);
            self.notes()
                .say(&format!("node {id} says that {leader:?} leads in term {term}"));
            self.notes().count("leader changed");
            if is_new_term {
                self.notes().leader_elected(super::note::now());
            }
        }
    }

    /// Removes every node, so that nothing outlives the run.
    pub(super) fn clear(&self) {
        for id in self.ids() {
            self.retire(id);
        }
    }

    fn nodes(&self) -> MutexGuard<'_, BTreeMap<u64, Node>> {
        self.shared.nodes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns a node's advertised address. The simulated network routes by id.
pub(super) fn address(id: u64) -> SocketAddr {
    let host = Ipv4Addr::from_bits((10 << 24) + u32::try_from(id).unwrap_or_default());
    SocketAddr::from((host, 7422))
}

/// Returns a random clock drift within the bound, and often exactly at it.
pub(super) fn skew(random: &mut Random, most_ppm: u32) -> i32 {
    let most = i32::try_from(most_ppm).unwrap_or(i32::MAX);
    match random.below(4) {
        0 => most,
        1 => -most,
        _ => {
            let span = u64::from(most_ppm) * 2 + 1;
            i32::try_from(random.below(span)).unwrap_or_default() - most
        }
    }
}
