//! A shop and its gateway, for the stories that the Node.js and Java clients also pass.

mod buyers;
mod connections;
mod endings;
mod guide;
#[cfg(feature = "server")]
mod logs;
mod orders;
mod recovery;
mod results;
mod seeded;
mod stories;

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use fence_client::testing::TestStore;
use sqlx::{PgPool, PgTransaction};
use tokio::sync::Barrier;

use super::{Checkout, CheckoutAttempt, CheckoutOutcome, Gateway, GatewayReply, Orders};
use crate::error::Cause;
use crate::mutex::lock;
use crate::rewards::on_sqlx::tests::database;
use crate::testing::server::execute;
use crate::{Rewards, SqlxLedger};

const ORDER: &str = "order 7";
const PRICE: i64 = 499;
const LAG: Duration = Duration::from_secs(7_200);
const DAY: Duration = Duration::from_secs(86_400);
const TABLES: &str = "CREATE TABLE orders (id text, amount bigint DEFAULT 499, paid boolean DEFAULT false, \
         declines int DEFAULT 0, player text DEFAULT '42');
     INSERT INTO orders VALUES ('order 7')";

/// What happens to one request for a charge.
enum Fault {
    LostRequest,
    LostReply,
    Refusal,
    /// After the charge, the gateway waits at the barrier twice.
    Pause(Arc<Barrier>),
}

#[derive(Default)]
struct Books {
    /// Each idempotency key, with its card and its state.
    charges: Vec<(String, String, GatewayReply)>,
    faults: VecDeque<Fault>,
    /// Replaces the reply to every look-up.
    status: Option<Result<Option<GatewayReply>, &'static str>>,
}

/// The card `declined` fails, and `challenge` and `debit` stay pending. A debit cannot be cancelled.
#[derive(Clone)]
struct Bank {
    name: &'static str,
    books: Arc<Mutex<Books>>,
}

fn approved(reference: &str, amount: i64) -> GatewayReply {
    let reference = reference.to_owned();
    GatewayReply::Approved { reference, amount }
}

fn failed(reference: &str, reason: &str) -> GatewayReply {
    let (reference, reason) = (Some(reference.to_owned()), reason.to_owned());
    GatewayReply::Failed { reference, reason }
}

fn refused() -> GatewayReply {
    let reason = "rate_limit".to_owned();
    GatewayReply::Refused { reason }
}

impl Books {
    fn find(&mut self, attempt: &CheckoutAttempt) -> Option<&mut GatewayReply> {
        let found = self.charges.iter_mut().find(|(key, ..)| *key == attempt.id);
        found.map(|(.., state)| state)
    }

    /// By its reference if it has one, as a webhook can name another charge.
    fn look_up(&mut self, attempt: &CheckoutAttempt) -> Option<GatewayReply> {
        let Some(reference) = &attempt.reference else {
            return self.find(attempt).cloned();
        };
        let index: usize = reference.strip_prefix("ch_")?.parse().ok()?;
        self.charges.get(index).map(|(.., state)| state.clone())
    }

    fn charge(&mut self, attempt: &CheckoutAttempt) -> GatewayReply {
        if let Some(state) = self.find(attempt) {
            return state.clone();
        }
        let (card, reference) = (
            attempt.data.clone().unwrap(),
            format!("ch_{}", self.charges.len()),
        );
        let state = match card.as_str() {
            "declined" => failed(&reference, "no\0funds"),
            "challenge" | "debit" => GatewayReply::Pending {
                reference: Some(reference),
                action: Some("secret".to_owned()),
            },
            _ => approved(&reference, attempt.amount),
        };
        self.charges.push((attempt.id.clone(), card, state.clone()));
        state
    }
}

impl Gateway for Bank {
    fn name(&self) -> &str {
        self.name
    }

    fn key_lifetime(&self) -> Duration {
        DAY
    }

    fn lookup_lag(&self) -> Option<Duration> {
        Some(LAG)
    }

    fn pending_lifetime(&self) -> Option<Duration> {
        Some(DAY)
    }

