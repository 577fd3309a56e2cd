//! The server: a store with its listeners, and the order in which they start and stop.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use lease_core::limits::{DATABASES_MAX, VALUE_BYTES_DEFAULT, VALUE_BYTES_MAX};
use lease_process::descriptors;
use lease_tls::{Identity, TlsError};
use thiserror::Error;
use tokio::sync::{Mutex, Notify, watch};

use crate::access::{PasswordError, UsersError, UsersKeeper};
use crate::admin::{Admin, AdminState, Permission};
use crate::config::{ClusterConfig, StoreConfig};
use crate::error::StoreError;
use crate::quotas::{QuotaFile, QuotasError};
use crate::raft::failure::NodeFailure;
use crate::resp::{Flushing, Listener, Rates, RespConfig};
use crate::runtime::{AsyncRuntime, Rt as _, Tasks, Tokio};
use crate::start::StartError;
use crate::store::LeaseStore;

/// How long connections may take to end once the server stops.
const CONNECTIONS_END_WITHIN: Duration = Duration::from_secs(5);
/// How often it is looked whether they have.
const LOOK_EVERY: Duration = Duration::from_millis(10);
/// How long the listeners may take to end; they hold nothing up.
const LISTENERS_END_WITHIN: Duration = Duration::from_secs(5);

/// How a server is set up.
#[derive(Debug, Clone)]
pub struct ServerConfig {
    /// The store that it serves.
    pub store: StoreConfig,
    /// Where Redis clients are served.
    pub listen: SocketAddr,
    /// Where health, metrics and state are served over HTTP.
    pub admin: SocketAddr,
    /// The certificate that clients and HTTP are shown, and its key; `None` is plain text.
    pub tls: Option<Identity>,
    /// The file with the password that clients must show.
    pub password_file: Option<PathBuf>,
    /// The file with the users, what they show and what they may do.
    pub users_file: Option<PathBuf>,
    /// The file with bounds on names that begin alike.
    pub quotas_file: Option<PathBuf>,
    /// Whether plain text off loopback is meant.
    pub exposure: Exposure,
    /// Connections at once. Too low: clients are refused. Too high: file descriptors and memory.
    pub connections_max: usize,
    /// Longest key or value of `SET`, in bytes.
    pub max_value: usize,
    /// Databases that `SELECT` reaches.
    pub databases: u8,
    /// Whether `FLUSHDB` and `FLUSHALL` are served.
    pub flushing: Flushing,
}

/// Whether a listener that anybody can reach may be open to anybody.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exposure {
    /// Off loopback only with a password, and the admin address not at all.
    Protected,
    /// As the addresses say: whoever reaches them is trusted.
    Insecure,
}

impl ServerConfig {
    /// A server of `store` on these addresses, protected, with the default bounds.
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

