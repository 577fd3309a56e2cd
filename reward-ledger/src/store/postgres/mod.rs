//! The shared store: PostgreSQL, for any number of processes at once.
//!
//! ```text
//! Ledger clones ──claims, by resource──────────────▶ batchers (a group is one call of the claim writer)  ──▶ server
//!        ├────────grants and spends────────────────▶ lanes (a group is one call of ledger_grant_many)  ──▶ server
//!        ├────────outbox, payments, corrections────▶ the pool that writes ────────────────────────────────▶ server
//!        ├────────reads────────────────────────────▶ the pool that reads ─────────────────────────────────▶ server
//!        └────────an audit or an export────────────▶ one snapshot, over a connection of its own ──────────▶ server
//! ```
//!
//! | Write | Decided by |
//! |---|---|
//! | Claims, grants, spends and payments | SQL functions |
//! | The voids and partial refunds of `Rewards` | SQL functions |
//! | The voids and reversals of `Ledger` | `reversals.rs`, with the checks of [`crate::core`]. The SQL function `reward_reverse` writes every reversal |
//! | Leasing, settling and resolving outbox rows; fence resets | Rust, with the rules that the embedded stores use |
//!
//! A write that Rust decides first takes the same locks as the functions. `sql/functions/locks/transactions.sql` gives their
//! order.

mod audit;
mod balances;
mod batcher;
mod claims;
mod config;
mod connection;
mod decode;
mod export;
mod fences;
mod grant_writer;
mod health;
mod import;
mod isolation;
mod known;
mod link;
mod lookup;
#[cfg(feature = "server")]
mod migrate;
mod migrations;
mod objects;
mod open_error;
mod operations;
mod origin;
#[cfg(feature = "server")]
mod other_ledgers;
mod outbox;
mod payment_events;
mod payments;
mod pool;
mod pooler;
mod preflight;
mod privileges;
mod report;
mod reversals;
mod rewards;
mod scan;
mod schema;
mod sequence;
mod settings;
mod stage;
#[cfg(any(test, feature = "test-util"))]
mod testing;
#[cfg(test)]
mod tests;
mod totals;
mod transaction_error;
mod turns;
#[cfg(feature = "service")]
mod wallet_check;
mod wallet_players;

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::{Arc, Mutex};

use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio::task::JoinSet;

pub use config::{PostgresConfig, PostgresConfigBuilder};
pub use open_error::OpenPostgresError;
#[cfg(feature = "server")]
pub(crate) use other_ledgers::{Grants, OtherLedgers};
#[cfg(any(test, feature = "test-util"))]
pub use stage::PostgresStage;

use super::sql_calls::Groups;
use super::{BatchRequest, StoreFuture};
use crate::core::ClaimOutcome;
use crate::error::{Certainty, StorageFailure, StoreError};
use crate::mutex::lock;
use batcher::{Batch, Job, MAILBOX_DEPTH};
use grant_writer::GrantWriter;
use health::{Monitor, Source};
use pool::{Mode, Pool, Work};
use preflight::Purpose;

/// Waits for this ledger's writers, and holds back new ones until the commit.
const LOCK_LEDGER: &str = "SELECT pg_advisory_xact_lock(reward_ledger_lock())";
/// The advisory lock of all writes but claims. Corrections take it exclusively.
const WRITERS_LOCK: i64 = 0x7265_7761_7264_0004;
/// Connections of each pool: while one waits for a lock or a commit, the other goes on.
const POOL_SIZE: usize = 2;

/// What a store needs from its server and its role.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Access {
    ReadWrite,
    ReadOnly,
}

/// Stores the ledger in a PostgreSQL database, which any number of processes can share.
///
/// Its tasks run on the Tokio runtime that opened it, which must have the time and I/O drivers enabled.
#[derive(Debug)]
pub struct PostgresStore {
    /// Of the batchers. Empty once the store is closed.
    mailboxes: Mutex<Vec<mpsc::Sender<Job>>>,
    writes: Arc<Pool>,
    reads: Arc<Pool>,
    /// Held by the export that is in progress.
    export: Arc<Semaphore>,
    /// They share the batchers' connections.
    grant_groups: Arc<Groups>,
    /// Sends the grants and spends that their groups did not settle.
    lone_grants: Arc<GrantWriter>,
    /// Held while a blocked grant or spend is retried, so that such calls leave a connection to the others.
    blocked_reward: Arc<Semaphore>,
    monitor: Arc<Monitor>,
    /// Becomes true after a clean close. Its sender is dropped when the store's tasks end.
    closed: watch::Receiver<bool>,
    runtime: Handle,
    _tasks: JoinSet<()>,
}

impl PostgresStore {
    /// Installs or upgrades the ledger's tables and functions, as their owner. A new ledger is installed in the schema
    /// `ledger`, unless the configuration or the search path names another.
    ///
    /// Call it as a step of a deployment, not at each start: an empty ledger in the wrong database pays every reward again.
    ///
    /// # Errors
    /// [`OpenPostgresError`] if the server is unreachable or unsuitable, the role lacks privileges, or a migration fails.
    ///
    /// # Cancel safety
    /// Safe: migrations run in one transaction.
    pub async fn install_schema(mut config: PostgresConfig) -> Result<(), OpenPostgresError> {
        let mut link = link::Link::open(&config).await?;
        Box::pin(preflight::run(&mut link, &mut config, Purpose::Install)).await?;
        Ok(())
    }

