//! Runs `tests/data/stories.json`, as the Node.js and Java clients do.
//!
//! - `inner_writes`: a sender and a friend have 500 gold each. In each place, the work spends 100 of the sender's, writes
//!   for the friend on the ledger's main object, ignores that call's error, and then fails or returns. Both writes commit,
//!   or neither. `gold_after` is the friend's gold if they do, which only Java allows.
//! - `idle_limits`: the `idle_in_transaction_session_timeout` in each place, for a setting of the session. `timeout_ms`
//!   is the ledger's transaction timeout, unless that has its default.
//! - `hung_transactions`: a player has 500 gold. The work of a player's transaction spends 100, and then runs `sql` and
//!   returns, or else never returns. The call fails with a retryable error. Unless it `may_have_applied`, the error names
//!   the option, and a refund of the 500 succeeds, although it ends no transaction. A grant then gets the player's lease.
//! - `stuck_gateways`: a charge outlasts its timeout, and the order's lease becomes free. The steps follow. The gateway
//!   has a look-up lag of one minute, and `record` grants 500 gold. `is_stale` says whether the lease has had another holder
//!   by the time of the reply, which only a caller in Java waits for.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, Mutex};
use std::time::Duration;

use fence_client::testing::TestStore;
use serde::Deserialize;
use sqlx::{AssertSqlSafe, PgConnection, PgPool, PgTransaction};
use tokio::sync::Notify;

use super::{PRICE, Sale, approved};
use crate::error::Cause;
use crate::mutex::lock;
use crate::rewards::on_sqlx::tests::{database, wait_for_a_row};
use crate::testing::server::execute;
use crate::{
    CheckoutAttempt, CheckoutOutcome, Gateway, GatewayReply, Orders, RewardError, Rewards, SqlxLedger,
};

const ORDER: &str = "order-7";
const IDLE_LIMIT: &str = "SHOW idle_in_transaction_session_timeout";
const STATEMENT_LIMIT: &str = "SHOW statement_timeout";

static STORIES: LazyLock<Stories> = LazyLock::new(|| {
    let text = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/stories.json"));
    serde_json::from_str(text).unwrap()
});

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Stories {
    tables: String,
    new_order: String,
    inner_writes: InnerWrites,
    idle_limits: Vec<IdleLimit>,
    hung_transactions: Vec<HungTransaction>,
    stuck_gateways: Vec<StuckGateway>,
}

#[derive(Deserialize)]
struct InnerWrites {
    places: Vec<Place>,
    gold_after: BTreeMap<String, i64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Place {
    PlayerTransaction,
    Price,
    Record,
}

#[derive(Deserialize)]
struct IdleLimit {
    session: String,
    timeout_ms: Option<u64>,
    transaction: String,
}

#[derive(Deserialize)]
struct HungTransaction {
    name: String,
    timeout_ms: u64,
    sql: Option<String>,
    may_have_applied: bool,
}

#[derive(Deserialize)]
struct StuckGateway {
    name: String,
    steps: Vec<Step>,
    gold: i64,
}

#[derive(Deserialize)]
#[serde(tag = "step", rename_all = "snake_case")]
enum Step {
    Sql {
        sql: String,
    },
    WaitFor {
        sql: String,
    },
    Reply,
    Cancel {
        expect: CheckoutOutcome,
    },
    Sweep {
        look_up: Option<LookUp>,
        expect: CheckoutOutcome,
    },
}

/// By default, a look-up finds nothing.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum LookUp {
    Finds,
    Hangs,
}

/// The application's code, which runs in one place.
#[derive(Clone)]
struct Work {
    rewards: Rewards<SqlxLedger>,
    place: Place,
    sender: String,
    /// The write on the main object, if there is one.
    write: Option<&'static str>,
    fails: bool,
    idle_limit: Arc<Mutex<String>>,
    statement_limit: Arc<Mutex<String>>,
}

impl Work {
    fn new(rewards: &Rewards<SqlxLedger>, place: Place, sender: String) -> Self {
        Self {
            rewards: rewards.clone(),
            place,
            sender,
            write: None,
            fails: false,
            idle_limit: Arc::default(),
            statement_limit: Arc::default(),
        }
    }

