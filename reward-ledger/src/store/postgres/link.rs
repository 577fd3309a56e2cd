//! One connection, with its transactions and prepared statements.
//!
//! Every setting and lock is scoped to a transaction, because a pooler may give the session to another client afterwards.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::Duration;

use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Row, SimpleQueryRow, Statement};

use super::connection::Connection;
use super::decode::{Decoded, Fields};
use super::pooler::Pooler;
use super::transaction_error::{TransactionError, failed};
use super::{PostgresConfig, schema};
use crate::mutex::lock;

/// Parameters of a statement.
pub(super) type Params<'a> = &'a [&'a (dyn ToSql + Sync)];

/// READ COMMITTED, whatever the server's default: each statement sees what was committed while earlier ones waited for locks.
pub(super) const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED READ WRITE";
/// One snapshot for all that is read.
pub(super) const BEGIN_READING: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY";

/// Rows are found by their indexes, whatever the server knows of its tables: a plan that was made while they were empty goes
/// through the whole of them, and is kept until they are next analysed. What has to be read as a whole still is; its made-up
/// cost must not start the compiler. A bitmap scan reads all that matches before the first row counts against a limit, and
/// leaves dead entries for the next scan to meet again.
pub(super) const PLANNING: &str = "SET LOCAL enable_seqscan = off; SET LOCAL enable_bitmapscan = off; \
     SET LOCAL enable_hashjoin = off; SET LOCAL enable_mergejoin = off; SET LOCAL jit = off";

/// An open connection. Dropping it closes it, and the server rolls back what was not committed.
#[derive(Debug)]
pub(super) struct Link {
    pub(super) connection: Connection,
    /// How long the client waits for each response.
    pub(super) patience: Duration,
    /// Sent with every `BEGIN`.
    settings: String,
    pooler: Pooler,
    /// By their texts.
    prepared: Mutex<HashMap<String, Prepared>>,
}

#[derive(Debug, Clone)]
enum Prepared {
    /// Stored in the session.
    Named(Statement),
    /// Parsed at each execution, with these parameter types.
    Unnamed(Vec<Type>),
}

fn settings(config: &PostgresConfig) -> String {
    let wait_ms = config.options.patience.as_millis();
    // A commit that was not replicated is reported only by a warning. A plan for the actual arrays always looks
    // cheaper than the generic one, so the server would plan every execution again.
    let mut settings = format!(
        "SET LOCAL statement_timeout = {wait_ms}; SET LOCAL idle_in_transaction_session_timeout = {wait_ms}; \
         SET LOCAL client_min_messages = warning; SET LOCAL plan_cache_mode = force_generic_plan"
    );
    if let Some(name) = config.schema() {
        settings.push_str(&format!("; SET LOCAL search_path = {}", schema::quoted(name)));
    }
    settings
}

impl Link {
    pub(super) async fn open(config: &PostgresConfig) -> Result<Self, TransactionError> {
        Ok(Self {
            connection: Box::pin(config.servers.connect()).await?,
            patience: config.options.patience,
            settings: settings(config),
            pooler: config.pooler.clone(),
            prepared: Mutex::default(),
        })
    }

    /// Applies what opening the ledger has added to the configuration.
    pub(super) fn configure(&mut self, config: &PostgresConfig) {
        self.settings = settings(config);
    }

    /// Starts a transaction with [`BEGIN`] or [`BEGIN_READING`], in which rows are found by their indexes.
    pub(super) async fn begin(&self, begin: &str) -> Result<(), TransactionError> {
        self.begin_with(begin, PLANNING).await
    }

    /// Starts a transaction, and runs `first` in the same message.
    pub(super) async fn begin_with(&self, begin: &str, first: &str) -> Result<(), TransactionError> {
        let text = format!("{begin}; {}; {first}", self.settings);
        self.run("begin a transaction", &text).await
    }

    pub(super) async fn roll_back(&self) -> Result<(), TransactionError> {
        self.run("end a transaction", "ROLLBACK").await
    }

    /// Commits. After any error but [`TransactionError::Overtaken`], the outcome is unknown.
    pub(super) async fn commit(&self) -> Result<(), TransactionError> {
        let commit = self.connection.client.batch_execute("COMMIT");
        match tokio::time::timeout(self.patience, commit).await {
            Ok(Ok(())) if self.connection.skipped_replication() => Err(TransactionError::Lost(failed(
                "commit",
                "the wait for the synchronous standby was canceled, so a failover may lose the transaction",
            ))),
            Ok(committed) => committed.map_err(TransactionError::of_commit),
            Err(_) => Err(TransactionError::timed_out("commit")),
        }
    }

    /// Runs one statement in its own transaction and commits.
    pub(super) async fn transact(
        &self,
        action: &'static str,
        text: &str,
        params: Params<'_>,
    ) -> Result<Vec<Row>, TransactionError> {
        self.begin(BEGIN).await?;
        let rows = self.rows(action, text, params).await?;
        self.commit().await?;
        Ok(rows)
    }

    /// Prepares a statement between transactions, so that [`Link::rows`] sends it when it is first polled.
    pub(super) async fn prepare(&self, text: &str) -> Result<(), TransactionError> {
        if lock(&self.prepared).contains_key(text) {
            return Ok(());
        }
        self.begin(BEGIN_READING).await?;
        self.statement("prepare a statement", text).await?;
        self.roll_back().await
    }

    /// The statement stays in the session until it is dropped.
    pub(super) async fn parse(
        &self,
        action: &'static str,
        text: &str,
    ) -> Result<Statement, TransactionError> {
        self.timed(action, Box::pin(self.connection.client.prepare(text)))
            .await
    }

    async fn statement(&self, action: &'static str, text: &str) -> Result<Prepared, TransactionError> {
        // The columns of a cursor are not known for longer than its transaction.
        if text.starts_with("FETCH") {
            return Ok(Prepared::Unnamed(Vec::new()));
        }
        if let Some(prepared) = lock(&self.prepared).get(text) {
            return Ok(prepared.clone());
        }
        let statement = self.parse(action, text).await?;
        let prepared = match self.pooler.loses_statements() {
            true => Prepared::Unnamed(statement.params().to_vec()),
            false => Prepared::Named(statement),
        };
        lock(&self.prepared).insert(text.to_owned(), prepared.clone());
        Ok(prepared)
    }

    pub(super) fn is_closed(&self) -> bool {
        self.connection.client.is_closed()
    }

    /// Waits for a fifth of the patience, which leaves the rest for another connection.
    pub(super) async fn responds(&self) -> bool {
        let check = Box::pin(self.run("check a connection", "SELECT"));
        matches!(tokio::time::timeout(self.patience / 5, check).await, Ok(Ok(())))
    }

    /// Runs statements without parameters and without rows.
    pub(super) async fn run(&self, action: &'static str, text: &str) -> Result<(), TransactionError> {
        self.timed(action, self.connection.client.batch_execute(text))
            .await
    }

    /// Sends statements as one message and returns the last row, as text.
    pub(super) async fn last_row(
        &self,
        action: &'static str,
        text: &str,
    ) -> Result<SimpleQueryRow, TransactionError> {
        let row = self
            .timed(action, Box::pin(self.connection.last_row(text)))
            .await?;
        row.ok_or_else(|| failed(action, "the server returned no row").into())
    }

    /// The rows of a statement. Requires an open transaction.
    pub(super) async fn rows(
        &self,
        action: &'static str,
        text: &str,
        params: Params<'_>,
    ) -> Result<Vec<Row>, TransactionError> {
        let client = &self.connection.client;
        match self.statement(action, text).await? {
            Prepared::Named(statement) => {
                self.timed(action, Box::pin(client.query(&statement, params)))
                    .await
            }
            Prepared::Unnamed(types) => {
                let typed = Vec::from_iter(params.iter().copied().zip(types));
                self.timed(action, Box::pin(client.query_typed(text, &typed)))
                    .await
            }
        }
    }

    /// The rows of a query, each read by `read`.
    pub(super) async fn select<T>(
        &self,
        text: &str,
        params: Params<'_>,
        read: impl Fn(&mut Fields<'_>) -> Decoded<T>,
    ) -> Result<Vec<T>, TransactionError> {
        let rows = self.rows("read the ledger", text, params).await?;
        let values = rows.iter().map(|row| read(&mut Fields::of(row)));
        Ok(values.collect::<Decoded<_>>()?)
    }

    /// Futures come on the heap: many of them are waited for at once, and each is some kilobytes.
    async fn timed<T>(
        &self,
        action: &'static str,
        asked: impl Future<Output = Result<T, tokio_postgres::Error>>,
    ) -> Result<T, TransactionError> {
        match tokio::time::timeout(self.patience, asked).await {
            Ok(answered) => answered.map_err(|error| self.pooler.classify(action, error)),
            Err(_) => Err(TransactionError::timed_out(action)),
        }
    }
}
