//! The ledger on the application's pool.

use std::sync::Arc;
use std::time::Duration;

use lease_core::Fence;
use serde::de::DeserializeOwned;
use sqlx::{AssertSqlSafe, Connection as _, PgPool};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;

use super::connections::{Connections, OpenTransactions, Pooled};
use super::running_work;
use super::statements::{fetch, not_applied, not_installed, not_kept, send_call, send_grant, text_constant};
use super::time_limits::{DEFAULT_TRANSACTION_TIMEOUT, begin};
use crate::error::Certainty;
use crate::reward_error::RewardError;
use crate::rewards::backend::{Backend, Call};
use crate::rewards::exchange::Exchange;
use crate::store::documents::{CallName, Fields};
use crate::store::installer::{self, MIGRATIONS};
use crate::store::sql_calls::{self, DEFAULT_SCHEMA, GrantRequest, Groups, failure, retry_if_blocked};
use crate::types::{Authority, Bundle, RewardResult};

const KEEP_BALANCES: &str = "ledger_keep_balances()";
const KEEP_AND_CREDIT: &str = "ledger_keep_balances(pending => 'credit')";
const USE_OUTBOX: &str = "ledger_use_outbox()";
/// One statement can run while the other waits for its commit.
const LANES: usize = 2;
/// How long one try of a void or a partial refund waits for a lock.
const VOID_WAIT: Duration = Duration::from_millis(100);

/// The ledger in the database of an sqlx pool, for [`Rewards`](crate::Rewards). Clones are cheap.
///
/// Each call takes a connection in its caller's task, and commits by itself. Create the ledger once. Its first call
/// refuses a schema that is older than this library.
///
/// A statement that has no reply after 30 s fails with an unknown outcome.
///
/// ```no_run
/// # use reward_ledger::{RewardError, Rewards, SqlxLedger};
/// # async fn example(pool: sqlx::PgPool) -> Result<(), RewardError> {
/// let ledger = SqlxLedger::new(pool);
/// ledger.install_schema().await?;
/// ledger.keep_balances().await?;
/// Rewards::unfenced(ledger).grant(42, "s34:rank-3", [("gold", 500)]).await?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct SqlxLedger {
    pub(super) connections: Arc<Connections>,
    /// `None` if each call has its own statement.
    groups: Option<Arc<Groups>>,
    blocked_turn: Arc<Semaphore>,
    pub(super) transaction_timeout: Duration,
}

impl SqlxLedger {
    /// Uses the database's ledger. A new one is installed in the schema `ledger`.
    ///
    /// Each call finds the ledger of its connection. That costs an extra query for a call in a transaction, and for
    /// every call once the pool's connections have led to two different ledgers. [`SqlxLedger::in_schema`] avoids that
    /// query.
    #[must_use]
    pub fn new(pool: PgPool) -> Self {
        Self::on(Connections::new(pool, None, OpenTransactions::Leaked))
    }

    fn on(connections: Arc<Connections>) -> Self {
        Self {
            connections,
            groups: None,
            blocked_turn: Arc::new(Semaphore::new(1)),
            transaction_timeout: DEFAULT_TRANSACTION_TIMEOUT,
        }
    }

    /// Uses the ledger in this schema. The name is case-sensitive.
    ///
    /// # Errors
    /// [`RewardError::Invalid`] for a name that is empty, too long or reserved.
    pub fn in_schema(pool: PgPool, schema: &str) -> Result<Self, RewardError> {
        sql_calls::check_schema_name(schema).map_err(|problem| RewardError::Invalid { problem })?;
        let named = Some(schema.into());
        Ok(Self::on(Connections::new(pool, named, OpenTransactions::Leaked)))
    }

    /// Lets concurrent grants and spends of this ledger and its clones share statements and commits, which is faster
    /// under load. Two tasks of the ledger send those statements, on the runtime of a caller.
    ///
    /// A lone call does not wait for others, and a call in your own transaction never shares. One call can delay the
    /// others in its statement: by about 0.1 s if its player is locked, and by about 1 s if its write to the wallet is
    /// slow.
    ///
    /// Do not use it in these cases:
    ///
    /// - The pool's hooks prepare a connection for the calling task, for example by setting its tenant. The hooks would
    ///   not see that task, so a grant could reach another tenant's wallet.
    /// - The wallet function waits, for example for another server. A statement calls it for one entry after another.
    /// - The callers are on several runtimes, and one of those can go idle.
    #[must_use]
    pub fn with_shared_statements(self) -> Self {
        let groups = Some(Groups::new(Arc::<Connections>::clone(&self.connections), LANES));
        Self { groups, ..self }
    }

    /// Sends each grant and spend in its own statement, from its caller's task. This is the default.
    #[must_use]
    pub fn without_shared_statements(self) -> Self {
        Self { groups: None, ..self }
    }

    /// Sets how long a [`player_transaction`](crate::Rewards::player_transaction) can take once it has its lease, from
    /// its wait for a connection to its commit. Default: 25 s.
    ///
    /// Every transaction that the ledger begins can pause between two statements for 5 s more than this, and at least 30 s.
    /// A shorter `idle_in_transaction_session_timeout` of the session still applies. Each transaction of a checkout can take
    /// 5 s more than this, and at least 60 s.
    #[must_use]
    pub fn transaction_timeout(self, limit: Duration) -> Self {
        Self {
            transaction_timeout: limit,
            ..self
        }
    }

