//! Each write is one autocommit statement, so a paused or dropped caller leaves no transaction open.

use std::sync::Arc;
use std::time::Duration;

use sqlx::pool::PoolConnection;
use sqlx::{PgConnection, PgPool, Postgres};
use tokio::sync::OnceCell;

use super::replication::{Input, Replication};
use super::statements::{classify, fetch, find_schema, not_applied};
use crate::error::Certainty;
use crate::reward_error::RewardError;
use crate::store::sql_calls::{
    Arguments, Driver, GRANT_MANY, GroupError, GroupFuture, GroupWriter, RowsFuture, failure, slow_after,
};

/// Bounds the wait for a server that has stopped responding.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(30);

/// The application's pool, and the ledger that its connections reach.
#[derive(Debug)]
pub(super) struct Connections {
    pub(super) pool: PgPool,
    pub(super) named_schema: Option<Arc<str>>,
    found_schema: OnceCell<String>,
    pub(super) replication: Replication,
}

/// The connection of one try.
pub(super) struct Pooled<'a> {
    connections: &'a Connections,
    connection: PoolConnection<Postgres>,
    /// Whether an earlier statement of the try may have committed.
    certainty: Certainty,
    /// False while a statement is in flight, and after a failure. After a failover, the connection may be silent or
    /// read-only, and the pool would wait for it without a limit.
    is_reusable: bool,
}

impl Connections {
    pub(super) fn new(pool: PgPool, named_schema: Option<Arc<str>>) -> Arc<Self> {
        Arc::new(Self {
            pool,
            named_schema,
            found_schema: OnceCell::new(),
            replication: Replication::default(),
        })
    }

    pub(super) async fn schema(&self, connection: &mut PgConnection) -> Result<&str, RewardError> {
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
            connections: self,
            connection,
            certainty: Certainty::NotApplied,
            is_reusable: true,
        })
    }

    /// Confirms a transaction that has committed on another connection.
    pub(super) async fn confirm(&self, schema: &str, commit_id: &str) -> Result<(), RewardError> {
        let pooled = self.connect().await;
        let mut pooled = pooled.map_err(|error| failure(Certainty::Unknown, error))?;
        let confirm = self
            .replication
            .confirm(&mut pooled.connection, schema, commit_id);
        bounded(&mut pooled.is_reusable, confirm).await
    }
}

impl GroupWriter for Connections {
    /// The server cancels a slow group, which would otherwise keep the locks of all its players.
    fn write(self: Arc<Self>, argument: String, size: usize) -> GroupFuture {
        Box::pin(async move {
            let mut pooled = self.connect().await.map_err(group_failed)?;
            let rows = if size == 1 {
                pooled.write(GRANT_MANY, &[Some(&argument)]).await
            } else {
                let text = format!("convert_from(decode('{}', 'hex'), 'UTF8')", hex::encode(argument));
                let call = GRANT_MANY.replace("$1", &text);
                pooled.commit(&call, Input::Constant(slow_after(size))).await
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
    /// Runs a statement that writes, and confirms its commit.
    async fn commit(&mut self, function: &str, input: Input<'_>) -> Result<Vec<String>, RewardError> {
        let earlier = std::mem::replace(&mut self.certainty, Certainty::Unknown);
        let (connections, connection) = (self.connections, &mut self.connection);
        let statements = Box::pin(async move {
            let (schema, replication) = (connections.schema(connection).await?, &connections.replication);
            let written = replication.write(connection, schema, function, input).await;
            let (rows, commit_id) = written.map_err(|error| classify(error, earlier))?;
            if let Some(commit_id) = commit_id {
                replication.confirm(connection, schema, &commit_id).await?;
            }
            Ok(rows)
        });
        bounded(&mut self.is_reusable, statements).await
    }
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
        let earlier = std::mem::replace(&mut self.certainty, Certainty::Unknown);
        let (connections, connection) = (self.connections, &mut self.connection);
        Box::pin(bounded(&mut self.is_reusable, async move {
            let schema = connections.schema(connection).await?;
            let rows = fetch(connection, schema, function, arguments).await;
            rows.map_err(|error| classify(error, earlier))
        }))
    }

    fn write<'a>(&'a mut self, function: &'a str, arguments: Arguments<'a>) -> RowsFuture<'a, RewardError> {
        Box::pin(self.commit(function, Input::Bound(arguments)))
    }
}

/// Runs statements until [`STATEMENT_TIMEOUT`], and records whether their connection can be used again.
async fn bounded<T>(
    is_reusable: &mut bool,
    statements: impl Future<Output = Result<T, RewardError>>,
) -> Result<T, RewardError> {
    *is_reusable = false;
    let result = tokio::time::timeout(STATEMENT_TIMEOUT, statements).await;
    let result = result.unwrap_or_else(|elapsed| Err(failure(Certainty::Unknown, elapsed)));
    *is_reusable = !matches!(result, Err(RewardError::Store(_)));
    result
}