    fn friend(&self) -> String {
        format!("{}-friend", self.sender)
    }

    async fn run(&self, sale: &Sale) -> Result<(), Cause> {
        if self.place != Place::PlayerTransaction {
            let checkout = self.rewards.checkout(sale.bank.clone(), self.clone())?;
            return Ok(checkout.pay(&self.sender, "visa").await.map(drop)?);
        }
        let transaction = self.rewards.player_transaction(&self.sender, async |tx| {
            tx.rewards().spend(&self.sender, "gift", [("gold", 100)]).await?;
            self.finish(tx).await
        });
        Box::pin(transaction).await
    }

    async fn run_if_in(&self, place: Place, tx: &mut PgTransaction<'_>) -> Result<(), Cause> {
        if place != self.place {
            return Ok(());
        }
        self.rewards
            .join(tx)
            .spend(&self.sender, "gift", [("gold", 100)])
            .await?;
        self.finish(tx).await
    }

    async fn finish(&self, connection: &mut PgConnection) -> Result<(), Cause> {
        let idle_limit = sqlx::query_scalar(IDLE_LIMIT).fetch_one(&mut *connection).await?;
        *lock(&self.idle_limit) = idle_limit;
        let statement_limit = sqlx::query_scalar(STATEMENT_LIMIT).fetch_one(connection).await?;
        *lock(&self.statement_limit) = statement_limit;
        if let Some(write) = self.write {
            let _ignored = Box::pin(self.write_beside(write)).await;
        }
        if self.fails {
            Err("the work fails".into())
        } else {
            Ok(())
        }
    }

    async fn write_beside(&self, write: &str) -> Result<(), RewardError> {
        let (rewards, friend, gold) = (&self.rewards, self.friend(), [("gold", 100)]);
        match write {
            "grant" => rewards.grant(friend, "gift", gold).await.map(drop),
            "spend" => rewards.spend(friend, "gift", gold).await.map(drop),
            "void_event" => rewards.void_event(friend, "pack", "refunded").await.map(drop),
            "void_source" => rewards.void_source(friend, "refunded").await.map(drop),
            "refund_part" => rewards.refund_part(friend, 1, 2, "refunded").await.map(drop),
            "player_transaction" => {
                let grant = async |tx: &mut crate::PlayerTransaction| {
                    tx.rewards().grant(self.friend(), "gift", gold).await.map(drop)
                };
                rewards.player_transaction(friend, grant).await
            }
            other => panic!("unknown write {other}"),
        }
    }
}

impl Orders for Work {
    async fn price(&self, tx: &mut PgTransaction<'_>, _: &str) -> Result<Option<(String, i64)>, Cause> {
        self.run_if_in(Place::Price, tx).await?;
        Ok(Some(("usd".to_owned(), PRICE)))
    }

    async fn record(&self, tx: &mut PgTransaction<'_>, _: &CheckoutAttempt) -> Result<(), Cause> {
        self.run_if_in(Place::Record, tx).await
    }
}

async fn give_500(rewards: &Rewards<SqlxLedger>, player: &str) {
    let grant = rewards.grant(player, "pack", [("gold", 500)]);
    grant.source_key(player).await.unwrap();
}