    async fn charge(&self, attempt: &CheckoutAttempt) -> Result<GatewayReply, Cause> {
        let fault = lock(&self.books).faults.pop_front();
        let charge = || lock(&self.books).charge(attempt);
        match fault {
            None => Ok(charge()),
            Some(Fault::LostRequest) => Err("timed out".into()),
            Some(Fault::LostReply) => {
                charge();
                Err("timed out".into())
            }
            Some(Fault::Refusal) => Ok(refused()),
            Some(Fault::Pause(barrier)) => {
                let reply = charge();
                barrier.wait().await;
                barrier.wait().await;
                Ok(reply)
            }
        }
    }

    async fn status(&self, attempt: &CheckoutAttempt) -> Result<Option<GatewayReply>, Cause> {
        let mut books = lock(&self.books);
        let replaced = books.status.clone();
        Ok(replaced.unwrap_or_else(|| Ok(books.look_up(attempt)))?)
    }

    async fn cancel(&self, attempt: &CheckoutAttempt) -> Result<GatewayReply, Cause> {
        let mut books = lock(&self.books);
        let state = books.find(attempt).unwrap();
        if attempt.data.as_deref() == Some("challenge") && matches!(state, GatewayReply::Pending { .. }) {
            *state = failed(attempt.reference.as_deref().unwrap(), "canceled");
        }
        Ok(state.clone())
    }
}

/// A second gateway. It has no idempotency keys, promises nothing about its look-ups, and cannot cancel.
struct Keyless(Bank);

impl Gateway for Keyless {
    fn name(&self) -> &str {
        "keyless"
    }

    fn key_lifetime(&self) -> Duration {
        Duration::ZERO
    }

    async fn charge(&self, attempt: &CheckoutAttempt) -> Result<GatewayReply, Cause> {
        assert!(lock(&self.0.books).find(attempt).is_none(), "charged twice");
        self.0.charge(attempt).await
    }

    async fn status(&self, attempt: &CheckoutAttempt) -> Result<Option<GatewayReply>, Cause> {
        assert_eq!(attempt.gateway.as_deref(), Some(self.name()));
        self.0.status(attempt).await
    }
}

/// A second type of order. It always awaits payment, and runs no statement.
struct Tips;

impl Orders for Tips {
    async fn price(&self, _: &mut PgTransaction<'_>, _: &str) -> Result<Option<(String, i64)>, Cause> {
        Ok(Some(("usd".to_owned(), PRICE)))
    }

    async fn record(&self, _: &mut PgTransaction<'_>, _: &CheckoutAttempt) -> Result<(), Cause> {
        Ok(())
    }
}

#[derive(Clone)]
struct Shop {
    rewards: Rewards<SqlxLedger>,
    kind: Option<&'static str>,
    lease_prefix: Option<&'static str>,
}

impl Orders for Shop {
    async fn price(&self, tx: &mut PgTransaction<'_>, order: &str) -> Result<Option<(String, i64)>, Cause> {
        let open =
            sqlx::query_as("SELECT 'usd', amount FROM orders WHERE id = lower(btrim($1)) AND NOT paid");
        Ok(open.bind(order).fetch_optional(&mut **tx).await?)
    }

    async fn record(&self, tx: &mut PgTransaction<'_>, attempt: &CheckoutAttempt) -> Result<(), Cause> {
        let pay =
            sqlx::query_scalar("UPDATE orders SET paid = true WHERE id = lower(btrim($1)) RETURNING player");
        let player: String = pay.bind(&attempt.order).fetch_one(&mut **tx).await?;
        let (joined, reference) = (self.rewards.join(tx), attempt.reference.as_ref().unwrap());
        let grant = joined.grant(player, format!("pack:{reference}"), [("gold", 500)]);
        grant.source_key(reference).await?;
        Ok(())
    }

    async fn record_decline(
        &self,
        tx: &mut PgTransaction<'_>,
        attempt: &CheckoutAttempt,
    ) -> Result<(), Cause> {
        let count = sqlx::query("UPDATE orders SET declines = declines + 1 WHERE id = $1");
        count.bind(&attempt.order).execute(&mut **tx).await?;
        Ok(())
    }

