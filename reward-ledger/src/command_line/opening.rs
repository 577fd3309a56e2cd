//! The arguments that specify a ledger's location.

use std::path::PathBuf;

use clap::Args;

use super::backend::Backend;
use super::{BadArguments, Failure, remote};
use crate::ledger::Ledger;
use crate::ledger::LedgerBuilder;
use crate::store::MemoryStore;
#[cfg(feature = "sled")]
use crate::store::SledStore;
#[cfg(feature = "postgres")]
use crate::store::{OpenPostgresError, PostgresConfig, PostgresConfigBuilder, PostgresStore};

const UNREADABLE: BadArguments =
    BadArguments("--store: expected sled:DIR, postgres://.., memory: or http(s)://..");

/// The arguments that select a ledger.
#[derive(Args)]
pub(super) struct StoreArgs {
    /// Ledger storage: sled:DIR, postgres://USER@HOST/DATABASE, memory: (not persistent), or the http(s):// URL of a running service
    #[arg(
        long,
        env = "REWARD_LEDGER_STORE",
        hide_env_values = true,
        value_name = "STORE"
    )]
    store: StoreAddress,
    /// PostgreSQL schema that holds the ledger [default: the ledger on the search path, or in public or ledger; a new one goes in ledger]
    #[arg(long, env = "REWARD_LEDGER_SCHEMA", value_name = "NAME")]
    pub(super) schema: Option<String>,
    /// Accept a PostgreSQL server with fsync=off; only for storage that is durable without fsync, such as Neon
    #[arg(long, env = "REWARD_LEDGER_ALLOW_FSYNC_OFF", value_parser = clap::builder::BoolishValueParser::new())]
    allow_fsync_off: bool,
    /// File with the bearer token for a service in --store
    #[arg(long, env = "REWARD_LEDGER_STORE_TOKEN_FILE", value_name = "FILE")]
    store_token_file: Option<PathBuf>,
    /// CA bundle (PEM) for a service in --store, in addition to the system's
    #[arg(long, env = "REWARD_LEDGER_STORE_CA", value_name = "FILE")]
    store_ca: Option<PathBuf>,
}

/// What a command does with the ledger.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Intent {
    /// Only this accepts a missing ledger: an empty one passes every audit, and pays every reward again.
    Import,
    Write,
    /// This also accepts an unfinished import on sled.
    Read,
}

#[cfg(feature = "postgres")]
impl Intent {
    pub(super) fn restrict(self, config: PostgresConfigBuilder) -> PostgresConfigBuilder {
        match self {
            Self::Import | Self::Write => config,
            Self::Read => config.read_only(),
        }
    }
}

/// Where a ledger is kept.
#[derive(Clone)]
enum StoreAddress {
    /// In a directory of this process.
    Sled(PathBuf),
    /// In the PostgreSQL database at this URL, beside other processes. The URL may hold a password.
    Postgres(String),
    /// Behind the service at this URL, which may hold a password.
    Service(String),
    /// Nowhere: it is forgotten with the process.
    Memory,
    /// It was mistyped. The text is not kept: it may hold a password.
    Unreadable,
}

impl From<&str> for StoreAddress {
    /// Takes every text, and says what is wrong with it when it is opened: the parser of arguments would show the text.
    fn from(text: &str) -> Self {
        match text.split_once(':') {
            Some(("sled", dir)) if !dir.is_empty() => Self::Sled(dir.into()),
            Some(("postgres" | "postgresql", rest)) if rest.starts_with("//") => {
                Self::Postgres(text.to_owned())
            }
            Some(("http" | "https", rest)) if rest.starts_with("//") => Self::Service(text.to_owned()),
            Some(("memory", "")) => Self::Memory,
            _ => Self::Unreadable,
        }
    }
}

impl StoreArgs {
    pub(super) async fn backend(&self, intent: Intent) -> Result<Backend, Failure> {
        if let StoreAddress::Service(url) = &self.store {
            let remote = remote::connect(url, self.store_token_file.as_deref(), self.store_ca.as_deref());
            return remote.await.map(Backend::Remote);
        }
        // Each command decides whether it needs a lease.
        let ledger = self.open(intent).await?.allow_unfenced().open();
        if intent != Intent::Read {
            super::operator::log_direct_write();
        }
        Ok(Backend::Local(ledger))
    }

    /// The settings of a PostgreSQL store.
    #[cfg(feature = "postgres")]
    pub(super) fn postgres_config(&self) -> Option<PostgresConfigBuilder> {
        let StoreAddress::Postgres(url) = &self.store else {
            return None;
        };
        Some(self.postgres_config_at(url))
    }

    #[cfg(feature = "postgres")]
    fn postgres_config_at(&self, url: &str) -> PostgresConfigBuilder {
        let mut config = PostgresConfig::builder(url);
        if let Some(schema) = &self.schema {
            config = config.schema(schema);
        }
        if self.allow_fsync_off {
            config = config.allow_fsync_off();
        }
        config
    }

