//! Selects the ledger of a connection. The pool's hooks, or a transaction, can set a tenant's search path.
//!
//! A search costs a round trip. While all searches have found one ledger, a call on the pool presumes that ledger, and its
//! statement checks the presumption. After a search has found a second, every call searches.

use std::collections::HashSet;
use std::sync::{Arc, Mutex};

use sqlx::{AssertSqlSafe, PgConnection, Postgres};

use super::replication;
use super::statements::{has_state, not_applied, schema_unusable};
use crate::error::Certainty;
use crate::mutex::lock;
use crate::reward_error::RewardError;
use crate::store::sql_calls::{DEFAULT_SCHEMA, FIND_LEDGER, quoted};

/// Identifies the first ledger on the search path, which is all that a session contributes to [`FIND_LEDGER`].
const FIRST_ON_PATH: &str = "coalesce(pg_catalog.to_regclass('reward_migration')::oid::bigint, 0)";
const MISSING: &str =
    "found no ledger; call SqlxLedger::install_schema, or name its schema with SqlxLedger::in_schema";
/// Fails unless the schema has the functions that this library calls.
const CHECK_VERSION: &str = "ledger_check_schema(3)";
/// The SQLSTATEs of a schema that lacks that function, and of one that fails it.
const OLDER_STATES: [&str; 2] = ["42883", "55000"];
const OLDER: &str = "the schema is empty, or older than this library; call SqlxLedger::install_schema, or run reward-ledger migrate";

/// The schema that the application named, or the results of the searches.
#[derive(Debug)]
pub(super) struct Schemas {
    pub(super) named: Option<Arc<str>>,
    found: Mutex<Found>,
    /// The schemas that have passed [`Schemas::check`].
    current: Mutex<HashSet<String>>,
}

#[derive(Debug)]
enum Found {
    Nothing,
    One(Presumed),
    Several,
}

/// A ledger's schema.
#[derive(Debug, Clone)]
pub(super) struct Presumed {
    pub(super) schema: Arc<str>,
    /// The value of [`FIRST_ON_PATH`] with which the schema is right, if that matters.
    first_on_path: Option<i64>,
}

impl Presumed {
    /// An SQL condition that is false if the session may have another ledger.
    pub(super) fn condition(&self) -> Option<String> {
        self.first_on_path.map(|id| format!("{FIRST_ON_PATH} = {id}"))
    }
}

impl Schemas {
    pub(super) fn new(named: Option<Arc<str>>) -> Self {
        Self {
            named,
            found: Mutex::new(Found::Nothing),
            current: Mutex::default(),
        }
    }

    /// Refuses an older schema. The first schema that passes also reports the server's unsafe settings.
    pub(super) async fn check(&self, connection: &mut PgConnection, schema: &str) -> Result<(), RewardError> {
        if lock(&self.current).contains(schema) {
            return Ok(());
        }
        let statement = format!("SELECT {}.{CHECK_VERSION}", quoted(schema));
        let checked = sqlx::query::<Postgres>(AssertSqlSafe(statement))
            .execute(&mut *connection)
            .await;
        checked.map_err(|error| match has_state(&error, &OLDER_STATES) {
            true => schema_unusable(Certainty::NotApplied, OLDER),
            false => not_applied(error),
        })?;
        let warnings = replication::warnings(connection, schema)
            .await
            .map_err(not_applied)?;
        let mut current = lock(&self.current);
        if current.is_empty() {
            for warning in warnings {
                tracing::warn!("{warning}");
            }
        }
        current.insert(schema.to_owned());
        Ok(())
    }

    /// Returns the schema if no session can select another.
    pub(super) fn known(&self) -> Option<Arc<str>> {
        match &*lock(&self.found) {
            Found::One(found) if found.first_on_path.is_none() => Some(Arc::clone(&found.schema)),
            Found::Nothing | Found::One(_) | Found::Several => self.named.clone(),
        }
    }

    /// Finds the connection's schema, and checks it.
    pub(super) async fn find_current(&self, connection: &mut PgConnection) -> Result<Arc<str>, RewardError> {
        let schema = match self.known() {
            Some(schema) => schema,
            None => self.search(connection).await?,
        };
        self.check(connection, &schema).await?;
        Ok(schema)
    }

    /// Returns the connection's schema.
    pub(super) async fn find(&self, connection: &mut PgConnection) -> Result<Arc<str>, RewardError> {
        match &self.named {
            Some(named) => Ok(Arc::clone(named)),
            None => self.search(connection).await,
        }
    }

    /// Like [`Schemas::find`], without a round trip if possible.
    pub(super) async fn presume(&self, connection: &mut PgConnection) -> Result<Presumed, RewardError> {
        if let Found::One(presumed) = &*lock(&self.found) {
            return Ok(presumed.clone());
        }
        Ok(Presumed {
            schema: self.find(connection).await?,
            first_on_path: None,
        })
    }

    async fn search(&self, connection: &mut PgConnection) -> Result<Arc<str>, RewardError> {
        let statement =
            format!("SELECT schema, warning, {FIRST_ON_PATH} FROM ({FIND_LEDGER}) found WHERE installed");
        let query = sqlx::query_as::<Postgres, (String, Option<String>, i64)>(AssertSqlSafe(statement));
        let row = query.bind("").bind(DEFAULT_SCHEMA).fetch_optional(connection);
        let row = row.await.map_err(not_applied)?;
        let (schema, warning, first_on_path) =
            row.ok_or_else(|| schema_unusable(Certainty::NotApplied, MISSING))?;
        let presumed = Presumed {
            // A ledger in the default schema is selected whatever the search path.
            first_on_path: (schema != DEFAULT_SCHEMA).then_some(first_on_path),
            schema: schema.into(),
        };
        let schema = Arc::clone(&presumed.schema);
        let mut found = lock(&self.found);
        if let (Found::Nothing, Some(warning)) = (&*found, warning) {
            tracing::warn!("{warning}");
        }
        *found = match &*found {
            Found::Nothing => Found::One(presumed),
            Found::One(earlier) if earlier.schema == schema => Found::One(presumed),
            Found::One(_) | Found::Several => Found::Several,
        };
        Ok(schema)
    }
}
