//! Each write is one autocommit statement, so a paused or dropped caller leaves no transaction open.
//!
//! A call holds one connection at a time. It assumes neither that the connection is outside a transaction
//! ([`leaks`]), nor that it reaches the same ledger as the last one ([`Schemas`]).

use std::sync::Arc;
use std::time::Duration;

use sqlx::pool::PoolConnection;
use sqlx::{PgConnection, PgPool, Postgres};

use super::leaks::{self, began_its_transaction, only_leaks};
use super::replication::Replication;
use super::schemas::Schemas;
use super::statements::{Access, Arguments, Driver, Input, Statement, classify, not_applied, text_constant};
use crate::error::Certainty;
use crate::reward_error::RewardError;
use crate::rewards::backend::Call;
use crate::store::sql_calls::{GRANT_MANY, GroupError, GroupFuture, GroupWriter, failure, slow_after};

/// Bounds the wait for a server that has stopped responding.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(30);
/// A call closes as many leaked connections as the pool has, and this many that other tasks leak meanwhile.
const FURTHER_LEAKS_MAX: u32 = 8;

/// The application's pool, and the ledgers that its connections reach.
#[derive(Debug)]
pub(super) struct Connections {
    pub(super) pool: PgPool,
    pub(super) schemas: Schemas,
    pub(super) replication: Replication,
    #[cfg(feature = "leases")]
    pub(super) order_types: super::checkout::OrderTypes,
    open_transactions: OpenTransactions,
}

/// What it means if a connection from the pool is inside a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OpenTransactions {
    Leaked,
    Intended,
}

/// The connection of one try.
pub(super) struct Pooled<'a> {
    connections: &'a Connections,
    /// `None` once the statement has taken it.
    held: Option<Held>,
}

/// A connection from the pool, which is closed when it is dropped unless it is reusable.
#[derive(Debug)]
pub(super) struct Held {
    pub(super) connection: PoolConnection<Postgres>,
    /// False while a statement is in flight, and after a failure. After a failover, the connection may be silent or
    /// read-only, and the pool would wait for it without a limit.
    pub(super) is_reusable: bool,
}

/// A statement that has yet to get its schema.
#[derive(Clone, Copy)]
struct Request<'a> {
    access: Access,
    function: &'a str,
    input: Input<'a>,
}

impl Connections {
    pub(super) fn new(
        pool: PgPool,
        named_schema: Option<Arc<str>>,
        open_transactions: OpenTransactions,
    ) -> Arc<Self> {
        Arc::new(Self {
            pool,
            schemas: Schemas::new(named_schema),
            replication: Replication::default(),
            #[cfg(feature = "leases")]
            order_types: super::checkout::OrderTypes::default(),
            open_transactions,
        })
    }

    pub(super) async fn connect(&self) -> Result<Pooled<'_>, RewardError> {
        Ok(Pooled {
            connections: self,
            held: Some(self.hold().await?),
        })
    }

    /// Returns a connection on which the ledger can begin a transaction of its own.
    pub(super) async fn connect_for_transaction(&self) -> Result<Held, RewardError> {
        for _ in 0..self.tries() {
            let mut held = self.hold().await?;
            held.is_reusable = false;
            held.is_reusable = !self.is_leaked(&mut held.connection).await?;
            if held.is_reusable {
                return Ok(held);
            }
        }
        Err(only_leaks())
    }

    /// Returns a connection for [`begin_within`](super::time_limits::begin_within), which fails on a leaked one. It refuses
    /// to end a transaction that the pool has begun on purpose.
    pub(super) async fn connect_outside_transaction(&self) -> Result<Held, RewardError> {
        let mut held = self.hold().await?;
        if self.open_transactions == OpenTransactions::Intended
            && leaks::is_in_transaction(&mut held.connection).await?
        {
            let problem =
                "this call would commit the transaction that the pool has begun; use a pool without one";
            return Err(RewardError::Invalid {
                problem: problem.to_owned(),
            });
        }
        Ok(held)
    }

    async fn hold(&self) -> Result<Held, RewardError> {
        Ok(Held {
            connection: Box::pin(self.pool.acquire()).await.map_err(not_applied)?,
            is_reusable: true,
        })
    }

    /// How many connections a call takes before it gives up on their leaks.
    pub(super) fn tries(&self) -> u32 {
        let size = self.pool.options().get_max_connections();
        size.saturating_add(FURTHER_LEAKS_MAX)
    }

    async fn is_leaked(&self, connection: &mut PgConnection) -> Result<bool, RewardError> {
        match self.open_transactions {
            OpenTransactions::Leaked => leaks::is_leaked(connection).await,
            OpenTransactions::Intended => Ok(false),
        }
    }

    /// Runs a statement on the connection's ledger. `None` means that the connection is leaked, and that nothing ran.
    async fn send_checked(
        &self,
        connection: &mut PgConnection,
        request: Request<'_>,
    ) -> Result<Option<Vec<String>>, RewardError> {
        let failed = match self.send_if_presumptions_hold(connection, request).await {
            Ok(None) => None,
            Err(error @ RewardError::Store(_)) if !error.may_have_applied() => Some(error),
            result => return result,
        };
        if self.is_leaked(connection).await? {
            return Ok(None);
        }
        // The other failures are those of a schema, which may have been another tenant's.
        if let Some(error) = failed.filter(RewardError::is_retryable) {
            return Err(error);
        }
        let schema = self.schemas.find(connection).await?;
        let statement = request.in_schema(schema, Vec::new());
        self.send(connection, statement).await
    }

    async fn send_if_presumptions_hold(
        &self,
        connection: &mut PgConnection,
        request: Request<'_>,
    ) -> Result<Option<Vec<String>>, RewardError> {
        let presumed = self.schemas.presume(connection).await?;
        let mut conditions = Vec::from_iter(presumed.condition());
        if self.open_transactions == OpenTransactions::Leaked {
            conditions.push(began_its_transaction(request.input).to_owned());
        }
        let statement = request.in_schema(presumed.schema, conditions);
        self.send(connection, statement).await
    }

    /// Runs a statement, and confirms its commit. `None` means that one of its conditions was false.
    async fn send(
        &self,
        connection: &mut PgConnection,
        statement: Statement<'_>,
    ) -> Result<Option<Vec<String>>, RewardError> {
        let replication = &self.replication;
        self.schemas.check(connection, &statement.schema).await?;
        let sent = statement.fetch(connection).await;
        let (Some(rows), commit_id) = sent.map_err(classify)? else {
            return Ok(None);
        };
        let schema = statement.schema;
        if let Some(commit_id) = commit_id {
            replication.confirm(connection, &schema, &commit_id).await?;
        }
        Ok(Some(rows))
    }
}

