//! A small connection pool, and the transactions that run on it. A transaction is retried until its caller's timeout,
//! and the outcome of an unanswered commit is looked up.
//!
//! An application's paused transaction can block any number of requests. So that they do not starve the others, a request
//! that has timed out on a lock is retried over one additional connection, and the pool shortens its lock timeout.
//! A claim whose statement was too slow is retried over another.

use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tokio_postgres::Row;

use super::decode::column;
use super::health::{Monitor, Source};
use super::link::{BEGIN, BEGIN_READING, Link, PLANNING};
use super::stage::PostgresStage;
use super::transaction_error::{
    TransactionError, describe, failed, is_canceled, is_lock_timeout, is_of_one_request,
};
use super::turns::{Turn, Turns};
use super::{PostgresConfig, WRITERS_LOCK};
use crate::clock::monotonic_now;
use crate::error::{Certainty, StorageFailure, StoreError};
use crate::mutex::lock;
use crate::types::AttemptId;

/// Before the second try; doubled for each further one, up to [`BACKOFF_MAX`].
const BACKOFF_MIN: Duration = Duration::from_millis(2);
/// A server that comes back is noticed this soon.
const BACKOFF_MAX: Duration = Duration::from_millis(250);
/// A writer that waits, perhaps for an application's paused transaction, soon releases its connection and its locks. This is
/// below the default `deadlock_timeout`, so in a deadlock the service yields and the application does not.
const LOCK_TIMEOUT: &str = "SET LOCAL lock_timeout = '250ms'";
/// Replaces [`LOCK_TIMEOUT`] for [`SHORT_FOR`] after that has expired.
const SHORT_LOCK_TIMEOUT: &str = "SET LOCAL lock_timeout = '5ms'";
/// Below the default patience, so that a request also gets a full wait for a lock that is merely busy.
const SHORT_FOR: Duration = Duration::from_secs(5);
/// A connection that has been idle for this long is checked before it is used. After a failover it may be silent, and a
/// request on it would use up its patience.
const CHECK_AFTER: Duration = Duration::from_secs(1);

/// Lets a transaction open outbox rows although a wallet is registered. It must pass their entries to the wallet before it commits.
const CREDITS_WALLET: &str = "SET LOCAL reward.credits_wallet = on";
/// Waits for a transaction of that connection that is still in flight.
const LAST_COMMIT: &str = "INSERT INTO reward_lane (lane, committed) VALUES ($1::text::uuid, 0) \
     ON CONFLICT (lane) DO UPDATE SET seen_at = now() RETURNING committed";
const FORGET_COMMITS: &str =
    "DELETE FROM reward_lane WHERE lane = $1::text::uuid OR seen_at < now() - interval '30 days'";

/// The statements of a transaction for a request. They may be run again.
pub(super) type Work<R, T> =
    for<'a> fn(&'a Link, &'a R) -> Pin<Box<dyn Future<Output = Result<T, TransactionError>> + Send + 'a>>;

/// An answer, and the transaction's id if it remains to be committed.
pub(super) type Uncommitted<T> = Result<(T, Option<i64>), TransactionError>;

/// One try of a transaction, up to its commit.
pub(super) type Try<R, T> =
    for<'a> fn(&'a Pool, &'a Lent<'a>, &'a R) -> Pin<Box<dyn Future<Output = Uncommitted<T>> + Send + 'a>>;

/// The kind of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Read,
    /// A read that is also allowed during an import.
    Inspect,
    /// A write that locks the rows that it depends on.
    Write,
    /// Like `Write`, but always rolled back.
    #[cfg_attr(not(feature = "service"), expect(dead_code, reason = "only payouts use it"))]
    Trial,
    /// A correction, which excludes all other writes but claims.
    Exclusive,
    /// Like `Exclusive`, during an import.
    Import,
}

#[derive(Debug)]
pub(super) struct Pool {
    pub(super) config: Arc<PostgresConfig>,
    monitor: Arc<Monitor>,
    source: Source,
    turns: Turns,
    /// The one turn of the requests that have timed out on a lock.
    blocked_turn: Turns,
    /// The one turn of the claims that have exceeded their statement timeout.
    slow_turn: Turns,
    /// Until when [`SHORT_LOCK_TIMEOUT`] applies.
    short_until: Mutex<Instant>,
    /// Each with its name in `reward_lane`, and the time of its last use.
    idle: Mutex<Vec<(Link, AttemptId, Instant)>>,
}