/// A pool with room for a write beside a transaction.
async fn open() -> (String, PgPool) {
    let (url, pool) = database(3).await;
    SqlxLedger::new(pool.clone()).keep_balances().await.unwrap();
    execute(&url, &STORIES.tables).await.unwrap();
    (url, pool)
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_write_on_the_main_object_never_commits_beside_its_transaction() {
    let (url, pool) = open().await;
    let sale = Sale::on(url, pool).await;
    let (rewards, story) = (&sale.shop.rewards, &STORIES.inner_writes);
    for &place in &story.places {
        for (write, fails) in story
            .gold_after
            .keys()
            .flat_map(|write| [(write, true), (write, false)])
        {
            let mut work = Work::new(rewards, place, format!("{place:?}-{write}-{fails}"));
            (work.write, work.fails) = (Some(write.as_str()), fails);
            let players = [work.sender.clone(), work.friend()];
            for player in &players {
                give_500(rewards, player).await;
            }
            let result = Box::pin(work.run(&sale)).await;
            for player in &players {
                assert_eq!(rewards.balance(player, "gold").await.unwrap(), 500, "{player}");
            }
            let error = result.unwrap_err();
            let is_retryable = error.downcast_ref().is_some_and(RewardError::is_retryable);
            assert!(!is_retryable, "{place:?}: {error:?}");
            let error = lease_core::error_chain(&*error);
            assert!(error.contains("tx.rewards()"), "{error}");
        }
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_ledgers_transactions_have_the_shorter_of_two_idle_limits() {
    let sale = Sale::open().await;
    for (case, limit) in STORIES.idle_limits.iter().enumerate() {
        let (session, transaction) = (&limit.session, &limit.transaction);
        let rewards = &with_timeout(&sale, limit.timeout_ms);
        let set = format!("SET idle_in_transaction_session_timeout = '{session}'");
        sqlx::raw_sql(AssertSqlSafe(set))
            .execute(&sale.pool)
            .await
            .unwrap();
        for &place in &STORIES.inner_writes.places {
            let work = Work::new(rewards, place, format!("{place:?}-{case}"));
            give_500(rewards, &work.sender).await;
            Box::pin(work.run(&sale)).await.unwrap();
            assert_eq!(*lock(&work.idle_limit), *transaction, "{place:?}");
            assert_eq!(rewards.balance(&work.sender, "gold").await.unwrap(), 400);
            let after = sqlx::query_scalar::<_, String>(IDLE_LIMIT).fetch_one(&sale.pool);
            assert_eq!(after.await.unwrap(), *session);
        }
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_option_raises_the_limit_of_a_checkouts_transaction() {
    let sale = Sale::open().await;
    for (timeout_ms, limit) in [(None, "1min"), (Some(115_000), "2min")] {
        let rewards = &with_timeout(&sale, timeout_ms);
        let work = Work::new(rewards, Place::Record, format!("buyer-{limit}"));
        give_500(rewards, &work.sender).await;
        Box::pin(work.run(&sale)).await.unwrap();
        assert_eq!(*lock(&work.statement_limit), limit);
    }
}

fn with_timeout(sale: &Sale, timeout_ms: Option<u64>) -> Rewards<SqlxLedger> {
    let ledger = SqlxLedger::new(sale.pool.clone());
    let ledger = match timeout_ms {
        Some(ms) => ledger.transaction_timeout(Duration::from_millis(ms)),
        None => ledger,
    };
    Rewards::new(ledger, sale.store.client())
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_hung_transaction_frees_its_player() {
    let sale = Sale::open().await;
    let rewards = &sale.shop.rewards;
    for (case, story) in STORIES.hung_transactions.iter().enumerate() {
        let (name, player) = (&story.name, &format!("hung-{case}"));
        give_500(rewards, player).await;
        let limited = with_timeout(&sale, Some(story.timeout_ms));
        let hung = limited.player_transaction(player, async |tx| {
            tx.rewards().spend(player, "sword", [("gold", 100)]).await?;
            match story.sql.clone() {
                Some(sql) => sqlx::raw_sql(AssertSqlSafe(sql)).execute(&mut **tx).await?,
                None => std::future::pending().await,
            };
            Ok::<(), Cause>(())
        });
        let error = *Box::pin(hung)
            .await
            .unwrap_err()
            .downcast::<RewardError>()
            .unwrap();
        assert!(error.is_retryable(), "{name}: {error:?}");
        assert_eq!(error.may_have_applied(), story.may_have_applied, "{name}");
        if !story.may_have_applied {
            assert!(
                error.to_string().contains("transaction_timeout"),
                "{name}: {error}"
            );
            while let Err(error) = rewards.void_source(player, "refunded").await {
                assert!(matches!(error, RewardError::Blocked { .. }), "{name}: {error:?}");
            }
        }
        rewards.grant(player, "next", [("gold", 1)]).await.unwrap();
        let gold = if story.may_have_applied { 501 } else { 1 };
        assert_eq!(rewards.balance(player, "gold").await.unwrap(), gold, "{name}");
    }
}

/// Its charge replies only when it is told to.
#[derive(Clone)]
struct Stuck {
    reply_timeout: Duration,
    reply: Arc<Notify>,
    look_up: Arc<Mutex<Option<LookUp>>>,
}

impl Gateway for Stuck {
    fn name(&self) -> &str {
        "stuck"
    }

    fn key_lifetime(&self) -> Duration {
        super::DAY
    }

    fn lookup_lag(&self) -> Option<Duration> {
        Some(Duration::from_secs(60))
    }

    fn reply_timeout(&self) -> Duration {
        self.reply_timeout
    }

    async fn charge(&self, attempt: &CheckoutAttempt) -> Result<GatewayReply, Cause> {
        self.reply.notified().await;
        Ok(approved(&attempt.id, PRICE))
    }

    async fn status(&self, attempt: &CheckoutAttempt) -> Result<Option<GatewayReply>, Cause> {
        let look_up = *lock(&self.look_up);
        if look_up == Some(LookUp::Hangs) {
            std::future::pending::<()>().await;
        }
        Ok(look_up.map(|_| approved(&attempt.id, PRICE)))
    }
}

#[derive(Clone)]
struct Packs {
    rewards: Rewards<SqlxLedger>,
    buyer: usize,
}

impl Orders for Packs {
    async fn price(&self, tx: &mut PgTransaction<'_>, _: &str) -> Result<Option<(String, i64)>, Cause> {
        let open = sqlx::query("SELECT FROM orders WHERE awaits_payment").fetch_optional(&mut **tx);
        Ok(open.await?.map(|_| ("usd".to_owned(), PRICE)))
    }

    async fn record(&self, tx: &mut PgTransaction<'_>, _: &CheckoutAttempt) -> Result<(), Cause> {
        self.rewards
            .join(tx)
            .grant(self.buyer, "pack", [("gold", 500)])
            .await?;
        sqlx::query("UPDATE orders SET awaits_payment = false")
            .execute(&mut **tx)
            .await?;
        Ok(())
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_stuck_gateway_frees_the_order() {
    let ((url, pool), store) = (open().await, TestStore::start().await);
    let rewards = Rewards::new(SqlxLedger::new(pool), store.client());
    let in_ledger = |sql: &str| format!("SET search_path = ledger, public; {sql}");
    for (buyer, story) in STORIES.stuck_gateways.iter().enumerate() {
        execute(&url, &in_ledger(&STORIES.new_order)).await.unwrap();
        let mut gateway = Stuck {
            reply_timeout: Duration::from_millis(50),
            reply: Arc::default(),
            look_up: Arc::default(),
        };
        let packs = Packs {
            rewards: rewards.clone(),
            buyer,
        };
        let impatient = rewards.checkout(gateway.clone(), packs.clone()).unwrap();
        let error = impatient.pay(ORDER, "visa").await.unwrap_err();
        assert!(error.may_have_applied() && lease_core::error_chain(&error).contains("reply_timeout"));

        gateway.reply_timeout = super::DAY;
        let checkout = rewards.checkout(gateway.clone(), packs).unwrap();
        for step in &story.steps {
            match step {
                Step::Sql { sql } => drop(execute(&url, &in_ledger(sql)).await.unwrap()),
                Step::WaitFor { sql } => drop(wait_for_a_row(&url, &in_ledger(sql)).await),
                Step::Reply => gateway.reply.notify_one(),
                Step::Cancel { expect } => assert_eq!(checkout.cancel(ORDER).await.unwrap().outcome, *expect),
                Step::Sweep { look_up, expect } => {
                    *lock(&gateway.look_up) = *look_up;
                    let sweeping = match look_up {
                        Some(LookUp::Hangs) => &impatient,
                        Some(LookUp::Finds) | None => &checkout,
                    };
                    let results = sweeping.finish_abandoned(Duration::ZERO).await.unwrap();
                    assert_eq!(results[0].outcome, *expect, "{}", story.name);
                }
            }
        }
        assert_eq!(
            rewards.balance(buyer, "gold").await.unwrap(),
            story.gold,
            "{}",
            story.name
        );
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_reply_timeout_must_be_positive() {
    let gateway = Stuck {
        reply_timeout: Duration::ZERO,
        reply: Arc::default(),
        look_up: Arc::default(),
    };
    let refused = Sale::open().await.shop.rewards.checkout(gateway, super::Tips);
    assert!(refused.unwrap_err().to_string().contains("reply_timeout"));
}
