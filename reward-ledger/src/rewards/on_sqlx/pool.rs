//! Each write is one autocommit statement, so a paused or dropped caller leaves no transaction open.

use std::sync::Arc;
use std::time::Duration;

use sqlx::pool::PoolConnection;
use sqlx::{AssertSqlSafe, Executor as _, PgConnection, PgPool, Postgres};
use tokio::sync::{OnceCell, Semaphore};

use super::statements::{classify, fetch, find_schema, not_applied, not_installed, not_kept};
use crate::error::Certainty;
use crate::event_id::RewardEventId;
use crate::reward_error::RewardError;
use crate::rewards::backend::{Backend, Call};
use crate::store::installer::{self, MIGRATIONS};
use crate::store::sql_calls::{
    self, Arguments, DEFAULT_SCHEMA, Driver, RowsFuture, Subject, failure, retry_blocked,
};
use crate::types::{Authority, Bundle, PlayerId, Reason, RewardRecord, RewardResult, VoidResult};

const SELECT_SCHEMA: &str =
    "SELECT set_config('reward.schema', $1, true), set_config('reward.default_schema', $2, true)";
const KEEP_BALANCES: &str = "ledger_keep_balances()";
/// Bounds the wait for a server that has stopped responding.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(30);
/// How long one try of a void waits for a lock.
const VOID_WAIT: Duration = Duration::from_millis(100);

/// The ledger in the database of an sqlx pool, for [`Rewards`](crate::Rewards). Clones are cheap.
///
/// ```no_run
/// # use reward_ledger::{RewardError, Rewards, SqlxLedger};
/// # async fn example(pool: sqlx::PgPool) -> Result<(), RewardError> {
/// let ledger = SqlxLedger::new(pool);
/// ledger.install_schema().await?;
/// Rewards::unfenced(ledger).grant(42, "s34:rank-3", [("gold", 500)]).await?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct SqlxLedger {
    pool: PgPool,
    pub(super) named_schema: Option<Arc<str>>,
    found_schema: Arc<OnceCell<String>>,
    blocked_turn: Arc<Semaphore>,
}

impl SqlxLedger {
    /// Uses the database's ledger. A new one is installed in the schema `ledger`.
    #[must_use]
    pub fn new(pool: PgPool) -> Self {
        Self {
            pool,
            named_schema: None,
            found_schema: Arc::default(),
            blocked_turn: Arc::new(Semaphore::new(1)),
        }
    }

    /// Uses the ledger in this schema. The name is case-sensitive.
    ///
    /// # Errors
    /// [`RewardError::Invalid`] for a name that is empty, too long or reserved.
    pub fn in_schema(pool: PgPool, schema: &str) -> Result<Self, RewardError> {
        sql_calls::check_schema_name(schema).map_err(|problem| RewardError::Invalid { problem })?;
        Ok(Self {
            named_schema: Some(schema.into()),
            ..Self::new(pool)
        })
    }

    /// Installs or upgrades the ledger's tables and functions. Every process can call it at each start.
    ///
    /// # Errors
    /// [`RewardError::Store`], with the server's error as its source.
    ///
    /// # Cancel safety
    /// Safe: migrations run in one transaction.
    pub async fn install_schema(&self) -> Result<(), RewardError> {
        let begin = self.pool.begin_with("BEGIN ISOLATION LEVEL READ COMMITTED");
        let mut transaction = Box::pin(begin).await.map_err(not_applied)?;
        let named = self.named_schema.as_deref().unwrap_or_default();
        let select = sqlx::query::<Postgres>(SELECT_SCHEMA)
            .bind(named)
            .bind(DEFAULT_SCHEMA);
        transaction.execute(select).await.map_err(not_applied)?;
        transaction
            .execute(sqlx::raw_sql(AssertSqlSafe(installer::statement(MIGRATIONS))))
            .await
            .map_err(not_installed)?;
        transaction
            .commit()
            .await
            .map_err(|error| failure(Certainty::Unknown, error))
    }

