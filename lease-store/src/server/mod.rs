//! The server: a store with its listeners, and the order in which they start and stop.

pub(crate) mod access;
mod admin;
mod error;
pub(crate) mod quotas;
pub(crate) mod resp;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use lease_core::limits::{DATABASES_MAX, VALUE_BYTES_DEFAULT, VALUE_BYTES_MAX};
use lease_process::{connections, descriptors};
use lease_tls::Identity;
use tokio::net::TcpListener;
use tokio::sync::{Mutex, Notify, watch};

pub use self::error::ServerError;
use crate::api::start::{StartError, starting};
use crate::api::store::LeaseStore;
use crate::cluster::directory::Addresses;
use crate::cluster::formation::{Creation, Startup};
use crate::config::sentinel::SentinelConfig;
use crate::config::{Beginning, ClusterConfig, StorageConfig, StoreConfig};
use crate::runtime::{AsyncRuntime, Rt as _, Tasks, Tokio};
use crate::server::access::UsersReloader;
use crate::server::admin::{AdminState, Permission};
use crate::server::quotas::QuotaFile;
use crate::server::resp::{Flushing, Listener, Rates, RespConfig};

/// How long connections may take to end once the server stops.
const CONNECTIONS_END_WITHIN: Duration = Duration::from_secs(5);
/// The polling interval of that wait.
const LOOK_EVERY: Duration = Duration::from_millis(10);
/// How long the listeners may take to end.
const LISTENERS_END_WITHIN: Duration = Duration::from_secs(5);
/// How long startup waits for the leader's client address, so that the first Sentinel query gets an answer.
const MASTER_KNOWN_WITHIN: Duration = Duration::from_millis(500);

/// The configuration of a server.
#[derive(Debug, Clone)]
pub struct ServerConfig {
    /// The underlying store.
    pub store: StoreConfig,
    /// The listen address for Redis clients.
    pub listen: SocketAddr,
    /// The HTTP listen address for health, metrics and status.
    pub admin: SocketAddr,
    /// The certificate and key for the Redis and HTTP listeners. `None` disables TLS.
    pub tls: Option<Identity>,
    /// The file containing the client password.
    pub password_file: Option<PathBuf>,
    /// The file defining users, their passwords and their permissions.
    pub users_file: Option<PathBuf>,
    /// The file defining per-prefix quotas.
    pub quotas_file: Option<PathBuf>,
    /// Whether plain text is allowed on non-loopback addresses.
    pub exposure: Exposure,
    /// Maximum number of concurrent connections; further clients are refused. Each uses a file descriptor and memory.
    pub connections_max: usize,
    /// Maximum size of a `SET` key or value, in bytes.
    pub max_value: usize,
    /// The number of databases available to `SELECT`.
    pub databases: u8,
    /// Whether `FLUSHDB` and `FLUSHALL` are allowed.
    pub flushing: Flushing,
}

/// Whether non-loopback listeners may run unprotected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exposure {
    /// Non-loopback listeners require TLS and authentication.
    Protected,
    /// Any client that can reach a listener is trusted.
    Insecure,
}

impl ServerConfig {
    /// Configures a server for `store` on these addresses, in protected mode with the default limits.
    #[must_use]
    pub const fn new(store: StoreConfig, listen: SocketAddr, admin: SocketAddr) -> Self {
        Self {
            store,
            listen,
            admin,
            tls: None,
            password_file: None,
            users_file: None,
            quotas_file: None,
            exposure: Exposure::Protected,
            connections_max: 10_000,
            max_value: VALUE_BYTES_DEFAULT,
            databases: 16,
            flushing: Flushing::Refused,
        }
    }

    /// Descriptors that clients may not use: 64 for storage, 64 for the admin listener and 192 for peers.
    const fn reserved_descriptors(&self) -> usize {
        if self.store.cluster.is_some() { 320 } else { 128 }
    }

    fn sentinel(&self) -> SentinelConfig {
        self.store.sentinel.clone().unwrap_or_default()
    }

    fn client_addresses(&self) -> impl Iterator<Item = SocketAddr> {
        [self.listen, self.admin]
            .into_iter()
            .chain(self.sentinel().listen)
    }

    /// An empty directory becomes a store by itself only if `creation` allows it, only on loopback, and never on a node
    /// that has peers but no list of them, which may be a member that has lost its directory.
    fn startup(&self, creation: Creation) -> Startup {
        let cluster = self.store.cluster.as_ref();
        let mut addresses = self
            .client_addresses()
            .chain(cluster.map(ClusterConfig::peer_listen));
        let is_exposed = addresses.any(|address| !address.ip().is_loopback());
        let is_unlisted = cluster.is_some_and(|cluster| cluster.beginning == Beginning::Alone);
        let needs_init = creation != Creation::Automatic || is_exposed || is_unlisted;
        if self.store.storage != StorageConfig::Memory && needs_init {
            Startup::awaiting_init()
        } else {
            Startup::default()
        }
    }

