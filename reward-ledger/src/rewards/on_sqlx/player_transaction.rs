//! A transaction that the ledger begins and commits, under the player's lease.

use std::fmt::Display;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use lease_core::Fence;
use sqlx::PgConnection;
use sqlx::postgres::PgTransactionManager;
use sqlx_core::transaction::TransactionManager as _;

use super::connections::{Connections, Held};
use super::leaks::{only_leaks, unless_leaked};
use super::time_limits::{Deadline, begin_within};
use super::transaction::LastCommit;
use super::{SqlxLedger, SqlxTransaction, running_work};
use crate::error::Certainty;
use crate::reward_error::RewardError;
use crate::rewards::Rewards;
use crate::rewards::backend::{Backend as _, Call};
use crate::rewards::trace::{Outcome, Subject, Trace};
use crate::types::{Authority, PlayerId};

/// The transaction of [`Rewards::player_transaction`]. It dereferences to its connection, as sqlx's transactions do.
#[derive(Debug)]
pub struct PlayerTransaction {
    /// Closed unless the transaction is [released](Self::release), which sqlx's own transaction does not allow.
    held: Held,
    ledger: Arc<Connections>,
    fence: Option<Fence>,
    deadline: Deadline,
}

impl Rewards<SqlxLedger> {
    /// Acquires the player's lease, begins a transaction, locks the player, runs `work` once, commits, and releases the
    /// lease. If `work` fails, the transaction rolls back. With [`Rewards::unfenced`], it only locks the player.
    ///
    /// The lease's next holder ends the transaction of a paused worker. A commit that succeeds is a success, even if the
    /// lease was lost meanwhile. The transaction is [limited to 25 s](SqlxLedger::transaction_timeout).
    ///
    /// Inside `work`, write through [`PlayerTransaction::rewards`]. A write on this ledger or one of its clones would commit
    /// by itself, so it is refused, and the transaction fails.
    ///
    /// ```no_run
    /// # use reward_ledger::{Rewards, SqlxLedger};
    /// # async fn example(rewards: Rewards<SqlxLedger>) -> Result<(), Box<dyn std::error::Error>> {
    /// rewards.player_transaction(42, async |tx| {
    ///     sqlx::query("UPDATE quest SET done = true WHERE player = 42").execute(&mut **tx).await?;
    ///     tx.rewards().grant(42, "quest-9", [("gold", 500)]).await?;
    ///     Ok(())
    /// }).await
    /// # }
    /// ```
    ///
    /// # Errors
    /// The error of `work`, or a [`RewardError`]. If that [may have applied](RewardError::may_have_applied), repeat the call
    /// with the same ids.
    ///
    /// # Cancel safety
    /// A dropped call commits everything or nothing, releases its lease, and closes its connection.
    pub async fn player_transaction<T, E: From<RewardError>>(
        &self,
        player: impl Display,
        work: impl AsyncFnOnce(&mut PlayerTransaction) -> Result<T, E>,
    ) -> Result<T, E> {
        let player = player.to_string();
        let trace = Trace::start("PlayerTransaction", Subject::Player(&player));
        let outcome_of = |result: &Result<T, E>| match result {
            Ok(_) => Outcome::Done,
            Err(_) => Outcome::Error,
        };
        trace.run_with(self.transact(&player, work), outcome_of).await?
    }

    /// The inner result is that of `work`.
    async fn transact<T, E: From<RewardError>>(
        &self,
        player: &str,
        work: impl AsyncFnOnce(&mut PlayerTransaction) -> Result<T, E>,
    ) -> Result<Result<T, E>, RewardError> {
        self.ledger.admit_write()?;
        let player = PlayerId::parse_untyped(player)?;
        let begin = |authority| PlayerTransaction::begin(&self.ledger, player, authority);
        #[cfg(feature = "leases")]
        let (transaction, lease) = match &self.leases {
            Some(leases) => leases.hold(player, begin).await?,
            None => (begin(Authority::Unfenced).await?, None),
        };
        #[cfg(not(feature = "leases"))]
        let transaction = begin(Authority::Unfenced).await?;
        let run = Box::pin(transaction.run(work));
        #[cfg(feature = "leases")]
        if let Some(lease) = &lease {
            return lease.scope(run).await;
        }
        run.await
    }
}

