//! A reward, a sale or a refund as one call. This layer validates and takes the lease; the store decides.

mod backend;
#[cfg(test)]
#[cfg(feature = "sled")]
mod balance_tests;
#[cfg(test)]
#[cfg(feature = "test-store")]
mod lease_tests;
#[cfg(feature = "leases")]
mod leases;
#[cfg(feature = "sqlx")]
mod on_sqlx;
#[cfg(test)]
mod read_tests;
mod reads;
#[cfg(test)]
#[cfg(feature = "sled")]
pub(crate) mod refund_order_tests;
#[cfg(test)]
pub(crate) mod refund_tests;
#[cfg(feature = "remote")]
mod remote;
mod requests;
#[cfg(test)]
pub(crate) mod tests;
mod trace;
#[cfg(test)]
#[cfg(all(feature = "server", feature = "test-store"))]
mod trace_tests;
#[cfg(test)]
#[cfg(feature = "postgres")]
pub(crate) mod wallet_tests;

use std::fmt::Display;
use std::sync::Arc;

use self::backend::Backend;
pub use self::backend::{RewardBackend, RewardReader};
#[cfg(all(feature = "sqlx", feature = "leases"))]
pub(crate) use self::on_sqlx::checkout;
#[cfg(feature = "sqlx")]
pub use self::on_sqlx::{PlayerTransaction, SqlxLedger, SqlxTransaction};
pub use self::reads::History;
#[cfg(feature = "server")]
pub(crate) use self::remote::Problem;
#[cfg(feature = "remote")]
pub use self::remote::{RemoteLedger, RemoteLedgerBuilder};
use self::requests::Request;
pub use self::requests::{Grant, Spend};
use self::trace::{Subject, Trace};
use crate::event_id::RewardEventId;
use crate::ledger::Ledger;
use crate::reward_error::RewardError;
use crate::store::Health;
use crate::types::{
    PartialRefund, PartialRefundResult, PlayerId, Reason, RewardDelivery, RewardRecord, VoidResult,
    check_source_key,
};

/// Grants, sells and refunds, each exactly once. Clones are cheap and share the ledger.
///
/// Use the same event id for every retry of a reward, and a different one for every other reward. A player is any value that
/// displays as its [id](PlayerId), such as an integer, a string or a UUID.
///
/// Entries change the [ledger's own balances](Ledger::keep_balances), or go to the wallet function on PostgreSQL. Without
/// either, they go to the outbox. `L` is a [`Ledger`] or another [`RewardBackend`].
///
/// # Cancel safety
/// A call that is dropped applies everything or nothing, and releases its lease. Repeat it to complete it.
#[derive(Debug, Clone)]
pub struct Rewards<L = Ledger> {
    ledger: L,
    #[cfg(feature = "leases")]
    leases: Option<leases::PlayerLeases>,
}

#[cfg(feature = "leases")]
impl<L: RewardBackend> Rewards<L> {
    /// Runs each grant and spend under the lease `lock:player-ID`, with the client's default TTL. Leases are not reentrant,
    /// so if you hold that lease already, pass its [fence](Grant::fence).
    ///
    /// ```
    /// # use reward_ledger::{Ledger, Rewards};
    /// # fn example(ledger: Ledger, client: fence_client::FenceClient) {
    /// let rewards = Rewards::new(ledger, client)
    ///     .wait(std::time::Duration::from_secs(5))
    ///     .unfenced_when_store_unavailable();
    /// # }
    /// ```
    #[must_use]
    pub fn new(ledger: L, client: fence_client::FenceClient) -> Self {
        let leases = Some(leases::PlayerLeases::new(client));
        Self { ledger, leases }
    }

    /// Returns the client that takes the leases.
    #[must_use]
    pub fn client(&self) -> Option<&fence_client::FenceClient> {
        self.leases.as_ref().map(|leases| &leases.client)
    }

    /// Sets how long a call waits for its lease. Default: 30 s.
    #[must_use]
    pub const fn wait(mut self, wait: std::time::Duration) -> Self {
        if let Some(leases) = &mut self.leases {
            leases.wait = wait;
        }
        self
    }

