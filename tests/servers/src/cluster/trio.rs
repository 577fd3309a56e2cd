//! A cluster of three nodes, each with its own directory and fixed addresses. More nodes can join it.

use std::net::SocketAddr;
use std::path::PathBuf;

use lease_core::machine::MachineVersion;
use rustix::process::Signal;
use tempfile::TempDir;

use super::{Wires, free_address, member_arguments, member_list};
use crate::clock::{Deadline, SOON, repeat_while, wait_until};
use crate::{Client, Exit, Launch, Node, http, run_command};

/// The ids of the initial nodes.
pub const NODES: [u64; 3] = [1, 2, 3];

/// The arguments with which a leader stays through a stall of the host. Followers campaign after 3 s of silence, and
/// still replace a killed leader at once.
pub const STEADY: [&str; 2] = ["--election-timeout", "2s"];

/// Attempts to form a cluster. One fails if another process takes a port first.
const TRIES: usize = 20;

/// Three nodes, of which some may be down.
#[derive(Debug)]
pub struct Trio {
    nodes: Vec<Member>,
    wires: Option<Wires>,
    /// Extra arguments for every start of a node.
    arguments: &'static [&'static str],
    /// Dropped last, when no node writes to it any more.
    directory: TempDir,
}

/// A node's addresses and process.
#[derive(Debug)]
struct Member {
    id: u64,
    peer: SocketAddr,
    resp: SocketAddr,
    node: Option<Node>,
}

impl Trio {
    /// Forms a cluster of nodes that start in this order, and waits until all serve.
    #[must_use]
    pub fn form(order: [u64; 3]) -> Self {
        Self::form_from(order, Self::prepare, Self::spawn)
    }

    /// Like [`Trio::form`], for a test that needs its leader to stay. Every start of a node has the arguments [`STEADY`].
    #[must_use]
    pub fn form_steady() -> Self {
        Self::form_steady_by(Self::spawn)
    }

    /// Like [`Trio::form_steady`], but starts each node with `spawn`.
    pub fn form_steady_by(spawn: impl Fn(&mut Self, u64)) -> Self {
        let prepare = || Self {
            arguments: &STEADY,
            ..Self::prepare()
        };
        Self::form_from(NODES, prepare, spawn)
    }

    /// Like [`Trio::form`], but starts each node with `spawn`.
    pub fn form_by(order: [u64; 3], spawn: impl Fn(&mut Self, u64)) -> Self {
        Self::form_from(order, Self::prepare, spawn)
    }

    /// Like [`Trio::form`], with proxies between the nodes that can partition them.
    #[must_use]
    pub fn form_on_wires() -> Self {
        Self::form_on_wires_with(&[])
    }

    /// Like [`Trio::form_on_wires`], with extra arguments for each node.
    #[must_use]
    pub fn form_on_wires_with(arguments: &[&str]) -> Self {
        Self::form_from(NODES, Self::prepare_on_wires, |trio, id| {
            trio.spawn_as(id, trio.launch(id).args(arguments))
        })
    }

    fn form_from(order: [u64; 3], prepare: impl Fn() -> Self, spawn: impl Fn(&mut Self, u64)) -> Self {
        for _ in 0..TRIES {
            let mut trio = prepare();
            for id in order {
                spawn(&mut trio, id);
            }
            if order.into_iter().all(|id| trio.serves(id)) {
                return trio;
            }
        }
        panic!("harness: {TRIES} times a port was taken by somebody else");
    }

    /// Prepares a cluster without starting any node.
    #[must_use]
    pub fn prepare() -> Self {
        let nodes = NODES.map(|id| Member {
            id,
            peer: free_address(),
            resp: free_address(),
            node: None,
        });
        Self {
            directory: tempfile::tempdir().unwrap_or_else(|error| panic!("harness: {error}")),
            nodes: nodes.into(),
            wires: None,
            arguments: &[],
        }
    }

    /// Like [`Trio::prepare`], with proxies between the nodes.
    #[must_use]
    pub fn prepare_on_wires() -> Self {
        let mut trio = Self::prepare();
        let nodes = trio.nodes.iter().map(|member| (member.id, member.peer));
        trio.wires = Some(Wires::before(nodes));
        trio
    }

    /// Returns the proxies between the nodes.
    #[must_use]
    pub fn wires(&self) -> &Wires {
        let wires = self.wires.as_ref();
        wires.unwrap_or_else(|| panic!("harness: these nodes have no wires"))
    }

    /// Starts a new node that waits to be added, and does not wait for it.
    pub fn spawn_joining(&mut self, id: u64) {
        self.prepare_joining(id);
        self.spawn(id);
    }

    /// Chooses the addresses of a new node.
    pub fn prepare_joining(&mut self, id: u64) {
        self.nodes.push(Member {
            id,
            peer: free_address(),
            resp: free_address(),
            node: None,
        });
    }

