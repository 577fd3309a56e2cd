//! Reads whole tables in one snapshot, over a connection of its own.

use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::connection::hosts::ConnectError;
use super::decode::{Decoded, Fields};
use super::link::{BEGIN_READING, Link};
use super::pool::{Mode, Pool};
use super::transaction_error::{TransactionError, describe, failed};
use crate::error::StoreError;
use crate::limits::DATABASE_PAGE_ROWS_MAX;
use crate::store::Cursor;

/// Pages that are read while earlier ones are processed.
const PAGES_AHEAD: usize = 4;
/// The first page of a large table waits for a join or a sort. A snapshot blocks vacuum, so it ends when its reader has been
/// idle for long. No lookup repeats, so caching them, which PostgreSQL does from version 14, only costs time.
const SETTINGS: &str = "SET LOCAL statement_timeout = 0; SET LOCAL idle_in_transaction_session_timeout = '300s'; \
     SET LOCAL cursor_tuple_fraction = 1; SET LOCAL work_mem = '32MB'; SET LOCAL jit = off; \
     SELECT set_config(name, 'off', true) FROM pg_settings WHERE name = 'enable_memoize'";
const BACKEND: &str = "SELECT pg_backend_pid(), pg_postmaster_start_time(), pg_is_in_recovery()";
/// Returns a row if that backend is not waiting for its client. Where connections are spread over standbys, another server may
/// answer, which cannot tell. Another primary means that the first is gone.
const IS_WORKING: &str = "SELECT WHERE CASE WHEN pg_postmaster_start_time() <> $2 THEN $3 OR pg_is_in_recovery() \
     ELSE EXISTS (SELECT FROM pg_stat_activity WHERE pid = $1 AND wait_event_type IS DISTINCT FROM 'Client') END";
/// One failed check proves nothing, because the response may be on its way.
const FAILED_CHECKS_MAX: u32 = 2;

/// A query, and how its rows are read.
pub(super) type Source<T> = (String, fn(&mut Fields<'_>) -> Decoded<T>);

/// `None` follows the last page.
type Fetched<T> = Result<Option<Vec<T>>, TransactionError>;

#[derive(Debug)]
pub(super) struct Scan {
    pub(super) session: Arc<Session>,
    runtime: Handle,
    cursors: usize,
}

/// The connection of a scan. Its statements have no timeout, since one can take as long as a sort of the whole ledger.
#[derive(Debug)]
pub(super) struct Session {
    pub(super) link: Link,
    /// The row of [`BACKEND`].
    backend: (i32, SystemTime, bool),
    reads: Arc<Pool>,
}

/// What another connection has found out about a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Check {
    Working,
    /// The server is unreachable, or not working on the session.
    Failed(String),
    /// The server could not be asked, but may be healthy.
    Inconclusive,
}

impl Session {
    /// Waits for a response until other connections show that none will come.
    pub(super) async fn watch<T>(
        &self,
        response: impl Future<Output = Result<T, TransactionError>>,
    ) -> Result<T, TransactionError> {
        tokio::select! {
            biased;
            response = response => response,
            error = Box::pin(silence(self.reads.config.options.patience, || self.check())) => Err(error),
        }
    }

    /// Of all errors, only a failure to connect counts. A connection that times out is closed, so a later check opens one.
    pub(super) async fn check(&self) -> Check {
        let rows = self.reads.run(Mode::Inspect, &self.backend, |link, it| {
            Box::pin(async move { link.select(IS_WORKING, &[&it.0, &it.1, &it.2], |_| Ok(())).await })
        });
        match rows.await {
            Ok(rows) if rows.is_empty() => Check::Failed("the session is idle or gone".to_owned()),
            Ok(_) => Check::Working,
            Err(StoreError::Unavailable { failure, .. }) => {
                match failure
                    .source()
                    .and_then(<dyn Error>::downcast_ref::<ConnectError>)
                {
                    Some(error) if !error.is_alive => Check::Failed(describe(&*failure)),
                    Some(_) | None => Check::Inconclusive,
                }
            }
            // The store is closed, so no later check could end the wait.
            Err(error) => Check::Failed(describe(&error)),
        }
    }
}

/// Runs `check` after each `pause`, until it has failed [`FAILED_CHECKS_MAX`] times without a success in between.
pub(super) async fn silence<F: Future<Output = Check>>(
    pause: Duration,
    mut check: impl FnMut() -> F,
) -> TransactionError {
    let mut failed_checks = 0;
    loop {
        tokio::time::sleep(pause).await;
        match check().await {
            Check::Working => failed_checks = 0,
            Check::Inconclusive => {}
            Check::Failed(_) if failed_checks + 1 < FAILED_CHECKS_MAX => failed_checks += 1,
            Check::Failed(cause) => {
                let cause = format!("the server did not respond in time; last check: {cause}");
                return TransactionError::Lost(failed("read the ledger", cause));
            }
        }
    }
}

/// The rows of some queries. A task reads ahead.
#[derive(Debug)]
pub(super) struct Pages<T> {
    pages: mpsc::Receiver<Fetched<T>>,
    taken: u64,
    _reader: JoinSet<()>,
}

impl Scan {
    pub(super) async fn begin(reads: Arc<Pool>) -> Result<Self, StoreError> {
        let mut link = Link::open(&reads.config).await.map_err(logged)?;
        link.begin_with(BEGIN_READING, SETTINGS).await.map_err(logged)?;
        let backend = link.select(BACKEND, &[], |row| Ok((row.get()?, row.get()?, row.get()?)));
        let none = || logged(failed("read the ledger", "the server returned no row").into());
        let backend = backend.await.map_err(logged)?.pop().ok_or_else(none)?;
        link.patience = Duration::MAX;
        Ok(Self {
            session: Arc::new(Session { link, backend, reads }),
            runtime: Handle::current(),
            cursors: 0,
        })
    }

    pub(super) fn pages<T: Send + 'static>(&mut self, sources: Vec<Source<T>>) -> Pages<T> {
        self.cursors += 1;
        let (session, name) = (Arc::clone(&self.session), format!("pages_{}", self.cursors));
        let (sender, pages) = mpsc::channel(PAGES_AHEAD);
        let mut _reader = JoinSet::new();
        let reader = async move {
            let end = read_all(&session, &name, sources, &sender).await;
            let _gone = sender.send(end.map(|()| None)).await;
        };
        _reader.spawn_on(reader, &self.runtime);
        Pages {
            pages,
            taken: 0,
            _reader,
        }
    }
}