impl<'a> Request<'a> {
    const fn in_schema(self, schema: Arc<str>, conditions: Vec<String>) -> Statement<'a> {
        Statement {
            access: self.access,
            schema,
            function: self.function,
            input: self.input,
            conditions,
        }
    }
}

impl GroupWriter for Connections {
    /// The server cancels a slow group, which would otherwise keep the locks of all its players.
    fn write(self: Arc<Self>, argument: String, size: usize) -> GroupFuture {
        Box::pin(async move {
            let mut pooled = self.connect().await.map_err(group_failed)?;
            let rows = if size == 1 {
                pooled.call(Access::Write, GRANT_MANY, &[Some(&argument)]).await
            } else {
                let text = text_constant(&argument);
                let (call, input) = (GRANT_MANY.replace("$1", &text), Input::Constant(slow_after(size)));
                pooled.run(Access::Write, &call, input).await
            };
            rows.map_err(|error| match error.may_have_applied() {
                true => group_failed(error),
                false => GroupError::RolledBack,
            })
        })
    }
}

fn group_failed(error: RewardError) -> GroupError {
    let RewardError::Store(error) = error else {
        return GroupError::RolledBack;
    };
    GroupError::Failed(error)
}

impl Pooled<'_> {
    async fn run(
        &mut self,
        access: Access,
        function: &str,
        input: Input<'_>,
    ) -> Result<Vec<String>, RewardError> {
        let connections = self.connections;
        let request = Request {
            access,
            function,
            input,
        };
        for _ in 0..connections.tries() {
            let mut held = match self.held.take() {
                Some(held) => held,
                None => connections.hold().await?,
            };
            held.is_reusable = false;
            let result = bounded(Box::pin(connections.send_checked(&mut held.connection, request))).await;
            held.is_reusable = !matches!(result, Ok(None) | Err(RewardError::Store(_)));
            if let Some(rows) = result? {
                return Ok(rows);
            }
        }
        Err(only_leaks())
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        if !self.is_reusable {
            self.connection.close_on_drop();
        }
    }
}

impl Driver for Pooled<'_> {
    fn call<'a>(
        &'a mut self,
        access: Access,
        function: &'a str,
        arguments: Arguments<'a>,
    ) -> Call<'a, Vec<String>> {
        Box::pin(self.run(access, function, Input::Bound(arguments)))
    }
}

/// Runs statements until [`STATEMENT_TIMEOUT`].
pub(super) async fn bounded<T>(
    statements: impl Future<Output = Result<T, RewardError>>,
) -> Result<T, RewardError> {
    let result = tokio::time::timeout(STATEMENT_TIMEOUT, statements).await;
    result.unwrap_or_else(|elapsed| Err(failure(Certainty::Unknown, elapsed)))
}