    /// Returns the `ID=ADDRESS` argument that adds a node to the cluster.
    #[must_use]
    pub fn named(&self, id: u64) -> String {
        format!("{id}={}", self.member(id).peer)
    }

    /// Sets the peer address for a node's next start.
    pub fn relocate(&mut self, id: u64, change: impl FnOnce(SocketAddr) -> SocketAddr) {
        let member = self.member_mut(id);
        member.peer = change(member.peer);
    }

    /// Waits until a write through this node succeeds.
    pub fn wait_for_write(&self, id: u64) {
        assert_eq!(self.client(id).say("SET probe 1"), "+OK", "node {id}");
    }

    /// Waits until the initial nodes serve the commands of the latest state machine version.
    pub fn wait_for_latest_version(&self) {
        let latest = f64::from(MachineVersion::LATEST.get());
        for id in NODES {
            wait_until("the latest version is active", || {
                let active = http::metric(self.node(id).admin(), "lease_state_machine_version");
                active.filter(|active| *active >= latest)
            });
        }
    }

    /// Runs `lease-store cluster` against a node, and repeats it while it [says to try again](Exit::says_try_again).
    #[must_use]
    pub fn cluster_command(&self, id: u64, words: &[&str]) -> Exit {
        repeat_while(Exit::says_try_again, || self.cluster_command_once(id, words))
    }

    /// Like [`Trio::cluster_command`], with a single attempt.
    #[must_use]
    pub fn cluster_command_once(&self, id: u64, words: &[&str]) -> Exit {
        let admin = format!("http://{}", self.node(id).admin());
        let words = ["cluster"].iter().chain(words).copied();
        run_command(words.chain(["--admin", &admin]))
    }

    /// Returns the member list that every node receives.
    #[must_use]
    pub fn members(&self) -> String {
        let called_at = |member: &Member| match &self.wires {
            Some(wires) => wires.address(member.id),
            None => member.peer,
        };
        let first = self.nodes.iter().filter(|member| NODES.contains(&member.id));
        member_list(first.map(|member| (member.id, called_at(member))))
    }

    /// A node's data directory.
    #[must_use]
    pub fn directory(&self, id: u64) -> PathBuf {
        self.directory.path().join(format!("node-{id}"))
    }

    /// Returns a node's launch settings.
    #[must_use]
    pub fn launch(&self, id: u64) -> Launch {
        self.launch_with_list(id, &self.members())
    }

    /// Like [`Trio::launch`], with this member list.
    #[must_use]
    pub fn launch_with_list(&self, id: u64, members: &str) -> Launch {
        let member = self.member(id);
        let launch = Launch::in_directory(&self.directory(id))
            .listen(&member.resp.to_string())
            .args(member_arguments(id, member.peer))
            .args(self.arguments);
        if NODES.contains(&id) {
            launch.args(["--cluster", members])
        } else {
            launch.args(["--join"])
        }
    }

    /// Returns launch settings that configure a node through a file only.
    fn launch_by_file(&self, id: u64, admin: SocketAddr) -> Launch {
        let member = self.member(id);
        let members = self
            .nodes
            .iter()
            .map(|member| format!("{} = \"{}\"", member.id, member.peer));
        let settings = format!(
            "data-dir = {:?}\nlisten = \"{}\"\nadmin = \"{admin}\"\n\n[cluster]\nnode-id = {id}\npeer-listen = \"{}\"\n\
             members = {{ {} }}\n",
            self.directory(id),
            member.resp,
            member.peer,
            members.collect::<Vec<_>>().join(", "),
        );
        let file = self.directory.path().join(format!("node-{id}.toml"));
        std::fs::write(&file, settings).unwrap_or_else(|error| panic!("harness: {error}"));
        Launch::from_file(&file)
    }

    /// Returns launch settings that configure a node through environment variables only.
    fn launch_by_environment(&self, id: u64) -> Launch {
        let member = self.member(id);
        Launch::from_environment()
            .env("LEASE_STORE_DATA_DIR", self.directory(id))
            .env("LEASE_STORE_LISTEN", member.resp.to_string())
            .env("LEASE_STORE_ADMIN", "127.0.0.1:0")
            .env("LEASE_STORE_NODE_ID", id.to_string())
            .env("LEASE_STORE_PEER_LISTEN", member.peer.to_string())
            .env("LEASE_STORE_CLUSTER", self.members())
    }

    /// Starts a node by environment variables, and does not wait for it.
    pub fn spawn_by_environment(&mut self, id: u64) {
        let launch = self.launch_by_environment(id);
        self.spawn_as(id, launch);
    }

    /// Starts a node by a settings file, and does not wait for it. A new cluster needs `cluster init` at `admin`.
    pub fn spawn_by_file(&mut self, id: u64, admin: SocketAddr) {
        let launch = self.launch_by_file(id, admin);
        self.spawn_as(id, launch);
    }

    /// Starts a node and does not wait for it.
    pub fn spawn(&mut self, id: u64) {
        self.spawn_with_list(id, &self.members());
    }

