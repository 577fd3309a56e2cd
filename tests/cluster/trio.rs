//! A cluster of three nodes, each in a directory of its own and always on the same addresses. Others may join them.

use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU16, Ordering};

use rustix::process::Signal;
use tempfile::TempDir;
use tests::clock::{Deadline, SOON, wait_until};
use tests::{Client, Exit, Launch, Node, http, run_command};

use crate::wires::Wires;

/// The nodes.
pub(crate) const NODES: [u64; 3] = [1, 2, 3];

/// Ports below the ones that systems give to outgoing connections: none of those can take the port of a node while it
/// is down.
const PORT_MIN: u16 = 10_000;
const PORTS: u16 = 22_000;
/// Clusters whose ports were taken in between, at the most.
const TRIES: usize = 20;

/// Three nodes, of which some may be down.
pub(crate) struct Trio {
    directory: TempDir,
    places: Vec<Place>,
    wires: Option<Wires>,
}

/// Where a node is, and its process.
struct Place {
    id: u64,
    peer: SocketAddr,
    resp: SocketAddr,
    node: Option<Node>,
}

impl Trio {
    /// Forms a cluster of nodes that start in this order, and waits until all serve.
    pub(crate) fn form(order: [u64; 3]) -> Self {
        Self::form_from(order, Self::prepare, Self::spawn)
    }

    /// As [`Trio::form`], of nodes that `spawn` starts.
    pub(crate) fn form_by(order: [u64; 3], spawn: impl Fn(&mut Self, u64)) -> Self {
        Self::form_from(order, Self::prepare, spawn)
    }

    /// As [`Trio::form`], with wires between the nodes that can be cut.
    pub(crate) fn form_on_wires() -> Self {
        Self::form_on_wires_with(&[])
    }