    /// Off loopback whoever listens in reads nothing, and whoever asks shows a password.
    fn check_exposure(&self) -> Result<(), ServerError> {
        for address in [self.listen, self.admin] {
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

/// Why a server does not start, or has stopped.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ServerError {
    /// Whoever listens in on the network would read passwords and tokens.
    #[error(
        "refusing to serve {address} in plain text: give --tls-cert and --tls-key, serve it on 127.0.0.1, or give --insecure \
         if the network is trusted"
    )]
    PlainText {
        /// The address.
        address: SocketAddr,
    },
    /// Anybody who reaches the address could do everything.
    #[error(
        "refusing to serve {address} without a password: give --password-file or --users-file, serve it on 127.0.0.1, or give --insecure if \
         whoever reaches it is trusted"
    )]
    Unprotected {
        /// The address.
        address: SocketAddr,
    },
    /// Anybody could speak as a peer.
    #[error(
        "refusing to listen for peers on {address}: nothing shows that they are peers. Give --tls-cert, --tls-key and \
         --tls-ca, listen on 127.0.0.1, or give --insecure if the network between the nodes is trusted"
    )]
    PlainPeers {
        /// The address.
        address: SocketAddr,
    },
    /// `--max-value` lies outside its range.
    #[error("--max-value must be 1 to {VALUE_BYTES_MAX} bytes, not {asked}")]
    MaxValue {
        /// What was asked for.
        asked: usize,
    },
    /// `--databases` lies outside its range.
    #[error("--databases must be 1 to {DATABASES_MAX}, not {asked}")]
    Databases {
        /// What was asked for.
        asked: u8,
    },
    /// The password file cannot be used.
    #[error(transparent)]
    Password(#[from] PasswordError),
    /// The quotas file cannot be used.
    #[error(transparent)]
    Quotas(#[from] QuotasError),
    /// The users file cannot be used.
    #[error(transparent)]
    Users(#[from] UsersError),
    /// The certificate or its key cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The store does not start.
    #[error(transparent)]
    Start(#[from] StartError),
    /// An address cannot be listened on.
    #[error("cannot listen on {address}: is another process there?")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The error of the operating system.
        #[source]
        source: io::Error,
    },
    /// The node is unfit to go on. Everything acknowledged is on disk; start it again once the cause is mended.
    #[error("the node has failed")]
    Failed(#[source] NodeFailure),
    /// The last sync failed. Everything acknowledged is on disk.
    #[error("the store did not stop cleanly")]
    Shutdown(#[source] StoreError),
}

/// A server that serves.
#[derive(Debug)]
pub struct Server {
    store: LeaseStore,
    ready: Ready,
    stop: watch::Sender<()>,
    /// All essential: the node fails if one ends before shutdown.
    tasks: Mutex<Tasks<Tokio>>,
    connections: Arc<AtomicUsize>,
    look_now: Arc<Notify>,
}

/// Where a server serves; shows itself as the one line that the binary prints.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ready {
    /// Where Redis clients are served.
    pub resp: SocketAddr,
    /// Where HTTP is served.
    pub admin: SocketAddr,
    /// Whether both speak TLS.
    pub encryption: Encryption,
    /// The node's id.
    pub node: u64,
}

/// Whether an address speaks TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encryption {
    /// Everything is readable on the way.
    Plain,
    /// It speaks TLS, and nothing else.
    Tls,
}

impl fmt::Display for Ready {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = match self.encryption {
            Encryption::Plain => "http",
            Encryption::Tls => "https",
        };
        let Self {
            resp, admin, node, ..
        } = self;
        write!(f, "ready resp={resp} admin={scheme}://{admin} node={node}")
    }
}

impl Server {
    /// Starts the store, then its listeners. Port 0 takes a free one; [`Server::ready`] says which.
    ///
    /// # Errors
    /// [`ServerError`] says what is wrong and what to do. Nothing is left running.
    ///
    /// # Cancel safety
    /// Not cancel safe: a start that is dropped half-way may hold the data directory until the process ends.
    pub async fn start(config: ServerConfig) -> Result<Self, ServerError> {
        config.check()?;
        let (keeper, accounts) =
            UsersKeeper::open::<ServerError>(config.users_file.as_deref(), config.password_file.as_deref())?;
        let tls = config.tls.as_ref().map(lease_tls::Server::open).transpose()?;
        let (mut store, mut rates) = (config.store.clone(), Vec::new());
        if let Some(path) = &config.quotas_file {
            let file = QuotaFile::read(path)?;
            (store, rates) = (store.quotas(file.quotas), file.rates);
        }
        let store = LeaseStore::start(store).await?;
        let resp = RespConfig {
            tls,
            rates: Arc::new(Rates::new(rates, Tokio::now())),
            accounts,
            connections_max: descriptors::for_clients(config.connections_max, config.reserved_descriptors()),
            auth_timeout: config.store.auth_timeout,
            max_value: config.max_value,
            databases: config.databases,
            flushing: config.flushing,
        };
        match Self::listen(&config, store.clone(), resp) {
            Ok(mut server) => {
                let reloading = keeper.run(Arc::clone(&server.look_now), server.stop.subscribe());
                server.tasks.get_mut().spawn("users", reloading);
                Ok(server)
            }
            Err(error) => {
                // The reason that is returned says more than a second failure.
                let _ = store.shutdown().await;
                Err(error)
            }
        }
    }

    fn listen(config: &ServerConfig, store: LeaseStore, resp: RespConfig) -> Result<Self, ServerError> {
        let cannot = |address| move |source| ServerError::Listen { address, source };
        let (tls, permission) = (resp.tls.clone(), Permission::new(resp.accounts.clone()));
        let encryption = match tls {
            Some(_) => Encryption::Tls,
            None => Encryption::Plain,
        };
        let connections_max = resp.connections_max;
        let (listener, announcer) =
            Listener::bind(config.listen, store.clone(), resp).map_err(cannot(config.listen))?;
        let connections = listener.connections();
        let state = AdminState {
            store: store.clone(),
            connections: Arc::clone(&connections),
            connections_max,
            permission,
            tls: tls.clone(),
        };
        let admin = Admin::bind(config.admin, tls, state).map_err(cannot(config.admin))?;
        let ready = Ready {
            resp: listener.local_addr().map_err(cannot(config.listen))?,
            admin: admin.local_addr().map_err(cannot(config.admin))?,
            encryption,
            node: config.store.node,
        };
        let (stop, stopped) = watch::channel(());
        let mut tasks = Tasks::new(config.store.node);
        tasks.spawn("listener", listener.run(stopped.clone()));
        tasks.spawn("announcer", announcer.run(stopped.clone()));
        tasks.spawn("readiness", store.clone().monitor_readiness(stopped.clone()));
        tasks.spawn("admin", admin.run(stopped));
        Ok(Self {
            store,
            ready,
            stop,
            tasks: Mutex::new(tasks),
            connections,
            look_now: Arc::default(),
        })
    }

    /// Where it serves.
    #[must_use]
    pub const fn ready(&self) -> Ready {
        self.ready
    }

    /// Reloads the users file and the password file now, instead of within a second.
    pub fn reload(&self) {
        self.look_now.notify_one();
    }

    /// The store that it serves.
    #[must_use]
    pub const fn store(&self) -> &LeaseStore {
        &self.store
    }

    /// Waits until storage fails or an essential task ends. The process should then exit.
    ///
    /// # Cancel safety
    /// Cancel safe: a failure stays.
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

    /// Stops: a leader hands over first; then no new clients, those there finish what they have begun, then the store.
    ///
    /// # Errors
    /// [`ServerError`] if the last sync failed. Everything acknowledged is on disk.
    ///
    /// # Cancel safety
    /// Not cancel safe: drop it only together with the process.
    pub async fn shutdown(mut self) -> Result<(), ServerError> {
        // First, while the clients here are still served: what they ask goes to the new leader then.
        self.store.hand_over().await;
        self.stop.send_replace(());
        let deadline = Tokio::sleep(CONNECTIONS_END_WITHIN);
        tokio::pin!(deadline);
        while self.connections.load(Ordering::Relaxed) > 0 {
            tokio::select! {
                biased;
                () = &mut deadline => {
                    tracing::warn!("some connections did not end in time");
                    break;
                }
                () = Tokio::sleep(LOOK_EVERY) => {}
            }
        }
        let late = self.tasks.get_mut().join_all(LISTENERS_END_WITHIN).await;
        if !late.is_empty() {
            tracing::warn!(?late, "some listeners did not end in time");
        }
        self.store.shutdown().await.map_err(ServerError::Shutdown)
    }
}
