//! Where each rung records its payments: a table without constraints, naive fenced SQL, or the ledger.

use std::sync::{Arc, Mutex};

use fence_client::Fence;
use reward_ledger::testing::Protection;
use reward_ledger::testing::server::{PostgresServer, execute};
use reward_ledger::{ClaimOutcome, PaymentOutcome, RewardEventId};

use super::Rung;
use crate::desk::{Desk, Place};
use crate::payment;
use crate::real_time::in_real_time;
use crate::stage::{GOLD, PLAYER, claim, gold};

const NAIVE_SCHEMA: &str = "
    CREATE TABLE claims (event text PRIMARY KEY, fence_token bigint NOT NULL DEFAULT 0);
    CREATE TABLE payments (event text PRIMARY KEY);
    CREATE TABLE orders (fence_token bigint NOT NULL);
    INSERT INTO orders VALUES (0);";

/// The reply to a request to pay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reply {
    Receipt,
    DuplicateKey,
    Stale,
}

/// Clones share the records.
#[derive(Clone)]
pub(crate) enum Records {
    Unconstrained(Arc<Mutex<Vec<RewardEventId>>>),
    NaiveSql { url: String },
    Ledger(Desk, Rung),
}

impl Records {
    pub(super) async fn new(rung: Rung) -> Self {
        match rung {
            Rung::PlainLock | Rung::CompareAndDelete | Rung::LongerTtl | Rung::Watchdog | Rung::Redlock => {
                Self::Unconstrained(Arc::default())
            }
            Rung::NaiveSql => {
                let url = in_real_time(async { PostgresServer::shared().await.database().await }).await;
                execute(&url, NAIVE_SCHEMA).await.unwrap();
                Self::NaiveSql { url }
            }
            Rung::CheckedToken => {
                Self::Ledger(Place::Sled.ledger_without(Protection::UniqueEvent).await, rung)
            }
            Rung::UniqueKey | Rung::Receipts | Rung::Outbox => Self::Ledger(Place::Sled.ledger().await, rung),
        }
    }

    /// Queues a reward. The naive SQL relies on the producer to insert the claim's row.
    pub(crate) async fn enqueue(&self, event: &RewardEventId) {
        if let Self::NaiveSql { url } = self {
            let insert = format!("INSERT INTO claims (event) VALUES ('{event}')");
            execute(url, &insert).await.unwrap();
        }
    }

    pub(crate) async fn is_paid(&self, event: &RewardEventId) -> bool {
        match self {
            Self::Unconstrained(rows) => rows.lock().unwrap().contains(event),
            Self::NaiveSql { url } => {
                row_count(url, &format!("SELECT 1 FROM payments WHERE event = '{event}'")).await > 0
            }
            Self::Ledger(ledger, _) => ledger.get(PLAYER, event).await.is_some(),
        }
    }

    pub(crate) async fn pay(&self, fence: Option<Fence>, event: &RewardEventId) -> Reply {
        match self {
            Self::Unconstrained(rows) => {
                rows.lock().unwrap().push(event.clone());
                Reply::Receipt
            }
            Self::NaiveSql { url } => pay_with_naive_sql(url, fence.unwrap(), event).await,
            Self::Ledger(ledger, rung) => match claim(ledger, gold(fence.unwrap(), event.clone())).await {
                // The ledger's receipts cannot be disabled, so the lower rungs discard them.
                ClaimOutcome::Replayed(_) if *rung < Rung::Receipts => Reply::DuplicateKey,
                ClaimOutcome::Applied(_) | ClaimOutcome::Replayed(_) => Reply::Receipt,
                ClaimOutcome::Stale { .. } => Reply::Stale,
                other @ (ClaimOutcome::Conflict { .. } | _) => panic!("unexpected outcome: {other:?}"),
            },
        }
    }

    /// Returns whether the worker may charge the card.
    pub(crate) async fn start_payment_attempt(&self, fence: Option<Fence>, id: &str) -> bool {
        match self {
            Self::Unconstrained(_) => true,
            Self::NaiveSql { url } => {
                let token = fence.unwrap().token;
                let update = format!(
                    "UPDATE orders SET fence_token = {token} WHERE fence_token < {token} RETURNING 1"
                );
                row_count(url, &update).await > 0
            }
            Self::Ledger(ledger, _) => {
                let outcome = payment::start(ledger, id, fence.unwrap()).await;
                matches!(outcome, PaymentOutcome::Started(_))
            }
        }
    }

    /// Returns the ledger, if the rung delivers through its outbox.
    pub(crate) fn outbox(&self) -> Option<&Desk> {
        let Self::Ledger(ledger, Rung::Outbox) = self else {
            return None;
        };
        Some(ledger)
    }

    pub(super) async fn payment_count(&self) -> usize {
        match self {
            Self::Unconstrained(rows) => rows.lock().unwrap().len(),
            Self::NaiveSql { url } => row_count(url, "SELECT 1 FROM payments").await,
            Self::Ledger(ledger, _) => {
                usize::try_from(ledger.audit().await.granted / i128::from(GOLD)).unwrap()
            }
        }
    }
}

/// The common recipe that the manual warns against.
async fn pay_with_naive_sql(url: &str, fence: Fence, event: &RewardEventId) -> Reply {
    let token = fence.token;
    let statement = format!(
        "WITH fenced AS (
            UPDATE claims SET fence_token = {token}
            WHERE event = '{event}' AND fence_token < {token} RETURNING event
        ), inserted AS (
            INSERT INTO payments SELECT event FROM fenced ON CONFLICT DO NOTHING RETURNING event
        )
        SELECT (SELECT count(*) FROM inserted) FROM fenced"
    );
    match execute(url, &statement).await.unwrap().first() {
        None => Reply::Stale,
        Some(inserted) if inserted == "0" => Reply::DuplicateKey,
        Some(_) => Reply::Receipt,
    }
}

async fn row_count(url: &str, statement: &str) -> usize {
    execute(url, statement).await.unwrap().len()
}
