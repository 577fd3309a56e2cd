//! Calls in the application's transaction.

use std::sync::Arc;

use lease_core::Fence;
use serde::de::DeserializeOwned;
use sqlx::postgres::PgTransactionManager;
use sqlx::{Executor as _, PgConnection, PgTransaction};
use sqlx_core::transaction::TransactionManager as _;
use tokio::sync::Mutex;

use super::connections::{Connections, bounded};
use super::replication::BeforeCommit;
use super::statements::{
    Access, Arguments, DEADLOCK, Driver, classify, fetch, not_applied, not_committed, send_call, send_grant,
};
use crate::clock::monotonic_now;
use crate::error::Certainty;
use crate::reward_error::RewardError;
use crate::rewards::backend::{Backend, Call};
use crate::rewards::exchange::Exchange;
use crate::store::documents::{CallName, Fields};
use crate::store::sql_calls::{self, BLOCKED_MAX, GrantRequest, failure};
use crate::types::{Authority, Bundle, PlayerId, RewardResult};

const LOCK_PLAYER: &str = "ledger_lock_player($1::text)";
const TAKE_OVER: &str = "ledger_take_over($1, $2::bigint)";

/// The ledger in an sqlx transaction. See [`Rewards::join`](crate::Rewards::join).
#[derive(Debug, Clone)]
pub struct SqlxTransaction<'a> {
    connection: Arc<Mutex<&'a mut PgConnection>>,
    ledger: Arc<Connections>,
    /// The lease that has already fenced the transaction.
    pub(super) fence: Option<Fence>,
}

impl<'a> SqlxTransaction<'a> {
    pub(super) fn new(connection: &'a mut PgConnection, ledger: Arc<Connections>) -> Self {
        Self {
            connection: Arc::new(Mutex::new(connection)),
            ledger,
            fence: None,
        }
    }

    /// Makes the other writes for this player wait until the transaction ends.
    pub(super) async fn lock_player(&self, player: PlayerId) -> Result<(), RewardError> {
        let player = player.to_string();
        let mut connection = self.connection.lock().await;
        self.run(&mut connection, LOCK_PLAYER, &[Some(&player)])
            .await
            .map(drop)
    }

    /// Also marks the transaction, so that the lease's next holder can end it. A refusal aborts the transaction.
    pub(super) async fn take_over(&self, fence: &Fence) -> Result<(), RewardError> {
        let token = fence.token.get().to_string();
        let arguments = [
            Some(sql_calls::resource_text(&fence.resource)?),
            Some(token.as_str()),
        ];
        let mut connection = self.connection.lock().await;
        check_open(&connection)?;
        self.run(&mut connection, TAKE_OVER, &arguments).await.map(drop)
    }

    async fn run(
        &self,
        connection: &mut PgConnection,
        function: &str,
        arguments: Arguments<'_>,
    ) -> Result<Vec<String>, RewardError> {
        let schema = self.ledger.schemas.find_current(connection).await?;
        let rows = fetch(connection, &schema, function, arguments).await;
        rows.map_err(classify)
    }

    /// A failed statement would abort the transaction, and sqlx reports the commit of an aborted transaction as a success.
    async fn run_in_savepoint(
        &self,
        function: &str,
        arguments: Arguments<'_>,
    ) -> Result<Vec<String>, RewardError> {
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
        ended.map_err(unknown)?;
        rows
    }
}

impl Backend for SqlxTransaction<'_> {
    fn apply<'a>(&'a self, bundle: &'a Bundle, authority: Authority) -> Call<'a, RewardResult> {
        Box::pin(async move {
            if let Authority::Fenced(fence) = &authority {
                self.take_over(fence).await?;
            }
            let authority = match (authority, &self.fence) {
                (Authority::Unfenced, Some(fence)) => Authority::Fenced(fence.clone()),
                (authority, _) => authority,
            };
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

    fn raise(&self, fence: Fence) -> Call<'_, ()> {
        Box::pin(async move { self.take_over(&fence).await })
    }
}

impl Exchange for SqlxTransaction<'_> {
    fn exchange<T: DeserializeOwned + Send + 'static>(&self, name: CallName, fields: Fields) -> Call<'_, T> {
        Box::pin(async move { send_call(&mut self.clone(), name, fields, BLOCKED_MAX).await })
    }
}