/// A connection that is in use. Dropping it closes it.
pub(super) struct Lent<'a> {
    pub(super) link: Link,
    /// The statement that sets the lock timeout for this try.
    pub(super) lock_timeout: &'static str,
    pub(super) name: AttemptId,
    turn: Turn<'a>,
}

impl Lent<'_> {
    /// Takes the rows of [`note_commit`], and rolls back if there is nothing to commit.
    pub(super) async fn finish<T>(&self, answer: T, noted: &[Row]) -> Uncommitted<T> {
        match noted.first() {
            Some(row) => Ok((answer, Some(column(row, 0)?))),
            None => self.link.roll_back().await.map(|()| (answer, None)),
        }
    }
}

/// The statement that records a transaction under its connection's name, if it has written anything. With a synchronous standby
/// it always does: a replay may rest on a commit that is visible but not replicated, and only a commit of its own waits for that.
pub(super) fn note_commit(table: &str) -> String {
    format!(
        "INSERT INTO {table} (lane, committed) SELECT $1::text::uuid, txid_current() \
         WHERE txid_current_if_assigned() IS NOT NULL OR current_setting('synchronous_standby_names') <> '' \
         ON CONFLICT (lane) DO UPDATE SET committed = excluded.committed, seen_at = now() RETURNING committed"
    )
}

impl Pool {
    /// Connections are opened when they are first needed.
    pub(super) fn new(
        config: &Arc<PostgresConfig>,
        monitor: &Arc<Monitor>,
        source: Source,
        size: usize,
    ) -> Self {
        Self {
            config: Arc::clone(config),
            monitor: Arc::clone(monitor),
            source,
            turns: Turns::new(size),
            blocked_turn: Turns::new(1),
            slow_turn: Turns::new(1),
            short_until: Mutex::new(monotonic_now()),
            idle: Mutex::default(),
        }
    }

    /// Runs `work` in a transaction, which is applied at most once.
    pub(super) async fn run<R: Sync, T: Send>(
        &self,
        mode: Mode,
        request: &R,
        work: Work<R, T>,
    ) -> Result<T, StoreError> {
        let job = (mode, request, work);
        self.retry(&job, |pool, lent, (mode, request, work)| {
            Box::pin(pool.transact(lent, *mode, work(&lent.link, request)))
        })
        .await
    }

    /// Repeats `attempt` until its transaction has committed, which it does at most once.
    pub(super) async fn retry<R, T>(&self, request: &R, attempt: Try<R, T>) -> Result<T, StoreError> {
        let mut tries = Tries::start(&self.config);
        loop {
            let (lent, mut unconfirmed) = (self.take(&mut tries).await?, None);
            let result = match attempt(self, &lent, request).await {
                Ok((answer, Some(transaction))) => match self.commit(&lent.link, &mut tries).await {
                    Ok(()) => Ok(answer),
                    Err(error) => {
                        unconfirmed = Some((answer, lent.name.clone(), transaction));
                        Err(error)
                    }
                },
                result => result.map(|(answer, _)| answer),
            };
            match self.give_back(lent, result).await {
                Ok(answer) => return Ok(answer),
                Err(error) => tries.next(error).await?,
            }
            if let (Certainty::Unknown, Some((answer, name, transaction))) = (tries.certainty, unconfirmed) {
                if self.last_commit(&name, &mut tries).await? == Some(transaction) {
                    return Ok(answer);
                }
                tries.certainty = Certainty::NotApplied;
            }
        }
    }

