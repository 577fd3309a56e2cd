//! A seller's notices arrive in every order, repeated, among spends and kills. A purchase ends at the share of the highest total.

use futures_util::future::{join, join_all};
use proptest::prelude::Rng as _;
use proptest::test_runner::{RngAlgorithm, TestRng};
use test_servers::sweep::{is_whole, sample};

use crate::core::Protections;
use crate::store::SimulatedStore;
use crate::{Amounts, Ledger, RewardError, Rewards};

const FREE: i64 = 30;
/// Three notices and the grant of their purchase.
const MESSAGES: usize = 4;

struct Dice(TestRng);

impl Dice {
    fn new(seed: u8) -> Self {
        Self(TestRng::from_seed(RngAlgorithm::ChaCha, &[seed; 32]))
    }

    /// A number from 1 to `max`.
    fn roll(&mut self, max: i64) -> i64 {
        1 + (self.0.next_u64() >> 1).cast_signed() % max
    }
}

#[derive(Debug, Clone, Copy)]
enum Message {
    Grant,
    Refunded(i64),
}

/// One player's purchase.
#[derive(Debug)]
struct Purchase {
    player: usize,
    items: Amounts,
    price: i64,
    /// In the order of their first arrival, each with its number of concurrent copies and the amount of a concurrent spend.
    messages: Vec<(Message, i64, i64)>,
}

impl Purchase {
    /// The player's number selects one of the orders.
    fn new(player: usize, dice: &mut Dice) -> Self {
        let (gems, price) = match dice.roll(4) {
            1 => (i64::MAX - dice.roll(9), i64::MAX - dice.roll(9)),
            _ => (dice.roll(2_000), dice.roll(2_000)),
        };
        let mut totals = [(); MESSAGES - 1].map(|()| {
            if dice.roll(12) == 1 {
                price
            } else {
                dice.roll(price)
            }
        });
        totals.sort_unstable();
        let mut unsent = Vec::from_iter(totals.map(Message::Refunded).into_iter().chain([Message::Grant]));
        let (mut messages, mut order) = (Vec::new(), player);
        for left in (1..=MESSAGES).rev() {
            messages.push((unsent.remove(order % left), dice.roll(3), dice.roll(gems / 2 + 1)));
            order /= left;
        }
        let items = [("gems", gems), ("gold", dice.roll(9)), ("sword", 1)];
        let items = Amounts::from(items.map(|(item, amount)| (item.to_owned(), amount)));
        Self {
            player,
            items,
            price,
            messages,
        }
    }

    /// Returns whether the message was acknowledged.
    async fn send(&self, rewards: &Rewards, message: Message) -> bool {
        let key = format!("pi_{}", self.player);
        let sent = until_decided(async || match message {
            Message::Grant => rewards
                .grant(self.player, "purchase", self.items.clone())
                .source_key(&key)
                .await
                .map(drop),
            Message::Refunded(total) => rewards
                .refund_part(&key, total, self.price, "refunded")
                .await
                .map(drop),
        });
        match sent.await {
            Err(RewardError::NotGranted { .. }) => false,
            sent => sent.map(|()| true).unwrap(),
        }
    }

    /// Returns what the player has paid.
    async fn spend(&self, rewards: &Rewards, number: usize, amount: i64) -> Amounts {
        let spend = rewards.spend_in_order(self.player, format!("shop:{number}"), amount, ["free", "gems"]);
        match until_decided(async || spend.clone().await).await {
            Err(RewardError::InsufficientBalance { .. }) => Amounts::new(),
            spent => spent.unwrap().split,
        }
    }

    async fn check(&self, rewards: &Rewards) {
        let welcome = until_decided(async || rewards.grant(self.player, "welcome", [("free", FREE)]).await);
        welcome.await.unwrap();
        let (mut unacknowledged, mut paid, mut highest) = (Vec::new(), Vec::new(), 0);
        for (number, &(message, copies, amount)) in self.messages.iter().enumerate() {
            let copies = join_all((0..copies).map(|_| self.send(rewards, message)));
            let (acknowledged, split) = join(copies, self.spend(rewards, number, amount)).await;
            unacknowledged.extend((!acknowledged.contains(&true)).then_some(message));
            paid.extend(split);
            if let Message::Refunded(total) = message {
                highest = highest.max(total);
            }
        }
        for message in unacknowledged {
            assert!(self.send(rewards, message).await, "{self:?}");
        }

        let mut expected = self.items.clone();
        for amount in expected.values_mut() {
            *amount -=
                i64::try_from(i128::from(*amount) * i128::from(highest) / i128::from(self.price)).unwrap();
        }
        expected.insert("free".to_owned(), FREE);
        for (item, share) in paid {
            *expected.get_mut(&item).unwrap() -= share;
        }
        let mut found = until_decided(async || rewards.balances(self.player).await)
            .await
            .unwrap();
        for balances in [&mut expected, &mut found] {
            balances.retain(|_, balance| *balance != 0);
        }
        assert_eq!(found, expected, "{self:?}");
    }
}