impl Driver for SqlxTransaction<'_> {
    fn call<'a>(
        &'a mut self,
        _: Access,
        function: &'a str,
        arguments: Arguments<'a>,
    ) -> Call<'a, Vec<String>> {
        Box::pin(self.run_in_savepoint(function, arguments))
    }
}

/// If a nested `begin` is dropped, sqlx rolls back one level too many. It then reports the commit as a success, and each
/// statement in between commits by itself.
fn check_open(connection: &PgConnection) -> Result<(), RewardError> {
    let cause = "sqlx has rolled this transaction back, as it does if a nested begin is dropped, and any later statement \
         has committed by itself; repeat the transaction";
    match PgTransactionManager::get_transaction_depth(connection) {
        0 => Err(failure(Certainty::Unknown, cause)),
        _ => Ok(()),
    }
}

/// Commits, and confirms the commit if it waits for a standby. `known` is from the transaction's last statement.
pub(super) async fn commit(
    mut transaction: PgTransaction<'_>,
    ledger: &Connections,
    known: Option<BeforeCommit>,
) -> Result<(), RewardError> {
    let last = LastCommit::prepare(&mut transaction, ledger, known).await?;
    last.send(transaction.commit()).await
}

/// What the `COMMIT` that ends a transaction does.
#[derive(Clone, Copy)]
pub(super) enum LastCommit {
    StoresTheWork,
    /// The work is committed. For an owner that cannot see the standby, this commit is the confirmation.
    EndsTheConfirmation,
}

impl LastCommit {
    /// Takes every step before it.
    pub(super) async fn prepare(
        connection: &mut PgConnection,
        ledger: &Connections,
        known: Option<BeforeCommit>,
    ) -> Result<Self, RewardError> {
        check_open(connection)?;
        let BeforeCommit { commit_id, role } = match known {
            Some(known) => known,
            // This also refuses an aborted transaction, whose commit sqlx would report as a success.
            None => BeforeCommit::read(connection).await.map_err(not_applied)?,
        };
        let Some(commit_id) = commit_id else {
            return Ok(Self::StoresTheWork);
        };
        let schema = ledger.schemas.find_current(connection).await?;
        // sqlx's commit gives up the connection, and the caller may hold the pool's last. So the confirmation runs in a
        // chained transaction. For a savepoint it fails instead, unless the transaction around it has written nothing.
        if PgTransactionManager::get_transaction_depth(connection) == 1 {
            connection
                .execute("COMMIT AND CHAIN")
                .await
                .map_err(not_committed)?;
        }
        bounded(async {
            // The commit has undone a SET LOCAL ROLE.
            if role != "none" {
                let set_role = sqlx::query("SELECT pg_catalog.set_config('role', $1, true)");
                set_role
                    .bind(role)
                    .execute(&mut *connection)
                    .await
                    .map_err(unknown)?;
            }
            ledger.replication.confirm(connection, &schema, &commit_id).await
        })
        .await?;
        Ok(Self::EndsTheConfirmation)
    }

    pub(super) async fn send(
        self,
        commit: impl Future<Output = sqlx::Result<()>>,
    ) -> Result<(), RewardError> {
        match self {
            Self::StoresTheWork => commit.await.map_err(not_committed),
            Self::EndsTheConfirmation => bounded(async { commit.await.map_err(unknown) }).await,
        }
    }
}

fn unknown(error: sqlx::Error) -> RewardError {
    failure(Certainty::Unknown, error)
}
