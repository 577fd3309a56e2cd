//! Counts the rows that a refund or a search by source key reads. Other requests wait for each transaction.

use std::cell::Cell;
use std::sync::{Arc, Mutex};

use tokio::sync::watch;

use super::memory::MemoryRows;
use super::row_store::RowStore;
use super::rows::{Rows, encode_writes};
use super::transaction::Transaction;
use crate::core::Protections;
use crate::error::StorageFailure;
use crate::event_id::RewardEventId;
use crate::store::schema::{Key, PlayerKey, Range, Row};
use crate::store::{Health, Sealed, Snapshot, StoreFuture};
use crate::types::{Claim, ClaimId, Reason};
use crate::{ClaimFilter, Ledger, Rewards};

const ENTRIES: usize = 2_000;
const READS_MAX: usize = 1_100;

struct Counted<'a>(&'a MemoryRows, Cell<usize>);

impl Counted<'_> {
    fn count(&self, rows: Vec<Row>) -> Vec<Row> {
        self.1.set(self.1.get() + rows.len());
        rows
    }
}

impl Rows for Counted<'_> {
    fn get(&self, key: &Key) -> Result<Option<Row>, StorageFailure> {
        self.1.set(self.1.get() + 1);
        self.0.get(key)
    }

    fn scan(&self, range: &Range, after: Option<&Key>, rows_max: usize) -> Result<Vec<Row>, StorageFailure> {
        Ok(self.count(self.0.scan(range, after, rows_max)?))
    }

    fn ledger_before(
        &self,
        player: PlayerKey,
        before: ClaimId,
        rows_max: usize,
    ) -> Result<Vec<Row>, StorageFailure> {
        Ok(self.count(self.0.ledger_before(player, before, rows_max)?))
    }
}

/// Lets other callers run before each transaction, as a writer's queue does.
#[derive(Debug, Default)]
struct CountingStore {
    rows: Mutex<MemoryRows>,
    reads: Arc<Mutex<Vec<usize>>>,
}

impl Sealed for CountingStore {}

impl RowStore for CountingStore {
    fn run<T: Send + 'static>(
        &self,
        _weight: usize,
        job: impl FnOnce(&mut Transaction<'_>) -> Result<T, StorageFailure> + Send + 'static,
    ) -> StoreFuture<'_, T> {
        Box::pin(async move {
            tokio::task::yield_now().await;
            let mut rows = self.rows.lock().unwrap();
            let counted = Counted(&rows, Cell::new(0));
            let mut transaction = Transaction::begin(&counted, Protections::ALL).unwrap();
            let answer = job(&mut transaction).unwrap();
            let (writes, _) = transaction.finish().unwrap_or_default();
            self.reads.lock().unwrap().push(counted.1.get());
            rows.apply(encode_writes(writes).unwrap());
            Ok(answer)
        })
    }

    fn snapshot(&self) -> StoreFuture<'_, Box<dyn Snapshot>> {
        unreachable!("these tests export nothing")
    }

    fn watch_health(&self) -> watch::Receiver<Health> {
        watch::channel(Health::Serving).1
    }

    fn close(&self) -> StoreFuture<'_, ()> {
        Box::pin(async { Ok(()) })
    }
}

/// The entry with this number. Every 500th has the shared source key.
fn claim(number: usize) -> Claim {
    let builder = Claim::unfenced_builder(1, RewardEventId::parse(format!("quest-{number}")).unwrap(), 1);
    match number % 500 {
        0 => builder.shared_source_key("shared").build().unwrap(),
        _ => builder.build().unwrap(),
    }
}

/// A player with the purchase `once`, and then a long history.
async fn veteran() -> (Ledger, Arc<Mutex<Vec<usize>>>) {
    let store = CountingStore::default();
    let reads = Arc::clone(&store.reads);
    let ledger = Ledger::builder(store).allow_unfenced().open();
    ledger.keep_balances().await.unwrap();
    let rewards = Rewards::unfenced(ledger.clone());
    rewards
        .grant(1, "pack", [("gems", 100)])
        .source_key("once")
        .await
        .unwrap();
    for first in (0..ENTRIES).step_by(100) {
        ledger
            .claim_each((first..first + 100).map(claim).collect())
            .await
            .unwrap();
    }
    reads.lock().unwrap().clear();
    (ledger, reads)
}

#[tokio::test]
async fn no_transaction_of_a_refund_reads_a_players_whole_history() {
    let (ledger, reads) = veteran().await;
    let take_reads = || std::mem::take(&mut *reads.lock().unwrap());
    let rewards = Rewards::unfenced(ledger.clone());

    let part = rewards.refund_part("once", 1, 4, "refunded").await.unwrap();
    assert_eq!(part.balances["gems"], 75);
    assert_eq!(
        rewards.void_source("once", "refunded").await.unwrap().balances["gems"],
        0
    );
    let once = take_reads();
    assert!(once.iter().sum::<usize>() < 100, "{once:?}");

    let void = rewards.void_source("shared", "refunded").await.unwrap();
    assert_eq!(void.reversals, ENTRIES as u64 / 500);
    let again = ledger
        .void_source("shared", Reason::new("refunded").unwrap())
        .await;
    assert_eq!(again.unwrap().reversals.len(), ENTRIES / 500);
    let shared = take_reads();
    assert!(shared.iter().all(|&reads| reads <= READS_MAX), "{shared:?}");
}

#[tokio::test]
async fn a_search_by_source_key_reads_no_other_history() {
    let (ledger, reads) = veteran().await;
    let rewards = Rewards::unfenced(ledger.clone());
    rewards.refund_part("once", 1, 4, "refunded").await.unwrap();
    let late = Claim::unfenced_builder(1, RewardEventId::parse("late").unwrap(), 1);
    let late = late.shared_source_key("late").build().unwrap();
    assert!(ledger.claim(late).await.unwrap().is_accepted());

    for (key, claims) in [("once", 2), ("late", 1), ("unused", 0)] {
        for player in [None, Some(1.into())] {
            let filter = ClaimFilter {
                player,
                source_key: Some(key.to_owned()),
                ..ClaimFilter::default()
            };
            reads.lock().unwrap().clear();
            let page = ledger.search(&filter, None, 500).await.unwrap();
            let reads: usize = reads.lock().unwrap().iter().sum();
            assert!(reads < 50, "{key}: {reads} rows were read");
            assert_eq!((page.records.len(), page.next), (claims, None));
        }
    }
}

#[tokio::test]
async fn a_void_overtakes_a_busy_player_and_reverses_the_grants_that_it_let_pass() {
    let (ledger, _) = veteran().await;
    let play = async |caller: usize| {
        for round in 0..10 {
            let first = ENTRIES + (round * 3 + caller) * 250;
            let claims = (first..first + 250).map(claim).collect();
            if !ledger
                .claim_each(claims)
                .await
                .unwrap()
                .iter()
                .all(|it| it.is_accepted())
            {
                return true;
            }
        }
        false
    };
    let void = ledger.void_source("shared", Reason::new("refunded").unwrap());
    let (was_refused, .., void) = tokio::join!(biased; play(0), play(1), play(2), void);
    assert!(was_refused, "the void waited until the player stopped");

    let mut granted = Vec::new();
    for claim in (0..ENTRIES + 7_500).step_by(500).map(claim) {
        let receipt = ledger.get(1, claim.event()).await.unwrap();
        granted.extend(receipt.map(|it| it.claim_id()));
    }
    granted.sort();
    assert!(granted.len() > ENTRIES / 500);
    assert_eq!(
        Vec::from_iter(void.unwrap().reversals.iter().map(|it| it.claim_id)),
        granted
    );
}
