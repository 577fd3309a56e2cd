use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use lease_core::{Database, OwnerId};
use lease_process::dns::Resolver;

use crate::client::FenceClient;
use crate::client::watch::{Events, Names, Watch};
use crate::config::Settings;
use crate::config::unavailable::UnavailablePolicy;
use crate::config::url::parse_servers;
use crate::error::ConnectError;
use crate::lease::context::Core;
use crate::runtime::backoff::Backoff;
use crate::runtime::clock::Clock;
use crate::runtime::random::random_name;
#[cfg(any(test, feature = "test-util"))]
use crate::testing::{Observed, Observer, TestKit};
use crate::transport::Transport;
use crate::transport::caller::Caller;
use crate::transport::in_flight::InFlight;
use crate::transport::tcp::Tcp;
use crate::transport::tcp::addresses::AddressOrder;
use crate::transport::tcp::cluster_id::ClusterGuard;
use crate::transport::tcp::failover::Failover;
use crate::transport::tcp::link::Dialer;
use crate::transport::tcp::password::Password;
use crate::transport::tcp::socket::Encryption;
#[cfg(feature = "tls")]
use crate::transport::tcp::socket::Roots;

/// Bytes of the host's name in the default owner at the most.
const HOST_BYTES_MAX: usize = 64;

/// Client settings. All have defaults, and are validated when the client is built.
#[derive(Debug, Clone, Default)]
#[must_use = "a builder does nothing until it connects"]
pub struct ClientBuilder {
    settings: Settings,
    #[cfg(any(test, feature = "test-util"))]
    kit: Option<TestKit>,
    #[cfg(any(test, feature = "test-util"))]
    observer: Option<Arc<dyn Observer>>,
}

impl ClientBuilder {
    /// Sets the password. Default: none.
    pub fn password(mut self, password: impl Into<String>) -> Self {
        self.settings.handshake.password = Some(Password::exact(password.into().into_bytes()));
        self
    }

    /// Reads the password from a file, now and for each new connection, so that it can be rotated.
    ///
    /// The password is the first non-blank line, without a byte-order mark or surrounding whitespace. If the server
    /// rejects it, the literal content is tried as well.
    ///
    /// # Errors
    /// The file is unreadable or empty, or the password is too long. The message names the file.
    pub fn password_file(mut self, path: impl AsRef<Path>) -> io::Result<Self> {
        self.settings.handshake.password = Some(Password::from_file(path.as_ref())?);
        Ok(self)
    }

    /// Sets the user to authenticate as; requires a password. Default: `default`.
    pub fn user(mut self, user: impl Into<String>) -> Self {
        self.settings.handshake.user = Some(user.into());
        self
    }

    /// Enables TLS. The server's certificate must list the endpoint's host and be signed by a CA in `authority`.
    #[cfg(feature = "tls")]
    pub fn tls(mut self, authority: Roots) -> Self {
        self.settings.authority = Some(authority);
        self
    }

    /// Allows the password to leave this host without TLS, as a `redis://` URL does. Default: without TLS, every
    /// listed server must be on loopback.
    pub const fn allow_plain_text(mut self) -> Self {
        self.settings.handshake.allows_plain_text = true;
        self
    }

    /// Selects the database. Default: 0.
    pub const fn database(mut self, database: Database) -> Self {
        self.settings.handshake.database = Some(database);
        self
    }

    /// Pins the cluster: a server that does not report this `lease_cluster_id` in `INFO cluster` is refused. A restore
    /// changes the id. An embedded store is not checked. Default: the cluster that the servers agree on.
    pub fn cluster_id(mut self, id: impl AsRef<str>) -> Self {
        self.settings.cluster_id = Some(id.as_ref().to_ascii_lowercase());
        self
    }

    /// Sets the default owner of leases. Two clients must never share an owner. Default: the host name, the process id
    /// and a random suffix.
    pub fn owner(mut self, owner: OwnerId) -> Self {
        self.settings.owner = Some(owner);
        self
    }

    /// Sets the TTL of leases that specify none. A shorter TTL tolerates less downtime; a longer one delays recovery
    /// from a crashed worker. Default: 10 s.
    pub const fn default_ttl(mut self, ttl: Duration) -> Self {
        self.settings.default_ttl = ttl;
        self
    }

    /// Sets the maximum clock drift between client and server, in parts per million. If clocks drift more, two clients
    /// may both consider a lease theirs. Higher values end leases earlier. Default: 1,000 (0.1%).
    pub const fn clock_rate_error_ppm(mut self, ppm: u32) -> Self {
        self.settings.rate_error_ppm = ppm;
        self
    }