/// Repeats a call whose outcome a kill has left open.
async fn until_decided<T>(call: impl AsyncFn() -> Result<T, RewardError>) -> Result<T, RewardError> {
    loop {
        match call().await {
            Err(error @ (RewardError::Store(_) | RewardError::Blocked { .. })) if error.is_retryable() => {}
            decided => return decided,
        }
    }
}

/// Runs each order for a player of its own, in a ledger that keeps balances. It can be repeated after an interruption.
pub(crate) async fn check_every_order(ledger: &Ledger, seed: u8) {
    let (rewards, mut dice) = (Rewards::unfenced(ledger.clone()), Dice::new(seed));
    let orders = (1..=MESSAGES).product();
    let purchases = Vec::from_iter((1..=orders).map(|player| Purchase::new(player, &mut dice)));
    join_all(purchases.iter().map(|purchase| purchase.check(&rewards))).await;
}

async fn assert_clean(ledger: &Ledger) {
    let report = ledger.audit().await.unwrap();
    assert!(report.is_clean() && report.wallet_checked, "{report:?}");
}

/// Cuts the power in place of every third sync, and counts the commits that are lost. It never returns.
async fn sync_or_lose(store: &SimulatedStore, dice: &mut Dice, lost: &mut usize) {
    loop {
        store.written().await;
        if dice.roll(3) == 1 {
            let kept = usize::try_from(dice.roll(64)).unwrap() % store.unsynced();
            *lost += store.unsynced() - kept;
            store.lose_unsynced(kept);
        } else {
            store.sync();
        }
    }
}

#[tokio::test]
async fn notices_in_every_order_end_at_the_highest_share_despite_power_cuts() {
    let mut lost = 0;
    for seed in sample(2, 0..8) {
        let (store, mut dice) = (SimulatedStore::new(Protections::ALL), Dice::new(seed));
        let ledger = Ledger::open(store.clone());
        let (kept, ()) = join(ledger.keep_balances(), async {
            store.written().await;
            store.sync();
        })
        .await;
        kept.unwrap();
        let disk = sync_or_lose(&store, &mut dice, &mut lost);
        tokio::select! { biased; () = check_every_order(&ledger, seed) => {}, () = disk => {} }
        store.sync();
        assert_clean(&ledger).await;
    }
    let least = if is_whole() { 100 } else { 0 };
    assert!(lost > least, "only {lost} commits were lost");
}

mod on_sled {
    use super::{assert_clean, check_every_order};
    use crate::store::Stage;
    use crate::testing::crash::{self, CrashPoint};
    use crate::{Ledger, SledConfig, SledStore};

    const DIR: &str = "REWARD_LEDGER_CHILD_DIR";
    const SEED: u8 = 100;

    fn child_main() {
        let crash = CrashPoint::from_environment();
        let config = SledConfig::builder(std::env::var(DIR).unwrap()).on_stage(move |stage| {
            crash.pass(&stage.to_string());
            Ok(())
        });
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();
        runtime.block_on(async {
            let ledger = Ledger::open(SledStore::open_files(config.build().unwrap()).unwrap());
            ledger.keep_balances().await.unwrap();
            check_every_order(&ledger, SEED).await;
        });
    }

    #[tokio::test]
    async fn notices_in_every_order_end_at_the_highest_share_despite_kills() {
        crash::run_if_child(child_main);
        // However the writer groups requests, five commits follow each other: the setting, two grants and two refunds.
        for (stage, passes) in [
            (Stage::Applying, 4),
            (Stage::Flushing, 3),
            (Stage::Syncing, 4),
            (Stage::Answering, 3),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let mut child = crash::child(Some(&format!("{stage}:{passes}")));
            let status = child.env(DIR, dir.path()).output().unwrap().status;
            assert_eq!(status.code(), None, "the child was not killed at {stage}");

            let ledger = Ledger::open(SledStore::open(dir.path()).unwrap());
            assert_clean(&ledger).await;
            check_every_order(&ledger, SEED).await;
            assert_clean(&ledger).await;
            ledger.close().await.unwrap();
        }
    }
}
