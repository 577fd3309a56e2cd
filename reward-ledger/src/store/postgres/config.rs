//! The options for opening a PostgreSQL store.

use std::fmt;
use std::time::Duration;

use super::Access;
use super::connection::conninfo::{Conninfo, invalid};
use super::connection::hosts::Servers;
use super::pooler::Pooler;
use super::stage::PostgresStage;
#[cfg(any(test, feature = "test-util"))]
use crate::core::Protections;
use crate::error::{InvalidConfig, StorageFailure};
use crate::store::hook::Hook;
use crate::store::sql_calls;

/// Connections that write at the most: each holds a group of claims, and a server has some hundred in all.
const WRITERS_MAX: usize = 64;
/// Two: one group is decided while the other is being made durable. More do not help one process.
const WRITERS: usize = 2;
/// Shorter, and an ordinary pause of the server would fail claims.
const PATIENCE_MIN: Duration = Duration::from_millis(100);
/// Longer, and callers have long gone.
const PATIENCE_MAX: Duration = Duration::from_secs(300);
/// A restart of the server, or a failover that is quick, goes unseen.
const PATIENCE: Duration = Duration::from_secs(10);

/// The configuration of a [`PostgresStore`](super::PostgresStore).
#[derive(Clone)]
pub struct PostgresConfig {
    pub(super) servers: Servers,
    pub(super) pooler: Pooler,
    pub(super) options: PostgresConfigBuilder,
}

/// Builds a [`PostgresConfig`].
#[derive(Clone)]
#[must_use = "a builder makes nothing until `build`"]
#[expect(clippy::struct_excessive_bools, reason = "they are independent options")]
pub struct PostgresConfigBuilder {
    url: String,
    pub(super) schema: Option<String>,
    pub(super) allows_fsync_off: bool,
    access: Access,
    pub(super) writers: usize,
    pub(super) patience: Duration,
    #[cfg(any(test, feature = "test-util"))]
    pub(super) protections: Protections,
    pub(super) hook: Hook<PostgresStage>,
    /// Whether `COMMIT` is sent together with the claims.
    pub(super) pipelines: bool,
}

impl PostgresConfig {
    /// A configuration for the database at `url`, such as `postgres://ledger@db.internal/rewards` or
    /// `host=/run/postgresql user=ledger dbname=rewards`.
    ///
    /// As in libpq, settings missing from `url` come from the service file, the `PG*` environment variables and the
    /// password file. Unless it is on loopback or a Unix socket, `sslmode` defaults to `verify-full`.
    ///
    /// With several hosts, as in `postgres://ledger@a,b/rewards`, each connection goes to the first one that accepts
    /// writes, unless `target_session_attrs` says otherwise.
    pub fn builder(url: impl Into<String>) -> PostgresConfigBuilder {
        PostgresConfigBuilder {
            url: url.into(),
            schema: None,
            allows_fsync_off: false,
            access: Access::ReadWrite,
            writers: WRITERS,
            patience: PATIENCE,
            #[cfg(any(test, feature = "test-util"))]
            protections: Protections::ALL,
            hook: Hook::none(),
            pipelines: true,
        }
    }

    pub(super) fn schema(&self) -> Option<&str> {
        self.options.schema.as_deref()
    }

    pub(super) fn access(&self) -> Access {
        self.options.access
    }

    /// Refuses a server that acknowledges commits before they are durable.
    pub(super) fn refuse_unsafe(&self, fsync: &str, synchronous_commit: &str) -> Result<(), StorageFailure> {
        let setting = match (fsync, synchronous_commit) {
            ("off", _) if !self.options.allows_fsync_off => "fsync",
            (_, "off") => "synchronous_commit",
            _ => return Ok(()),
        };
        Err(StorageFailure::UnsafeSetting { setting })
    }
}

/// Without the password.
impl fmt::Debug for PostgresConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PostgresConfig")
            .field("database", &self.servers.driver.get_dbname())
            .field("writers", &self.options.writers)
            .field("patience", &self.options.patience)
            .finish_non_exhaustive()
    }
}