    fn check(&self) -> Result<(), ServerError> {
        if !(1..=VALUE_BYTES_MAX).contains(&self.max_value) {
            return Err(ServerError::MaxValue {
                asked: self.max_value,
            });
        }
        if !(1..=DATABASES_MAX).contains(&self.databases) {
            return Err(ServerError::Databases {
                asked: self.databases,
            });
        }
        if self.exposure == Exposure::Protected {
            self.check_exposure()?;
        }
        Ok(())
    }

    /// Requires TLS and authentication on addresses other than loopback.
    fn check_exposure(&self) -> Result<(), ServerError> {
        for address in self.client_addresses() {
            if address.ip().is_loopback() {
                continue;
            }
            if self.tls.is_none() {
                return Err(ServerError::PlainText { address });
            }
            if self.password_file.is_none() && self.users_file.is_none() {
                return Err(ServerError::Unprotected { address });
            }
        }
        let peers = self.store.cluster.as_ref().map(ClusterConfig::peer_listen);
        match peers {
            Some(address) if !address.ip().is_loopback() && self.store.peer_tls.is_none() => {
                Err(ServerError::PlainPeers { address })
            }
            _ => Ok(()),
        }
    }
}

/// A running server.
#[derive(Debug)]
pub struct Server {
    store: LeaseStore,
    ready: Ready,
    stop: watch::Sender<()>,
    /// All essential: the node fails if one ends before shutdown.
    tasks: Mutex<Tasks<Tokio>>,
    connections: Arc<AtomicUsize>,
    glance: Arc<Notify>,
}

/// A server's bound addresses. It displays as the `ready` line that the binary prints.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
#[display("ready resp={resp} admin={}://{admin} node={node}", if *encryption == Encryption::Tls { "https" } else { "http" })]
pub struct Ready {
    /// The listen address for Redis clients.
    pub resp: SocketAddr,
    /// The HTTP listen address.
    pub admin: SocketAddr,
    /// Whether both listeners use TLS.
    pub encryption: Encryption,
    /// The node's id.
    pub node: u64,
}

/// Whether a listener uses TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encryption {
    /// Unencrypted.
    Plain,
    /// TLS only.
    Tls,
}

impl Server {
    /// Starts the store and then its listeners. Port 0 selects a free port, which [`Server::ready`] reports.
    ///
    /// On an empty data directory, this waits for `lease-store cluster init` if a listener is not on loopback, or if the
    /// cluster is [`ClusterConfig::growing`].
    ///
    /// # Errors
    /// [`ServerError`] with the cause and remedy. Nothing is left running.
    ///
    /// # Cancel safety
    /// Not cancel safe: if the future is dropped, the data directory may stay locked until the process exits.
    pub async fn start(config: ServerConfig) -> Result<Self, ServerError> {
        Self::start_with(config, Creation::Automatic).await
    }

    /// Like [`Server::start`]. With [`Creation::Awaited`], an empty data directory always waits for `cluster init`.
    pub(crate) async fn start_with(config: ServerConfig, creation: Creation) -> Result<Self, ServerError> {
        config.check()?;
        let (reloader, accounts) = UsersReloader::open::<ServerError>(
            config.users_file.as_deref(),
            config.password_file.as_deref(),
        )?;
        let tls = config.tls.as_ref().map(lease_tls::Server::open).transpose()?;
        let (mut store, mut rates) = (config.store.clone(), Vec::new());
        if let Some(path) = &config.quotas_file {
            let file = QuotaFile::read(path)?;
            (store, rates) = (store.quotas(file.quotas), file.rates);
        }
        let (stop, glance) = (watch::Sender::new(()), Arc::<Notify>::default());
        // From now on, because `cluster init` needs a password.
        let mut reloading = Box::pin(reloader.run(Arc::clone(&glance), stop.subscribe()));
        let permission = Permission::new(accounts.clone());
        let (store, admin) = tokio::select! {
            biased;
            started = Self::start_store(&config, store, config.startup(creation), permission, tls.clone()) => started?,
            () = &mut reloading => return Err(StartError::Interrupted.into()),
        };
        let resp = RespConfig {
            tls,
            rates: Arc::new(Rates::new(rates, Tokio::now())),
            accounts,
            connections_max: descriptors::for_clients(config.connections_max, config.reserved_descriptors()),
            auth_timeout: config.store.auth_timeout,
            max_value: config.max_value,
            databases: config.databases,
            flushing: config.flushing,
            sentinel: config.sentinel(),
            election_timeout: config.store.timeouts.election(),
        };
        match Self::listen(&config, store.clone(), resp, admin, stop).await {
            Ok(mut server) => {
                server.glance = glance;
                server.tasks.get_mut().spawn("users", reloading);
                Ok(server)
            }
            Err(error) => {
                // The original error is more useful than a failure to shut down.
                let _ = store.shutdown().await;
                Err(error)
            }
        }
    }