    /// As [`Trio::form_on_wires`], with extra arguments for each node.
    pub(crate) fn form_on_wires_with(arguments: &[&str]) -> Self {
        let on_wires = || {
            let mut trio = Self::prepare();
            let nodes = trio.places.iter().map(|place| (place.id, place.peer));
            trio.wires = Some(Wires::before(nodes));
            trio
        };
        Self::form_from(NODES, on_wires, |trio, id| {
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

    /// A cluster of which nothing runs yet.
    pub(crate) fn prepare() -> Self {
        let places = NODES.map(|id| Place {
            id,
            peer: free_address(),
            resp: free_address(),
            node: None,
        });
        Self {
            directory: tempfile::tempdir().unwrap(),
            places: places.into(),
            wires: None,
        }
    }

    /// The wires between the nodes.
    pub(crate) fn wires(&self) -> &Wires {
        let wires = self.wires.as_ref();
        wires.unwrap_or_else(|| panic!("harness: these nodes have no wires"))
    }

    /// Starts a new node that waits to be added, and does not wait for it.
    pub(crate) fn spawn_joining(&mut self, id: u64) {
        self.places.push(Place {
            id,
            peer: free_address(),
            resp: free_address(),
            node: None,
        });
        self.spawn(id);
    }

    /// Where the others reach a node, as it is named when it is added.
    pub(crate) fn named(&self, id: u64) -> String {
        format!("{id}={}", self.place(id).peer)
    }

    /// Sets the peer address for a node's next start.
    pub(crate) fn relocate(&mut self, id: u64, change: impl FnOnce(SocketAddr) -> SocketAddr) {
        let place = self.place_mut(id);
        place.peer = change(place.peer);
    }

    /// Waits until a write through this node succeeds.
    pub(crate) fn wait_for_write(&self, id: u64) {
        let mut client = self.client(id);
        wait_until("a write succeeds", || {
            (client.say("SET probe 1") == "+OK").then_some(())
        });
    }

    /// Asks a node to change the cluster, by the command line.
    pub(crate) fn ask(&self, asked: u64, words: &[&str]) -> Exit {
        let admin = format!("http://{}", self.node(asked).admin());
        let words = ["cluster"].iter().chain(words).copied();
        run_command(words.chain(["--admin", &admin]))
    }

    /// The list that all nodes are given.
    pub(crate) fn members(&self) -> String {
        let called_at = |place: &Place| match &self.wires {
            Some(wires) => wires.address(place.id),
            None => place.peer,
        };
        let first = self.places.iter().filter(|place| NODES.contains(&place.id));
        let members = first.map(|place| format!("{}={}", place.id, called_at(place)));
        members.collect::<Vec<_>>().join(",")
    }

    pub(crate) fn directory(&self, id: u64) -> PathBuf {
        self.directory.path().join(format!("node-{id}"))
    }

    /// How a node is started.
    pub(crate) fn launch(&self, id: u64) -> Launch {
        self.launch_with_list(id, &self.members())
    }

    pub(crate) fn launch_with_list(&self, id: u64, members: &str) -> Launch {
        let place = self.place(id);
        let (number, peer) = (id.to_string(), place.peer.to_string());
        let launch = Launch::in_directory(&self.directory(id))
            .listen(&place.resp.to_string())
            .args(["--node-id", &number, "--peer-listen", &peer]);
        if NODES.contains(&id) {
            launch.args(["--cluster", members])
        } else {
            launch.args(["--join"])
        }
    }

    /// How a node is started by a settings file that says all.
    fn launch_by_file(&self, id: u64) -> Launch {
        let place = self.place(id);
        let members = self
            .places
            .iter()
            .map(|place| format!("{} = \"{}\"", place.id, place.peer));
        let settings = format!(
            "data-dir = {:?}\nlisten = \"{}\"\nadmin = \"127.0.0.1:0\"\n\n[cluster]\nnode-id = {id}\npeer-listen = \"{}\"\n\
             members = {{ {} }}\n",
            self.directory(id),
            place.resp,
            place.peer,
            members.collect::<Vec<_>>().join(", "),
        );
        let file = self.directory.path().join(format!("node-{id}.toml"));
        std::fs::write(&file, settings).unwrap();
        Launch::from_file(&file)
    }

    /// How a node is started by environment variables that say all.
    fn launch_by_environment(&self, id: u64) -> Launch {
        let place = self.place(id);
        Launch::from_environment()
            .env("LEASE_STORE_DATA_DIR", self.directory(id))
            .env("LEASE_STORE_LISTEN", place.resp.to_string())
            .env("LEASE_STORE_ADMIN", "127.0.0.1:0")
            .env("LEASE_STORE_NODE_ID", id.to_string())
            .env("LEASE_STORE_PEER_LISTEN", place.peer.to_string())
            .env("LEASE_STORE_CLUSTER", self.members())
    }

    /// Starts a node by environment variables, and does not wait for it.
    pub(crate) fn spawn_by_environment(&mut self, id: u64) {
        let launch = self.launch_by_environment(id);
        self.spawn_as(id, launch);
    }

    /// Starts a node by a settings file, and does not wait for it.
    pub(crate) fn spawn_by_file(&mut self, id: u64) {
        let launch = self.launch_by_file(id);
        self.spawn_as(id, launch);
    }

    /// Starts a node and does not wait for it.
    pub(crate) fn spawn(&mut self, id: u64) {
        self.spawn_with_list(id, &self.members());
    }

    /// Starts a node that is given this list, and does not wait for it.
    pub(crate) fn spawn_with_list(&mut self, id: u64, members: &str) {
        let launch = self.launch_with_list(id, members);
        self.spawn_as(id, launch);
    }

    /// Starts a node like this, and does not wait for it.
    pub(crate) fn spawn_as(&mut self, id: u64, launch: Launch) {
        self.place_mut(id).node = Some(launch.spawn());
    }

    /// Starts a node and waits until it serves.
    pub(crate) fn start(&mut self, id: u64) {
        self.spawn(id);
        self.wait_until_ready(id);
    }

    pub(crate) fn wait_until_ready(&mut self, id: u64) {
        let node = self.place_mut(id).node.as_mut();
        node.unwrap_or_else(|| panic!("harness: node {id} does not run"))
            .wait_until_ready();
    }

    /// Whether a node that was spawned serves; false if its port was taken.
    fn serves(&mut self, id: u64) -> bool {
        let said = |text: &str| text.contains("ready ").then_some(());
        let ready = self.node(id).stdout().wait_for(Deadline::after(SOON), said);
        if ready.is_none() && self.node(id).stderr().text().contains("cannot listen") {
            return false;
        }
        self.wait_until_ready(id);
        true
    }

    pub(crate) fn node(&self, id: u64) -> &Node {
        let node = self.place(id).node.as_ref();
        node.unwrap_or_else(|| panic!("harness: node {id} does not run"))
    }

    /// Takes a node out, to end it.
    pub(crate) fn take(&mut self, id: u64) -> Node {
        let node = self.place_mut(id).node.take();
        node.unwrap_or_else(|| panic!("harness: node {id} does not run"))
    }

    /// Kills a node as a power cut would.
    pub(crate) fn kill(&mut self, id: u64) {
        self.take(id).kill();
    }

    /// Stops a node in the middle of whatever it does, and waits until it stands still.
    pub(crate) fn pause(&self, id: u64) {
        self.node(id).signal(Signal::STOP);
        let status = format!("/proc/{}/status", self.node(id).process_id());
        wait_until("the process stands still", || {
            std::fs::read_to_string(&status)
                .unwrap()
                .contains("State:\tT")
                .then_some(())
        });
    }

    /// Lets a node go on.
    pub(crate) fn resume(&self, id: u64) {
        self.node(id).signal(Signal::CONT);
    }

    pub(crate) fn resp(&self, id: u64) -> SocketAddr {
        self.place(id).resp
    }

    pub(crate) fn peer_listener(&self, id: u64) -> SocketAddr {
        self.place(id).peer
    }

    /// Where all of them serve clients, or will again.
    pub(crate) fn addresses(&self) -> Vec<SocketAddr> {
        self.places.iter().map(|place| place.resp).collect()
    }

    pub(crate) fn client(&self, id: u64) -> Client {
        Client::connect(self.resp(id))
    }

    /// The leader of whom all these nodes are sure, one of themselves.
    pub(crate) fn leader_among(&self, ids: &[u64]) -> u64 {
        wait_until("the nodes know one leader", || {
            let mut leaders = ids.iter().map(|id| self.leader_known_to(*id));
            let first = leaders.next().flatten()?;
            (ids.contains(&first) && leaders.all(|other| other == Some(first))).then_some(first)
        })
    }

    /// The leader of whom all running nodes are sure.
    pub(crate) fn leader(&self) -> u64 {
        let running = self.places.iter().filter(|place| place.node.is_some());
        self.leader_among(&running.map(|place| place.id).collect::<Vec<_>>())
    }

    fn leader_known_to(&self, id: u64) -> Option<u64> {
        let answer = http::get(self.node(id).admin(), "/v1/cluster");
        let status: serde_json::Value = serde_json::from_str(&answer.body).unwrap();
        status.get("leader")?.as_u64()
    }

    fn place(&self, id: u64) -> &Place {
        let found = self.places.iter().find(|place| place.id == id);
        found.unwrap_or_else(|| panic!("harness: no node {id}"))
    }

    fn place_mut(&mut self, id: u64) -> &mut Place {
        let found = self.places.iter_mut().find(|place| place.id == id);
        found.unwrap_or_else(|| panic!("harness: no node {id}"))
    }
}

/// The other two.
pub(crate) fn others(id: u64) -> [u64; 2] {
    match id {
        1 => [2, 3],
        2 => [1, 3],
        _ => [1, 2],
    }
}

/// An address of loopback that is free, and was given to nobody else in this process.
pub(crate) fn free_address() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], free_ports(1)))
}

/// The first of so many ports of loopback in a row that are free, and were given to nobody else in this process.
pub(crate) fn free_ports(count: u16) -> u16 {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    // Another run at the same time begins elsewhere.
    let start = u16::try_from(u64::from(std::process::id()) * 97 % u64::from(PORTS)).unwrap_or_default();
    for _ in 0..PORTS {
        // One modulus for all counts, or rows would overlap after the wrap. A row may reach a little past the end.
        let offset = start.wrapping_add(NEXT.fetch_add(count, Ordering::Relaxed)) % PORTS;
        let first = PORT_MIN + offset;
        let is_free = |port: u16| TcpListener::bind(("127.0.0.1", port)).is_ok();
        if (first..first + count).all(is_free) {
            return first;
        }
    }
    panic!("harness: no {count} ports in a row are free");
}