    /// Lets a call run in the transaction that a connection from the pool is already in, as in a test's pool that begins
    /// one and never commits. **A success then lasts only if that transaction commits.**
    ///
    /// By default, the ledger logs a warning, closes such a connection, which rolls its transaction back, and takes
    /// another. A [`player_transaction`](crate::Rewards::player_transaction) and a checkout never run in such a
    /// transaction, even with this option.
    #[must_use]
    pub fn allow_open_transactions(self) -> Self {
        let (pool, named) = (
            self.connections.pool.clone(),
            self.connections.schemas.named.clone(),
        );
        let ledger = Self::on(Connections::new(pool, named, OpenTransactions::Intended));
        let ledger = ledger.transaction_timeout(self.transaction_timeout);
        match self.groups {
            Some(_) => ledger.with_shared_statements(),
            None => ledger,
        }
    }

    /// Installs or upgrades the ledger's tables and functions. Every process can call it at each start.
    ///
    /// # Errors
    /// [`RewardError::Store`], with the server's error as its source.
    ///
    /// # Cancel safety
    /// Safe: migrations run in one transaction.
    pub async fn install_schema(&self) -> Result<(), RewardError> {
        self.admit_write()?;
        let named = text_constant(self.connections.schemas.named.as_deref().unwrap_or_default());
        // sqlx logs the whole text of a slow statement, except for the one that begins a transaction.
        let statements = format!(
            "{}; SELECT set_config('reward.schema', {named}, true), \
             set_config('reward.default_schema', '{DEFAULT_SCHEMA}', true);\n{}",
            begin(self.transaction_timeout),
            installer::statement(MIGRATIONS)
        );
        let mut held = Box::pin(self.connections.connect_for_transaction()).await?;
        let installed = held.connection.begin_with(AssertSqlSafe(statements));
        let transaction = installed.await.map_err(not_installed)?;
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
        self.choose(KEEP_BALANCES).await
    }

    /// Like [`SqlxLedger::keep_balances`], but also credits the entries that wait in the outbox. Discarded ones do not count.
    ///
    /// # Errors
    /// [`RewardError::NoBalances`] if the ledger has a wallet function or has ever sent an entry, or if the role does not own it.
    ///
    /// # Cancel safety
    /// A dropped call may or may not have changed the setting.
    pub async fn keep_balances_and_credit_pending(&self) -> Result<(), RewardError> {
        self.choose(KEEP_AND_CREDIT).await
    }

    /// Makes the ledger write its entries to the outbox, as [`Ledger::use_outbox`](crate::Ledger::use_outbox) does. Every
    /// process can call it at each start. The first call needs the ledger's owner.
    ///
    /// # Errors
    /// [`RewardError::NoBalances`] if the ledger keeps balances or has a wallet function, or if the role does not own it.
    ///
    /// # Cancel safety
    /// A dropped call may or may not have changed the setting.
    pub async fn use_outbox(&self) -> Result<(), RewardError> {
        self.choose(USE_OUTBOX).await
    }

    /// Calls a function that chooses where entries go.
    async fn choose(&self, function: &'static str) -> Result<(), RewardError> {
        self.admit_write()?;
        let mut held = Box::pin(self.connections.connect_for_transaction()).await?;
        let statements = AssertSqlSafe(begin(self.transaction_timeout));
        let mut transaction = held
            .connection
            .begin_with(statements)
            .await
            .map_err(not_applied)?;
        let schema = self.connections.schemas.find_current(&mut transaction).await?;
        // After an import, keeping balances reads every entry, so this has no time limit.
        let kept = fetch(&mut transaction, &schema, function, &[]).await;
        kept.map_err(not_kept)?;
        Box::pin(super::transaction::commit(transaction, &self.connections, None)).await
    }

    pub(super) async fn connect(&self) -> Result<Pooled<'_>, RewardError> {
        self.connections.connect().await
    }

    async fn send(&self, request: GrantRequest) -> Result<RewardResult, RewardError> {
        let request = &Arc::new(request);
        let send_alone =
            |blocked| async move { send_grant(&mut self.connect().await?, request, blocked).await };
        let shared = match &self.groups {
            Some(groups) => groups.send(request, &Handle::current()).await,
            None => None,
        };
        let first = match shared {
            Some(result) => result,
            None => send_alone(Duration::ZERO).await,
        };
        retry_if_blocked(first, &self.blocked_turn, send_alone).await
    }
}

impl Exchange for SqlxLedger {
    fn exchange<T: DeserializeOwned + Send + 'static>(&self, name: CallName, fields: Fields) -> Call<'_, T> {
        Box::pin(async move {
            let fields = &fields;
            let send = |_| async move {
                send_call(&mut self.connect().await?, name, fields.clone(), VOID_WAIT).await
            };
            let first = send(Duration::ZERO).await;
            match name.writes() {
                true => retry_if_blocked(first, &self.blocked_turn, send).await,
                false => first,
            }
        })
    }
}

impl Backend for SqlxLedger {
    fn apply<'a>(&'a self, bundle: &'a Bundle, authority: Authority) -> Call<'a, RewardResult> {
        Box::pin(async move { self.send(GrantRequest::new(bundle.claims(), &authority)?).await })
    }

    fn raise(&self, fence: Fence) -> Call<'_, ()> {
        Box::pin(async move { self.send(GrantRequest::raise(&fence)?).await.map(drop) })
    }

    fn admit_write(&self) -> Result<(), RewardError> {
        running_work::admit_write(&self.connections)
    }
}