    /// Makes the ledger keep the players' balances, as [`Ledger::keep_balances`](crate::Ledger::keep_balances) does. Every
    /// process can call it at each start. The first call needs the ledger's owner.
    ///
    /// # Errors
    /// [`RewardError::NoBalances`] if the ledger has a wallet function or claims without balances, or if the role does not own it.
    ///
    /// # Cancel safety
    /// A dropped call may or may not have changed the setting.
    pub async fn keep_balances(&self) -> Result<(), RewardError> {
        let begin = self.pool.begin_with("BEGIN ISOLATION LEVEL READ COMMITTED");
        let mut transaction = Box::pin(begin).await.map_err(not_applied)?;
        let schema = self.schema(&mut transaction).await?;
        // After an import, this reads every entry, so it has no time limit.
        let kept = fetch(&mut transaction, schema, KEEP_BALANCES, &[]).await;
        kept.map_err(not_kept)?;
        let committed = transaction.commit().await;
        committed.map_err(|error| failure(Certainty::Unknown, error))
    }

    async fn schema(&self, connection: &mut PgConnection) -> Result<&str, RewardError> {
        if let Some(named) = &self.named_schema {
            return Ok(named);
        }
        let found = self.found_schema.get_or_try_init(|| async {
            let (schema, warning) = find_schema(connection).await?;
            if let Some(warning) = warning {
                tracing::warn!("{warning}");
            }
            Ok(schema)
        });
        found.await.map(String::as_str)
    }

    pub(super) async fn connect(&self) -> Result<Pooled<'_>, RewardError> {
        let connection = Box::pin(self.pool.acquire()).await.map_err(not_applied)?;
        Ok(Pooled {
            ledger: self,
            connection,
            certainty: Certainty::NotApplied,
            is_reusable: true,
        })
    }

    async fn void(&self, subject: Subject<'_>, reason: &Reason) -> Result<VoidResult, RewardError> {
        let send = |_| async move {
            sql_calls::void(&mut self.connect().await?, subject, reason, Some(VOID_WAIT)).await
        };
        retry_blocked(&self.blocked_turn, send).await
    }
}

impl Backend for SqlxLedger {
    fn apply<'a>(&'a self, bundle: &'a Bundle, authority: Authority) -> Call<'a, RewardResult> {
        Box::pin(async move {
            let authority = &authority;
            let send = |blocked| async move {
                sql_calls::apply(&mut self.connect().await?, bundle.claims(), authority, blocked).await
            };
            retry_blocked(&self.blocked_turn, send).await
        })
    }

    fn refund_event(&self, player: PlayerId, event: RewardEventId, reason: Reason) -> Call<'_, VoidResult> {
        let player = player.to_string();
        Box::pin(async move { self.void(Subject::Event(&player, event.as_str()), &reason).await })
    }

    fn refund_source(&self, source_key: String, reason: Reason) -> Call<'_, VoidResult> {
        Box::pin(async move { self.void(Subject::Source(&source_key), &reason).await })
    }

    fn reward(&self, player: PlayerId, event: RewardEventId) -> Call<'_, Option<RewardRecord>> {
        let player = player.to_string();
        Box::pin(async move { sql_calls::get(&mut self.connect().await?, &player, event.as_str()).await })
    }
}

/// The connection of one try.
pub(super) struct Pooled<'a> {
    ledger: &'a SqlxLedger,
    connection: PoolConnection<Postgres>,
    /// Whether an earlier statement of the try may have committed.
    certainty: Certainty,
    /// False while a statement is in flight, and after a failure. After a failover, the connection may be silent or
    /// read-only, and the pool would wait for it without a limit.
    is_reusable: bool,
}

impl Drop for Pooled<'_> {
    fn drop(&mut self) {
        if !self.is_reusable {
            self.connection.close_on_drop();
        }
    }
}

impl Driver<RewardError> for Pooled<'_> {
    fn call<'a>(&'a mut self, function: &'a str, arguments: Arguments<'a>) -> RowsFuture<'a, RewardError> {
        Box::pin(async move {
            let earlier = std::mem::replace(&mut self.certainty, Certainty::Unknown);
            self.is_reusable = false;
            let rows = async {
                let schema = self.ledger.schema(&mut self.connection).await?;
                let rows = fetch(&mut self.connection, schema, function, arguments).await;
                rows.map_err(|error| classify(error, earlier))
            };
            let rows = tokio::time::timeout(STATEMENT_TIMEOUT, rows).await;
            let rows = rows.unwrap_or_else(|elapsed| Err(failure(Certainty::Unknown, elapsed)));
            self.is_reusable = !matches!(rows, Err(RewardError::Store(_)));
            rows
        })
    }
}
