//! Charges cards with the steps for sled and HTTP, and serves six buyers who lose a request, change their mind or leave.
//!
//! `cargo run -p examples --example card_payment`
//!
//! [`Shop`] follows "Charging an order" in `docs/reference/http.md`. The rest of the file is a mock gateway and the
//! buyers. On an sqlx pool, use `Rewards::checkout` instead, which performs these steps.

#![expect(clippy::print_stdout, reason = "the example prints its steps")]

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use fence_client::{FenceClient, Lease};
use lease_store::{LeaseStore, StoreConfig};
use reward_ledger::{
    Amount, Clock, Item, Judgement, Ledger, Note, OrderId, PaymentAttempt, PaymentGateway, PaymentOutcome,
    PaymentQuery, PaymentReport, PaymentResult, PaymentStart, PaymentStatus, Reason, ReportOutcome, Rewards,
    SledStore, UnixMillis,
};
use tokio::sync::{Mutex, oneshot};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

const CENTS: i64 = 499;
const KEY_LIFETIME: Duration = Duration::from_secs(24 * 3_600);
const LOOKUP_LAG: Duration = Duration::from_millis(1_500);
/// The longest time that a worker may take to send a charge.
const PAUSE_MAX: Duration = Duration::from_secs(15 * 60);

/// Sells 200 gold. An order's id is the player's, a slash and a number.
#[derive(Clone)]
struct Shop {
    rewards: Rewards,
    client: FenceClient,
    gateway: Gateway,
    clock: ManualClock,
}

#[derive(Clone)]
enum Intent {
    Pay {
        card: &'static str,
    },
    Cancel,
    /// A webhook, with the ids that the ledger and the gateway have for its charge.
    Notify {
        attempt: String,
        reference: String,
    },
    /// The sweep.
    Finish,
}

enum Reply {
    Approved { reference: String, amount: i64 },
    Pending { reference: String },
    Failed,
    Refused,
    Unknown,
}

