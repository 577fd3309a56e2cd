//! A player's balances and history.

use std::fmt::Display;
use std::sync::Arc;

use super::Rewards;
use super::backend::{Call, Reads, RewardReader};
use super::trace::{Subject, Trace};
use crate::limits::QUERY_ROWS_MAX;
use crate::reward_error::RewardError;
use crate::types::{Amounts, ClaimId, HistoryPage, Item, PlayerId};

const DEFAULT_LIMIT: usize = 100;

impl<L: RewardReader> Rewards<L> {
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
    pub fn history(&self, player: impl Display) -> History {
        History {
            ledger: Arc::new(self.ledger.clone()),
            player: player.to_string(),
            before: None,
            limit: DEFAULT_LIMIT,
        }
    }
}

/// A call of [`Rewards::history`]. Await it to read the page.
#[derive(Debug, Clone)]
#[must_use = "a history is not read until it is awaited"]
pub struct History {
    ledger: Arc<dyn Reads>,
    player: String,
    before: Option<ClaimId>,
    limit: usize,
}

impl History {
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

    async fn read(&self) -> Result<HistoryPage, RewardError> {
        if !(1..=QUERY_ROWS_MAX).contains(&self.limit) {
            let problem = format!("the limit must be from 1 to {QUERY_ROWS_MAX}, not {}", self.limit);
            return Err(RewardError::Invalid { problem });
        }
        let player = PlayerId::parse_untyped(&self.player)?;
        self.ledger.history(player, self.before, self.limit).await
    }
}

impl IntoFuture for History {
    type Output = Result<HistoryPage, RewardError>;
    type IntoFuture = Call<'static, HistoryPage>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let trace = Trace::start("History", Subject::Player(&self.player));
            trace.run(self.read()).await
        })
    }
}