    async fn transact<T>(
        &self,
        lent: &Lent<'_>,
        mode: Mode,
        work: impl Future<Output = Result<T, TransactionError>>,
    ) -> Uncommitted<T> {
        let (link, lock_timeout) = (&lent.link, lent.lock_timeout);
        self.at(PostgresStage::BeforeTransaction)?;
        let check = match mode {
            Mode::Read | Mode::Write | Mode::Trial | Mode::Exclusive => "SELECT reward_check_import()",
            Mode::Inspect | Mode::Import => "",
        };
        if matches!(mode, Mode::Read | Mode::Inspect) {
            let first = format!("{PLANNING}; {check}");
            let (begun, answer) = tokio::join!(biased; link.begin_with(BEGIN_READING, &first), work);
            let answer = begun.and(answer)?;
            return link.roll_back().await.map(|()| (answer, None));
        }
        let shared = if matches!(mode, Mode::Write | Mode::Trial) {
            "_shared"
        } else {
            ""
        };
        // Applications never hold WRITERS_LOCK, so it gets the full wait.
        let first = format!(
            "{PLANNING}; {LOCK_TIMEOUT}; SELECT pg_advisory_xact_lock{shared}({WRITERS_LOCK}), reward_begin({}); \
             {CREDITS_WALLET}; {lock_timeout}; {check}",
            self.config.options.allows_fsync_off
        );
        link.begin_with(BEGIN, &first).await?;
        self.at(PostgresStage::BeforeWrites)?;
        let answer = work.await?;
        if matches!(mode, Mode::Trial) {
            return link.roll_back().await.map(|()| (answer, None));
        }
        let note = note_commit("reward_lane");
        let noted = link
            .rows("record the commit", &note, &[&lent.name.as_str()])
            .await?;
        lent.finish(answer, &noted).await
    }

    /// Commits, and notes in `tries` if the outcome is unknown.
    pub(super) async fn commit(&self, link: &Link, tries: &mut Tries) -> Result<(), TransactionError> {
        self.at(PostgresStage::BeforeCommit)?;
        let committed = link.commit().await.and(self.at(PostgresStage::AfterCommit));
        if matches!(committed, Err(TransactionError::Lost(_))) {
            tries.certainty = Certainty::Unknown;
        }
        committed
    }

    async fn last_commit(&self, name: &AttemptId, tries: &mut Tries) -> Result<Option<i64>, StoreError> {
        loop {
            let lent = self.take(tries).await?;
            let found = async {
                self.at(PostgresStage::BeforeLookUp)?;
                let rows = lent
                    .link
                    .transact("look up a commit", LAST_COMMIT, &[&name.as_str()])
                    .await?;
                Ok(rows.first().map(|row| column(row, 0)).transpose()?)
            };
            let found = found.await;
            match self.give_back(lent, found).await {
                Ok(transaction) => return Ok(transaction),
                Err(error) => tries.next(error).await?,
            }
        }
    }

    /// Waits for a connection.
    pub(super) async fn take(&self, tries: &mut Tries) -> Result<Lent<'_>, StoreError> {
        loop {
            let turns = match tries.delay {
                None => &self.turns,
                Some(Delay::Blocked) => &self.blocked_turn,
                Some(Delay::Slow) => &self.slow_turn,
            };
            let turn = match turns.take(&mut tries.until).await {
                Some(Ok(turn)) => turn,
                Some(Err(_)) if tries.certainty == Certainty::NotApplied => return Err(StoreError::Closed),
                Some(Err(_)) | None => {
                    return Err(tries.give_up(TransactionError::timed_out("get a connection")));
                }
            };
            let opened = match (self.take_idle().await, AttemptId::fresh()) {
                (Some(idle), _) => Ok(idle),
                (None, Some(name)) => Link::open(&self.config).await.map(|link| (link, name)),
                (None, None) => Err(failed("name a connection", "the system has no random bytes").into()),
            };
            let lock_timeout = match monotonic_now() < *lock(&self.short_until) {
                true => SHORT_LOCK_TIMEOUT,
                false => LOCK_TIMEOUT,
            };
            match opened {
                Ok((link, name)) => {
                    return Ok(Lent {
                        link,
                        lock_timeout,
                        name,
                        turn,
                    });
                }
                Err(error) => {
                    drop(turn);
                    self.report(&error);
                    tries.next(error).await?;
                }
            }
        }
    }

    async fn take_idle(&self) -> Option<(Link, AttemptId)> {
        let (link, name, used) = lock(&self.idle).pop()?;
        let is_usable = !link.is_closed() && (monotonic_now() < used + CHECK_AFTER || link.responds().await);
        is_usable.then_some((link, name))
    }

    /// Keeps the connection unless it was lost, with no transaction open.
    pub(super) async fn give_back<T>(
        &self,
        lent: Lent<'_>,
        result: Result<T, TransactionError>,
    ) -> Result<T, TransactionError> {
        match &result {
            Ok(_) => {
                self.monitor.succeeded(self.source);
                lent.turn.note_success();
            }
            Err(error) => self.report(error),
        }
        if lent.lock_timeout == LOCK_TIMEOUT && result.as_ref().is_err_and(is_lock_timeout) {
            *lock(&self.short_until) = monotonic_now() + SHORT_FOR;
        }
        let is_lost = matches!(result, Err(TransactionError::Lost(_)));
        if result.is_ok() || (!is_lost && lent.link.roll_back().await.is_ok()) {
            lock(&self.idle).push((lent.link, lent.name, monotonic_now()));
        }
        result
    }

    fn report(&self, error: &TransactionError) {
        match error {
            TransactionError::Overtaken(_)
            | TransactionError::Refused(
                StorageFailure::ImportUnfinished
                | StorageFailure::PlayerIdTypeChanged
                | StorageFailure::SettingRefused { .. },
            ) => {}
            TransactionError::Refused(failure) if is_of_one_request(failure) => {
                tracing::warn!(cause = describe(failure), "the database refused a request");
            }
            TransactionError::Lost(failure) | TransactionError::Refused(failure) => {
                self.monitor.failed(self.source, failure)
            }
        }
    }

    /// A test's hook that fails stands for a connection that is cut.
    pub(super) fn at(&self, stage: PostgresStage) -> Result<(), TransactionError> {
        let passed = self.config.options.hook.at(stage);
        passed.map_err(|error| TransactionError::Lost(failed("pass a stage", error)))
    }

    /// Waits for the transactions in flight, and closes the connections.
    pub(super) async fn close(&self) {
        for turns in [&self.turns, &self.blocked_turn, &self.slow_turn] {
            turns.close().await;
        }
        let idle = std::mem::take(&mut *lock(&self.idle));
        for (link, name, _) in idle.into_iter().filter(|_| self.source != Source::Reads) {
            if let Err(error) = link
                .transact("close a connection", FORGET_COMMITS, &[&name.as_str()])
                .await
            {
                tracing::debug!(?error, "could not delete the connection's row from reward_lane");
            }
        }
    }
}