    /// Opens the ledger that was [installed](PostgresStore::install_schema) in the database at `url`.
    ///
    /// # Errors
    /// As [`PostgresStore::open_with`], and [`OpenPostgresError::Config`] for a URL that does not parse.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn open(url: impl Into<String>) -> Result<Self, OpenPostgresError> {
        let config = PostgresConfig::builder(url).build()?;
        Self::open_with(config).await
    }

    /// Like [`PostgresStore::open`], with a custom configuration.
    ///
    /// # Errors
    /// [`OpenPostgresError`] if the server is unreachable or unsuitable, the ledger is missing or of another version, or the
    /// role lacks privileges. No claim was applied.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn open_with(mut config: PostgresConfig) -> Result<Self, OpenPostgresError> {
        let mut link = link::Link::open(&config).await?;
        let schema = Box::pin(preflight::run(&mut link, &mut config, Purpose::Open)).await?;
        let config = Arc::new(config);
        #[cfg(any(test, feature = "test-util"))]
        testing::disable_protections(&link, &config).await?;

        let monitor = Arc::new(Monitor::default());
        let pool = |source, size| Arc::new(Pool::new(&config, &monitor, source, size));
        let claims = pool(Source::Claims, config.options.writers);
        let (writes, reads) = (pool(Source::Writes, POOL_SIZE), pool(Source::Reads, POOL_SIZE));
        let (mut mailboxes, mut batchers) = (Vec::new(), JoinSet::new());
        for _ in 0..config.options.writers {
            let (sender, mailbox) = mpsc::channel(MAILBOX_DEPTH);
            mailboxes.push(sender);
            batchers.spawn(batcher::run(mailbox, Arc::clone(&claims)));
        }
        let grant_groups = Groups::new(GrantWriter::new(&claims, &schema), config.options.writers);
        let lone_grants = GrantWriter::new(&writes, &schema);
        let ((close, closed), mut tasks) = (watch::channel(false), JoinSet::new());
        let (pools, probe) = (
            [claims, Arc::clone(&writes), Arc::clone(&reads)],
            Arc::clone(&monitor),
        );
        tasks.spawn(async move {
            // A batcher that panics ends this task too.
            tokio::select! {
                _ = batchers.join_all() => {}
                () = Box::pin(probe.watch(link, &config, &schema)) => {}
            }
            for pool in pools {
                pool.close().await;
            }
            close.send_replace(true);
        });
        Ok(Self {
            mailboxes: Mutex::new(mailboxes),
            writes,
            reads,
            export: Arc::new(Semaphore::new(1)),
            grant_groups,
            lone_grants,
            blocked_reward: Arc::new(Semaphore::new(1)),
            monitor,
            closed,
            runtime: Handle::current(),
            _tasks: tasks,
        })
    }

    /// Claims of one resource always go to the same batcher, so that a process does not wait for its own locks.
    async fn send(&self, request: BatchRequest, batch: Batch) -> Result<Vec<ClaimOutcome>, StoreError> {
        self.check_open()?;
        let key = request.claims.first().map(|claim| match claim.resource() {
            Some(resource) => resource.as_bytes(),
            None => claim.event().canonical().as_bytes(),
        });
        let hash = usize::try_from(BuildHasherDefault::<DefaultHasher>::new().hash_one(key) >> 32);
        let index = hash.unwrap_or(0) % self.reads.config.options.writers;
        let mailbox = lock(&self.mailboxes)
            .get(index)
            .cloned()
            .ok_or(StoreError::Closed)?;
        let (reply, answer) = oneshot::channel();
        let sent = mailbox
            .send(Job {
                request,
                batch,
                reply,
            })
            .await;
        drop(mailbox);
        sent.map_err(|_| died(Certainty::NotApplied))?;
        answer.await.map_err(|_| died(Certainty::Unknown))?
    }

    fn run<R: Send + Sync + 'static, T: Send + 'static>(
        &self,
        mode: Mode,
        request: R,
        work: Work<R, T>,
    ) -> StoreFuture<'_, T> {
        let pool = Arc::clone(match mode {
            Mode::Read | Mode::Inspect => &self.reads,
            Mode::Write | Mode::Trial | Mode::Exclusive | Mode::Import => &self.writes,
        });
        Box::pin(self.spawn(async move { pool.run(mode, &request, work).await }))
    }

    fn check_open(&self) -> Result<(), StoreError> {
        if lock(&self.mailboxes).is_empty() {
            return Err(StoreError::Closed);
        }
        let has_tasks = self.closed.has_changed();
        has_tasks
            .map(drop)
            .map_err(|_| StoreError::of_one_request(StorageFailure::RuntimeEnded))
    }

    /// Runs `work` on the store's runtime, until the caller drops the future.
    async fn spawn<T: Send + 'static>(
        &self,
        work: impl Future<Output = Result<T, StoreError>> + Send + 'static,
    ) -> Result<T, StoreError> {
        self.check_open()?;
        let mut task = JoinSet::new();
        task.spawn_on(work, &self.runtime);
        let done = task.join_next().await.and_then(Result::ok);
        done.ok_or_else(|| died(Certainty::Unknown))?
    }
}

/// A task ended without an answer: its runtime was shut down, or it panicked.
fn died(certainty: Certainty) -> StoreError {
    let failure = Arc::new(StorageFailure::WriterDied);
    StoreError::Stopped { certainty, failure }
}
