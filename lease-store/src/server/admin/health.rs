//! Metrics for alerts: the process, its data directory, readiness, peers, syncs, expiries, lost log lines and the use of
//! each limit.

use std::sync::Arc;
use std::time::Duration;

use lease_core::machine::{LeaseMachine, QuotaUsage};
use lease_process::metrics::{Exposition, Kind};

use super::AdminState;
use super::cluster::Cluster;
use crate::runtime::{AsyncRuntime as _, Rt as _, Tokio};

pub(super) const READY_HELP: &str = "1 if /readyz reports ready.";

/// How long a scrape waits for the size of the data directory. The other metrics matter most when the disk hangs.
const SIZE_WITHIN: Duration = Duration::from_secs(1);

/// Returns the metrics that a node has even before it starts to serve.
pub(super) fn of_process() -> Exposition {
    let mut out = Exposition::default();
    out.process("lease_build_info", env!("CARGO_PKG_VERSION"));
    out
}

/// Returns `None` for a store in memory, or if the directory cannot be read.
async fn data_dir_bytes(state: &AdminState) -> Option<u64> {
    let directory = state.store.parts().node.data_dir()?;
    let turn = Arc::clone(&state.measuring).lock_owned().await;
    let measure = move || {
        let _turn = turn;
        directory.bytes()
    };
    Tokio::run_blocking(measure).await.flatten().ok()
}

pub(super) async fn render(state: &AdminState) -> String {
    let (store, connections_max) = (&state.store, state.connections_max);
    let mut out = of_process();
    if let Ok(Some(bytes)) = Tokio::timeout(SIZE_WITHIN, data_dir_bytes(state)).await {
        out.gauge(
            "lease_data_dir_bytes",
            "Size of the log and the snapshots.",
            bytes,
        );
    }
    Cluster::of(store).expose(&mut out);
    let help = "Time to write and sync one group of log records.";
    store
        .parts()
        .node
        .sync_times()
        .expose(&mut out, "lease_log_sync_seconds", help);
    let help = "Leases that reached their deadline without being released.";
    let expiries = store.parts().replica.expiries() - state.expiries_replayed;
    out.counter("lease_leases_expired_total", help, expiries);

    let help = "Log lines lost because standard error was blocked or failed.";
    let dropped = lease_process::output::dropped_lines();
    out.counter("lease_log_lines_dropped_total", help, dropped);
    let help = "Time since this node last confirmed a quorum and an advancing log.";
    let age = store.contact_age().as_secs_f64();
    out.float_gauge("lease_quorum_contact_age_seconds", help, age);

    let (limits, longest) = store.read_local(|machine| (machine.limits(), machine.longest_queue()));
    let ready = u64::from(store.confirmed_leader().is_some());
    out.gauge("lease_ready", READY_HELP, ready);
    let version = store.read_local(LeaseMachine::version).get().into();
    out.gauge("lease_state_machine_version", "Active version.", version);
    out.gauge("lease_connections_max", "Client limit.", connections_max as u64);
    out.gauge("lease_leases_held_max", "Lease limit.", limits.leases_max);
    out.gauge("lease_state_bytes_max", "State size limit.", limits.bytes_max);
    out.gauge("lease_waiters_max", "Waiter limit.", limits.waiters_max);
    out.gauge(
        "lease_requests_remembered_max",
        "Request id limit.",
        limits.requests_max,
    );
    out.gauge("lease_longest_queue", "Waiters in the longest queue.", longest);
    out.gauge(
        "lease_longest_queue_max",
        "Waiter limit for one lease.",
        limits.waiters_per_name_max,
    );

    let usage = store.read_local(LeaseMachine::quota_usage);
    let labels = |quota: &QuotaUsage| {
        let prefix = String::from_utf8_lossy(quota.prefix.as_slice()).into_owned();
        [("prefix", prefix), ("resource", quota.resource.to_string())]
    };
    let used = usage.iter().map(|quota| (labels(quota), quota.used));
    out.labeled(Kind::Gauge, "lease_quota_used", "Use of a prefix quota.", used);
    let max = usage.iter().map(|quota| (labels(quota), quota.max));
    out.labeled(Kind::Gauge, "lease_quota_max", "Limit of a prefix quota.", max);
    out.into_text()
}