impl PlayerTransaction {
    /// Returns the ledger's calls in this transaction, under its lease.
    #[must_use]
    pub fn rewards(&mut self) -> Rewards<SqlxTransaction<'_>> {
        let mut joined = SqlxTransaction::new(&mut self.held.connection, Arc::clone(&self.ledger));
        joined.fence.clone_from(&self.fence);
        Rewards::unfenced(joined)
    }

    fn begin(ledger: &SqlxLedger, player: PlayerId, authority: Authority) -> Call<'_, Self> {
        let deadline = Deadline::after(ledger.transaction_timeout);
        let begin = Box::pin(async move {
            let mut begun = Self {
                held: Self::connect_and_begin(ledger).await?,
                ledger: Arc::clone(&ledger.connections),
                fence: None,
                deadline,
            };
            match begun.lock(player, authority).await {
                Ok(()) => Ok(begun),
                Err(error) => Err(begun.fail(error)),
            }
        });
        Box::pin(async move { deadline.enforce(Certainty::NotApplied, begin).await? })
    }

    /// Unlike the pool's `begin`, this never continues a leaked transaction.
    async fn connect_and_begin(ledger: &SqlxLedger) -> Result<Held, RewardError> {
        for _ in 0..ledger.connections.tries() {
            let mut held = ledger.connections.connect_outside_transaction().await?;
            held.is_reusable = false;
            let statement = Some(begin_within(
                ledger.transaction_timeout,
                ledger.transaction_timeout,
            ));
            let begun = PgTransactionManager::begin(&mut held.connection, statement);
            if unless_leaked(begun.await)?.is_some() {
                return Ok(held);
            }
        }
        Err(only_leaks())
    }

    async fn lock(&mut self, player: PlayerId, authority: Authority) -> Result<(), RewardError> {
        if let Authority::Fenced(fence) = authority {
            self.rewards().ledger.take_over(&fence).await?;
            self.fence = Some(fence);
        }
        self.rewards().ledger.lock_player(player).await
    }

    async fn run<T, E: From<RewardError>>(
        mut self,
        work: impl AsyncFnOnce(&mut Self) -> Result<T, E>,
    ) -> Result<Result<T, E>, RewardError> {
        let (deadline, ledger) = (self.deadline, Arc::clone(&self.ledger));
        let work = running_work::run(ledger, work(&mut self));
        let value = match deadline.enforce(Certainty::NotApplied, work).await? {
            Ok(value) => value,
            Err(error) => {
                self.release();
                return Ok(Err(error));
            }
        };
        deadline.enforce(Certainty::Unknown, self.commit()).await??;
        Ok(Ok(value))
    }

    fn commit(mut self) -> Call<'static, ()> {
        Box::pin(async move {
            let connection = &mut *self.held.connection;
            let committed = match LastCommit::prepare(connection, &self.ledger, None).await {
                Ok(last) => last.send(PgTransactionManager::commit(connection)).await,
                Err(error) => Err(error),
            };
            if let Err(error) = committed {
                return Err(self.fail(error));
            }
            self.release();
            Ok(())
        })
    }

    /// Keeps the connection after a refusal, but not after a failure of the database.
    fn fail(self, error: RewardError) -> RewardError {
        if !matches!(error, RewardError::Store(_)) {
            self.release();
        }
        error
    }

    /// Returns the connection to the pool, which rolls back what is not committed.
    fn release(mut self) {
        PgTransactionManager::start_rollback(&mut self.held.connection);
        self.held.is_reusable = true;
    }
}

impl Deref for PlayerTransaction {
    type Target = PgConnection;

    fn deref(&self) -> &PgConnection {
        &self.held.connection
    }
}

impl DerefMut for PlayerTransaction {
    fn deref_mut(&mut self) -> &mut PgConnection {
        &mut self.held.connection
    }
}