impl Shop {
    /// Returns the state of the order's latest attempt, unless an attempt is contradicted.
    #[expect(
        clippy::disallowed_methods,
        reason = "a buyer who hangs up must not stop the charge"
    )]
    async fn handle(&self, order: &str, intent: Intent) -> Result<&'static str> {
        tokio::spawn(Box::pin(self.clone().run(OrderId::new(order)?, intent))).await?
    }

    async fn run(self, order: OrderId, intent: Intent) -> Result<&'static str> {
        let lease = self.client.lease(format!("lock:order-{}", order.canonical()));
        let lease = Box::pin(lease.wait(Duration::from_secs(30)).acquire()).await?;
        self.rewards.raise_fence(lease.fence()).await?;

        if let Intent::Notify { attempt, reference } = &intent {
            self.report_charge(&lease, &order, attempt, reference).await?;
        }
        let attempts = self.rewards.ledger().payments(&order).await?;
        let is_contradicted = attempts.iter().any(PaymentAttempt::is_contradicted);
        let mut latest = attempts.into_iter().find(PaymentAttempt::is_active);
        if let Some(attempt) = latest.take_if(|attempt| is_unresolved(attempt)) {
            latest = Some(self.look_up(&lease, attempt, &intent).await?);
        }
        if let (Intent::Pay { card }, false) = (intent, is_contradicted) {
            latest = Some(self.charge(&lease, order, card).await?);
        }
        if let Some(attempt) = latest.take_if(|attempt| attempt.state(self.clock.now()) == "unrecorded") {
            latest = Some(self.fulfil(&lease, &attempt).await?);
        }
        Ok(match latest {
            _ if is_contradicted => "contradicted",
            Some(attempt) => attempt.state(self.clock.now()),
            None => "skipped",
        })
    }

    /// Reports a webhook's charge, even if its attempt has failed. Otherwise nothing would reveal a second charge.
    async fn report_charge(&self, lease: &Lease, order: &OrderId, id: &str, reference: &str) -> Result<()> {
        let attempts = self.rewards.ledger().payments(order).await?;
        let attempt = attempts.iter().find(|attempt| attempt.attempt.as_str() == id);
        let attempt = attempt.ok_or("the order has no such attempt")?;
        // A repeated webhook must not reopen what an operator has settled.
        if attempt.contradiction.is_some() && attempt.details.reference.as_deref() == Some(reference) {
            return Ok(());
        }
        match self.gateway.retrieve(reference).await {
            Reply::Unknown => Err("the gateway did not reply, so it must resend the webhook".into()),
            approval @ Reply::Approved { .. } => {
                let report = report_of(lease, attempt, approval)?;
                let outcome = self.rewards.ledger().report_payment(report).await?;
                match matches!(outcome, ReportOutcome::Recorded(_) | ReportOutcome::Final(_)) {
                    true => Ok(()),
                    false => Err(format!("the ledger refused the report: {outcome:?}").into()),
                }
            }
            Reply::Pending { .. } | Reply::Failed | Reply::Refused => Ok(()),
        }
    }

    async fn look_up(
        &self,
        lease: &Lease,
        attempt: PaymentAttempt,
        intent: &Intent,
    ) -> Result<PaymentAttempt> {
        let is_abandoned = match intent {
            Intent::Pay { card } => attempt.details.data.as_deref() != Some(*card),
            Intent::Cancel => true,
            Intent::Notify { .. } | Intent::Finish => false,
        };
        let last_sent = attempt
            .status
            .finding()
            .map_or(attempt.started_at, |finding| finding.at);
        let is_overdue = self.clock.now() >= last_sent.after(PAUSE_MAX + LOOKUP_LAG);
        let reply = match self.gateway.status(&attempt).await {
            Some(Reply::Pending { .. }) if is_abandoned => self.gateway.cancel(&attempt).await,
            None if is_overdue && attempt.details.reference.is_none() => Reply::Failed,
            None | Some(Reply::Unknown) => return Ok(attempt),
            Some(reply) => reply,
        };
        self.report(report_of(lease, &attempt, reply)?).await
    }

    async fn charge(&self, lease: &Lease, order: OrderId, card: &str) -> Result<PaymentAttempt> {
        let (currency, amount) = (Item::new("usd")?, Amount::new(CENTS)?);
        let gateway = PaymentGateway::new("mock", KEY_LIFETIME)?;
        let start = PaymentStart::for_order(order, lease.fence(), currency, amount, gateway);
        let outcome = self
            .rewards
            .ledger()
            .start_payment(start.with_data(card)?)
            .await?;
        let (PaymentOutcome::Started(attempt)
        | PaymentOutcome::Existing(attempt)
        | PaymentOutcome::Blocked(attempt)
        | PaymentOutcome::Expired(attempt)) = &outcome
        else {
            return Err(format!("the ledger refused the payment: {outcome:?}").into());
        };
        let may_send = matches!(outcome, PaymentOutcome::Started(_) | PaymentOutcome::Existing(_));
        if !may_send || !is_unresolved(attempt) || attempt.details.reference.is_some() {
            return Ok(attempt.clone());
        }
        lease.check()?;
        let reply = self.gateway.charge(attempt).await;
        self.report(report_of(lease, attempt, reply)?).await
    }

    async fn fulfil(&self, lease: &Lease, attempt: &PaymentAttempt) -> Result<PaymentAttempt> {
        let (player, _) = attempt
            .order
            .as_str()
            .split_once('/')
            .ok_or("the order has no player")?;
        let reference = attempt
            .details
            .reference
            .clone()
            .ok_or("the charge has no reference")?;
        let grant = self
            .rewards
            .grant(player, format!("order:{}", attempt.attempt), [("gold", 200)]);
        grant.source_key(&reference).await?;
        let amount = attempt.amount.get();
        let approval = report_of(lease, attempt, Reply::Approved { reference, amount })?;
        self.report(approval.recorded()).await
    }

    async fn report(&self, report: PaymentReport) -> Result<PaymentAttempt> {
        let outcome = self.rewards.ledger().report_payment(report).await?;
        let ReportOutcome::Recorded(attempt) = outcome else {
            return Err(format!("the ledger refused the report: {outcome:?}").into());
        };
        Ok(attempt)
    }

    /// Run this every few minutes.
    async fn sweep(&self) -> Result<()> {
        for query in [PaymentQuery::Unresolved, PaymentQuery::Unrecorded] {
            self.finish_all(query).await?;
        }
        Ok(())
    }

    async fn finish_all(&self, query: PaymentQuery) -> Result<()> {
        let mut after = None;
        loop {
            let page = self.rewards.ledger().find_payments(query, after, 100).await?;
            for attempt in page.attempts {
                if let Err(error) = self.handle(attempt.order.as_str(), Intent::Finish).await {
                    println!("cannot finish order {}: {error}", attempt.order);
                }
            }
            after = page.next;
            if after.is_none() {
                return Ok(());
            }
        }
    }
}

const fn is_unresolved(attempt: &PaymentAttempt) -> bool {
    matches!(attempt.status, PaymentStatus::Ready | PaymentStatus::Unknown(_))
}

