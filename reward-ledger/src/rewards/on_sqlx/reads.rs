//! A player's balances and history, on a pool or in a transaction.

use std::fmt::Display;

use serde::Deserialize;

use super::{SqlxLedger, SqlxTransaction};
use crate::reward_error::RewardError;
use crate::rewards::Rewards;
use crate::rewards::backend::{Call, Reads};
use crate::rewards::trace::{Subject, Trace};
use crate::store::sql_calls::{Driver, decode};
use crate::types::{Amounts, ClaimId, HistoryEntry, HistoryPage, Item, PlayerId};

const BALANCES: &str = "ledger_kept_balances($1::text, $2)";
const HISTORY: &str = "ledger_internal_entries($1, $2::bigint, $3::integer)";

#[derive(Deserialize)]
struct BalanceRow {
    item: String,
    balance: i64,
}

impl Reads for SqlxLedger {
    fn balance(&self, player: PlayerId, item: Item) -> Call<'_, i64> {
        Box::pin(async move { balance(&mut self.connect().await?, player, &item).await })
    }

    fn balances(&self, player: PlayerId) -> Call<'_, Amounts> {
        Box::pin(async move { balances(&mut self.connect().await?, player, None).await })
    }

    fn history(&self, player: PlayerId, before: Option<ClaimId>, limit: usize) -> Call<'_, HistoryPage> {
        Box::pin(async move {
            let before = before
                .and_then(|id| i64::try_from(id.get()).ok())
                .unwrap_or(i64::MAX);
            // One more entry shows whether there is a next page.
            let texts = [player.to_string(), before.to_string(), (limit + 1).to_string()];
            let arguments = texts.each_ref().map(|text| Some(text.as_str()));
            let rows = self.connect().await?.call(HISTORY, &arguments).await?;
            let entries = rows.iter().take(limit).map(|row| decode(Some(row)));
            let entries = entries.collect::<Result<Vec<HistoryEntry>, _>>()?;
            let next = entries
                .last()
                .filter(|_| rows.len() > limit)
                .map(|entry| entry.id);
            Ok(HistoryPage { entries, next })
        })
    }
}

impl Rewards<SqlxTransaction<'_>> {
    /// Returns a balance, including the changes of this transaction.
    ///
    /// # Errors
    /// [`RewardError::NoBalances`] unless the ledger [keeps balances](SqlxLedger::keep_balances).
    pub async fn balance(&self, player: impl Display, item: impl AsRef<str>) -> Result<i64, RewardError> {
        let (player, item) = (player.to_string(), item.as_ref());
        let read = async {
            let player = PlayerId::parse_untyped(&player)?;
            balance(&mut self.ledger.clone(), player, &Item::new(item)?).await
        };
        Trace::start("Balance", Subject::Player(&player)).run(read).await
    }

    /// Returns the balance of each item that the player has ever had, including the changes of this transaction.
    ///
    /// # Errors
    /// [`RewardError::NoBalances`] unless the ledger [keeps balances](SqlxLedger::keep_balances).
    pub async fn balances(&self, player: impl Display) -> Result<Amounts, RewardError> {
        let player = player.to_string();
        let read = async {
            let player = PlayerId::parse_untyped(&player)?;
            balances(&mut self.ledger.clone(), player, None).await
        };
        Trace::start("Balances", Subject::Player(&player)).run(read).await
    }
}

async fn balance(
    driver: &mut dyn Driver<RewardError>,
    player: PlayerId,
    item: &Item,
) -> Result<i64, RewardError> {
    let found = balances(driver, player, Some(item.as_str())).await?;
    Ok(found.into_values().next().unwrap_or(0))
}

async fn balances(
    driver: &mut dyn Driver<RewardError>,
    player: PlayerId,
    item: Option<&str>,
) -> Result<Amounts, RewardError> {
    let rows = driver.call(BALANCES, &[Some(&player.to_string()), item]).await?;
    let rows = rows.iter().map(|row| decode(Some(row)));
    rows.map(|row| row.map(|BalanceRow { item, balance }| (item, balance)))
        .collect()
}