    /// Continues without leases during an outage, instead of returning [`RewardError::LeaseStoreUnavailable`].
    #[must_use]
    pub const fn unfenced_when_store_unavailable(mut self) -> Self {
        if let Some(leases) = &mut self.leases {
            leases.fails_open = true;
        }
        self
    }
}

impl<L: RewardBackend> Rewards<L> {
    /// Takes no leases, whether or not the ledger allows unfenced claims. Each event is still paid once, and no spend
    /// overdraws a balance, but the calls do not exclude your other work for the player.
    #[must_use]
    pub const fn unfenced(ledger: L) -> Self {
        Self {
            ledger,
            #[cfg(feature = "leases")]
            leases: None,
        }
    }

    /// Returns the ledger, for audits and searches.
    #[must_use]
    pub const fn ledger(&self) -> &L {
        &self.ledger
    }

    /// Grants up to 32 items together, once for this player and event.
    ///
    /// ```
    /// # use reward_ledger::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), RewardError> {
    /// # let rewards = Rewards::unfenced(Ledger::in_memory());
    /// for expected in [RewardOutcome::Applied, RewardOutcome::Replayed] {
    ///     let result = rewards.grant(42, "s34:rank-3", [("gold", 500)]).await?;
    ///     assert_eq!(result.outcome, expected);
    ///     // A replay changes no balance, so its result has none.
    ///     let gold = match result.balances.get("gold") {
    ///         Some(gold) => *gold,
    ///         None => rewards.balance(42, "gold").await?,
    ///     };
    ///     assert_eq!(gold, 500);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn grant<'a>(
        &self,
        player: impl Display,
        event: impl AsRef<str>,
        items: impl IntoIterator<Item = (impl AsRef<str>, i64)>,
    ) -> Grant<'a>
    where
        L: 'a,
    {
        Request::new(self.erased(), player.to_string(), event.as_ref(), items).into_grant()
    }

    /// Takes a cost from the player's balances and gives the [items](Spend::items), once for this player and event.
    ///
    /// ```
    /// # use reward_ledger::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), RewardError> {
    /// # let rewards = Rewards::unfenced(Ledger::in_memory());
    /// rewards.grant(42, "welcome", [("gold", 150)]).await?;
    /// rewards.spend(42, "shop:7", [("gold", 100)]).items([("sword", 1)]).await?;
    /// let second = rewards.spend(42, "shop:8", [("gold", 100)]).await;
    /// assert!(matches!(second, Err(RewardError::InsufficientBalance { .. })));
    /// # Ok(())
    /// # }
    /// ```
    pub fn spend<'a>(
        &self,
        player: impl Display,
        event: impl AsRef<str>,
        cost: impl IntoIterator<Item = (impl AsRef<str>, i64)>,
    ) -> Spend<'a>
    where
        L: 'a,
    {
        Request::new(self.erased(), player.to_string(), event.as_ref(), cost).into_spend()
    }

    /// Like [`Rewards::spend`], but takes one amount from several balances, each of which is used up before the next. The
    /// ledger must [keep the balances](Ledger::keep_balances).
    ///
    /// ```
    /// # use reward_ledger::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), RewardError> {
    /// # let rewards = Rewards::unfenced(Ledger::in_memory());
    /// rewards.grant(42, "welcome", [("free", 30), ("paid", 500)]).await?;
    /// let sale = rewards.spend_in_order(42, "shop:7", 100, ["free", "paid"]).items([("sword", 1)]).await?;
    /// assert_eq!((sale.split["free"], sale.split["paid"]), (30, 70));
    /// # Ok(())
    /// # }
    /// ```
    pub fn spend_in_order<'a>(
        &self,
        player: impl Display,
        event: impl AsRef<str>,
        amount: i64,
        from: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> Spend<'a>
    where
        L: 'a,
    {
        let cost = from.into_iter().map(|item| (item, amount));
        Request::new(self.erased(), player.to_string(), event.as_ref(), cost).into_ordered_spend()
    }

    /// Refunds a purchase: reverses every grant with this source key, and prevents later ones. It takes no lease.
    ///
    /// ```
    /// # use reward_ledger::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), RewardError> {
    /// # let rewards = Rewards::unfenced(Ledger::in_memory());
    /// rewards.grant(42, "purchase:pi_1", [("gems", 5)]).source_key("pi_1").await?;
    /// rewards.void_source("pi_1", "refunded").await?;
    /// assert_eq!(rewards.balance(42, "gems").await?, 0);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`RewardError`]. If a wallet function rejects a reversal, the void still succeeds; see [`VoidResult::owed`].
    pub async fn void_source(
        &self,
        source_key: impl AsRef<str>,
        reason: impl AsRef<str>,
    ) -> Result<VoidResult, RewardError> {
        let trace = Trace::start("VoidSource", Subject::SourceKey(source_key.as_ref()));
        let void = self.refund_source(source_key.as_ref(), reason.as_ref());
        trace.run(void).await
    }

    async fn refund_source(&self, source_key: &str, reason: &str) -> Result<VoidResult, RewardError> {
        self.ledger.admit_write()?;
        check_source_key(source_key)?;
        let void = self
            .ledger
            .refund_source(source_key.to_owned(), Reason::new(reason)?);
        void.await
            .inspect(|it| warn_if_owed(it.delivery, &it.owed, it.problem.as_deref()))
    }

    /// Takes back a share of each item of a purchase, rounded down, even if that leaves a debt. `refunded` is how much of
    /// `price` the seller has refunded so far, in all. The whole price [voids the key](Rewards::void_source). It takes no lease.
    ///
    /// ```
    /// # use reward_ledger::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), RewardError> {
    /// # let rewards = Rewards::unfenced(Ledger::in_memory());
    /// rewards.grant(42, "purchase:pi_1", [("gems", 1_000)]).source_key("pi_1").await?;
    /// for cents in [150, 250, 150] {
    ///     rewards.refund_part("pi_1", cents, 500, "refunded").await?;
    /// }
    /// assert_eq!(rewards.balance(42, "gems").await?, 500);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`RewardError::NotGranted`] before the purchase's grant, so that the seller sends the refund again.
    /// [`RewardError::NoBalances`] unless the ledger keeps balances or its wallet function takes spends.
    /// [`RewardError::Conflict`] for a [shared source key](Grant::shared_source_key).
    /// If a wallet function rejects a share, the call still succeeds; see [`PartialRefundResult::owed`].
    pub async fn refund_part(
        &self,
        source_key: impl AsRef<str>,
        refunded: i64,
        price: i64,
        reason: impl AsRef<str>,
    ) -> Result<PartialRefundResult, RewardError> {
        let (source_key, reason) = (source_key.as_ref(), reason.as_ref());
        let trace = Trace::start("RefundPart", Subject::SourceKey(source_key));
        let refund = async {
            self.ledger.admit_write()?;
            let refund = PartialRefund::new(source_key, refunded, price, Reason::new(reason)?)?;
            if refund.is_whole() {
                let void = self.refund_source(source_key, reason);
                return void.await.map(PartialRefundResult::of_void);
            }
            let part = self.ledger.refund_part(refund).await;
            part.inspect(|it| warn_if_owed(it.delivery, &it.owed, it.problem.as_deref()))
        };
        trace.run_with(refund, |result| result.outcome).await
    }

    /// Cancels a grant or a spend, before or after it happens. It takes no lease.
    ///
    /// ```
    /// # use reward_ledger::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), RewardError> {
    /// # let rewards = Rewards::unfenced(Ledger::in_memory());
    /// assert!(!rewards.void_event(42, "s34:rank-3", "cheated").await?.was_granted);
    /// let late = rewards.grant(42, "s34:rank-3", [("gold", 500)]).await?;
    /// assert_eq!(late.outcome, RewardOutcome::Voided);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`Rewards::void_source`]. A spend is reversed whole, or the call fails with [`RewardError::Rejected`].
    pub async fn void_event(
        &self,
        player: impl Display,
        event: impl AsRef<str>,
        reason: impl AsRef<str>,
    ) -> Result<VoidResult, RewardError> {
        let (player, event, reason) = (player.to_string(), event.as_ref(), reason.as_ref());
        let trace = Trace::start("VoidEvent", Subject::Event(&player, event));
        let void = async {
            self.ledger.admit_write()?;
            let (player, event) = parse_ids(&player, event)?;
            let void = self.ledger.refund_event(player, event, Reason::new(reason)?);
            void.await
                .inspect(|it| warn_if_owed(it.delivery, &it.owed, it.problem.as_deref()))
        };
        trace.run(void).await
    }

    /// Returns an event that was granted, spent or voided.
    ///
    /// ```
    /// # use reward_ledger::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), RewardError> {
    /// # let rewards = Rewards::unfenced(Ledger::in_memory());
    /// rewards.grant(42, "s34:rank-3", [("gold", 500)]).await?;
    /// assert_eq!(rewards.get(42, "s34:rank-3").await?.unwrap().items["gold"], 500);
    /// assert_eq!(rewards.get(43, "s34:rank-3").await?, None);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`RewardError`]. Nothing is modified.
    pub async fn get(
        &self,
        player: impl Display,
        event: impl AsRef<str>,
    ) -> Result<Option<RewardRecord>, RewardError> {
        let (player, event) = (player.to_string(), event.as_ref());
        let trace = Trace::start("Get", Subject::Event(&player, event));
        let read = async {
            let (player, event) = parse_ids(&player, event)?;
            self.ledger.reward(player, event).await
        };
        trace.run(read).await
    }

    /// Waits until a [`Ledger`] is closed, or stopped by a storage error. The process should then exit. On an sqlx pool or
    /// a service, it waits forever, because calls there recover without a restart.
    pub async fn ended(&self) -> Health {
        match self.ledger.opened() {
            Some(ledger) => ledger.ended().await,
            None => std::future::pending().await,
        }
    }

    /// Waits up to 30 s for payments whose callers have left, and up to 5 s until the leases are released. It then closes a
    /// [`Ledger`]. An sqlx pool stays open.
    ///
    /// # Errors
    /// As [`Ledger::close`].
    pub async fn close(&self) -> Result<(), RewardError> {
        #[cfg(feature = "leases")]
        if let Some(leases) = &self.leases {
            leases.settle().await;
        }
        match self.ledger.opened() {
            Some(ledger) => Ok(ledger.close().await?),
            None => Ok(()),
        }
    }

    fn erased<'a>(&self) -> AnyRewards<'a>
    where
        L: 'a,
    {
        Rewards {
            ledger: Arc::new(self.ledger.clone()),
            #[cfg(feature = "leases")]
            leases: self.leases.clone(),
        }
    }
}