/// What held up a request's last try.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Delay {
    /// It timed out on a lock.
    Blocked,
    /// It exceeded the statement timeout of claims.
    Slow,
}

impl Delay {
    pub(super) fn of(error: &TransactionError) -> Option<Self> {
        if matches!(error, TransactionError::Overtaken(failure) if is_canceled(failure)) {
            return Some(Self::Slow);
        }
        is_lock_timeout(error).then_some(Self::Blocked)
    }
}

/// How long a request is tried for.
#[derive(Clone)]
pub(super) struct Tries {
    until: Instant,
    backoff: Duration,
    pub(super) delay: Option<Delay>,
    /// Whether an earlier try may have been committed.
    pub(super) certainty: Certainty,
}

impl Tries {
    pub(super) fn start(config: &PostgresConfig) -> Self {
        Self {
            until: monotonic_now() + config.options.patience,
            backoff: BACKOFF_MIN,
            delay: None,
            certainty: Certainty::NotApplied,
        }
    }

    /// Gives the rest of a request the full time, and remembers whether it may have been applied.
    pub(super) fn restart(&mut self, config: &PostgresConfig) {
        *self = Self {
            certainty: self.certainty,
            ..Self::start(config)
        };
    }

    /// Waits before another try, or gives up.
    pub(super) async fn next(&mut self, error: TransactionError) -> Result<(), StoreError> {
        self.delay = Delay::of(&error);
        self.backoff = (2 * self.backoff).min(BACKOFF_MAX);
        if matches!(error, TransactionError::Refused(_)) || monotonic_now() + self.backoff > self.until {
            return Err(self.give_up(error));
        }
        // Jitter, so that those who met do not meet again.
        let share = getrandom::u32().map_or(1.0, |bits| f64::from(bits) / f64::from(u32::MAX));
        tokio::time::sleep(self.backoff.mul_f64(share)).await;
        Ok(())
    }

    fn give_up(&self, error: TransactionError) -> StoreError {
        if let TransactionError::Overtaken(failure) | TransactionError::Lost(failure) = &error {
            tracing::warn!(cause = describe(failure), outcome = %self.certainty, "gave up retrying a transaction");
        }
        StoreError::Unavailable {
            certainty: self.certainty,
            failure: Arc::new(error.into_failure()),
        }
    }
}
