//! Detects a transaction pooler that does not track prepared statements, such as PgBouncer before 1.21.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio_postgres::error::SqlState;

use super::PostgresConfig;
use super::link::{BEGIN_READING, Link};
use super::transaction_error::{TransactionError, failed};

const ACTION: &str = "detect a connection pooler";
const SESSION: &str = "SELECT pg_backend_pid() || ' ' || pg_postmaster_start_time()";
/// Finds itself once prepared. The driver names statements `s0`, `s1` and so on; a pooler that tracks them renames them.
const RENAMED: &str = "SELECT EXISTS (SELECT FROM pg_prepared_statements WHERE statement = current_query() AND name !~ '^s[0-9]+$')";

/// What the connections of one store know about the pooler in front of the server.
#[derive(Debug, Clone, Default)]
pub(super) struct Pooler {
    loses_statements: Arc<AtomicBool>,
}

impl Pooler {
    /// Works behind any pooler without detection, for a connection that runs only a few statements.
    #[cfg(feature = "server")]
    pub(super) fn assumed() -> Self {
        Self {
            loses_statements: Arc::new(AtomicBool::new(true)),
        }
    }

    pub(super) fn loses_statements(&self) -> bool {
        self.loses_statements.load(Ordering::Relaxed)
    }

    /// Sessions are pooled if two connections share one, or if one connection moves between two.
    pub(super) async fn detect(&self, link: &Link, config: &PostgresConfig) -> Result<(), TransactionError> {
        let other = Link::open(config).await?;
        let first = session(link).await?;
        if session(link).await? == first && session(&other).await? != first && session(link).await? == first {
            return Ok(());
        }
        link.begin(BEGIN_READING).await?;
        let statement = link.parse(ACTION, RENAMED).await?;
        if link.last_row(ACTION, RENAMED).await?.get(0) != Some("t") {
            self.use_unnamed_statements();
        }
        drop(statement);
        link.roll_back().await
    }

    /// As [`TransactionError::of`], and catches a pooler that [`Pooler::detect`] missed or that was reconfigured since.
    pub(super) fn classify(&self, action: &'static str, error: tokio_postgres::Error) -> TransactionError {
        let symptoms = [SqlState::UNDEFINED_PSTATEMENT, SqlState::DUPLICATE_PSTATEMENT];
        if !error.code().is_some_and(|code| symptoms.contains(code)) {
            return TransactionError::of(action, error);
        }
        self.use_unnamed_statements();
        TransactionError::Lost(failed(action, error))
    }

    fn use_unnamed_statements(&self) {
        if !self.loses_statements.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                "the connection pooler does not support prepared statements, so every statement is planned again, \
                 which is slower; use PgBouncer 1.21 or later with max_prepared_statements = 200, or session pooling"
            );
        }
    }
}

async fn session(link: &Link) -> Result<Option<String>, TransactionError> {
    Ok(link.last_row(ACTION, SESSION).await?.get(0).map(str::to_owned))
}
