//! The shared store: PostgreSQL, for any number of processes at once.
//!
//! ```text
//! Ledger clones ──claims, by resource──────────────▶ lanes (a mailbox is one group, one transaction) ──▶ server
//!        ├────────outbox, payments, corrections────▶ a lane of their own ───────────────────────────▶ server
//!        ├────────reads, pages─────────────────────▶ the lane that reads ───────────────────────────▶ server
//!        └────────an export────────────────────────▶ one transaction, over a connection of its own ─▶ server
//! ```
//! Each lane is a task with a connection of its own. A group runs over rows that were not read yet, what it missed is read
//! and locked, and it runs again until it misses nothing; so the transaction is the one that every store runs. The server orders
//! processes: a fence is locked from the first look at it to the commit; what two sessions write under different fences
//! meets at a unique key, whereupon the later one decides anew; whatever changes rows that are there already is done by one
//! session at a time. So no process has to know of any other.
//!
//! A statement waits for the answer to the one before it only where it needs it. New claims take four round trips, however
//! many they are: beginning and reads, numbers, writes, commit.

#[cfg(test)]
mod application_tests;
#[cfg(test)]
mod audit_tests;
mod certificates;
mod changes;
mod columns;
mod config;
mod connection;
mod conninfo;
#[cfg(test)]
mod crash_tests;
mod decode;
#[cfg(test)]
mod failover_tests;
mod fetch;
mod grants;
mod group;
#[cfg(test)]
mod hazard_tests;
mod health;
mod hosts;
mod lane;
mod link;
mod mailbox;
#[cfg(test)]
mod migration_tests;
mod migrations;
mod open_error;
mod payments;
mod pooler;
mod preflight;
mod pruned;
mod purchases;
#[cfg(test)]
mod queue_tests;
mod queues;
mod rows;
mod scans;
mod schema;
mod snapshot;
mod stage;
mod statements;
#[cfg(test)]
mod tests;
mod tls;
#[cfg(test)]
mod tls_tests;
mod trouble;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use lease_core::FenceToken;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::JoinSet;

pub use config::{PostgresConfig, PostgresConfigBuilder};
pub use open_error::OpenPostgresError;
#[cfg(any(test, feature = "test-util"))]
pub use stage::PostgresStage;

use super::row_store::{RowStore, Scope};
use super::transaction::Transaction;
use super::{Health, Sealed, Snapshot, Standing, StoreFuture};
use crate::error::StorageFailure;
use crate::limits::DATABASE_PAGE_ROWS_MAX;
use crate::types::{ClaimId, Partition, PlayerId, UnixMillis};
use group::{Purpose, Wait};
use health::Monitor;
use lane::Lane;
use mailbox::{Lanes, MAILBOX_DEPTH, Mailboxes};
use snapshot::PostgresSnapshot;

/// The advisory lock between transactions that draw numbers of claims (shared) and an audit that asks for the last one (alone).
const READERS_LOCK: i64 = 0x7265_7761_7264_0001;
/// The advisory lock of whoever changes rows that are there already.
const WRITERS_LOCK: i64 = 0x7265_7761_7264_0004;
/// The advisory lock for as long as numbers are drawn.
const DRAWING_LOCK: i64 = 0x7265_7761_7264_0002;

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
    lanes: Lanes,
    /// For connections beside those of the lanes.
    config: Arc<PostgresConfig>,
    /// Held by the export that is under way.
    export: Arc<Semaphore>,
    /// Ends the lanes with the store.
    _tasks: JoinSet<()>,
}

impl PostgresStore {
    /// Opens the ledger in the database at `url`, creating or migrating its tables as needed.
    ///
    /// # Errors
    /// As [`PostgresStore::open_with`], and [`OpenPostgresError::Config`] for a URL that does not parse.
    ///
    /// # Cancel safety
    /// Safe: migrations run in one transaction.
    pub async fn open(url: impl Into<String>) -> Result<Self, OpenPostgresError> {
        let config = PostgresConfig::builder(url).build()?;
        Self::open_with(config).await
    }

