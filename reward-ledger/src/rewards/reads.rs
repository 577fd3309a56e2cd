//! Reads an event, a purchase, and a player's balances and history.

use std::fmt::Display;
use std::sync::Arc;

use super::backend::{Call, Calls, RewardBackend};
use super::trace::{Subject, Trace};
use super::{Rewards, event_subject, source_subject};
use crate::limits::QUERY_ROWS_MAX;
use crate::reward_error::RewardError;
use crate::types::{Amounts, ClaimId, HistoryPage, Item, PlayerId, RewardRecord};

const DEFAULT_LIMIT: usize = 100;

impl<L: RewardBackend> Rewards<L> {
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
        trace
            .run(async { self.ledger.reward(event_subject(&player, event)?).await })
            .await
    }

    /// Like [`Rewards::get`], for the purchase with a source key. Of a [shared key](crate::Grant::shared_source_key), it
    /// returns the first event.
    ///
    /// ```
    /// # use reward_ledger::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), RewardError> {
    /// # let rewards = Rewards::unfenced(Ledger::in_memory());
    /// rewards.grant(42, "purchase:pi_1", [("gems", 5)]).source_key("pi_1").await?;
    /// assert_eq!(rewards.get_purchase("pi_1").await?.unwrap().player.unwrap(), "42");
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`RewardError`]. Nothing is modified.
    pub async fn get_purchase(
        &self,
        source_key: impl AsRef<str>,
    ) -> Result<Option<RewardRecord>, RewardError> {
        let source_key = source_key.as_ref();
        let trace = Trace::start("Get", Subject::SourceKey(source_key));
        trace
            .run(async { self.ledger.reward(source_subject(source_key)?).await })
            .await
    }

    /// Returns a balance, by reading one row. It is negative if a void took back what the player had already spent.
    ///
    /// ```
    /// # use reward_ledger::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), RewardError> {
    /// # let rewards = Rewards::unfenced(Ledger::in_memory());
    /// rewards.grant(u64::MAX, "welcome", [("gold", 500)]).await?;
    /// assert_eq!(rewards.balance(u64::MAX, "gold").await?, 500);
    /// assert_eq!(rewards.balance(u64::MAX, "gems").await?, 0);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`RewardError::NoBalances`] unless the ledger [keeps balances](crate::Ledger::keep_balances).
    /// With a wallet function, read its table instead.
    pub async fn balance(&self, player: impl Display, item: impl AsRef<str>) -> Result<i64, RewardError> {
        let (player, item) = (player.to_string(), item.as_ref());
        let read = async {
            let player = PlayerId::parse_untyped(&player)?;
            self.ledger.balance(player, Item::new(item)?).await
        };
        Trace::start("Balance", Subject::Player(&player)).run(read).await
    }

    /// Returns the balance of each item that the player has ever had, including those that are now zero.
    ///
    /// # Errors
    /// As [`Rewards::balance`].
    pub async fn balances(&self, player: impl Display) -> Result<Amounts, RewardError> {
        let player = player.to_string();
        let read = async { self.ledger.balances(PlayerId::parse_untyped(&player)?).await };
        Trace::start("Balances", Subject::Player(&player)).run(read).await
    }

    /// Returns a page of the player's entries, newest first. Its cost does not depend on how many the player has.
    ///
    /// ```
    /// # use reward_ledger::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), RewardError> {
    /// # let rewards = Rewards::unfenced(Ledger::in_memory());
    /// rewards.grant(42, "welcome", [("gold", 500)]).await?;
    /// rewards.spend(42, "shop:7", [("gold", 100)]).await?;
    ///
    /// let newest = rewards.history(42).limit(1).await?;
    /// assert_eq!(newest.entries[0].amount, -100);
    /// let older = rewards.history(42).before(newest.next).await?;
    /// assert_eq!((older.entries[0].amount, older.next), (500, None));
    /// # Ok(())
    /// # }
    /// ```
    pub fn history<'a>(&self, player: impl Display) -> History<Arc<dyn Calls + 'a>>
    where
        L: 'a,
    {
        History {
            ledger: Arc::new(self.ledger.clone()),
            player: player.to_string(),
            before: None,
            limit: DEFAULT_LIMIT,
        }
    }
}

/// A call of [`Rewards::history`]. Await it to read the page. Its parameter differs only in a transaction, which it borrows.
#[derive(Debug, Clone)]
#[must_use = "a history is not read until it is awaited"]
pub struct History<L = Arc<dyn Calls>> {
    ledger: L,
    player: String,
    before: Option<ClaimId>,
    limit: usize,
}

impl<L> History<L> {
    /// Reads the entries that are older than this one. `None` starts at the newest.
    pub fn before(mut self, id: impl Into<Option<ClaimId>>) -> Self {
        self.before = id.into();
        self
    }

    /// Sets the size of the page, from 1 to 500. Default: 100.
    pub const fn limit(mut self, entries: usize) -> Self {
        self.limit = entries;
        self
    }
}

impl<'a> IntoFuture for History<Arc<dyn Calls + 'a>> {
    type Output = Result<HistoryPage, RewardError>;
    type IntoFuture = Call<'a, HistoryPage>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let read = async {
                if !(1..=QUERY_ROWS_MAX).contains(&self.limit) {
                    let problem = format!("the limit must be from 1 to {QUERY_ROWS_MAX}, not {}", self.limit);
                    return Err(RewardError::Invalid { problem });
                }
                let player = PlayerId::parse_untyped(&self.player)?;
                self.ledger.history(player, self.before, self.limit).await
            };
            Trace::start("History", Subject::Player(&self.player))
                .run(read)
                .await
        })
    }
}
