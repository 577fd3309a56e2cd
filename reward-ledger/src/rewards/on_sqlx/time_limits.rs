//! The time limits of the transactions that the ledger begins. The server's settings are local, because the pool is the
//! application's.

use std::sync::Arc;
use std::time::Duration;

use sqlx::{AssertSqlSafe, SqlSafeStr as _, SqlStr};
use tokio::time::{Instant, timeout};

use super::leaks::REFUSE_LEAK;
use crate::clock::timer_now;
use crate::error::{Certainty, StorageFailure, StoreError};
use crate::reward_error::RewardError;

/// Leaves 5 s of the 30 s within which calls succeed again after a failover.
pub(super) const DEFAULT_TRANSACTION_TIMEOUT: Duration = Duration::from_secs(25);
/// Begins a transaction that the server ends if its worker pauses. The session's own timeout wins.
pub(super) const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED; \
     SELECT pg_catalog.set_config('idle_in_transaction_session_timeout', '30s', true) \
     WHERE pg_catalog.current_setting('idle_in_transaction_session_timeout') = '0' \
         AND coalesce(pg_catalog.current_setting('transaction_timeout', true), '0') = '0'";

/// Like [`BEGIN`], but fails on a leaked connection, and limits each statement. The server would otherwise finish one whose
/// connection is closed, and keep the transaction's locks until then.
pub(super) fn begin_within(limit: Duration) -> SqlStr {
    let ms = i32::try_from(limit.as_millis()).unwrap_or(i32::MAX);
    let statements = format!(
        "{BEGIN}; {REFUSE_LEAK}; SELECT pg_catalog.set_config('statement_timeout', '{ms}', true) \
         WHERE pg_catalog.current_setting('statement_timeout')::interval NOT BETWEEN '1 ms' AND '{ms} ms'"
    );
    AssertSqlSafe(statements).into_sql_str()
}

/// One limit for all steps of a `player_transaction`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Deadline {
    started: Instant,
    limit: Duration,
}

impl Deadline {
    pub(super) fn after(limit: Duration) -> Self {
        let started = timer_now();
        Self { started, limit }
    }

    /// `certainty` is that of a step that is cut off.
    pub(super) async fn enforce<F: Future>(
        self,
        certainty: Certainty,
        step: F,
    ) -> Result<F::Output, RewardError> {
        let Self { started, limit } = self;
        let output = timeout(limit.saturating_sub(started.elapsed()), step).await;
        output.map_err(|_| {
            let failure = Arc::new(StorageFailure::TransactionTimedOut { limit });
            RewardError::Store(StoreError::Unavailable { certainty, failure })
        })
    }
}