    /// Like [`PostgresStore::open`], with a custom configuration.
    ///
    /// # Errors
    /// [`OpenPostgresError`] if the server is unreachable or unsuitable, the role lacks privileges, or a migration fails.
    /// No claim was applied.
    ///
    /// # Cancel safety
    /// Safe: migrations run in one transaction.
    pub async fn open_with(config: PostgresConfig) -> Result<Self, OpenPostgresError> {
        let config = Arc::new(config);
        let mut link = link::Link::open(&config).await?;
        let schema = Box::pin(preflight::run(&mut link, &config)).await?;
        #[cfg(any(test, feature = "test-util"))]
        drop_keys(&link, &config).await?;

        let (health, watched) = watch::channel(Health::Serving);
        let monitor = Arc::new(Monitor::new(health, config.writers() + 2));
        let lane = |purpose| -> Result<_, OpenPostgresError> {
            let (mailbox, inbox) = mpsc::channel(MAILBOX_DEPTH);
            let lane = Lane::new(Arc::clone(&config), purpose, lane_name()?, Arc::clone(&monitor));
            Ok((mailbox, Box::pin(lane.run(inbox))))
        };
        let (claims, writers): (_, Vec<_>) = (0..config.writers())
            .map(|_| lane(Purpose::Claims))
            .collect::<Result<_, _>>()?;
        let ((rest, writer), (reads, reader)) = (lane(Purpose::Rest)?, lane(Purpose::Reads)?);
        let mut tasks: JoinSet<()> = writers.into_iter().chain([writer]).collect();
        let probed = Arc::clone(&config);
        // The health probe ends with the lanes.
        tasks.spawn(async move {
            tokio::select! {
                () = reader => {}
                () = monitor.watch(link, &probed, &schema) => {}
            }
        });
        let mailboxes = Mailboxes { claims, rest, reads };
        Ok(Self {
            lanes: Lanes::new(mailboxes, watched),
            config,
            export: Arc::new(Semaphore::new(1)),
            _tasks: tasks,
        })
    }
}

/// A name that no other lane has: 128 random bits as a UUID.
fn lane_name() -> Result<String, OpenPostgresError> {
    let mut bits = [0_u8; 16];
    getrandom::fill(&mut bits).map_err(|_| OpenPostgresError::NoRandomness)?;
    Ok(format!("{:032x}", u128::from_be_bytes(bits)))
}

/// A negative control without unique keys has none in the database either.
#[cfg(any(test, feature = "test-util"))]
async fn drop_keys(link: &link::Link, config: &PostgresConfig) -> Result<(), trouble::Trouble> {
    if config
        .protections()
        .are_with(crate::core::Protection::UniqueEvent)
    {
        return Ok(());
    }
    link.transact(
        "drop the unique keys",
        "DROP INDEX IF EXISTS reward_ledger_once",
        &[],
    )
    .await
    .map(drop)
}

impl Sealed for PostgresStore {}

impl RowStore for PostgresStore {
    fn run<T: Send + 'static>(
        &self,
        scope: Scope,
        job: impl Fn(&mut Transaction<'_>) -> Result<T, StorageFailure> + Send + Sync + 'static,
    ) -> StoreFuture<'_, T> {
        Box::pin(self.lanes.ask(scope, job))
    }

    fn snapshot(&self) -> StoreFuture<'_, Box<dyn Snapshot>> {
        Box::pin(async {
            let snapshot = PostgresSnapshot::begin(&self.config, &self.export).await?;
            Ok(Box::new(snapshot) as Box<dyn Snapshot>)
        })
    }

    fn is_read_only(&self) -> bool {
        self.config.access() == Access::ReadOnly
    }

    fn standing(&self) -> StoreFuture<'_, Standing> {
        Box::pin(self.lanes.standing(Wait::ForNobody))
    }

    fn complete_upto(&self) -> StoreFuture<'_, ClaimId> {
        Box::pin(async {
            let standing = self.lanes.standing(Wait::ForWriters).await?;
            Ok(standing.last)
        })
    }

    fn page_rows_max(&self) -> usize {
        DATABASE_PAGE_ROWS_MAX
    }

    fn health(&self) -> Health {
        self.lanes.health()
    }

    fn ended(&self) -> Pin<Box<dyn Future<Output = Health> + Send + '_>> {
        Box::pin(self.lanes.ended())
    }

    fn close(&self) -> StoreFuture<'_, ()> {
        Box::pin(self.lanes.close())
    }
}

/// A player's partition in a column.
fn part_of(player: PlayerId) -> i16 {
    i16::try_from(Partition::of(player).get()).unwrap_or(i16::MAX)
}

/// A time in a column; later ones than a column holds become its last.
fn millis(at: UnixMillis) -> i64 {
    /// Year 200,000: the dates of PostgreSQL end at year 294,276.
    const LAST: i64 = 6_249_223_180_800_000;
    i64::try_from(at.get()).unwrap_or(LAST).min(LAST)
}

/// A token or number of ours in a column: none is above 2^63 - 1.
fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

/// A claim id in a column.
fn id_column(id: ClaimId) -> i64 {
    signed(id.get())
}

/// A token in a column, where 0 stands for none.
fn token_column(token: Option<FenceToken>) -> i64 {
    token.map_or(0, |token| signed(token.get()))
}

/// A token or number of ours out of a column.
fn number(record: &'static str, value: i64) -> Result<u64, StorageFailure> {
    u64::try_from(value).map_err(|error| decode::corrupt(record, value, error))
}
