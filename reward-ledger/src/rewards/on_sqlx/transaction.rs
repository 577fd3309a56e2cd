//! Calls in the application's transaction.

use std::sync::Arc;

use lease_core::Fence;
use sqlx::{Executor as _, PgConnection};
use tokio::sync::Mutex;

use super::statements::{DEADLOCK, classify, fetch, find_schema, not_applied};
use crate::clock::monotonic_now;
use crate::error::Certainty;
use crate::event_id::RewardEventId;
use crate::reward_error::RewardError;
use crate::rewards::backend::{Backend, Call};
use crate::store::sql_calls::{self, Arguments, BLOCKED_MAX, Driver, RowsFuture, Subject, failure};
use crate::types::{Authority, Bundle, PlayerId, Reason, RewardRecord, RewardResult, VoidResult};

const TAKE_OVER: &str = "ledger_take_over($1, $2::bigint)";

/// The ledger in an sqlx transaction. See [`Rewards::join`](crate::Rewards::join).
#[derive(Debug, Clone)]
pub struct SqlxTransaction<'a> {
    connection: Arc<Mutex<&'a mut PgConnection>>,
    /// Without it, each statement looks the ledger up, because a transaction may set a tenant's search path.
    named_schema: Option<Arc<str>>,
}

impl<'a> SqlxTransaction<'a> {
    pub(super) fn new(connection: &'a mut PgConnection, named_schema: Option<Arc<str>>) -> Self {
        Self {
            connection: Arc::new(Mutex::new(connection)),
            named_schema,
        }
    }

    /// Also marks the transaction, so that the lease's next holder can end it. A refusal aborts the transaction.
    pub(super) async fn take_over(&self, fence: &Fence) -> Result<(), RewardError> {
        let token = fence.token.get().to_string();
        let arguments = [
            Some(sql_calls::resource_text(&fence.resource)?),
            Some(token.as_str()),
        ];
        let mut connection = self.connection.lock().await;
        self.run(&mut connection, TAKE_OVER, &arguments).await.map(drop)
    }

    async fn run(
        &self,
        connection: &mut PgConnection,
        function: &str,
        arguments: Arguments<'_>,
    ) -> Result<Vec<String>, RewardError> {
        let schema = match &self.named_schema {
            Some(named) => named.to_string(),
            None => find_schema(connection).await?.0,
        };
        let rows = fetch(connection, &schema, function, arguments).await;
        rows.map_err(|error| classify(error, Certainty::NotApplied))
    }

    async fn void(&self, subject: Subject<'_>, reason: &Reason) -> Result<VoidResult, RewardError> {
        sql_calls::void(&mut self.clone(), subject, reason, Some(BLOCKED_MAX)).await
    }
}

impl Backend for SqlxTransaction<'_> {
    fn apply<'a>(&'a self, bundle: &'a Bundle, authority: Authority) -> Call<'a, RewardResult> {
        Box::pin(async move {
            if let Authority::Fenced(fence) = &authority {
                self.take_over(fence).await?;
            }
            let since = monotonic_now();
            loop {
                let blocked = monotonic_now() - since;
                let result = sql_calls::apply(&mut self.clone(), bundle.claims(), &authority, blocked).await;
                // After a deadlock, the other transaction waits until this one ends.
                let can_pass =
                    matches!(&result, Err(RewardError::Blocked { problem }) if problem != DEADLOCK);
                if !can_pass || monotonic_now() - since >= BLOCKED_MAX {
                    return result;
                }
            }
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
        Box::pin(async move { sql_calls::get(&mut self.clone(), &player.to_string(), event.as_str()).await })
    }
}

/// Each statement has a savepoint, because sqlx reports the commit of an aborted transaction as a success.
impl Driver<RewardError> for SqlxTransaction<'_> {
    fn call<'a>(&'a mut self, function: &'a str, arguments: Arguments<'a>) -> RowsFuture<'a, RewardError> {
        Box::pin(async move {
            let mut guard = self.connection.lock().await;
            let connection = &mut **guard;
            connection
                .execute("SAVEPOINT reward_call")
                .await
                .map_err(not_applied)?;
            let rows = self.run(connection, function, arguments).await;
            let end = match rows {
                Ok(_) => "RELEASE reward_call",
                Err(_) => "ROLLBACK TO reward_call; RELEASE reward_call",
            };
            let ended = connection.execute(end).await;
            ended.map_err(|error| failure(Certainty::Unknown, error))?;
            rows
        })
    }
}
