//! Where a ledger is kept, as it is written on the command line.

use std::convert::Infallible;
use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use clap::Args;

use super::{BadArguments, Failure};
use crate::config::LedgerBuilder;
use crate::ledger::Ledger;
use crate::store::MemoryStore;
#[cfg(feature = "sled")]
use crate::store::SledStore;
#[cfg(feature = "postgres")]
use crate::store::{PostgresConfig, PostgresStore};

/// The arguments that select a ledger.
#[derive(Debug, Args)]
pub(super) struct StoreArgs {
    /// Ledger storage: sled:DIR, postgres://USER@HOST/DATABASE, or memory: (not persistent)
    #[arg(
        long,
        env = "REWARD_LEDGER_STORE",
        hide_env_values = true,
        value_name = "STORE"
    )]
    store: StoreAddress,
    /// PostgreSQL schema that holds the ledger [default: the role's search path]
    #[arg(long, env = "REWARD_LEDGER_SCHEMA", value_name = "NAME")]
    schema: Option<String>,
    /// Accept a PostgreSQL server with fsync=off; only for storage that is durable without fsync, such as Neon
    #[arg(long, env = "REWARD_LEDGER_ALLOW_FSYNC_OFF", value_parser = clap::builder::BoolishValueParser::new())]
    allow_fsync_off: bool,
}

/// What a command does with the ledger. Only `Create` accepts a missing one: an empty ledger passes every audit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Intent {
    Create,
    Write,
    Read,
}

/// Where a ledger is kept.
#[derive(Clone, PartialEq, Eq)]
enum StoreAddress {
    /// In a directory of this process.
    Sled(PathBuf),
    /// In the PostgreSQL database at this URL, beside other processes. The URL may hold a password.
    Postgres(String),
    /// Nowhere: it is forgotten with the process.
    Memory,
    /// It was mistyped. The text is not kept: it may hold a password.
    Unreadable,
}

impl FromStr for StoreAddress {
    type Err = Infallible;

    /// Takes every text, and says what is wrong with it when it is opened: the parser of arguments would show the text.
    fn from_str(text: &str) -> Result<Self, Infallible> {
        Ok(match text.split_once(':') {
            Some(("sled", dir)) if !dir.is_empty() => Self::Sled(dir.into()),
            Some(("postgres" | "postgresql", rest)) if rest.starts_with("//") => {
                Self::Postgres(text.to_owned())
            }
            Some(("memory", "")) => Self::Memory,
            _ => Self::Unreadable,
        })
    }
}

/// Without the password.
impl fmt::Debug for StoreAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sled(dir) => f.debug_tuple("Sled").field(dir).finish(),
            Self::Postgres(_) => f.debug_tuple("Postgres").finish_non_exhaustive(),
            Self::Memory => f.write_str("Memory"),
            Self::Unreadable => f.write_str("Unreadable"),
        }
    }
}

impl StoreArgs {
    pub(super) async fn open(&self) -> Result<LedgerBuilder, Failure> {
        self.open_to(Intent::Create).await
    }

    #[cfg_attr(
        not(any(feature = "sled", feature = "postgres")),
        expect(unused_variables, reason = "memory is always new")
    )]
    pub(super) async fn open_to(&self, intent: Intent) -> Result<LedgerBuilder, Failure> {
        if (self.schema.is_some() || self.allow_fsync_off) && !matches!(self.store, StoreAddress::Postgres(_))
        {
            return Err(BadArguments("--schema and --allow-fsync-off require a postgres:// store").into());
        }
        match &self.store {
            #[cfg(feature = "sled")]
            StoreAddress::Sled(dir) => {
                if intent != Intent::Create && !SledStore::exists(dir).map_err(super::of_file(dir))? {
                    let dir = dir.display();
                    return Err(format!(
                        "there is no ledger in {dir}; create one with serve, claim or import"
                    )
                    .into());
                }
                let dir = dir.clone();
                // Recovery reads files.
                let store = tokio::task::spawn_blocking(move || SledStore::open(dir)).await??;
                Ok(Ledger::builder(store))
            }
            #[cfg(not(feature = "sled"))]
            StoreAddress::Sled(_) => Err("this build has no sled store".into()),
            #[cfg(feature = "postgres")]
            StoreAddress::Postgres(url) => {
                let mut config = match intent {
                    Intent::Create => PostgresConfig::builder(url),
                    Intent::Write => PostgresConfig::builder(url).existing(),
                    Intent::Read => PostgresConfig::builder(url).read_only(),
                };
                if let Some(schema) = &self.schema {
                    config = config.schema(schema);
                }
                if self.allow_fsync_off {
                    config = config.allow_fsync_off();
                }
                Ok(Ledger::builder(PostgresStore::open_with(config.build()?).await?))
            }
            #[cfg(not(feature = "postgres"))]
            StoreAddress::Postgres(_) => Err("this build has no PostgreSQL store".into()),
            StoreAddress::Memory => {
                tracing::warn!("the ledger is kept in memory and forgotten with this process");
                Ok(Ledger::builder(MemoryStore::new()))
            }
            StoreAddress::Unreadable => {
                Err(BadArguments("--store: expected sled:DIR, postgres://.. or memory:").into())
            }
        }
    }
}
