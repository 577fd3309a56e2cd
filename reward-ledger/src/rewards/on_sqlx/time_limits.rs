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
/// The idle limit exceeds the transaction's by this much, so that a running worker reports the timeout itself.
const IDLE_MARGIN: Duration = Duration::from_secs(5);
/// The shortest limit of a checkout's transaction.
const CHECKOUT_TIMEOUT_MIN: Duration = Duration::from_secs(60);

/// Covers the application's statements, so that a frozen server cannot keep the order's lease.
pub(super) fn checkout_timeout(transaction_timeout: Duration) -> Duration {
    CHECKOUT_TIMEOUT_MIN.max(transaction_timeout.saturating_add(IDLE_MARGIN))
}

/// Begins a transaction that the server ends if its worker pauses. The session's own timeout wins if it is shorter.
pub(super) fn begin(transaction_timeout: Duration) -> String {
    let longest = transaction_timeout.max(DEFAULT_TRANSACTION_TIMEOUT);
    let limit_pauses = lower_to(
        "idle_in_transaction_session_timeout",
        longest.saturating_add(IDLE_MARGIN),
    );
    format!("BEGIN ISOLATION LEVEL READ COMMITTED; {limit_pauses}")
}

/// Like [`begin`], but fails on a leaked connection, and limits each statement. The server would otherwise finish one whose
/// connection is closed, and keep the transaction's locks until then.
pub(super) fn begin_within(transaction_timeout: Duration, statement_timeout: Duration) -> SqlStr {
    let limit_statements = lower_to("statement_timeout", statement_timeout);
    let statements = format!(
        "{}; {REFUSE_LEAK}; {limit_statements}",
        begin(transaction_timeout)
    );
    AssertSqlSafe(statements).into_sql_str()
}

fn lower_to(setting: &str, limit: Duration) -> String {
    let ms = i32::try_from(limit.as_millis()).unwrap_or(i32::MAX);
    format!(
        "SELECT pg_catalog.set_config('{setting}', '{ms}', true) \
         WHERE pg_catalog.current_setting('{setting}')::interval NOT BETWEEN '1 ms' AND '{ms} ms'"
    )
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