    /// Starts a node that is given this list, and does not wait for it.
    pub fn spawn_with_list(&mut self, id: u64, members: &str) {
        let launch = self.launch_with_list(id, members);
        self.spawn_as(id, launch);
    }

    /// Starts a node with these launch settings, and does not wait for it.
    pub fn spawn_as(&mut self, id: u64, launch: Launch) {
        self.member_mut(id).node = Some(launch.spawn());
    }

    /// Starts a node and waits until it serves.
    pub fn start(&mut self, id: u64) {
        self.spawn(id);
        self.wait_until_ready(id);
    }

    /// Waits until a spawned node serves.
    pub fn wait_until_ready(&mut self, id: u64) {
        let node = self.member_mut(id).node.as_mut();
        node.unwrap_or_else(|| panic!("harness: node {id} does not run"))
            .wait_until_ready();
    }

    /// Waits until a spawned node serves. Returns false if its port was taken.
    fn serves(&mut self, id: u64) -> bool {
        let said = |text: &str| text.contains("ready ").then_some(());
        let ready = self.node(id).stdout().wait_for(Deadline::after(SOON), said);
        if ready.is_none() && self.node(id).stderr().text().contains("cannot listen") {
            return false;
        }
        self.wait_until_ready(id);
        true
    }

    /// A running node.
    #[must_use]
    pub fn node(&self, id: u64) -> &Node {
        let node = self.member(id).node.as_ref();
        node.unwrap_or_else(|| panic!("harness: node {id} does not run"))
    }

    /// Removes a node's process from the cluster, for the caller to end.
    pub fn take(&mut self, id: u64) -> Node {
        let node = self.member_mut(id).node.take();
        node.unwrap_or_else(|| panic!("harness: node {id} does not run"))
    }

    /// Kills a node with `SIGKILL`.
    pub fn kill(&mut self, id: u64) {
        self.take(id).kill();
    }

    /// Sends SIGSTOP to a node, and waits until it is paused.
    pub fn pause(&self, id: u64) {
        self.node(id).signal(Signal::STOP);
        let status = format!("/proc/{}/status", self.node(id).process_id());
        wait_until("the process is paused", || {
            std::fs::read_to_string(&status)
                .unwrap_or_else(|error| panic!("harness: {status}: {error}"))
                .contains("State:\tT")
                .then_some(())
        });
    }

    /// Resumes a paused node.
    pub fn resume(&self, id: u64) {
        self.node(id).signal(Signal::CONT);
    }

    /// A node's client address.
    #[must_use]
    pub fn resp(&self, id: u64) -> SocketAddr {
        self.member(id).resp
    }

    /// The address on which a node listens for peers.
    #[must_use]
    pub fn peer_listener(&self, id: u64) -> SocketAddr {
        self.member(id).peer
    }

    /// Returns the client addresses of all nodes, running or not.
    #[must_use]
    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.nodes.iter().map(|member| member.resp).collect()
    }

    /// A new, [reconnecting](Client::reconnecting) client of a node.
    #[must_use]
    pub fn client(&self, id: u64) -> Client {
        Client::connect(self.resp(id)).reconnecting()
    }

    /// Waits until these nodes agree that one of them is the leader.
    #[expect(clippy::must_use_candidate, reason = "tests also call it only to wait")]
    pub fn leader_among(&self, ids: &[u64]) -> u64 {
        wait_until("the nodes know one leader", || {
            let mut leaders = ids.iter().map(|id| self.leader_known_to(*id));
            let first = leaders.next().flatten()?;
            (ids.contains(&first) && leaders.all(|other| other == Some(first))).then_some(first)
        })
    }

    /// Waits until all running nodes agree on the leader.
    #[expect(clippy::must_use_candidate, reason = "tests also call it only to wait")]
    pub fn leader(&self) -> u64 {
        let running = self.nodes.iter().filter(|member| member.node.is_some());
        self.leader_among(&running.map(|member| member.id).collect::<Vec<_>>())
    }

    fn leader_known_to(&self, id: u64) -> Option<u64> {
        let answer = http::get(self.node(id).admin(), "/v1/cluster");
        let status: serde_json::Value =
            serde_json::from_str(&answer.body).unwrap_or_else(|error| panic!("{error}: {}", answer.body));
        status.get("leader")?.as_u64()
    }

    fn member(&self, id: u64) -> &Member {
        let found = self.nodes.iter().find(|member| member.id == id);
        found.unwrap_or_else(|| panic!("harness: no node {id}"))
    }

    fn member_mut(&mut self, id: u64) -> &mut Member {
        let found = self.nodes.iter_mut().find(|member| member.id == id);
        found.unwrap_or_else(|| panic!("harness: no node {id}"))
    }
}

/// Returns the ids of the two other initial nodes.
#[must_use]
pub fn others(id: u64) -> [u64; 2] {
    match id {
        1 => [2, 3],
        2 => [1, 3],
        _ => [1, 2],
    }
}
