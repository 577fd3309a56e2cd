//! A reward, a sale or a refund as one call. This layer validates and takes the lease; the store decides.

mod backend;
#[cfg(any(feature = "remote", feature = "sqlx"))]
mod exchange;
mod fences;
#[cfg(feature = "leases")]
mod leases;
#[cfg(feature = "sqlx")]
mod on_sqlx;
mod reads;
mod refunds;
#[cfg(feature = "remote")]
mod remote;
mod requests;
#[cfg(test)]
pub(crate) mod tests;
mod trace;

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
use crate::event_id::RewardEventId;
use crate::ledger::Ledger;
use crate::reward_error::RewardError;
use crate::store::Health;
use crate::types::{PlayerId, VoidSubject, check_source_key};

/// Grants, sells and refunds, each exactly once. Clones are cheap and share the ledger.
///
/// Use the same event id for every retry of a reward, and a different one for every other reward. A player is any value that
/// displays as its [id](PlayerId), such as an integer, a string or a UUID.
///
/// Entries change the [ledger's own balances](Ledger::keep_balances), go to the wallet function on PostgreSQL, or go to
/// the [outbox](Ledger::use_outbox). Until you choose one of these, a new ledger refuses them with
/// [`RewardError::NoBalances`].
///
/// `L` is a [`Ledger`] or another [`RewardBackend`]. The results of the calls implement serde's traits.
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

fn event_subject(player: &str, event: &str) -> Result<VoidSubject, RewardError> {
    let (player, event) = parse_ids(player, event)?;
    Ok(VoidSubject::Event(player, event))
}

fn source_subject(source_key: &str) -> Result<VoidSubject, RewardError> {
    check_source_key(source_key)?;
    Ok(VoidSubject::SourceKey(source_key.to_owned()))
}
