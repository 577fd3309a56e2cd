//! Tries each host in turn, as libpq does.
//!
//! The driver applies `connect_timeout` only to the TCP handshake, which the kernel completes for a frozen server. Here it
//! covers the whole attempt on each address.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use lease_process::dns::Resolver;
use tokio::time::timeout;
use tokio_postgres::Config;
use tokio_postgres::config::LoadBalanceHosts;
use tokio_postgres::error::SqlState;

use super::conninfo::{Conninfo, files, invalid};
use super::tls::Tls;
use super::{CONNECT, Connection, Role};
use crate::error::InvalidConfig;
use crate::store::postgres::Access;
use crate::store::postgres::transaction_error::{TransactionError, describe, failed, sql_state};

const DEFAULT_PORT: u16 = 5432;
/// For each value of `target_session_attrs`, the roles to look for, in order.
const TARGETS: &[(&str, &[Role])] = &[
    ("any", &[Role::Any]),
    ("read-write", &[Role::ReadWrite]),
    ("read-only", &[Role::ReadOnly]),
    ("primary", &[Role::Primary]),
    ("standby", &[Role::Standby]),
    ("prefer-standby", &[Role::Standby, Role::Any]),
];
/// How PgBouncer says that it is full. All its errors have one SQLSTATE.
const POOLER_FULL: [&str; 2] = ["no more connections allowed", "query_wait_timeout"];

/// Why no host was connected to.
#[derive(Debug, thiserror::Error)]
#[error("{causes}")]
pub(in crate::store::postgres) struct ConnectError {
    causes: String,
    /// Whether a server is running, but refused the session or has no room for it.
    pub(in crate::store::postgres) is_alive: bool,
}

/// The servers of a connection string, and how to connect to them.
#[derive(Clone)]
pub(in crate::store::postgres) struct Servers {
    /// The settings common to all hosts.
    pub(in crate::store::postgres) driver: Config,
    pub(in crate::store::postgres) hosts: Vec<Host>,
    pub(in crate::store::postgres) roles: &'static [Role],
    timeout: Duration,
    passfile: Option<PathBuf>,
    tls: Tls,
}

#[derive(Debug, Clone)]
pub(in crate::store::postgres) struct Host {
    /// A host name, an IP address or a socket directory.
    pub(in crate::store::postgres) name: String,
    pub(in crate::store::postgres) port: u16,
    address: Option<IpAddr>,
    resolver: Resolver,
}

impl Servers {
    pub(in crate::store::postgres) fn new(
        info: &Conninfo,
        access: Access,
        patience: Duration,
    ) -> Result<Self, InvalidConfig> {
        let (driver, hosts) = (driver(info)?, hosts(info)?);
        let roles: &[Role] = match access {
            Access::ReadWrite => &[Role::ReadWrite],
            Access::ReadOnly if hosts.len() > 1 => &[Role::Primary, Role::Any],
            Access::ReadOnly => &[Role::Any],
        };
        // A host that does not respond must leave time for the others.
        let share = patience / u32::try_from(hosts.len()).unwrap_or(u32::MAX).max(1);
        Ok(Self {
            roles: info.choice("target_session_attrs", TARGETS)?.unwrap_or(roles),
            timeout: driver.get_connect_timeout().copied().unwrap_or(share),
            passfile: info
                .file("passfile", ".pgpass")
                .filter(|_| driver.get_password().is_none()),
            tls: Tls::new(info)?,
            driver,
            hosts,
        })
    }

    /// Connects to the first suitable server. The error has the cause for each host.
    pub(in crate::store::postgres) async fn connect(&self) -> Result<Connection, TransactionError> {
        let (mut causes, mut may_recover, mut is_alive) = (Vec::new(), false, false);
        for role in self.roles {
            causes.clear();
            for host in self.ordered(self.hosts.clone()) {
                let errors = match self.connect_host(&host, *role, &mut is_alive).await {
                    Ok(connection) => return Ok(connection),
                    Err(errors) => errors,
                };
                for error in errors {
                    may_recover |= !matches!(error, TransactionError::Refused(_));
                    is_alive |= is_refusal(&error);
                    causes.push(format!("{} port {}: {}", host.name, host.port, cause(&error)));
                }
            }
        }
        causes.dedup();
        let causes = match causes.is_empty() {
            true => "no host is set; name one in the connection string or in PGHOST".to_owned(),
            false => causes.join("; "),
        };
        let failure = failed(CONNECT, ConnectError { causes, is_alive });
        Err(if may_recover {
            TransactionError::Lost(failure)
        } else {
            TransactionError::Refused(failure)
        })
    }

