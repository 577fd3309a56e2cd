//! Starts the systems under comparison, each on free loopback ports and in a new directory.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use lease_core::wire::Reply;
use lease_store::LeaseStore;
use lease_tls::{Client, Roots};

use super::options::Options;
use super::process::{Process, free_address, wait_until};
use super::redis::Replicas;
use super::resp::Connection;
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
    pub(super) processes: Vec<Process>,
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
    Etcd(SocketAddr),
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
        self.processes.iter_mut().try_for_each(Process::check)
    }

    /// The processes that serve; this one for an embedded store.
    pub(super) fn process_ids(&self) -> Vec<u32> {
        match self.target {
            Target::Embedded(_) => vec![std::process::id()],
            _ => self.processes.iter().map(Process::id).collect(),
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
        // Servers run in their own directories, so the paths must be absolute.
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
        let mut launch = Launch {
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
            System::RedisMemory | System::RedisSynced | System::RedisReplicated => launch.redis().await?,
            System::Etcd => launch.etcd().await?,
            _ => launch.lease_store(baseline.unwrap_or(&self.server)).await?,
        };
        let Launch {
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
struct Launch {
    system: System,
    speed: Speed,
    nodes: Vec<SocketAddr>,
    processes: Vec<Process>,
    relays: Vec<Relay>,
    files: Scratch,
}

impl Launch {
    /// Starts the next node. `arguments` are separated by spaces, and paths are relative to the node's directory.
    fn spawn(&mut self, program: impl AsRef<Path>, arguments: &str) -> Result<(), Error> {
        let mut command = self.speed.command(program.as_ref());
        command.args(arguments.split(' '));
        let home = self.files.child(&format!("node-{}", self.processes.len() + 1));
        self.processes.push(Process::start(command, &home)?);
        Ok(())
    }

    /// For each node: its id, the address on which it listens for peers, and the address that they dial.
    fn peers(&mut self) -> Result<Vec<(usize, SocketAddr, SocketAddr)>, Error> {
        let peer = |id| {
            let listen = free_address()?;
            Ok((id, listen, self.speed.link(listen, &mut self.relays)?))
        };
        (1..=self.system.nodes()).map(peer).collect()
    }

    /// Waits for a node that `leads`, and moves it to the front.
    async fn elect(
        &mut self,
        leads: impl AsyncFn(SocketAddr) -> Result<bool, Error>,
    ) -> Result<SocketAddr, Error> {
        let (at, leader) = wait_until("a leader is elected", &mut self.processes, async |_| {
            for (at, node) in self.nodes.iter().enumerate() {
                if leads(*node).await.unwrap_or(false) {
                    return Some((at, *node));
                }
            }
            None
        })
        .await?;
        self.nodes.swap(0, at);
        self.processes.swap(0, at);
        Ok(leader)
    }

    async fn lease_store(&mut self, server: &Path) -> Result<Target, Error> {
        let peers = self.peers()?;
        let members = Vec::from_iter(peers.iter().map(|(id, _, dial)| format!("{id}={dial}"))).join(",");
        let mut tls = None;
        for (id, listen, _) in &peers {
            let mut arguments = "--listen 127.0.0.1:0 --admin 127.0.0.1:0 --data-dir data".to_owned();
            if self.system == System::OneNodeTls {
                tls = Some(certify(server, &self.files.child("certs"))?);
                arguments += " --tls-cert ../certs/node-1.pem --tls-key ../certs/node-1.key";
            }
            if peers.len() > 1 {
                arguments += &format!(" --node-id {id} --cluster {members} --peer-listen {listen}");
            }
            self.spawn(server, &arguments)?;
        }
        self.nodes = wait_until("lease-store is ready", &mut self.processes, async |nodes| {
            nodes.iter().map(|node| resp_address(&node.said())).collect()
        })
        .await?;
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

    async fn redis(&mut self) -> Result<Target, Error> {
        let append = if self.system == System::RedisMemory {
            "no"
        } else {
            "yes"
        };
        let primary = free_address()?;
        let dial = self.speed.link(primary, &mut self.relays)?.port();
        for at in 0..self.system.nodes() {
            let node = if at == 0 { primary } else { free_address()? };
            // The two spaces after --save pass an empty argument.
            let mut arguments = format!(
                "--port {} --bind 127.0.0.1 --save  --appendonly {append} --appendfsync always --loglevel warning \
                 --repl-diskless-sync-delay 0",
                node.port()
            );
            if at > 0 {
                arguments += &format!(" --replicaof 127.0.0.1 {dial}");
            }
            self.spawn("redis-server", &arguments)?;
            self.nodes.push(node);
        }
        let replicas = self.nodes.len() - 1;
        wait_until(
            "Redis and its replicas are ready",
            &mut self.processes,
            async |_| {
                let mut connection = Connection::open(primary).await.ok()?;
                connection.call(&["SET", "ready", "yes"]).await.ok()?;
                let reply = connection
                    .call(&["WAIT", &replicas.to_string(), "100"])
                    .await
                    .ok()?;
                (reply == Reply::count(replicas as u64)).then_some(())
            },
        )
        .await?;
        Ok(Target::Redis(
            primary,
            if replicas > 0 {
                Replicas::One
            } else {
                Replicas::None
            },
        ))
    }

    async fn etcd(&mut self) -> Result<Target, Error> {
        let peers = self.peers()?;
        let members =
            Vec::from_iter(peers.iter().map(|(id, _, dial)| format!("m{id}=http://{dial}"))).join(",");
        for (id, listen, dial) in peers {
            let client = free_address()?;
            let arguments = format!(
                "--name m{id} --data-dir data --logger zap --log-level error --listen-client-urls http://{client} \
                 --advertise-client-urls http://{client} --listen-peer-urls http://{listen} \
                 --initial-advertise-peer-urls http://{dial} --initial-cluster {members} --initial-cluster-state new"
            );
            self.spawn("etcd", &arguments)?;
            self.nodes.push(client);
        }
        Ok(Target::Etcd(self.elect(etcd::leads).await?))
    }
}

/// Makes certificates for one node, and a client that believes it.
fn certify(server: &Path, certificates: &Path) -> Result<Client, Error> {
    let mut command = Command::new(server);
    command.args(["certs", "--nodes", "1", "--dir"]).arg(certificates);
    let made = command.stdin(Stdio::null()).output()?;
    if !made.status.success() {
        return Err(String::from_utf8_lossy(&made.stderr).into());
    }
    Ok(Client::open(&Roots::File(certificates.join("ca.pem")))?)
}

/// What a node prints when it serves.
fn resp_address(said: &str) -> Option<SocketAddr> {
    let line = said
        .split_inclusive('\n')
        .find(|line| line.starts_with("ready ") && line.ends_with('\n'))?;
    line.split_whitespace()
        .find_map(|word| word.strip_prefix("resp=")?.parse().ok())
}
