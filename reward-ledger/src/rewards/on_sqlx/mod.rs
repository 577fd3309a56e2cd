//! [`Rewards`] on the application's own sqlx pool or transaction.

#[cfg(feature = "leases")]
pub(crate) mod checkout;
mod connections;
mod leaks;
mod ledger;
mod player_transaction;
mod replication;
mod running_work;
mod schemas;
mod statements;
#[cfg(test)]
#[cfg(all(feature = "postgres", feature = "test-store"))]
mod tests;
mod time_limits;
mod transaction;

use std::sync::Arc;

use lease_core::Fence;
use sqlx::PgTransaction;

pub use self::ledger::SqlxLedger;
pub use self::player_transaction::PlayerTransaction;
pub use self::transaction::SqlxTransaction;
use super::Rewards;
use crate::reward_error::RewardError;

impl Rewards<SqlxLedger> {
    /// Returns the same calls on your transaction, which must be at `READ COMMITTED`. They commit or roll back with it,
    /// and take neither a lease nor a second connection.
    ///
    /// The transaction can continue after a refused call. Only a fence that is stale or blocked aborts it.
    ///
    /// To avoid deadlocks, make these calls before you lock your own rows. After [`RewardError::Blocked`], which
    /// includes a deadlock (`40P01`), roll back and retry.
    ///
    /// ```no_run
    /// # use reward_ledger::{Rewards, SqlxLedger};
    /// # async fn example(rewards: Rewards<SqlxLedger>, pool: sqlx::PgPool) -> Result<(), Box<dyn std::error::Error>> {
    /// let mut tx = pool.begin().await?;
    /// rewards.join(&mut tx).grant(42, "quest-9", [("gold", 500)]).await?;
    /// rewards.commit(tx).await?;
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn join<'a>(&self, transaction: &'a mut PgTransaction<'_>) -> Rewards<SqlxTransaction<'a>> {
        Rewards::unfenced(SqlxTransaction::new(
            transaction,
            Arc::clone(&self.ledger.connections),
        ))
    }

    /// Commits a transaction that these rewards have [joined](Rewards::join), and confirms that a synchronous standby has it.
    /// sqlx's own `commit` also succeeds if the wait for the standby was canceled, and a failover can then lose the
    /// transaction. It also succeeds for a transaction that is aborted or already rolled back, which this call refuses.
    ///
    /// The confirmation uses the transaction's connection. Pass the outermost transaction: for a nested one, this only
    /// releases the savepoint, and with a synchronous standby it fails.
    ///
    /// # Errors
    /// [`RewardError`]. If it [may have applied](RewardError::may_have_applied), repeat the whole transaction
    /// with the same ids. A deferred constraint gives [`RewardError::Rejected`].
    ///
    /// # Cancel safety
    /// After a dropped call, the outcome is unknown.
    pub async fn commit(&self, transaction: PgTransaction<'_>) -> Result<(), RewardError> {
        Box::pin(transaction::commit(transaction, &self.ledger.connections, None)).await
    }

    /// Protects a whole transaction with a lease that you hold, and ends the open transactions of its earlier holders.
    /// Call it before the transaction's first read, and keep the lease until the commit.
    ///
    /// ```no_run
    /// # use reward_ledger::{Fence, Rewards, SqlxLedger};
    /// # async fn example(rewards: Rewards<SqlxLedger>, pool: sqlx::PgPool, fence: Fence) -> Result<(), Box<dyn std::error::Error>> {
    /// let mut tx = pool.begin().await?;
    /// rewards.fence(&mut tx, fence).await?;
    /// sqlx::query("UPDATE quest SET done = true WHERE player = 42").execute(&mut *tx).await?;
    /// rewards.commit(tx).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`RewardError::StaleToken`] if the lease has had a newer holder. That aborts the transaction.
    ///
    /// # Cancel safety
    /// After a dropped call, roll back.
    pub async fn fence(&self, transaction: &mut PgTransaction<'_>, fence: Fence) -> Result<(), RewardError> {
        self.join(transaction).ledger.take_over(&fence).await
    }
}