async fn read_all<T>(
    session: &Session,
    cursor: &str,
    sources: Vec<Source<T>>,
    pages: &mpsc::Sender<Fetched<T>>,
) -> Result<(), TransactionError> {
    let (link, action) = (&session.link, "read the ledger");
    let fetch = format!("FETCH {DATABASE_PAGE_ROWS_MAX} FROM {cursor}");
    for (query, read) in sources {
        let declare = format!("DECLARE {cursor} NO SCROLL CURSOR FOR {query}");
        session.watch(link.run(action, &declare)).await?;
        let mut is_full = true;
        while is_full {
            let page = session.watch(link.select(&fetch, &[], read)).await?;
            is_full = page.len() == DATABASE_PAGE_ROWS_MAX;
            let _gone = pages.send(Ok(Some(page))).await;
        }
        session
            .watch(link.run(action, &format!("CLOSE {cursor}")))
            .await?;
    }
    Ok(())
}

impl<T> Pages<T> {
    /// Whether the page after `after` is still to come. A cursor counts pages.
    pub(super) fn reaches(&self, after: Option<&Cursor>) -> bool {
        self.taken <= position(after)
    }

    /// The page after `after`, and the cursor of the next one. Cancel-safe.
    pub(super) async fn page(
        &mut self,
        after: Option<&Cursor>,
    ) -> Result<(Vec<T>, Option<Cursor>), StoreError> {
        while let Some(rows) = self.next_page().await? {
            if self.taken > position(after) {
                return Ok((rows, Some(Cursor::from_bytes(self.taken.to_be_bytes()))));
            }
        }
        Ok((Vec::new(), None))
    }

    /// `None` after the last page.
    pub(super) async fn next_page(&mut self) -> Result<Option<Vec<T>>, StoreError> {
        let died = || Err(failed("read the ledger", "the reading task ended").into());
        let page = self.pages.recv().await.unwrap_or_else(died);
        self.taken += 1;
        page.map_err(logged)
    }
}

fn position(after: Option<&Cursor>) -> u64 {
    let bytes = after.and_then(|after| after.as_bytes().try_into().ok());
    bytes.map_or(0, u64::from_be_bytes)
}

pub(super) fn logged(error: TransactionError) -> StoreError {
    tracing::warn!(
        cause = describe(error.failure()),
        "an audit, export or report failed"
    );
    StoreError::of_one_request(error.into_failure())
}
