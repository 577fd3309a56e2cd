//! Mixes refusals, lost requests and replies, takeovers, repeated clicks, changed cards, webhooks, failing writes,
//! refunds, a second gateway and an operator. Each buyer then leaves, and only the sweep continues.

use std::collections::HashSet;
use std::time::Duration;

use sha2::{Digest as _, Sha256};
use test_servers::sweep::{is_whole, sample};

use super::{DAY, Fault, Keyless, LAG, PRICE, Sale, approved, failed};
use crate::CheckoutOutcome::{self, Approved, Closed, Expired, Failed, Pending, Unknown, Unrecorded};
use crate::{
    AttemptId, Checkout, GatewayReply, Judgement, Ledger, PaymentReport, Reason, RewardError, Rewards,
    SqlxLedger,
};

const SEEDS: u8 = 60;
const STEPS: usize = 10;
const CARDS: [&str; 5] = ["visa", "amex", "declined", "challenge", "debit"];
/// Twice this is more than the sweep's resend window.
const MOMENT: Duration = Duration::from_secs(600);

/// A server, with a checkout for each gateway.
struct Worker {
    bank: Checkout,
    keyless: Checkout,
}

impl Worker {
    fn new(sale: &Sale) -> Self {
        let rewards = Rewards::new(SqlxLedger::new(sale.pool.clone()), sale.store.client());
        let (bank, shop) = (&sale.bank, &sale.shop);
        Self {
            bank: rewards.checkout(bank.clone(), shop.clone()).unwrap(),
            keyless: rewards.checkout(Keyless(bank.clone()), shop.clone()).unwrap(),
        }
    }
}

/// A player, whose id is also that of the order.
struct Buyer<'a> {
    sale: &'a Sale,
    worker: &'a Worker,
    operator: &'a Ledger,
    /// The gateway and the result of each of the operator's judgements.
    judgements: Vec<String>,
    is_refunded: bool,
    seed: u8,
    draws: u8,
    /// The number of the gateway's charges that are earlier buyers'.
    earlier: usize,
    age: Duration,
}

#[derive(Clone, Copy)]
enum Call {
    Pay(&'static str),
    PayKeyless,
    Notify,
    Cancel,
    Sweep,
}

impl Buyer<'_> {
    fn below(&mut self, count: usize) -> usize {
        self.draws += 1;
        usize::from(Sha256::digest([self.seed, self.draws])[0]) % count
    }

    fn pick_call(&mut self) -> Call {
        let pay = Call::Pay(CARDS[self.below(CARDS.len())]);
        [
            pay,
            pay,
            pay,
            pay,
            Call::PayKeyless,
            Call::Notify,
            Call::Cancel,
            Call::Sweep,
        ][self.below(8)]
    }

    async fn call(&self, worker: &Worker, call: Call) {
        let (checkout, keyless) = (&worker.bank, &worker.keyless);
        let result = match call {
            Call::Pay(card) => checkout.pay(self.seed, card).await.map(drop),
            Call::PayKeyless => keyless.pay(self.seed, "visa").await.map(drop),
            Call::Notify => checkout.notify(self.seed, None, None).await.map(drop),
            Call::Cancel => checkout.cancel(self.seed).await.map(drop),
            Call::Sweep => {
                let swept = checkout.finish_abandoned(Duration::ZERO).await;
                swept
                    .and(keyless.finish_abandoned(Duration::ZERO).await)
                    .map(drop)
            }
        };
        let is_tolerated = matches!(result, Ok(()) | Err(RewardError::PaymentUnfinished(_)));
        assert!(is_tolerated, "seed {}: {result:?}", self.seed);
    }

    async fn set(&self, column: &str) {
        self.sale
            .sql(&format!("UPDATE orders SET {column} WHERE id = '{}'", self.seed))
            .await;
    }

