//! The ledger's own balances, and the write behind [`Rewards`](crate::Rewards).

use super::Ledger;
use super::settings::{all_typed, setting_error};
use crate::error::SettingError;
use crate::reward_error::RewardError;
use crate::store::{Backlog, BatchRequest, MemoryStore};
#[cfg(feature = "postgres")]
use crate::store::{OpenPostgresError, PostgresConfig, PostgresStore};
use crate::types::{Authority, Bundle, RewardResult};

impl Ledger {
    /// Opens an empty ledger in memory that [keeps balances](Self::keep_balances), for tests.
    #[must_use]
    pub fn in_memory() -> Self {
        Self::open(MemoryStore::with_balances())
    }

    /// Opens the ledger that was [installed](PostgresStore::install_schema) in a PostgreSQL database. It selects the schema
    /// as the Node.js and Java clients do. For other settings, use [`PostgresStore::open_with`].
    ///
    /// ```no_run
    /// # async fn example() -> Result<(), reward_ledger::OpenPostgresError> {
    /// let ledger = reward_ledger::Ledger::on_postgres("postgres://game@127.0.0.1/game").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`PostgresStore::open`].
    ///
    /// # Cancel safety
    /// Safe.
    #[cfg(feature = "postgres")]
    pub async fn on_postgres(url: impl Into<String>) -> Result<Self, OpenPostgresError> {
        let config = PostgresConfig::builder(url).build()?;
        let config = Box::pin(config.in_clients_schema()).await?;
        Box::pin(PostgresStore::open_with(config)).await.map(Self::open)
    }

    /// Makes the ledger keep the players' balances. Every claim and reversal then changes its balance in its own commit, and
    /// nothing is left for a publisher. Call it at every start.
    ///
    /// On PostgreSQL, the first call needs the ledger's owner. After an import, it computes the balances from the entries.
    ///
    /// ```
    /// # use reward_ledger::{Ledger, MemoryStore};
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let ledger = Ledger::open(MemoryStore::new());
    /// ledger.keep_balances().await?;
    /// assert!(ledger.audit().await?.wallet_checked);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`SettingError::Refused`] if the ledger has a wallet function, or already has claims without balances. For those, see
    /// [`Ledger::keep_balances_and_credit_pending`].
    ///
    /// # Cancel safety
    /// A dropped call may or may not have changed the setting.
    pub async fn keep_balances(&self) -> Result<(), SettingError> {
        let kept = self.store.keep_balances(Backlog::Refuse, self.now());
        kept.await.map_err(setting_error)
    }

    /// Like [`Ledger::keep_balances`], but also credits the entries that wait in the outbox. Discarded ones do not count.
    ///
    /// # Errors
    /// [`SettingError::Refused`] if the ledger has a wallet function, or has ever sent an entry to a target.
    ///
    /// # Cancel safety
    /// A dropped call may have credited only some entries. Either call then credits the rest.
    pub async fn keep_balances_and_credit_pending(&self) -> Result<(), SettingError> {
        let kept = self.store.keep_balances(Backlog::Credit, self.now());
        kept.await.map_err(setting_error)
    }

    pub(crate) async fn apply_reward(
        &self,
        bundle: &Bundle,
        authority: Authority,
    ) -> Result<RewardResult, RewardError> {
        let at = self.now();
        let forget_before = at.before(self.config.refusals_kept);
        let written = self.write_typed(|id_type| {
            let mut claims = all_typed(bundle.claims(), id_type)?;
            for claim in &mut claims {
                claim.authority = authority.clone();
            }
            Ok(self.store.apply_reward(BatchRequest {
                claims,
                at,
                forget_before,
            }))
        });
        #[cfg(feature = "service")]
        let written = self.metrics.measure(written);
        written.await?
    }
}