    /// Starts the store. A node that may wait for its peers or for `cluster init` serves the admin address meanwhile,
    /// and returns that listener.
    async fn start_store(
        config: &ServerConfig,
        store: StoreConfig,
        startup: Startup,
        permission: Permission,
        tls: Option<lease_tls::Server>,
    ) -> Result<(LeaseStore, Option<TcpListener>), ServerError> {
        let may_wait = store.cluster.is_some() || startup.creation() != Creation::Automatic;
        let started = starting(store, startup.clone());
        if !may_wait {
            return Ok((started.await?, None));
        }
        let address = config.admin;
        match connections::listen(address) {
            Ok(listener) => {
                let store = admin::serve_during(&listener, tls, permission, startup, started).await?;
                Ok((store, Some(listener)))
            }
            // Reported only when the address is needed, because a locked data directory says more.
            Err(source) => tokio::select! {
                biased;
                store = started => Ok((store?, None)),
                () = startup.until_empty::<Tokio>() => Err(ServerError::Listen { address, source }),
            },
        }
    }

    async fn listen(
        config: &ServerConfig,
        store: LeaseStore,
        resp: RespConfig,
        admin: Option<TcpListener>,
        stop: watch::Sender<()>,
    ) -> Result<Self, ServerError> {
        let cannot = |address| move |source| ServerError::Listen { address, source };
        let (tls, permission) = (resp.tls.clone(), Permission::new(resp.accounts.clone()));
        let encryption = match tls {
            Some(_) => Encryption::Tls,
            None => Encryption::Plain,
        };
        let connections_max = resp.connections_max;
        let (listener, announcer, monitor) = Listener::bind(config.listen, store.clone(), resp)
            .map_err(|(address, source)| cannot(address)(source))?;
        let connections = listener.connections();
        let state = AdminState {
            store: store.clone(),
            connections: Arc::clone(&connections),
            connections_max,
            expiries_replayed: store.parts().replica.expiries(),
            measuring: Arc::default(),
            permission,
            tls,
        };
        let admin = match admin {
            Some(listener) => listener,
            None => connections::listen(config.admin).map_err(cannot(config.admin))?,
        };
        let ready = Ready {
            resp: listener.local_addr(),
            admin: admin.local_addr().map_err(cannot(config.admin))?,
            encryption,
            node: config.store.node,
        };
        let stopped = stop.subscribe();
        let mut tasks = Tasks::new(config.store.node);
        let has_master = monitor.has_master();
        tasks.spawn(
            "addresses",
            advertise(store.clone(), listener.advertised(), stopped.clone()),
        );
        tasks.spawn("sentinel", monitor.run(stopped.clone()));
        tasks.spawn("listener", listener.run(stopped.clone()));
        tasks.spawn("announcer", announcer.run(stopped.clone()));
        tasks.spawn("readiness", store.clone().monitor_readiness(stopped.clone()));
        tasks.spawn("admin", admin::serve(admin, state, stopped));
        let _ = Tokio::timeout(MASTER_KNOWN_WITHIN, has_master).await;
        Ok(Self {
            store,
            ready,
            stop,
            tasks: Mutex::new(tasks),
            connections,
            glance: Arc::default(),
        })
    }

    /// Returns the bound addresses.
    #[must_use]
    pub const fn ready(&self) -> Ready {
        self.ready
    }

    /// Reloads the users file and the password file now, instead of within a second.
    pub fn reload(&self) {
        self.glance.notify_one();
    }

    /// The underlying store.
    #[must_use]
    pub const fn store(&self) -> &LeaseStore {
        &self.store
    }

    /// Waits until storage fails or an essential task ends. The process should then exit.
    ///
    /// # Cancel safety
    /// Cancel safe: the failure is retained.
    pub async fn failed(&self) -> ServerError {
        tokio::select! {
            biased;
            _ = self.store.failed() => {}
            Some(end) = async { self.tasks.lock().await.next_end().await } => {
                self.store.parts().node.task_ended(end.name);
            }
        }
        ServerError::Failed(self.store.failed().await)
    }

    /// Shuts down gracefully: transfers leadership, stops accepting clients, finishes in-flight requests and stops the
    /// store.
    ///
    /// # Errors
    /// [`ServerError`] if the last sync failed. Everything acknowledged is on disk.
    ///
    /// # Cancel safety
    /// Not cancel safe: drop the future only when the process is exiting.
    pub async fn shutdown(mut self) -> Result<(), ServerError> {
        // Transfer leadership first, while clients are still served, so that their requests are forwarded to
        // the new leader.
        self.store.hand_over().await;
        self.stop.send_replace(());
        let closed = async {
            while self.connections.load(Ordering::Relaxed) > 0 {
                Tokio::sleep(LOOK_EVERY).await;
            }
        };
        if Tokio::timeout(CONNECTIONS_END_WITHIN, closed).await.is_err() {
            tracing::warn!("timed out waiting for connections to close");
        }
        let late = self.tasks.get_mut().join_all(LISTENERS_END_WITHIN).await;
        if !late.is_empty() {
            tracing::warn!(?late, "timed out waiting for listeners to stop");
        }
        self.store.shutdown().await.map_err(ServerError::Shutdown)
    }
}

async fn advertise(store: LeaseStore, addresses: Addresses, stop: watch::Receiver<()>) {
    let parts = store.parts();
    parts
        .directory
        .advertise(&parts.node, &*parts.forward, addresses, stop)
        .await;
}
