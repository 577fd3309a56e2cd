//! The store's health, from failed requests and from a periodic probe that also covers an idle store.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use super::link::{BEGIN_READING, Link};
use super::transaction_error::{TransactionError, describe, failed};
use super::{Access, OpenPostgresError, PostgresConfig, privileges, sequence};
use crate::clock::monotonic_now;
use crate::mutex::lock;
use crate::store::Health;

const PROBE_EVERY: Duration = Duration::from_secs(1);
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a failed request counts while the probe succeeds. It must expire, because a load balancer sends no further
/// requests to an unhealthy service.
const FAULT_EXPIRES: Duration = Duration::from_secs(5);

const SETTINGS: &str = "SELECT current_setting('fsync'), current_setting('synchronous_commit'), \
     current_setting('synchronous_standby_names')";
const STUCK_COMMITS: &str = "SELECT FROM pg_stat_activity \
     WHERE usename = session_user AND wait_event = 'SyncRep' AND query_start < now() - interval '3 seconds'";

/// Who observed a fault. A successful read must not clear a failed write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Source {
    Claims,
    Writes,
    Reads,
    Probe,
}

/// Shared by the pools and the probe.
#[derive(Debug, Default)]
pub(super) struct Monitor {
    /// The latest cause from each source, and when it was seen.
    faults: Mutex<BTreeMap<Source, (String, Instant)>>,
}

impl Monitor {
    pub(super) fn health(&self) -> Health {
        match lock(&self.faults).is_empty() {
            true => Health::Serving,
            false => Health::Stalled,
        }
    }

    /// Marks the store unhealthy, and logs the cause unless it repeats a current one.
    pub(super) fn failed(&self, source: Source, error: &dyn Error) {
        let cause = describe(error);
        let mut faults = lock(&self.faults);
        if faults.values().all(|(known, _)| *known != cause) {
            tracing::warn!(cause, "the database is unavailable");
        }
        faults.insert(source, (cause, monotonic_now()));
    }

    pub(super) fn succeeded(&self, source: Source) {
        let mut faults = lock(&self.faults);
        let (was_healthy, recovered) = (faults.is_empty(), faults.remove(&source).is_some());
        if source == Source::Probe {
            faults.retain(|_, (_, seen)| !recovered && monotonic_now() < *seen + FAULT_EXPIRES);
        }
        if !was_healthy && faults.is_empty() {
            tracing::info!("the database is available again");
        }
    }

    /// Probes the server until the future is dropped: periodically, and as soon as the connection closes.
    pub(super) async fn watch(&self, link: Link, config: &PostgresConfig, schema: &str) {
        let mut open = Some(link);
        loop {
            match &mut open {
                Some(link) => drop(tokio::time::timeout(PROBE_EVERY, link.connection.closed()).await),
                None => tokio::time::sleep(PROBE_EVERY).await,
            }
            match probe(open.take(), config, schema).await {
                Ok(link) => {
                    open = Some(link);
                    self.succeeded(Source::Probe);
                }
                Err(error) => self.failed(Source::Probe, &error),
            }
        }
    }
}

/// Checks, without writing, that the server would accept the store's requests.
async fn probe(open: Option<Link>, config: &PostgresConfig, schema: &str) -> Result<Link, OpenPostgresError> {
    let action = "run a health check";
    let mut link = match open.filter(|link| !link.is_closed()) {
        Some(link) => link,
        None => Link::open(config).await?,
    };
    link.patience = PROBE_TIMEOUT;
    let suitable = tokio::time::timeout(PROBE_TIMEOUT, link.connection.check_role()).await;
    suitable.map_err(|_| TransactionError::timed_out(action))??;
    link.begin(BEGIN_READING).await?;
    privileges::check(&link, config, schema).await?;
    if config.access() == Access::ReadWrite {
        let row = link.last_row(action, SETTINGS).await?;
        let [fsync, synchronous_commit, standbys] = [0, 1, 2].map(|at| row.get(at).unwrap_or_default());
        config.refuse_unsafe(fsync, synchronous_commit)?;
        sequence::check(&link).await?;
        if !standbys.is_empty() && !link.rows(action, STUCK_COMMITS, &[]).await?.is_empty() {
            return Err(failed("commit", "the synchronous standby does not respond").into());
        }
    }
    link.roll_back().await?;
    Ok(link)
}
