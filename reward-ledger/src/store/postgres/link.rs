//! One connection, with its transactions and prepared statements.
//!
//! Every setting and lock is scoped to a transaction, because a pooler may give the session to another client afterwards.

use std::collections::BTreeMap;
use std::future::Future;
use std::time::Duration;

use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Row, SimpleQueryRow, Statement};

use super::connection::Connection;
use super::group::Purpose;
use super::pooler::Pooler;
use super::trouble::{Trouble, failed};
use super::{PostgresConfig, fetch, queues, scans, schema, statements as sql};
use crate::core::Protections;

/// Parameters of a statement.
pub(super) type Params<'a> = &'a [&'a (dyn ToSql + Sync)];

/// Rows are found by their indexes, whatever the server knows of its tables: a plan that was made while they were empty goes
/// through the whole of them, and is kept until they are next analysed. What has to be read as a whole still is; its made-up
/// cost must not start the compiler. A bitmap scan reads all that matches before the first row counts against a limit, and
/// leaves dead entries for the next scan to meet again.
const PLANNING: &str = "SET LOCAL enable_seqscan = off; SET LOCAL enable_bitmapscan = off; \
     SET LOCAL enable_hashjoin = off; SET LOCAL enable_mergejoin = off; SET LOCAL jit = off";
/// A snapshot blocks vacuum, so it ends when its reader has been idle for this long.
const SNAPSHOT_TIMEOUT: &str = "SET LOCAL idle_in_transaction_session_timeout = '300s'";

/// An open connection. Dropping it closes it, and the server rolls back what was not committed.
#[derive(Debug)]
pub(super) struct Link {
    pub(super) connection: Connection,
    patience: Duration,
    /// Sent with every `BEGIN`.
    settings: String,
    pooler: Pooler,
    /// By their texts.
    prepared: BTreeMap<&'static str, Prepared>,
    holds_snapshot: bool,
}

#[derive(Debug, Clone)]
enum Prepared {
    /// Stored in the session.
    Named(Statement),
    /// Parsed at each execution, with these parameter types.
    Unnamed(Vec<Type>),
}

impl Link {
    pub(super) async fn open(config: &PostgresConfig) -> Result<Self, Trouble> {
        let wait_ms = config.patience().as_millis();
        // A commit that was not replicated is reported only by a warning.
        let mut settings = format!(
            "SET LOCAL statement_timeout = {wait_ms}; SET LOCAL idle_in_transaction_session_timeout = {wait_ms}; \
             SET LOCAL client_min_messages = warning; {PLANNING}"
        );
        if let Some(name) = config.schema() {
            settings.push_str(&format!("; SET LOCAL search_path = {}", schema::quoted(name)));
        }
        Ok(Self {
            connection: Box::pin(config.servers().connect()).await?,
            patience: config.patience(),
            settings,
            pooler: config.pooler().clone(),
            prepared: BTreeMap::new(),
            holds_snapshot: false,
        })
    }

    /// Starts a transaction with [`sql::BEGIN`] or [`sql::BEGIN_READING`].
    pub(super) async fn begin(&self, begin: &str) -> Result<(), Trouble> {
        if self.holds_snapshot {
            return Ok(());
        }
        self.run("begin a transaction", &format!("{begin}; {}", self.settings))
            .await
    }

    pub(super) async fn roll_back(&self) -> Result<(), Trouble> {
        if self.holds_snapshot {
            return Ok(());
        }
        self.run("end a transaction", sql::ROLLBACK).await
    }

    /// Commits. After any error but [`Trouble::Overtaken`], the outcome is unknown.
    pub(super) async fn commit(&self) -> Result<(), Trouble> {
        let commit = self.connection.client.batch_execute(sql::COMMIT);
        match tokio::time::timeout(self.patience, commit).await {
            Ok(Ok(())) if self.connection.skipped_replication() => Err(Trouble::Lost(failed(
                "commit",
                "the wait for the synchronous standby was canceled, so a failover may lose the transaction",
            ))),
            Ok(committed) => committed.map_err(Trouble::of_commit),
            Err(_) => Err(Trouble::timed_out("commit")),
        }
    }

    /// Runs one statement in its own transaction and commits.
    pub(super) async fn transact(
        &self,
        action: &'static str,
        text: &'static str,
        params: Params<'_>,
    ) -> Result<Vec<Row>, Trouble> {
        self.begin(sql::BEGIN).await?;
        let rows = self.rows(action, text, params).await?;
        self.commit().await?;
        Ok(rows)
    }

    /// Makes all further reads share one read-only transaction.
    pub(super) async fn hold_snapshot(&mut self) -> Result<(), Trouble> {
        self.begin(sql::BEGIN_READING).await?;
        // The server takes the snapshot at the first query.
        self.run("take a snapshot", &format!("{SNAPSHOT_TIMEOUT}; SELECT"))
            .await?;
        self.holds_snapshot = true;
        Ok(())
    }

    pub(super) const fn holds_snapshot(&self) -> bool {
        self.holds_snapshot
    }

    /// Sets how long the client waits for each response.
    pub(super) const fn set_patience(&mut self, patience: Duration) {
        self.patience = patience;
    }

    /// Prepares what transactions run; statements that are not prepared are planned each time.
    pub(super) async fn prepare(&mut self, purpose: Purpose, config: &PostgresConfig) -> Result<(), Trouble> {
        let mut texts = [fetch::PREPARED, scans::PREPARED, queues::PREPARED].concat();
        if purpose == Purpose::Reads {
            // Even parsing a write takes a lock that a standby may refuse.
            texts.retain(|text| !text.starts_with("INSERT"));
            texts.push(sql::LAST_NUMBER);
        } else {
            texts.extend_from_slice(sql::PREPARED);
            texts.push(insert_claims(config.protections()));
        }
        if purpose == Purpose::Claims {
            // A plan for the actual arrays always looks cheaper, so the server would plan every execution again.
            self.settings
                .push_str("; SET LOCAL plan_cache_mode = force_generic_plan");
        }
        self.begin(sql::BEGIN_READING).await?;
        for text in texts {
            let statement = self.parse("prepare a statement", text).await?;
            let prepared = match self.pooler.loses_statements() {
                true => Prepared::Unnamed(statement.params().to_vec()),
                false => Prepared::Named(statement),
            };
            self.prepared.insert(text, prepared);
        }
        self.roll_back().await
    }

    /// The statement stays in the session until it is dropped.
    pub(super) async fn parse(&self, action: &'static str, text: &str) -> Result<Statement, Trouble> {
        self.timed(action, Box::pin(self.connection.client.prepare(text)))
            .await
    }

    async fn statement(
        &self,
        action: &'static str,
        text: &str,
        params: Params<'_>,
    ) -> Result<Prepared, Trouble> {
        Ok(match self.prepared.get(text) {
            Some(prepared) => prepared.clone(),
            None if params.is_empty() => Prepared::Unnamed(Vec::new()),
            None => Prepared::Unnamed(self.parse(action, text).await?.params().to_vec()),
        })
    }

    pub(super) fn is_closed(&self) -> bool {
        self.connection.client.is_closed()
    }

    /// Runs statements without parameters and without rows.
    pub(super) async fn run(&self, action: &'static str, text: &str) -> Result<(), Trouble> {
        self.timed(action, self.connection.client.batch_execute(text))
            .await
    }

    /// Sends statements as one message and returns the last row, as text.
    pub(super) async fn last_row(&self, action: &'static str, text: &str) -> Result<SimpleQueryRow, Trouble> {
        let row = self
            .timed(action, Box::pin(self.connection.last_row(text)))
            .await?;
        row.ok_or_else(|| failed(action, "the server returned no row").into())
    }

    /// The rows of a statement. Requires an open transaction.
    pub(super) async fn rows(
        &self,
        action: &'static str,
        text: &'static str,
        params: Params<'_>,
    ) -> Result<Vec<Row>, Trouble> {
        let client = &self.connection.client;
        match self.statement(action, text, params).await? {
            Prepared::Named(statement) => {
                self.timed(action, Box::pin(client.query(&statement, params)))
                    .await
            }
            Prepared::Unnamed(types) => {
                self.timed(action, Box::pin(client.query_typed(text, &typed(params, types))))
                    .await
            }
        }
    }

    /// How many rows a statement wrote. Requires an open transaction.
    pub(super) async fn write(
        &self,
        action: &'static str,
        text: &'static str,
        params: Params<'_>,
    ) -> Result<u64, Trouble> {
        let client = &self.connection.client;
        match self.statement(action, text, params).await? {
            Prepared::Named(statement) => {
                self.timed(action, Box::pin(client.execute(&statement, params)))
                    .await
            }
            Prepared::Unnamed(types) => {
                self.timed(
                    action,
                    Box::pin(client.execute_typed(text, &typed(params, types))),
                )
                .await
            }
        }
    }

    /// Futures come on the heap: many of them are waited for at once, and each is some kilobytes.
    async fn timed<T>(
        &self,
        action: &'static str,
        asked: impl Future<Output = Result<T, tokio_postgres::Error>>,
    ) -> Result<T, Trouble> {
        match tokio::time::timeout(self.patience, asked).await {
            Ok(answered) => answered.map_err(|error| self.pooler.classify(action, error)),
            Err(_) => Err(Trouble::timed_out(action)),
        }
    }
}

fn typed(params: Params<'_>, types: Vec<Type>) -> Vec<(&(dyn ToSql + Sync), Type)> {
    params.iter().copied().zip(types).collect()
}

/// How claims are written.
#[cfg(not(any(test, feature = "test-util")))]
pub(super) const fn insert_claims(_: Protections) -> &'static str {
    sql::INSERT_CLAIMS
}

/// How claims are written.
#[cfg(any(test, feature = "test-util"))]
pub(super) const fn insert_claims(protections: Protections) -> &'static str {
    match protections.are_with(crate::core::Protection::UniqueEvent) {
        true => sql::INSERT_CLAIMS,
        false => sql::REPLACE_CLAIMS,
    }
}