impl Rewards {
    /// Starts a lease store and a ledger with balances, both in memory. They and the store's clients follow Tokio's clock,
    /// also under `start_paused`.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() {
    /// let (rewards, store) = reward_ledger::Rewards::for_test().await;
    /// let _held = store.client().lease("lock:player-42").acquire().await.unwrap();
    /// assert!(rewards.grant(42, "welcome", [("gold", 500)]).await.is_err());
    /// # }
    /// ```
    #[cfg(feature = "test-store")]
    pub async fn for_test() -> (Self, fence_client::testing::TestStore) {
        let store = fence_client::testing::TestStore::start().await;
        let ledger = Ledger::builder(crate::store::MemoryStore::with_balances());
        let ledger = ledger.clock(crate::clock::TokioClock::start()).open();
        (Self::new(ledger, store.client()), store)
    }
}

/// Lets a request borrow a transaction without naming its type.
type AnyRewards<'a> = Rewards<Arc<dyn Backend + 'a>>;

fn parse_ids(player: &str, event: &str) -> Result<(PlayerId, RewardEventId), RewardError> {
    let player = PlayerId::parse_untyped(player)?;
    let event = RewardEventId::parse_of(player, event).map_err(RewardError::invalid)?;
    Ok((player, event))
}

fn warn_if_owed(delivery: Option<RewardDelivery>, owed: &crate::types::Amounts, cause: Option<&str>) {
    if delivery == Some(RewardDelivery::DeadLetter) {
        tracing::warn!(?owed, cause, "a refund did not take everything back");
    }
}
