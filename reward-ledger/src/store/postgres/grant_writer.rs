//! The transaction of grants and spends. It takes two round trips: one for the statement, and one for the commit.
//!
//! The commit waits for the rows, so that the caller gets the same result if the reply to the commit is lost.

use std::sync::Arc;
use std::time::Duration;

use lease_core::Fence;
use tokio_postgres::error::SqlState;

use super::PostgresStore;
use super::decode::{Decoded, column};
use super::link::BEGIN;
use super::pool::{Lent, Pool, Uncommitted, note_commit};
use super::rewards::raised_refusal;
use super::stage::PostgresStage;
use super::transaction_error::{TransactionError, leaves_session_usable, sql_state};
use crate::error::StoreError;
use crate::reward_error::RewardError;
use crate::store::Decided;
use crate::store::sql_calls::{
    self, ACTION, GRANT_MANY, GrantRequest, GroupError, GroupFuture, GroupWriter, retry_if_blocked,
    slow_after,
};
use crate::types::{Authority, Claim, RewardResult};

/// Calls `ledger_grant_many` over a pool.
#[derive(Debug)]
pub(super) struct GrantWriter {
    pool: Arc<Pool>,
    /// The statements name the schema, because the wallet function gets the session's search path.
    grant: String,
    note_commit: String,
    /// Fails on a server that does not sync.
    check_server: String,
    /// Also waits for a migration, which may take longer than a blocked call is retried.
    enter_ledger: String,
}

/// One statement's argument, and how its errors are treated.
struct Statement<'a, E> {
    writer: &'a GrantWriter,
    argument: &'a str,
    timeout: Duration,
    /// Sent with `BEGIN`.
    first: &'a str,
    /// Returns the answer to an error that the pool should not retry or report.
    answer_to: fn(&TransactionError) -> Option<E>,
}

impl PostgresStore {
    pub(super) async fn apply_entries(&self, claims: Vec<Claim>) -> Decided<RewardResult> {
        let authority = claims.first().map_or(&Authority::Unfenced, Claim::authority);
        self.send_request(GrantRequest::new(&claims, authority)?).await
    }

    pub(super) async fn enter_fence(&self, fence: Fence) -> Decided<()> {
        self.send_request(GrantRequest::raise(&fence)?).await.map(drop)
    }

    async fn send_request(&self, request: GrantRequest) -> Decided<RewardResult> {
        self.check_open()?;
        let request = Arc::new(request);
        let shared = self.grant_groups.send(&request, &self.runtime).await;
        let blocked = match shared {
            None | Some(Err(RewardError::Blocked { .. })) => shared,
            Some(result) => return result,
        };
        // The retries share a turn, which a caller must not keep if its runtime goes idle.
        let (writer, turn) = (Arc::clone(&self.lone_grants), Arc::clone(&self.blocked_reward));
        let retries = async move {
            let (writer, request) = (&writer, &request);
            let send_alone = |blocked| async move {
                request.result(writer.write_alone(&request.alone(blocked)).await??.first())
            };
            let first = match blocked {
                Some(result) => result,
                None => send_alone(Duration::ZERO).await,
            };
            Ok(retry_if_blocked(first, &turn, send_alone).await)
        };
        self.spawn(Box::pin(retries)).await?
    }
}

impl GroupWriter for GrantWriter {
    fn write(self: Arc<Self>, argument: String, size: usize) -> GroupFuture {
        Box::pin(async move {
            let statement = Statement {
                writer: &self,
                argument: &argument,
                timeout: slow_after(size).min(self.pool.config.options.patience / 2),
                first: &self.check_server,
                answer_to: |error| leaves_session_usable(error).then_some(GroupError::RolledBack),
            };
            statement.run().await.map_err(GroupError::Failed)?
        })
    }
}

impl GrantWriter {
    pub(super) fn new(pool: &Arc<Pool>, schema: &str) -> Arc<Self> {
        let schema = sql_calls::quoted(schema);
        let allows_fsync_off = pool.config.options.allows_fsync_off;
        let begin = format!("SELECT {schema}.reward_begin({allows_fsync_off})");
        Arc::new(Self {
            pool: Arc::clone(pool),
            grant: sql_calls::statement(&schema, GRANT_MANY),
            note_commit: note_commit(&format!("{schema}.reward_lane")),
            check_server: format!(
                "{begin} WHERE current_setting('fsync') = 'off' AND NOT {allows_fsync_off}"
            ),
            enter_ledger: format!(
                "SET LOCAL search_path = {schema}; {begin}; SET LOCAL search_path TO DEFAULT"
            ),
        })
    }

    async fn write_alone(&self, argument: &str) -> Result<Decided<Vec<String>>, StoreError> {
        let statement = Statement {
            writer: self,
            argument,
            timeout: self.pool.config.options.patience,
            first: &self.enter_ledger,
            answer_to: raised_refusal,
        };
        statement.run().await
    }
}

impl<E: Send> Statement<'_, E> {
    async fn run(&self) -> Result<Result<Vec<String>, E>, StoreError> {
        let pool = &self.writer.pool;
        pool.retry(self, |_, lent, statement| Box::pin(statement.send(lent)))
            .await
    }

    async fn send(&self, lent: &Lent<'_>) -> Uncommitted<Result<Vec<String>, E>> {
        let (writer, link) = (self.writer, &lent.link);
        writer.pool.at(PostgresStage::BeforeTransaction)?;
        link.prepare(&writer.grant).await?;
        link.prepare(&writer.note_commit).await?;
        let begin = format!(
            "{BEGIN}; SET LOCAL statement_timeout = {}; SET LOCAL idle_in_transaction_session_timeout = {}; {}; {}",
            self.timeout.as_millis(),
            link.patience.as_millis(),
            lent.lock_timeout,
            self.first,
        );
        writer.pool.at(PostgresStage::BeforeWrites)?;
        let (argument, name) = (self.argument, lent.name.as_str());
        let (begun, rows, noted) = tokio::join!(
            biased;
            link.run("begin a transaction", &begin),
            async { link.rows(ACTION, &writer.grant, &[&argument]).await },
            async { link.rows("record the commit", &writer.note_commit, &[&name]).await },
        );
        let rows = match rows {
            Ok(rows) => rows,
            Err(error) => {
                let is_aborted = sql_state(error.failure()) == Some(&SqlState::IN_FAILED_SQL_TRANSACTION);
                let error = begun.err().filter(|_| is_aborted).unwrap_or(error);
                let answer = (self.answer_to)(&error).ok_or(error)?;
                return link.roll_back().await.map(|()| (Err(answer), None));
            }
        };
        let texts: Decoded<Vec<String>> = rows.iter().map(|row| column(row, 0)).collect();
        lent.finish(Ok(texts?), &noted?).await
    }
}