fn report_of(lease: &Lease, attempt: &PaymentAttempt, reply: Reply) -> Result<PaymentReport> {
    let report =
        |result| PaymentReport::of_worker(attempt.attempt.clone(), result, lease.token(), Note::default());
    Ok(match reply {
        Reply::Approved { reference, amount } => report(PaymentResult::Approved)
            .with_reference(&reference)
            .with_amount(Amount::new(amount)?),
        Reply::Pending { reference } => report(PaymentResult::Unknown)
            .pending()
            .with_reference(&reference),
        Reply::Failed => report(PaymentResult::Failed),
        Reply::Refused => report(PaymentResult::Refused),
        Reply::Unknown => report(PaymentResult::Unknown),
    })
}

/// Lets the buyers wait without a sleep.
#[derive(Debug, Clone, Default)]
struct ManualClock(Arc<AtomicU64>);

impl ManualClock {
    fn advance(&self, time: Duration) {
        self.0.store(self.now().after(time).get(), Ordering::SeqCst);
    }
}

impl Clock for ManualClock {
    fn now(&self) -> UnixMillis {
        UnixMillis::new(self.0.load(Ordering::SeqCst))
    }
}

/// A mock whose look-up lags. The card `challenge` stays pending, and its search misses the card `unlisted`.
#[derive(Clone, Default)]
struct Gateway {
    charges: Arc<Mutex<Vec<Charge>>>,
    /// For the next requests.
    faults: Arc<Mutex<VecDeque<Fault>>>,
    clock: ManualClock,
}

struct Charge {
    attempt: PaymentAttempt,
    at: UnixMillis,
}

enum Fault {
    LostRequest,
    LostReply,
    TooManyRequests,
    /// The gateway says that it has charged, and replies once the buyer has gone.
    Slow(oneshot::Sender<()>, oneshot::Receiver<()>),
}

impl Charge {
    fn card(&self) -> &str {
        self.attempt.details.data.as_deref().unwrap_or_default()
    }

    fn reference(&self) -> String {
        format!("ch_{}", self.attempt.attempt)
    }

    fn reply(&self) -> Reply {
        let (reference, amount) = (self.reference(), self.attempt.amount.get());
        match self.card() {
            "challenge" => Reply::Pending { reference },
            _ => Reply::Approved { reference, amount },
        }
    }
}

impl Gateway {
    async fn charge(&self, attempt: &PaymentAttempt) -> Reply {
        let fault = self.faults.lock().await.pop_front();
        match fault {
            Some(Fault::LostRequest) => return Reply::Unknown,
            Some(Fault::TooManyRequests) => return Reply::Refused,
            Some(Fault::LostReply | Fault::Slow(..)) | None => {}
        }
        let charge = Charge {
            attempt: attempt.clone(),
            at: self.clock.now(),
        };
        let (reply, mut charges) = (charge.reply(), self.charges.lock().await);
        if charges
            .iter()
            .all(|known| known.attempt.attempt != attempt.attempt)
        {
            charges.push(charge);
        }
        drop(charges);
        match fault {
            Some(Fault::Slow(charged, gone)) => {
                let _either = (charged.send(()), gone.await);
                reply
            }
            Some(Fault::LostReply | Fault::LostRequest | Fault::TooManyRequests) => Reply::Unknown,
            None => reply,
        }
    }

    /// A reference finds its charge at once.
    async fn status(&self, attempt: &PaymentAttempt) -> Option<Reply> {
        let charges = self.charges.lock().await;
        let charge = charges
            .iter()
            .find(|known| known.attempt.attempt == attempt.attempt)?;
        let is_listed = charge.card() != "unlisted" && self.clock.now() >= charge.at.after(LOOKUP_LAG);
        (attempt.details.reference.is_some() || is_listed).then(|| charge.reply())
    }

    async fn retrieve(&self, reference: &str) -> Reply {
        let charges = self.charges.lock().await;
        let charge = charges.iter().find(|known| known.reference() == reference);
        charge.map_or(Reply::Failed, Charge::reply)
    }

    async fn cancel(&self, attempt: &PaymentAttempt) -> Reply {
        self.charges
            .lock()
            .await
            .retain(|known| known.attempt.attempt != attempt.attempt);
        Reply::Failed
    }
}

const VISA: Intent = Intent::Pay { card: "visa" };
const AMEX: Intent = Intent::Pay { card: "amex" };