    /// Sets `is_queued` if the login succeeds and the first query times out, as it does when a pooler's pool is full.
    async fn connect_host(
        &self,
        host: &Host,
        role: Role,
        is_queued: &mut bool,
    ) -> Result<Connection, Vec<TransactionError>> {
        let mut errors = Vec::new();
        for address in self.resolve(host).await.map_err(|error| vec![error])? {
            let mut config = self.driver.clone();
            config.host(&host.name).port(host.port);
            if let Some(address) = address {
                config.hostaddr(address);
            }
            if let Some(password) = self.password(host) {
                config.password(password);
            }
            let transport = match self.tls.transport(address) {
                Ok(transport) => transport,
                Err(problem) => {
                    errors.push(TransactionError::Lost(failed(CONNECT, problem)));
                    continue;
                }
            };
            for mode in transport.modes {
                let mut is_logged_in = false;
                let attempt = Box::pin(async {
                    let mut connection = Connection::open(config.ssl_mode(*mode), &transport, role).await?;
                    is_logged_in = true;
                    connection.check_role().await.map(|()| connection)
                });
                let result = timeout(self.timeout, attempt).await;
                match result {
                    Ok(Ok(connection)) => return Ok(connection),
                    Ok(Err(error)) => errors.push(error),
                    Err(_) => {
                        *is_queued |= is_logged_in;
                        errors.push(TransactionError::timed_out(CONNECT));
                        break;
                    }
                }
            }
        }
        Err(errors)
    }

    /// The addresses of a host; `None` stands for its Unix socket.
    async fn resolve(&self, host: &Host) -> Result<Vec<Option<IpAddr>>, TransactionError> {
        if host.address.is_some() || host.name.starts_with('/') {
            return Ok(vec![host.address]);
        }
        // Waits as long as it can for a current answer, because a failover may have changed the record.
        let found = host.resolver.resolve(self.timeout / 2, self.timeout).await;
        let found = found.map_err(|error| TransactionError::Lost(failed(CONNECT, error)))?;
        Ok(self.ordered(found.iter().map(|address| Some(address.ip())).collect()))
    }

    fn ordered<T>(&self, mut items: Vec<T>) -> Vec<T> {
        if self.driver.get_load_balance_hosts() == LoadBalanceHosts::Random {
            items.sort_by_cached_key(|_| getrandom::u32().unwrap_or_default());
        }
        items
    }

    /// Read for each connection, so that a rotated password takes effect without a restart.
    pub(in crate::store::postgres) fn password(&self, host: &Host) -> Option<String> {
        let path = self.passfile.as_ref()?;
        let user = self
            .driver
            .get_user()
            .map(str::to_owned)
            .or_else(|| std::env::var("USER").ok())?;
        let database = self.driver.get_dbname().unwrap_or(&user);
        let is_default_socket = matches!(host.name.as_str(), "/var/run/postgresql" | "/run/postgresql");
        let names = [
            host.name.as_str(),
            if is_default_socket {
                "localhost"
            } else {
                &host.name
            },
        ];
        files::password(path, &names, [&host.port.to_string(), database, &user]).unwrap_or_else(|problem| {
            tracing::warn!("ignoring the password file {problem}");
            None
        })
    }
}

fn is_refusal(error: &TransactionError) -> bool {
    matches!(error, TransactionError::Refused(_))
        || sql_state(error.failure()) == Some(&SqlState::TOO_MANY_CONNECTIONS)
        || POOLER_FULL.iter().any(|text| cause(error).contains(text))
}

/// Why a host was not connected to, without the driver's own prefix.
fn cause(error: &TransactionError) -> String {
    let text = std::error::Error::source(error.failure()).map(describe);
    let text = text
        .as_deref()
        .unwrap_or_default()
        .trim_start_matches("db error: ");
    text.trim_start_matches("error connecting to server: ").to_owned()
}

fn driver(info: &Conninfo) -> Result<Config, InvalidConfig> {
    let mut config = info.driver()?;
    if config.get_application_name().is_none() {
        config.application_name(info.get("fallback_application_name").unwrap_or("reward-ledger"));
    }
    if let Some(password) = info.bytes("password") {
        config.password(password);
    }
    if let Some(count) = info.number("keepalives_count")? {
        config.keepalives_retries(count);
    }
    if let Some(millis) = info.number("tcp_user_timeout")? {
        // Before 0.7.19, the driver counted seconds.
        if (1..1_000).contains(&millis) {
            return Err(info.invalid(
                "tcp_user_timeout",
                "is in milliseconds, and must be 0 or at least 1000",
            ));
        }
        config.tcp_user_timeout(Duration::from_millis(millis.into()));
    }
    Ok(config)
}

fn hosts(info: &Conninfo) -> Result<Vec<Host>, InvalidConfig> {
    let (names, addresses) = (info.list::<String>("host")?, info.list::<IpAddr>("hostaddr")?);
    let (ports, count) = (info.list::<u16>("port")?, names.len().max(addresses.len()));
    if !names.is_empty() && !addresses.is_empty() && names.len() != addresses.len() {
        return Err(info.invalid("hostaddr", "must have one entry for each host"));
    }
    if ports.len() > 1 && ports.len() != count {
        return Err(info.invalid("port", "must have one entry, or one for each host"));
    }
    let host = |at: usize| {
        let address = addresses.get(at).copied().flatten();
        let name = names
            .get(at)
            .cloned()
            .flatten()
            .or_else(|| Some(address?.to_string()));
        let name = name.ok_or_else(|| invalid("the host list has an empty entry; remove the extra comma"))?;
        let port = ports.get(at).or(ports.first()).copied().flatten();
        let port = port.unwrap_or(DEFAULT_PORT);
        Ok(Host {
            resolver: Resolver::new(&name, port),
            name,
            port,
            address,
        })
    };
    (0..count).map(host).collect()
}