    /// If `first` reaches the gateway, another worker takes its lease and makes the `second` call before the reply.
    async fn take_over(&self, other: &Worker, first: Call, second: Call) {
        let sale = self.sale;
        sale.books().faults.clear();
        let gateway = sale.pause_next_charge();
        let mut paused = Box::pin(self.call(self.worker, first));
        tokio::select! {
            () = &mut paused => return,
            _ = gateway.wait() => {}
        }
        let lease = format!("lock:order-{}", self.seed);
        sale.store.client().force(lease, "expired").await.unwrap();
        self.call(other, second).await;
        tokio::join!(gateway.wait(), paused);
    }

    /// The bank approves or declines the pending charges.
    fn settle(&mut self) {
        let approves = self.below(2) == 0;
        for (index, (.., state)) in self.sale.books().charges.iter_mut().enumerate() {
            if matches!(state, GatewayReply::Pending { .. }) {
                let reference = format!("ch_{index}");
                *state = if approves {
                    approved(&reference, PRICE)
                } else {
                    failed(&reference, "declined")
                };
            }
        }
    }

    /// The references of the buyer's approved charges.
    fn charges(&self) -> Vec<String> {
        let books = self.sale.books();
        let own = books.charges.iter().enumerate().skip(self.earlier);
        let charged = own.filter(|(_, (.., state))| matches!(state, GatewayReply::Approved { .. }));
        charged.map(|(index, _)| format!("ch_{index}")).collect()
    }

    async fn refund(&mut self) {
        for reference in self.charges() {
            self.sale
                .shop
                .rewards
                .void_source(&reference, "refunded")
                .await
                .unwrap();
            self.is_refunded = true;
        }
    }

    /// The operator waits for the bank, and reports what the gateway then shows.
    async fn judge(&mut self) {
        let attempts = self.sale.checkout.attempts(self.seed).await.unwrap();
        let Some(open) = attempts
            .iter()
            .find(|it| matches!(it.state, Unknown | Pending | Expired))
        else {
            return;
        };
        self.settle();
        let (judgement, reference) = match self.charges().pop() {
            Some(reference) => (Judgement::Approved, reference),
            None => (Judgement::Failed, String::new()),
        };
        self.judgements
            .push(format!("{} {judgement:?}", open.gateway.as_ref().unwrap()));
        let (id, reason) = (
            AttemptId::new(open.id.as_str()).unwrap(),
            Reason::new("seen").unwrap(),
        );
        let report = PaymentReport::of_person(id, judgement, reason).with_reference(&reference);
        drop(self.operator.report_payment(report).await.unwrap());
    }

    /// Half of the orders begin with a loss, whose resend is refused. Few random walks reach what can follow that.
    async fn begin(&mut self) {
        if self.below(2) == 0 {
            return;
        }
        let fault = [Fault::LostRequest, Fault::LostReply]
            .into_iter()
            .nth(self.below(2));
        self.sale.lag_and_fail(fault.into_iter().chain([Fault::Refusal]));
        let call = [Call::Pay("visa"), Call::PayKeyless][self.below(2)];
        for _ in 0..=self.below(2) {
            self.call(self.worker, call).await;
        }
        match self.below(4) {
            0 | 1 => self.judge().await,
            2 => self.refund().await,
            _ => {}
        }
    }

    async fn disturb(&mut self, other: &Worker) {
        let (sale, first, second) = (self.sale, self.pick_call(), self.pick_call());
        let faults = [Fault::LostRequest, Fault::LostReply, Fault::Refusal];
        sale.books().faults = faults.into_iter().nth(self.below(5)).into_iter().collect();
        sale.books().status = (self.age < LAG && self.below(3) > 0).then_some(Ok(None));
        match self.below(14) {
            0 | 1 => self.take_over(other, first, second).await,
            2 => {
                tokio::join!(self.call(self.worker, first), self.call(other, first));
            }
            3 => {
                let time = [MOMENT, LAG, DAY][self.below(3)];
                self.age += time;
                sale.pass(time).await;
            }
            4 => self.settle(),
            5 => self.set("paid = false").await,
            6 => {
                self.set("player = ''").await;
                self.call(self.worker, first).await;
                self.set("player = id").await;
            }
            7 => self.judge().await,
            8 => self.refund().await,
            _ => self.call(self.worker, first).await,
        }
    }

