//! Starts the systems under comparison, each on free loopback ports and in a new directory.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use lease_store::LeaseStore;
use lease_tls::{Client, Roots};
use test_servers::clock::{Deadline, SOON};
use test_servers::cluster::{free_address, member_arguments, member_list};
use test_servers::launch::server_command;
use test_servers::redis_server::RedisLaunch;
use test_servers::{Launch, Node};

use super::etcd::Leases;
use super::options::Options;
use super::redis::Replicas;
use super::slow::{Relay, Speed};
use super::systems::System;
use super::{embedded, etcd, lease};
use crate::Error;
use crate::programs::build;
use crate::scratch::Scratch;

/// A started system. Dropping it kills its processes and deletes its files.
#[derive(Debug)]
pub(super) struct Running {
    pub(super) target: Target,
    /// The client addresses, in the order of `processes`.
    pub(super) nodes: Vec<SocketAddr>,
    /// The leader is first.
    pub(super) processes: Vec<Node>,
    pub(super) relays: Vec<Relay>,
    pub(super) files: Scratch,
}

/// Where callers go.
#[derive(Debug)]
pub(super) enum Target {
    /// A store in this process.
    Embedded(LeaseStore),
    /// A node, and the TLS settings if it needs them.
    LeaseStore(SocketAddr, Option<Client>),
    /// The endpoints for `fence-client`.
    Client(String),
    /// The primary.
    Redis(SocketAddr, Replicas),
    /// The leader.
    Etcd(SocketAddr, Leases),
}

/// Which lease-store binary to run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Build {
    Current,
    Baseline,
}

impl Running {
    /// Fails if one of the processes has exited.
    pub(super) fn check(&mut self) -> Result<(), Error> {
        Ok(self.processes.iter_mut().try_for_each(Node::check)?)
    }

    /// The processes that serve; this one for an embedded store.
    pub(super) fn process_ids(&self) -> Vec<u32> {
        match self.target {
            Target::Embedded(_) => vec![std::process::id()],
            _ => self.processes.iter().map(Node::process_id).collect(),
        }
    }

    /// The leader's client address.
    pub(super) fn leader(&self) -> Result<SocketAddr, Error> {
        Ok(*self.nodes.first().ok_or("an embedded store has no address")?)
    }
}

/// Starts systems.
#[derive(Debug)]
pub(super) struct Starter {
    server: PathBuf,
    baseline: Option<PathBuf>,
    pub(super) directory: PathBuf,
}

impl Starter {
    /// Builds the server unless `options` names one. Data goes below `directory`.
    pub(super) fn new(options: &Options, directory: &Path) -> Result<Self, Error> {
        let absolute = |path: &Path| {
            path.canonicalize()
                .map_err(|error| format!("{}: {error}", path.display()))
        };
        Ok(Self {
            server: absolute(&options.server.clone().map_or_else(|| build("lease-store"), Ok)?)?,
            baseline: options.baseline.as_deref().map(absolute).transpose()?,
            directory: absolute(directory)?,
        })
    }

    /// The binaries to measure for `system`.
    pub(super) fn builds(&self, system: System) -> &'static [Build] {
        if self.baseline.is_some() && system.is_ours() && !system.is_embedded() {
            &[Build::Baseline, Build::Current]
        } else {
            &[Build::Current]
        }
    }

    /// Starts a system and waits until it serves.
    pub(super) async fn start(&self, system: System, build: Build, speed: Speed) -> Result<Running, Error> {
        let mut launch = Starting {
            system,
            speed,
            nodes: Vec::new(),
            processes: Vec::new(),
            relays: Vec::new(),
            files: Scratch::below(&self.directory)?,
        };
        let baseline = self.baseline.as_ref().filter(|_| build == Build::Baseline);
        let target = match system {
            System::EmbeddedMemory | System::EmbeddedDisk => {
                let data = (system == System::EmbeddedDisk).then(|| launch.files.child("data"));
                Target::Embedded(Box::pin(embedded::start(data.as_deref())).await?)
            }
            System::RedisMemory | System::RedisSynced | System::RedisReplicated => launch.redis()?,
            System::Etcd => Target::Etcd(launch.etcd().await?, Leases::PerLock),
            System::EtcdSharedLease => Target::Etcd(launch.etcd().await?, Leases::PerCaller),
            _ => launch.lease_store(baseline.unwrap_or(&self.server)).await?,
        };
        let Starting {
            nodes,
            processes,
            relays,
            files,
            ..
        } = launch;
        Ok(Running {
            target,
            nodes,
            processes,
            relays,
            files,
        })
    }
}

/// A system that is starting.
struct Starting {
    system: System,
    speed: Speed,
    nodes: Vec<SocketAddr>,
    processes: Vec<Node>,
    relays: Vec<Relay>,
    files: Scratch,
}

