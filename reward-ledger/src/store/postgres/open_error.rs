//! The errors of opening a database as a ledger.

use thiserror::Error;

use super::transaction_error::TransactionError;
use crate::error::{Cause, InvalidConfig, StorageFailure};

/// Why a database could not be opened as a ledger. No claim was applied.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum OpenPostgresError {
    /// The connection settings are invalid.
    #[error(transparent)]
    Config(#[from] InvalidConfig),
    /// The server is unreachable or refused the session.
    #[error("could not connect to the database")]
    Connect {
        /// The error from the server or the operating system.
        #[source]
        source: StorageFailure,
    },
    /// The server acknowledges commits before they are durable.
    #[error(
        "the server runs with {setting} off, so a crash can lose acknowledged claims; set {setting}=on{}",
        override_for(setting)
    )]
    UnsafeSetting {
        /// The name of the setting.
        setting: &'static str,
    },
    /// The operating system's random number generator failed.
    #[error("could not get random bytes from the operating system")]
    NoRandomness,
    /// A newer version of this program has migrated the database.
    #[error(
        "the database is at migration {found}, but this version supports only up to {known}; upgrade reward-ledger"
    )]
    Newer {
        /// The database's latest migration.
        found: i32,
        /// The latest migration that this version supports.
        known: i32,
    },
    /// The ledger is of an older version.
    #[error(
        "the ledger is older than this program, and migration {pending} is pending; as the owner of its tables, run \
         `reward-ledger migrate` or call PostgresStore::install_schema"
    )]
    Older {
        /// The first migration that the ledger lacks.
        pending: i32,
    },
    /// A migration failed, or the session is not allowed to apply it. The database is unchanged.
    #[error("migration {version} ({name}) could not be applied")]
    Migration {
        /// The migration's number.
        version: i32,
        /// The migration's name.
        name: &'static str,
        /// The server's error.
        #[source]
        source: Cause,
    },
    /// The role lacks privileges on the ledger's objects.
    #[error("the database role lacks privileges; as the owner of the ledger's tables, run:\n{}", grants.join("\n"))]
    MissingPrivileges {
        /// The statements to run, which grant privileges or change policies.
        grants: Vec<String>,
    },
    /// No schema was named, and the search leads to one ledger while the clients use another, in the schema `ledger`.
    #[error(
        "the database has ledgers in the schemas {schema} and ledger, and each can grant the same claim; pass --schema with \
         the one that your applications use"
    )]
    TwoLedgers {
        /// The schema to which the search leads.
        schema: String,
    },
    /// The named schema or the search path has no ledger, but another schema has one.
    #[error(
        "there is no ledger in that schema or search path, and a second ledger would grant the same claims again; pass \
         --schema {}, or create a separate ledger with `reward-ledger migrate --schema NAME`",
        schemas.join(" or ")
    )]
    LedgerElsewhere {
        /// The schemas that hold a ledger.
        schemas: Vec<String>,
    },
    /// The database has no ledger.
    #[error(
        "there is no ledger in that database; check its URL, or restore a backup; if this is a new installation, create \
         the ledger with `reward-ledger migrate` or PostgresStore::install_schema"
    )]
    NoLedger,
    /// The ledger's tables exist, but no migration is recorded. A restore may be about to load the rows.
    #[error(
        "the ledger in schema {schema} records no migration, as after pg_dump --schema-only; restore its data, \
         or run `reward-ledger migrate` as the owner if it is meant to be empty"
    )]
    NoHistory {
        /// The ledger's schema.
        schema: String,
    },
    /// The database's encoding cannot represent all of Unicode.
    #[error(
        "the database's encoding is {encoding}, which cannot store every identifier; create a database with ENCODING 'UTF8'"
    )]
    Encoding {
        /// The value of `server_encoding`.
        encoding: String,
    },
    /// The sequence of claim ids is unusable, for example after logical replication or a partial restore.
    #[error("the sequence reward_claim_number {problem}; as its owner, run:\n{repair}")]
    Sequence {
        /// What is wrong.
        problem: String,
        /// The statement that repairs it.
        repair: String,
    },
}

fn override_for(setting: &str) -> &'static str {
    match setting {
        "fsync" => ", or pass --allow-fsync-off if its storage is durable without fsync",
        _ => "",
    }
}

impl OpenPostgresError {
    /// Whether the same call may succeed later, for example when the server is back.
    #[must_use]
    pub const fn is_retryable(&self) -> bool {
        matches!(self, Self::Connect { .. } | Self::NoRandomness)
    }

    /// Always false: opening applies no claim.
    #[must_use]
    pub const fn may_have_applied(&self) -> bool {
        false
    }

    /// The error for printing with its causes, without a cause that only repeats that no session was opened.
    #[cfg(feature = "server")]
    pub(crate) fn concise(self) -> Cause {
        if let Self::Connect { source } = &self
            && let StorageFailure::Database { action, source } = source
            && *action == super::connection::CONNECT
        {
            return format!("{self}: {}", lease_core::error_chain(&**source)).into();
        }
        self.into()
    }
}

impl From<StorageFailure> for OpenPostgresError {
    fn from(source: StorageFailure) -> Self {
        if let StorageFailure::UnsafeSetting { setting } = source {
            return Self::UnsafeSetting { setting };
        }
        Self::Connect { source }
    }
}

impl From<TransactionError> for OpenPostgresError {
    fn from(error: TransactionError) -> Self {
        error.into_failure().into()
    }
}