    /// Sets how long before its expiry a lease is reported lost, so that work stops before the next holder starts.
    /// TTLs below about twice the margin are refused. Default: 2% of the TTL, between 10 ms and 500 ms.
    pub const fn margin(mut self, margin: Duration) -> Self {
        self.settings.margin = Some(margin);
        self
    }

    /// Sets the timeout for connecting and authenticating to one server, excluding the DNS lookup. Default: 1 s.
    pub const fn connect_timeout(mut self, timeout: Duration) -> Self {
        self.settings.connect_timeout = timeout;
        self
    }

    /// Sets how long a request waits for its reply before the connection is dropped. Renewals wait at most a quarter
    /// of the TTL. Default: 2 s.
    pub const fn request_timeout(mut self, timeout: Duration) -> Self {
        self.settings.request_timeout = timeout;
        self
    }

    /// Sets the timeout of an operation, including retries but excluding time spent queued for a lease, or behind
    /// other requests that the store is answering. Default: 5 s.
    pub const fn operation_timeout(mut self, timeout: Duration) -> Self {
        self.settings.operation_timeout = timeout;
        self
    }

    /// Sets the retry delay: exponential from `base` to `cap`, with jitter. Default: 50 ms and 1 s.
    pub const fn backoff(mut self, base: Duration, cap: Duration) -> Self {
        self.settings.backoff = Backoff { base, cap };
        self
    }

    /// Sets how many names the client may wait for in the store's queues, each on its own connection. Further waits
    /// poll, and can be overtaken by other clients. An embedded store has no limit. Default: 256.
    pub const fn waits_max(mut self, waits: usize) -> Self {
        self.settings.waits_max = waits;
        self
    }

    /// Sets what [`crate::LeaseRequest::acquire_or_unfenced`] does while the store is unavailable. Default: fail closed.
    pub fn unavailable(mut self, policy: UnavailablePolicy) -> Self {
        self.settings.unavailable = policy;
        self
    }

    /// Installs a test kit that injects faults between the client and the store.
    #[cfg(any(test, feature = "test-util"))]
    pub fn test_kit(mut self, kit: &TestKit) -> Self {
        self.kit = Some(kit.clone());
        self
    }

    /// Reports each request and reply to `observer`.
    #[cfg(any(test, feature = "test-util"))]
    pub fn observer(mut self, observer: impl Observer + 'static) -> Self {
        self.observer = Some(Arc::new(observer));
        self
    }

    /// Connects to the first server in `endpoints` that responds, retrying within the operation timeout. Wrong
    /// credentials, certificates or cluster ids fail at once.
    ///
    /// `endpoints` is a comma-separated list of `HOST[:PORT]` (default port 7420) or
    /// `redis[s]://[[USER]:PASSWORD@]HOST[:PORT][/DB]` (default port 6379). A URL's credentials and database apply to all
    /// servers, and must not contradict another URL or this builder. `rediss` requires the `tls` feature, and uses the
    /// system trust store unless CAs are configured.
    ///
    /// # Errors
    /// A setting is invalid, or no server accepted the connection.
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub async fn connect(self, endpoints: &str) -> Result<FenceClient, ConnectError> {
        let budget = self.settings.operation_timeout;
        let (client, tcp) = self.over_tcp(endpoints)?;
        let reached = tcp.connect(budget).await;
        reached.map_err(|source| ConnectError::Unreachable { source })?;
        Ok(client)
    }

    /// Like [`ClientBuilder::connect`], but connects on first use, so that a service can start while the store is down.
    ///
    /// # Errors
    /// A setting is invalid, or there is no tokio runtime.
    pub fn connect_lazily(self, endpoints: &str) -> Result<FenceClient, ConnectError> {
        self.over_tcp(endpoints).map(|(client, _)| client)
    }

    fn over_tcp(mut self, endpoints: &str) -> Result<(FenceClient, Arc<Tcp>), ConnectError> {
        within_a_runtime()?;
        self.settings.check()?;
        let dialer = Arc::new(self.dialer(endpoints)?);
        let tcp = Arc::new(Tcp::new(Arc::clone(&dialer), self.settings.backoff));
        let mut client = self.assemble(tcp.clone(), dialer.clock.clone())?;
        client.events = Events::Tcp(dialer);
        Ok((client, tcp))
    }

    /// Like [`FenceClient::watch`], without a client.
    ///
    /// # Errors
    /// A setting is invalid.
    pub fn watch(mut self, endpoints: &str, names: impl AsRef<[u8]>) -> Result<Watch, ConnectError> {
        self.settings.check()?;
        let events = Events::Tcp(Arc::new(self.dialer(endpoints)?));
        Ok(events.watch(Names::parse(names.as_ref())))
    }

