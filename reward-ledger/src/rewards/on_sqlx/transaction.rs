//! Calls in the application's transaction.

use std::sync::Arc;

use lease_core::Fence;
use sqlx::{Executor as _, PgConnection, PgTransaction};
use tokio::sync::Mutex;

use super::connections::Connections;
use super::replication::Input;
use super::statements::{DEADLOCK, classify, fetch, find_schema, not_applied, send_grant};
use crate::clock::monotonic_now;
use crate::error::Certainty;
use crate::event_id::RewardEventId;
use crate::reward_error::RewardError;
use crate::rewards::backend::{Backend, Call};
use crate::store::sql_calls::{
    self, Arguments, BLOCKED_MAX, Driver, GrantRequest, RowsFuture, Subject, failure,
};
use crate::types::{Authority, Bundle, PlayerId, Reason, RewardRecord, RewardResult, VoidResult};

const TAKE_OVER: &str = "ledger_take_over($1, $2::bigint)";

/// The ledger in an sqlx transaction. See [`Rewards::join`](crate::Rewards::join).
#[derive(Debug, Clone)]
pub struct SqlxTransaction<'a> {
    connection: Arc<Mutex<&'a mut PgConnection>>,
    ledger: Arc<Connections>,
}

#[derive(Clone, Copy)]
enum Access {
    Read,
    Write,
}

impl<'a> SqlxTransaction<'a> {
    pub(super) fn new(connection: &'a mut PgConnection, ledger: Arc<Connections>) -> Self {
        Self {
            connection: Arc::new(Mutex::new(connection)),
            ledger,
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
        self.run(&mut connection, Access::Write, TAKE_OVER, &arguments)
            .await
            .map(drop)
    }

    async fn run(
        &self,
        connection: &mut PgConnection,
        access: Access,
        function: &str,
        arguments: Arguments<'_>,
    ) -> Result<Vec<String>, RewardError> {
        let schema = schema_of(connection, &self.ledger).await?;
        let rows = match access {
            Access::Read => fetch(connection, &schema, function, arguments).await,
            Access::Write => {
                let written =
                    self.ledger
                        .replication
                        .write(connection, &schema, function, Input::Bound(arguments));
                written.await.map(|(rows, _)| rows)
            }
        };
        rows.map_err(|error| classify(error, Certainty::NotApplied))
    }

    /// A failed statement would abort the transaction, and sqlx reports the commit of an aborted transaction as a success.
    async fn run_in_savepoint(
        &self,
        access: Access,
        function: &str,
        arguments: Arguments<'_>,
    ) -> Result<Vec<String>, RewardError> {
        let mut guard = self.connection.lock().await;
        let connection = &mut **guard;
        connection
            .execute("SAVEPOINT reward_call")
            .await
            .map_err(not_applied)?;
        let rows = self.run(connection, access, function, arguments).await;
        let end = match rows {
            Ok(_) => "RELEASE reward_call",
            Err(_) => "ROLLBACK TO reward_call; RELEASE reward_call",
        };
        let ended = connection.execute(end).await;
        ended.map_err(|error| failure(Certainty::Unknown, error))?;
        rows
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
            let request = GrantRequest::new(bundle.claims(), &authority)?;
            let since = monotonic_now();
            loop {
                let blocked = monotonic_now() - since;
                let result = send_grant(&mut self.clone(), &request, blocked).await;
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

impl Driver<RewardError> for SqlxTransaction<'_> {
    fn call<'a>(&'a mut self, function: &'a str, arguments: Arguments<'a>) -> RowsFuture<'a, RewardError> {
        Box::pin(self.run_in_savepoint(Access::Read, function, arguments))
    }

    fn write<'a>(&'a mut self, function: &'a str, arguments: Arguments<'a>) -> RowsFuture<'a, RewardError> {
        Box::pin(self.run_in_savepoint(Access::Write, function, arguments))
    }
}

/// Commits, and confirms the commit if it waits for a standby.
pub(super) async fn commit(
    mut transaction: PgTransaction<'_>,
    ledger: &Connections,
) -> Result<(), RewardError> {
    let commit_id = ledger.replication.commit_id(&mut transaction).await;
    let pending = match commit_id.map_err(not_applied)? {
        Some(id) => Some((schema_of(&mut transaction, ledger).await?, id)),
        None => None,
    };
    let committed = transaction.commit().await;
    committed.map_err(|error| classify(error, Certainty::NotApplied))?;
    match pending {
        Some((schema, id)) => ledger.confirm(&schema, &id).await,
        None => Ok(()),
    }
}

/// Unless the schema is named, each statement looks it up, because a transaction may set a tenant's search path.
async fn schema_of(connection: &mut PgConnection, ledger: &Connections) -> Result<String, RewardError> {
    match &ledger.named_schema {
        Some(named) => Ok(named.to_string()),
        None => Ok(find_schema(connection).await?.0),
    }
}
