//! Prometheus metrics, documented in `docs/monitoring.md`.

mod histogram;

use std::fmt::Write as _;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use lease_core::machine::Stats;
use serde::Serialize;

use self::histogram::Histogram;
pub(crate) use self::histogram::Within;

/// The counters of one process.
#[derive(Debug, Default)]
pub struct Metrics {
    entries: AtomicU64,
    commands: AtomicU64,
    requests: AtomicU64,
    request_errors: AtomicU64,
    connections: AtomicU64,
    connections_refused: AtomicU64,
    scripts_refused: AtomicU64,
    commits: Histogram,
    /// Set at startup if peers use TLS, for the expiry gauge.
    pub(crate) peer_tls: OnceLock<lease_tls::Node>,
}

/// The counters that are drawn as rates.
#[derive(Debug, Clone, Copy, Serialize)]
pub(crate) struct Counters {
    pub(crate) requests: u64,
    pub(crate) request_errors: u64,
    pub(crate) commands: u64,
    pub(crate) entries: u64,
}

/// Values sampled at scrape time.
#[derive(Debug, Clone, Copy)]
pub struct Gauges {
    /// State machine counts.
    pub stats: Stats,
    /// Waiters connected to this node.
    pub parked: u64,
    /// Connections that are open.
    pub connections: u64,
    /// The index of the last entry applied here.
    pub applied_index: u64,
    /// This node's current Raft term.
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

    pub(crate) fn connection_accepted(&self) {
        self.connections.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn connection_refused(&self) {
        self.connections_refused.fetch_add(1, Ordering::Relaxed);
    }

    /// A command has its outcome, which took so long from its arrival on.
    pub(crate) fn committed(&self, took: Duration) {
        self.commits.note(took);
    }

    /// How many commands had their outcome within which time.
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
    pub fn render(&self, gauges: &Gauges) -> String {
        let mut text = String::new();
        for (name, help, value) in self.rows() {
            line(&mut text, name, help, "counter", value);
        }
        let help = "Commit latency, from arrival at this node to the result.";
        self.commits.render(&mut text, "lease_commit_seconds", help);
        for (name, help, value) in gauges.rows() {
            line(&mut text, name, help, "gauge", value);
        }
        text
    }

    fn rows(&self) -> [Row; 7] {
        let value = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        [
            (
                "lease_entries_proposed_total",
                "Log entries proposed by this node.",
                value(&self.entries),
            ),
            (
                "lease_commands_proposed_total",
                "Commands proposed by this node.",
                value(&self.commands),
            ),
            (
                "lease_requests_total",
                "Requests answered.",
                value(&self.requests),
            ),
            (
                "lease_request_errors_total",
                "Requests answered with an error.",
                value(&self.request_errors),
            ),
            (
                "lease_connections_accepted_total",
                "Client connections accepted.",
                value(&self.connections),
            ),
            (
                "lease_connections_refused_total",
                "Client connections refused.",
                value(&self.connections_refused),
            ),
            (
                "lease_scripts_refused_total",
                "Scripts refused as unsupported or over a limit.",
                value(&self.scripts_refused),
            ),
        ]
    }
}

impl Gauges {
    fn rows(&self) -> [Row; 10] {
        let Self {
            stats,
            parked,
            connections,
            applied_index,
            term,
            leading,
        } = *self;
        [
            ("lease_leases_held", "Leases held.", stats.leases),
            ("lease_waiters", "Waiters in all queues.", stats.waiters),
            (
                "lease_requests_remembered",
                "Request ids retained.",
                stats.requests,
            ),
            (
                "lease_state_bytes",
                "Bytes of names, owners and metadata.",
                stats.bytes,
            ),
            (
                "lease_last_token",
                "The last fencing token issued, or its floor.",
                stats.last_token,
            ),
            ("lease_parked_callers", "Waiters connected to this node.", parked),
            ("lease_connections", "Client connections open.", connections),
            (
                "lease_raft_applied_index",
                "Index of the last log entry applied on this node.",
                applied_index,
            ),
            ("lease_raft_term", "Raft term.", term),
            (
                "lease_raft_leading",
                "1 if this node is the leader and is ready.",
                leading,
            ),
        ]
    }
}

/// Name, help, value.
type Row = (&'static str, &'static str, u64);

pub(crate) fn line(text: &mut String, name: &str, help: &str, kind: &str, value: impl std::fmt::Display) {
    // Writing to a string cannot fail.
    let _ = write!(
        text,
        "# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}\n"
    );
}