    fn dialer(&mut self, endpoints: &str) -> Result<Dialer, ConnectError> {
        let endpoints = parse_servers(endpoints, &mut self.settings)
            .map_err(|source| ConnectError::Endpoint { source })?;
        #[cfg(any(test, feature = "test-util"))]
        if self.kit.is_some() {
            // A release that the kit holds back would be sent again when the request that carries it ends.
            self.settings.carries_releases = false;
        }
        let resolvers = endpoints.iter().map(|endpoint| {
            (
                Resolver::new(&endpoint.host, endpoint.port),
                AddressOrder::default(),
            )
        });
        let failover = Failover::new(endpoints.clone());
        Ok(Dialer {
            resolvers: resolvers.collect(),
            lookup_timeout: self.settings.operation_timeout,
            guard: ClusterGuard::new(failover.clone(), self.settings.cluster_id.clone()),
            failover,
            handshake: self.settings.handshake.clone(),
            refused: tokio::sync::OnceCell::new(),
            #[cfg(feature = "tls")]
            encryption: Encryption::by(self.settings.authority.as_ref())
                .map_err(|source| ConnectError::Tls { source })?,
            #[cfg(not(feature = "tls"))]
            encryption: Encryption,
            connect_timeout: self.settings.connect_timeout,
            clock: self.clock(),
        })
    }

    /// Creates a client of a store in this process. Both follow Tokio's clock, even if a test pauses it.
    ///
    /// # Errors
    /// A setting is invalid, or there is no tokio runtime.
    #[cfg(any(test, feature = "embedded"))]
    pub fn embedded(mut self, store: lease_store::LeaseStore) -> Result<FenceClient, ConnectError> {
        let clock = self.clock_or(Clock::of_runtime());
        let database = self.settings.database();
        let embedded = crate::transport::embedded::Embedded {
            store: store.clone(),
            database,
            clock: clock.clone(),
        };
        self.settings.carries_releases = false;
        let mut client = self.waits_max(usize::MAX).assemble(Arc::new(embedded), clock)?;
        client.events = Events::Embedded(store, database);
        Ok(client)
    }

    /// The clock that the client asks.
    pub(crate) fn clock(&self) -> Clock {
        self.clock_or(Clock::SYSTEM)
    }

    fn clock_or(&self, without_kit: Clock) -> Clock {
        #[cfg(any(test, feature = "test-util"))]
        if let Some(kit) = &self.kit {
            return kit.clock();
        }
        without_kit
    }

    pub(crate) fn assemble(
        self,
        transport: Arc<dyn Transport>,
        clock: Clock,
    ) -> Result<FenceClient, ConnectError> {
        let settings = self.settings;
        settings.check()?;
        within_a_runtime()?;
        #[cfg(any(test, feature = "test-util"))]
        let transport = match &self.kit {
            Some(kit) => kit.wrap(transport),
            None => transport,
        };
        #[cfg(any(test, feature = "test-util"))]
        let transport: Arc<dyn Transport> = match self.observer {
            Some(observer) => Arc::new(Observed {
                inner: transport,
                observer,
            }),
            None => transport,
        };
        let owner = match &settings.owner {
            Some(owner) => owner.clone(),
            None => default_owner()?,
        };
        let caller = Caller {
            transport,
            request_timeout: settings.request_timeout,
            operation_timeout: settings.operation_timeout,
            backoff: settings.backoff,
            in_flight: Arc::new(InFlight::new()),
            pending: Arc::default(),
        };
        Ok(FenceClient {
            core: Core::start(settings, caller, clock, owner),
            events: Events::None,
        })
    }
}

/// Tasks can be started.
fn within_a_runtime() -> Result<(), ConnectError> {
    tokio::runtime::Handle::try_current().map_or(Err(ConnectError::NoRuntime), |_| Ok(()))
}

/// `host:process:random`.
fn default_owner() -> Result<OwnerId, ConnectError> {
    let random = random_name().map_err(|_| ConnectError::NoRandomness)?;
    let mut host = host_name();
    host.truncate(host.floor_char_boundary(HOST_BYTES_MAX));
    let owner = format!("{host}:{}:{random}", std::process::id());
    OwnerId::new(owner).map_err(|invalid| ConnectError::Invalid { invalid })
}

#[cfg(unix)]
fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

#[cfg(not(unix))]
fn host_name() -> String {
    std::env::var("COMPUTERNAME").unwrap_or_else(|_| "host".to_owned())
}
