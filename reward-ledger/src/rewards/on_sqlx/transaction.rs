//! Calls in the application's transaction. They use no savepoints, which a dropped call would leave open.

use std::sync::Arc;

use lease_core::Fence;
use sqlx::PgConnection;
use tokio::sync::{Mutex, Semaphore};

use super::statements::{classify, fetch, find_schema};
use crate::error::Certainty;
use crate::event_id::RewardEventId;
use crate::reward_error::RewardError;
use crate::rewards::backend::{Backend, Call};
use crate::store::sql_calls::{self, Arguments, BLOCKED_MAX, Driver, RowsFuture, Subject, retry_blocked};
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

    /// Also marks the transaction, so that the lease's next holder can end it.
    pub(super) async fn take_over(&self, fence: &Fence) -> Result<(), RewardError> {
        let token = fence.token.get().to_string();
        let arguments = [
            Some(sql_calls::resource_text(&fence.resource)?),
            Some(token.as_str()),
        ];
        self.clone().call(TAKE_OVER, &arguments).await.map(drop)
    }

    async fn void(&self, subject: Subject<'_>, reason: &Reason) -> Result<VoidResult, RewardError> {
        sql_calls::void(&mut self.clone(), subject, reason, Some(BLOCKED_MAX)).await
    }
}

impl Backend for SqlxTransaction<'_> {
    fn apply<'a>(&'a self, bundle: &'a Bundle, authority: Authority) -> Call<'a, RewardResult> {
        Box::pin(async move {
            let authority = &authority;
            if let Authority::Fenced(fence) = authority {
                self.take_over(fence).await?;
            }
            let send = |blocked| async move {
                sql_calls::apply(&mut self.clone(), bundle.claims(), authority, blocked).await
            };
            // The pool's blocked calls may be waiting for this transaction, so it does not queue behind them.
            retry_blocked(&Semaphore::new(1), send).await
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

impl Driver<RewardError> for SqlxTransaction<'_> {
    fn call<'a>(&'a mut self, function: &'a str, arguments: Arguments<'a>) -> RowsFuture<'a, RewardError> {
        Box::pin(async move {
            let mut connection = self.connection.lock().await;
            let schema = match &self.named_schema {
                Some(named) => named.to_string(),
                None => find_schema(&mut connection).await?.0,
            };
            let rows = fetch(&mut connection, &schema, function, arguments).await;
            rows.map_err(|error| classify(error, Certainty::NotApplied))
        })
    }
}