    fn kind(&self) -> Option<&str> {
        self.kind
    }

    fn lease_name(&self, order: &str) -> Option<String> {
        self.lease_prefix.map(|prefix| format!("{prefix}{order}"))
    }
}

/// [`ORDER`] awaits payment. The pool has one connection.
struct Sale {
    url: String,
    pool: PgPool,
    store: TestStore,
    bank: Bank,
    shop: Shop,
    checkout: Checkout,
}

impl Sale {
    async fn open() -> Self {
        let (url, pool) = database(1).await;
        let ledger = SqlxLedger::new(pool.clone());
        ledger.keep_balances().await.unwrap();
        execute(&url, TABLES).await.unwrap();
        Self::on(url, pool).await
    }

    async fn on(url: String, pool: PgPool) -> Self {
        let store = TestStore::start().await;
        let rewards = Rewards::new(SqlxLedger::new(pool.clone()), store.client());
        let bank = Bank {
            name: "bank",
            books: Arc::default(),
        };
        let shop = Shop {
            rewards,
            kind: None,
            lease_prefix: None,
        };
        let checkout = shop.rewards.checkout(bank.clone(), shop.clone()).unwrap();
        Self {
            url,
            pool,
            store,
            bank,
            shop,
            checkout,
        }
    }

    fn other_checkout(&self, change: impl FnOnce(&mut Bank, &mut Shop)) -> Checkout {
        let (mut bank, mut shop) = (self.bank.clone(), self.shop.clone());
        change(&mut bank, &mut shop);
        self.shop.rewards.checkout(bank, shop).unwrap()
    }

    fn books(&self) -> MutexGuard<'_, Books> {
        lock(&self.bank.books)
    }

    /// Makes look-ups find nothing, and applies these faults to the next charges.
    fn lag_and_fail(&self, faults: impl IntoIterator<Item = Fault>) {
        let mut books = self.books();
        books.faults.extend(faults);
        books.status = Some(Ok(None));
    }

    fn pause_next_charge(&self) -> Arc<Barrier> {
        let barrier = Arc::new(Barrier::new(2));
        self.books().faults.push_back(Fault::Pause(Arc::clone(&barrier)));
        barrier
    }

    async fn sql(&self, statements: &str) -> Vec<String> {
        execute(&self.url, statements).await.unwrap()
    }

    async fn pay(&self, card: &str) -> CheckoutOutcome {
        self.checkout.pay(ORDER, card).await.unwrap().outcome
    }

    async fn notify(&self) -> CheckoutOutcome {
        self.checkout.notify(ORDER, None, None).await.unwrap().outcome
    }

    async fn sweep(&self) -> Vec<CheckoutOutcome> {
        let results = self.checkout.finish_abandoned(Duration::ZERO).await.unwrap();
        results.iter().map(|result| result.outcome).collect()
    }

    async fn attempts(&self) -> Vec<CheckoutAttempt> {
        self.checkout.attempts(ORDER).await.unwrap()
    }

    /// Ages the attempts, and ends the lag of look-ups.
    async fn pass(&self, time: Duration) {
        self.books().status = None;
        let ms = time.as_millis();
        let age = format!(
            "UPDATE ledger.payment_attempt SET started_at_ms = started_at_ms - {ms}, resend_until_ms = resend_until_ms - {ms}"
        );
        self.sql(&age).await;
    }

    /// The cards that were charged, and the buyer's gold.
    async fn expect(&self, cards: &[&str], gold: i64) {
        let balance = self.shop.rewards.balance(42, "gold").await.unwrap();
        let books = self.books();
        let is_approved = |state: &GatewayReply| matches!(state, GatewayReply::Approved { .. });
        let charged = books.charges.iter().filter(|(.., state)| is_approved(state));
        let charged = Vec::from_iter(charged.map(|(_, card, _)| card.as_str()));
        assert_eq!((charged.as_slice(), balance), (cards, gold));
    }
}