    /// The directory of a sled store.
    pub(super) const fn sled_dir(&self) -> Option<&PathBuf> {
        match &self.store {
            StoreAddress::Sled(dir) => Some(dir),
            StoreAddress::Postgres(_)
            | StoreAddress::Service(_)
            | StoreAddress::Memory
            | StoreAddress::Unreadable => None,
        }
    }

    pub(super) const fn is_postgres(&self) -> bool {
        matches!(self.store, StoreAddress::Postgres(_))
    }

    pub(super) const fn is_in_memory(&self) -> bool {
        matches!(self.store, StoreAddress::Memory)
    }

    /// Refuses a mistyped store, and options that are for another kind of store.
    pub(super) fn check(&self) -> Result<(), BadArguments> {
        match self.store {
            StoreAddress::Unreadable => Err(UNREADABLE),
            StoreAddress::Sled(_) | StoreAddress::Service(_) | StoreAddress::Memory
                if self.schema.is_some() || self.allow_fsync_off =>
            {
                Err(BadArguments(
                    "--schema and --allow-fsync-off require a postgres:// store",
                ))
            }
            StoreAddress::Sled(_)
            | StoreAddress::Postgres(_)
            | StoreAddress::Service(_)
            | StoreAddress::Memory => Ok(()),
        }
    }

    #[cfg_attr(
        not(any(feature = "sled", feature = "postgres")),
        expect(unused_variables, clippy::unused_async, reason = "memory is always new")
    )]
    pub(super) async fn open(&self, intent: Intent) -> Result<LedgerBuilder, Failure> {
        self.check()?;
        match &self.store {
            #[cfg(feature = "sled")]
            StoreAddress::Sled(dir) => Ok(Ledger::builder(open_sled(dir.clone(), intent).await?)),
            #[cfg(not(feature = "sled"))]
            StoreAddress::Sled(_dir) => Err("this build has no sled store".into()),
            #[cfg(feature = "postgres")]
            StoreAddress::Postgres(url) => {
                let store = Box::pin(open_postgres(self.postgres_config_at(url), intent)).await;
                Ok(Ledger::builder(store.map_err(OpenPostgresError::concise)?))
            }
            #[cfg(not(feature = "postgres"))]
            StoreAddress::Postgres(_url) => Err("this build has no PostgreSQL store".into()),
            StoreAddress::Memory => {
                tracing::warn!("the ledger is in memory; all claims are lost on exit");
                Ok(Ledger::builder(MemoryStore::new()))
            }
            StoreAddress::Service(_) => Err(BadArguments(
                "--store: serve and import need the storage itself, not a service's URL",
            )
            .into()),
            StoreAddress::Unreadable => Err(UNREADABLE.into()),
        }
    }
}

/// Opens the source and the target of a move.
///
/// A mistyped source must not install a ledger in the target, and a refused target must not raise the source's format.
#[cfg(feature = "sled")]
pub(super) async fn open_for_move(dir: PathBuf, target: &StoreArgs) -> Result<(Ledger, Ledger), Failure> {
    SledStore::require_files(&dir)?;
    let target = target.open(Intent::Import).await?.open();
    crate::archive::check_move_target(&target).await?;
    let source = tokio::task::spawn_blocking(move || SledStore::open_existing(dir));
    Ok((Ledger::open(source.await??), target))
}

#[cfg(not(feature = "sled"))]
pub(super) async fn open_for_move(_: PathBuf, _: &StoreArgs) -> Result<(Ledger, Ledger), Failure> {
    Err("this build has no sled store".into())
}

#[cfg(feature = "sled")]
async fn open_sled(dir: PathBuf, intent: Intent) -> Result<SledStore, Failure> {
    // Recovery reads files.
    let store = tokio::task::spawn_blocking(move || match intent {
        Intent::Import => SledStore::open(dir),
        Intent::Write => SledStore::open_existing(dir),
        Intent::Read => SledStore::require_files(&dir).and_then(|()| SledStore::open(dir)),
    });
    match store.await? {
        Err(error) if error.is_retryable() => {
            Err(format!("{error}, or give its service's URL as --store").into())
        }
        store => Ok(store?),
    }
}

#[cfg(feature = "postgres")]
async fn open_postgres(
    config: PostgresConfigBuilder,
    intent: Intent,
) -> Result<PostgresStore, OpenPostgresError> {
    let config = intent.restrict(config).build()?;
    match PostgresStore::open_with(config.clone()).await {
        Err(OpenPostgresError::NoLedger | OpenPostgresError::LedgerElsewhere { .. })
            if intent == Intent::Import =>
        {
            PostgresStore::install_schema(config.clone()).await?;
            PostgresStore::open_with(config).await
        }
        opened => opened,
    }
}
