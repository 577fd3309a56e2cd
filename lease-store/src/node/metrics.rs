//! Prometheus metrics, documented in `docs/operate/cluster.md`.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use lease_core::machine::Stats;
use lease_process::metrics::Exposition;
use serde::Serialize;

use crate::histogram::{Histogram, Within};

/// The counters of one process.
#[derive(Debug, Default)]
pub(crate) struct Metrics {
    entries: AtomicU64,
    commands: AtomicU64,
    requests: AtomicU64,
    request_errors: AtomicU64,
    connections: AtomicU64,
    connections_refused: AtomicU64,
    scripts_refused: AtomicU64,
    rate_limited: AtomicU64,
    over_limit: AtomicU64,
    late_writes: AtomicU64,
    commits: Histogram,
    /// Set at startup if peers use TLS, for the expiry gauge.
    pub(crate) peer_tls: OnceLock<lease_tls::Node>,
}

/// The counters that the dashboard shows as rates.
#[derive(Debug, Clone, Copy, Serialize)]
pub(crate) struct Counters {
    pub(crate) requests: u64,
    pub(crate) request_errors: u64,
    pub(crate) commands: u64,
    pub(crate) entries: u64,
}

// These impls are part of the public API. A panic cannot leave the counters or the TLS handle half updated.
impl std::panic::UnwindSafe for Metrics {}
impl std::panic::RefUnwindSafe for Metrics {}

/// Values sampled at scrape time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Gauges {
    /// State machine counts.
    pub stats: Stats,
    /// Waiters connected to this node.
    pub parked: u64,
    /// Connections that are open.
    pub connections: u64,
    /// The index of the last entry applied here.
    pub applied_index: u64,
    /// This node's current Raft term, as a count of elections.
    pub term: u64,
    /// 1 if this node is the leader, otherwise 0.
    pub leading: u64,
}

impl Metrics {
    pub(crate) fn entry_proposed(&self, commands: usize) {
        self.entries.fetch_add(1, Ordering::Relaxed);
        self.commands.fetch_add(commands as u64, Ordering::Relaxed);
    }

    pub(crate) fn requests_served(&self, requests: u64, errors: u64) {
        self.requests.fetch_add(requests, Ordering::Relaxed);
        self.request_errors.fetch_add(errors, Ordering::Relaxed);
    }

    /// Returns the new total.
    pub(crate) fn script_refused(&self) -> u64 {
        self.scripts_refused
            .fetch_add(1, Ordering::Relaxed)
            .saturating_add(1)
    }

    pub(crate) fn request_rate_limited(&self) {
        self.rate_limited.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn request_over_limit(&self) {
        self.over_limit.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn write_late(&self) {
        self.late_writes.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn late_writes(&self) -> u64 {
        self.late_writes.load(Ordering::Relaxed)
    }

    pub(crate) fn connection_accepted(&self) {
        self.connections.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn connection_refused(&self) {
        self.connections_refused.fetch_add(1, Ordering::Relaxed);
    }

    /// Records the time from a command's submission to its outcome.
    pub(crate) fn committed(&self, took: Duration) {
        self.commits.note(took);
    }

    /// The histogram of commit latencies.
    pub(crate) fn commits(&self) -> Vec<Within> {
        self.commits.read()
    }

    pub(crate) fn counters(&self) -> Counters {
        let value = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        Counters {
            requests: value(&self.requests),
            request_errors: value(&self.request_errors),
            commands: value(&self.commands),
            entries: value(&self.entries),
        }
    }

    /// Renders the metrics in the Prometheus text format.
    #[must_use]
    pub(crate) fn render(&self, gauges: &Gauges) -> String {
        let mut out = Exposition::default();
        let mut counter =
            |name, help, count: &AtomicU64| out.counter(name, help, count.load(Ordering::Relaxed));
        let help = "Log entries proposed by this node.";
        counter("lease_entries_proposed_total", help, &self.entries);
        let help = "Commands proposed by this node.";
        counter("lease_commands_proposed_total", help, &self.commands);
        counter("lease_requests_total", "Requests answered.", &self.requests);
        let help = "Requests answered with an error.";
        counter("lease_request_errors_total", help, &self.request_errors);
        let help = "Client connections accepted.";
        counter("lease_connections_accepted_total", help, &self.connections);
        let help = "Client connections refused.";
        counter("lease_connections_refused_total", help, &self.connections_refused);
        let help = "Scripts refused as unsupported or over a limit.";
        counter("lease_scripts_refused_total", help, &self.scripts_refused);
        let help = "Requests refused by a quota on the request rate.";
        counter("lease_requests_rate_limited_total", help, &self.rate_limited);
        let help = "Requests answered with LIMIT.";
        counter("lease_requests_over_limit_total", help, &self.over_limit);
        let help = "Queued writes of this node or its clients that missed their deadline.";
        counter("lease_late_writes_total", help, &self.late_writes);
        let help = "Commit latency, from arrival at this node to the result.";
        self.commits.expose(&mut out, "lease_commit_seconds", help);
        gauges.expose(&mut out);
        out.into_text()
    }
}

impl Gauges {
    fn expose(&self, out: &mut Exposition) {
        let stats = self.stats;
        out.gauge("lease_leases_held", "Leases held.", stats.leases);
        out.gauge("lease_waiters", "Waiters in all queues.", stats.waiters);
        let help = "Request ids retained.";
        out.gauge("lease_requests_remembered", help, stats.requests);
        let help = "Bytes of names, owners and metadata.";
        out.gauge("lease_state_bytes", help, stats.bytes);
        let help = "The last fencing token issued, or its floor.";
        out.gauge("lease_last_token", help, stats.last_token);
        let help = "Waiters connected to this node.";
        out.gauge("lease_parked_callers", help, self.parked);
        out.gauge("lease_connections", "Client connections open.", self.connections);
        let help = "Index of the last log entry applied on this node.";
        out.gauge("lease_raft_applied_index", help, self.applied_index);
        out.gauge("lease_raft_term", "Raft term.", self.term);
        let help = "1 if this node is the leader and is ready.";
        out.gauge("lease_raft_leading", help, self.leading);
    }
}