#[tokio::main]
async fn main() -> Result<()> {
    let (gateway, dir) = (Gateway::default(), tempfile::tempdir()?);
    SledStore::create(dir.path())?;
    let ledger = Ledger::builder(SledStore::open_existing(dir.path())?)
        .clock(gateway.clock.clone())
        .open();
    ledger.keep_balances().await?;
    let client = FenceClient::embedded(LeaseStore::start(StoreConfig::in_memory()).await?)?;
    let shop = Shop {
        rewards: Rewards::new(ledger, client.clone()),
        client,
        clock: gateway.clock.clone(),
        gateway,
    };
    let inject = async |fault| shop.gateway.faults.lock().await.push_back(fault);

    println!("Player 1 loses a reply, and the resend gets a 429.");
    inject(Fault::LostReply).await;
    inject(Fault::TooManyRequests).await;
    for state in ["unknown", "unknown", "approved"] {
        assert_eq!(shop.handle("1/1", VISA).await?, state);
    }
    check(&shop, 1, &["visa"]).await?;

    println!("Player 2 hangs up during the charge.");
    let ((charged, is_charged), (gone, is_gone)) = (oneshot::channel(), oneshot::channel());
    inject(Fault::Slow(charged, is_gone)).await;
    tokio::select! {
        result = shop.handle("2/1", VISA) => return Err(format!("the call ended early: {result:?}").into()),
        _ = is_charged => drop(gone),
    }
    let after_the_call = shop.client.lease("lock:order-2/1").wait(Duration::from_secs(30));
    drop(Box::pin(after_the_call.acquire()).await?);
    check(&shop, 2, &["visa"]).await?;

    println!("Player 3 loses a request, and tries another card.");
    inject(Fault::LostRequest).await;
    assert_eq!(
        [shop.handle("3/1", VISA).await?, shop.handle("3/1", AMEX).await?],
        ["unknown"; 2]
    );
    shop.sweep().await?;
    shop.clock.advance(PAUSE_MAX + LOOKUP_LAG);
    assert_eq!(shop.handle("3/1", AMEX).await?, "approved");
    check(&shop, 3, &["amex"]).await?;

    println!("Player 4 loses a request, and cancels the order.");
    inject(Fault::LostRequest).await;
    assert_eq!(
        [
            shop.handle("4/1", VISA).await?,
            shop.handle("4/1", Intent::Cancel).await?
        ],
        ["unknown"; 2]
    );
    shop.sweep().await?;
    shop.clock.advance(PAUSE_MAX + LOOKUP_LAG);
    shop.sweep().await?;
    assert_eq!(shop.handle("4/1", Intent::Cancel).await?, "skipped");
    check(&shop, 4, &[]).await?;

    println!("Player 5 abandons the bank's page, and tries another card.");
    assert_eq!(
        shop.handle("5/1", Intent::Pay { card: "challenge" }).await?,
        "pending"
    );
    assert_eq!(shop.handle("5/1", AMEX).await?, "approved");
    check(&shop, 5, &["amex"]).await?;
    pay_twice(&shop).await?;
    Ok(shop.rewards.ledger().close().await?)
}

async fn pay_twice(shop: &Shop) -> Result<()> {
    println!(
        "Player 6 pays again, because the gateway's search misses the first charge. Its webhook arrives late."
    );
    shop.gateway.faults.lock().await.push_back(Fault::LostReply);
    assert_eq!(
        shop.handle("6/1", Intent::Pay { card: "unlisted" }).await?,
        "unknown"
    );
    let attempts = shop.rewards.ledger().payments(&OrderId::new("6/1")?).await?;
    let first = attempts.first().ok_or("no attempt was started")?.attempt.clone();
    let (attempt, reference) = (first.to_string(), format!("ch_{first}"));
    let webhook = Intent::Notify { attempt, reference };
    shop.clock.advance(PAUSE_MAX + LOOKUP_LAG);
    assert_eq!(shop.handle("6/1", AMEX).await?, "approved");
    for intent in [webhook.clone(), VISA] {
        assert_eq!(shop.handle("6/1", intent).await?, "contradicted");
    }

    println!("  An operator settles it, and the webhook arrives again.");
    let judgement = PaymentReport::of_person(first, Judgement::Failed, Reason::new("to be refunded")?);
    shop.report(judgement).await?;
    assert_eq!(shop.handle("6/1", webhook).await?, "approved");
    check(shop, 6, &["unlisted", "amex"]).await
}

/// Compares the player's charges and gold with these cards.
async fn check(shop: &Shop, player: u32, cards: &[&str]) -> Result<()> {
    let (gold, order) = (shop.rewards.balance(player, "gold").await?, format!("{player}/1"));
    let charges = shop.gateway.charges.lock().await;
    let own = charges
        .iter()
        .filter(|charge| charge.attempt.order.as_str() == order);
    let charged = Vec::from_iter(own.map(Charge::card));
    println!("  charged: {charged:?}, balance: {gold} gold");
    assert_eq!(
        (charged.as_slice(), gold),
        (cards, if cards.is_empty() { 0 } else { 200 })
    );
    Ok(())
}