    async fn leave(&mut self) {
        let sale = self.sale;
        sale.books().faults.clear();
        self.settle();
        let requests = sale.books().charges.len();
        for time in [MOMENT * 2, LAG, DAY, DAY] {
            sale.pass(time).await;
            self.call(self.worker, Call::Sweep).await;
        }
        assert_eq!(
            sale.books().charges.len(),
            requests,
            "seed {}: a late charge",
            self.seed
        );
    }

    async fn states(&self) -> Vec<CheckoutOutcome> {
        let attempts = self.sale.checkout.attempts(self.seed).await.unwrap();
        attempts.iter().map(|attempt| attempt.state).collect()
    }

    /// The number of approved charges, and the buyer's gold.
    async fn totals(&self) -> (usize, i64) {
        let gold = self.sale.shop.rewards.balance(self.seed, "gold").await.unwrap();
        (self.charges().len(), gold)
    }

    const fn gold_due(&self) -> i64 {
        if self.is_refunded { 0 } else { 500 }
    }

    /// Only a request that the second gateway never got may need the operator.
    async fn pay_unless_charged(&mut self) {
        let (seed, is_charged) = (self.seed, !self.charges().is_empty());
        for attempt in self.sale.checkout.attempts(seed).await.unwrap() {
            let is_lost =
                attempt.state == Expired && attempt.gateway.as_deref() == Some("keyless") && !is_charged;
            assert!(
                is_lost || matches!(attempt.state, Approved | Failed | Closed),
                "seed {seed}: {attempt:?}"
            );
        }
        if !is_charged {
            self.judge().await;
            self.call(self.worker, Call::Pay("visa")).await;
        }
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn no_order_is_charged_twice_every_attempt_ends_and_an_uncharged_order_can_be_paid() {
    let sale = Sale::open().await;
    let (worker, other) = (Worker::new(&sale), Worker::new(&sale));
    let operator = Ledger::on_postgres(&sale.url).await.unwrap();
    let (mut seen, mut judgements) = (HashSet::new(), HashSet::new());
    for seed in sample(10, 1..=SEEDS) {
        sale.sql(&format!(
            "INSERT INTO orders (id, player) VALUES ('{seed}', '{seed}')"
        ))
        .await;
        let earlier = sale.books().charges.len();
        let mut buyer = Buyer {
            sale: &sale,
            worker: &worker,
            operator: &operator,
            judgements: Vec::new(),
            is_refunded: false,
            seed,
            draws: 0,
            earlier,
            age: Duration::ZERO,
        };
        Box::pin(buyer.begin()).await;
        for _ in 0..=buyer.below(STEPS) {
            Box::pin(buyer.disturb(&other)).await;
            let (totals, states) = (buyer.totals().await, buyer.states().await);
            assert!(
                [(0, 0), (1, 0), (1, buyer.gold_due())].contains(&totals),
                "seed {seed}: {totals:?}, {states:?}"
            );
            seen.extend(states);
        }
        Box::pin(buyer.leave()).await;
        Box::pin(buyer.pay_unless_charged()).await;
        let states = buyer.states().await;
        assert_eq!(
            buyer.totals().await,
            (1, buyer.gold_due()),
            "seed {seed}: {states:?}"
        );
        seen.extend(states);
        judgements.extend(buyer.judgements);
    }
    if is_whole() {
        let all = [Approved, Failed, Pending, Unknown, Expired, Unrecorded, Closed];
        assert_eq!(seen, HashSet::from(all));
        assert_eq!(judgements.len(), 4, "{judgements:?}");
    }
}