impl Starting {
    /// For each node: its id, the address on which it listens for peers, and the address that they dial.
    fn peers(&mut self) -> Result<Vec<(u64, SocketAddr, SocketAddr)>, Error> {
        let peer = |id| {
            let listen = free_address();
            Ok((id, listen, self.speed.link(listen, &mut self.relays)?))
        };
        (1..=self.system.nodes() as u64).map(peer).collect()
    }

    /// Waits for a node that `leads`, and moves it to the front.
    async fn elect(
        &mut self,
        leads: impl AsyncFn(SocketAddr) -> Result<bool, Error>,
    ) -> Result<SocketAddr, Error> {
        let deadline = Deadline::after(SOON);
        while deadline.left().is_some() {
            self.processes.iter_mut().try_for_each(Node::check)?;
            for (at, node) in self.nodes.clone().into_iter().enumerate() {
                if leads(node).await.unwrap_or(false) {
                    self.nodes.swap(0, at);
                    self.processes.swap(0, at);
                    return Ok(node);
                }
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Err(format!("no leader was elected within {SOON:?}").into())
    }

    async fn lease_store(&mut self, server: &Path) -> Result<Target, Error> {
        let peers = self.peers()?;
        let members = member_list(peers.iter().map(|(id, _, dial)| (id, dial)));
        let mut tls = None;
        for &(id, listen, _) in &peers {
            let data = self.files.child(&format!("node-{id}"));
            let mut launch = Launch::in_directory(&data)
                .binary(server)
                .under(self.speed.wrapper());
            if self.system == System::OneNodeTls {
                let certificates = self.files.child("certs");
                tls = Some(certify(server, &certificates)?);
                launch = launch
                    .args(["--tls-cert".into(), certificates.join("node-1.pem")])
                    .args(["--tls-key".into(), certificates.join("node-1.key")]);
            }
            if peers.len() > 1 {
                launch = launch
                    .args(member_arguments(id, listen))
                    .args(["--cluster", &members]);
            }
            self.processes.push(launch.spawn());
        }
        for process in &mut self.processes {
            process.wait_until_ready();
            self.nodes.push(process.resp());
        }
        let leader = self
            .elect(async |node| lease::leads(node, tls.as_ref()).await)
            .await?;
        Ok(match self.system {
            System::OneNodeClient | System::ThreeNodesClient => {
                Target::Client(Vec::from_iter(self.nodes.iter().map(ToString::to_string)).join(","))
            }
            System::Follower => Target::LeaseStore(*self.nodes.last().ok_or("no follower")?, tls),
            _ => Target::LeaseStore(leader, tls),
        })
    }

    fn redis(&mut self) -> Result<Target, Error> {
        let launch = match self.system {
            System::RedisMemory => RedisLaunch::in_memory(),
            _ => RedisLaunch::synced(),
        };
        let launch = launch.below(&self.files.child("")).under(self.speed.wrapper());
        let primary = launch.start();
        let mut target = Target::Redis(primary.address, Replicas::None);
        let mut replicas = Vec::new();
        if self.system == System::RedisReplicated {
            let dial = self.speed.link(primary.address, &mut self.relays)?;
            replicas.extend(launch.start_replicas(&primary, dial));
            target = Target::Redis(primary.address, Replicas::One);
        }
        for mut server in std::iter::once(primary).chain(replicas) {
            // It is removed with `files`.
            server.directory.disable_cleanup(true);
            self.nodes.push(server.address);
            self.processes.push(server.process);
        }
        Ok(target)
    }

    /// Starts etcd with its default timeouts and durability, and returns the leader.
    async fn etcd(&mut self) -> Result<SocketAddr, Error> {
        let peers = self.peers()?;
        let members =
            Vec::from_iter(peers.iter().map(|(id, _, dial)| format!("m{id}=http://{dial}"))).join(",");
        for (id, listen, dial) in peers {
            let client = free_address();
            let arguments = format!(
                "--name m{id} --data-dir m{id} --logger zap --log-level error --listen-client-urls http://{client} \
                 --advertise-client-urls http://{client} --listen-peer-urls http://{listen} \
                 --initial-advertise-peer-urls http://{dial} --initial-cluster {members} --initial-cluster-state new"
            );
            let mut command = server_command(&self.speed.wrapper(), "etcd");
            command
                .args(arguments.split(' '))
                .current_dir(self.files.child(""));
            self.processes.push(Node::spawn(&mut command));
            self.nodes.push(client);
        }
        self.elect(etcd::leads).await
    }
}

/// Creates certificates for one node, and a TLS client that trusts them.
fn certify(server: &Path, certificates: &Path) -> Result<Client, Error> {
    let mut command = Command::new(server);
    command.args(["certs", "--nodes", "1", "--dir"]).arg(certificates);
    let made = command.stdin(Stdio::null()).output()?;
    if !made.status.success() {
        return Err(String::from_utf8_lossy(&made.stderr).into());
    }
    Ok(Client::open(&Roots::File(certificates.join("ca.pem")))?)
}