/// Without the URL: it may hold a password.
impl fmt::Debug for PostgresConfigBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PostgresConfigBuilder")
            .field("writers", &self.writers)
            .field("patience", &self.patience)
            .finish_non_exhaustive()
    }
}

impl PostgresConfigBuilder {
    /// Uses the ledger in this schema. The name is case-sensitive.
    ///
    /// By default, the store uses the ledger on the role's search path, or else the one in `public` or `ledger`.
    pub fn schema(mut self, name: impl Into<String>) -> Self {
        self.schema = Some(name.into());
        self
    }

    /// Accepts a server that runs with `fsync=off`. Use it only if the storage is durable without fsync, as on Neon:
    /// otherwise a crash loses acknowledged claims, and they can be granted again.
    pub const fn allow_fsync_off(mut self) -> Self {
        self.allows_fsync_off = true;
        self
    }

    /// Opens the ledger for one command that only reads.
    #[cfg(feature = "server")]
    pub(crate) const fn read_only(mut self) -> Self {
        self.access = Access::ReadOnly;
        self
    }

    /// Sets the number of connections that write claims, grants and spends, from 1 to 64. The default is 2. The store opens up to seven
    /// more: two for other writes, two for reads, one for health checks, and two for requests that wait for locks.
    ///
    /// With too few, batches wait for each other's commits. With too many, batches are small and each costs a commit.
    pub const fn writers(mut self, writers: usize) -> Self {
        self.writers = writers;
        self
    }

    /// Sets how long a request is retried while the server is unavailable, from 0.1 to 300 s. The default is 10 s.
    ///
    /// Claims survive a restart or failover that takes less than this.
    pub const fn patience(mut self, patience: Duration) -> Self {
        self.patience = patience;
        self
    }

    /// Disables protections for a negative control. This permanently changes the database, so use a disposable one.
    #[cfg(any(test, feature = "test-util"))]
    pub const fn protections(mut self, protections: Protections) -> Self {
        self.protections = protections;
        self
    }

    /// Calls `call` at each stage of each transaction. An error drops the connection at that stage.
    ///
    /// So that every stage can be observed, the statements of a claim are sent one at a time.
    #[cfg(any(test, feature = "test-util"))]
    pub fn on_stage(
        mut self,
        call: impl Fn(PostgresStage) -> std::io::Result<()> + Send + Sync + 'static,
    ) -> Self {
        self.hook = Hook::calling(call);
        self.pipelines = false;
        self
    }

    /// After [`Self::on_stage`], whether claims are pipelined as in production. The server may then lag behind the stage.
    #[cfg(test)]
    #[expect(clippy::fn_params_excessive_bools, reason = "tests run both ways")]
    pub(super) const fn pipelines(mut self, pipelines: bool) -> Self {
        self.pipelines = pipelines;
        self
    }

    /// Reads the environment and validates the configuration.
    ///
    /// # Errors
    /// [`InvalidConfig`] if a setting is invalid or unsupported, or a file that it names cannot be read.
    pub fn build(self) -> Result<PostgresConfig, InvalidConfig> {
        if !(1..=WRITERS_MAX).contains(&self.writers) {
            return Err(InvalidConfig::DatabaseWriters {
                max: WRITERS_MAX,
                value: self.writers,
            });
        }
        if !(PATIENCE_MIN..=PATIENCE_MAX).contains(&self.patience) {
            return Err(InvalidConfig::DatabasePatience {
                min: PATIENCE_MIN,
                max: PATIENCE_MAX,
                value: self.patience,
            });
        }
        self.schema.as_deref().map(check_schema_name).transpose()?;
        let info = Conninfo::resolve(&self.url, &|name| std::env::var_os(name))?;
        Ok(PostgresConfig {
            servers: Servers::new(&info, self.access, self.patience)?,
            pooler: Pooler::default(),
            options: self,
        })
    }
}

pub(super) fn check_schema_name(name: &str) -> Result<(), InvalidConfig> {
    sql_calls::check_schema_name(name).map_err(invalid)
}
