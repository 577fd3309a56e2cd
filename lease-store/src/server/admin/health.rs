//! Metrics for alerts: readiness, lost log lines and the use of each limit.

use std::fmt::Write as _;

use lease_core::machine::{LeaseMachine, QuotaUsage};

use crate::api::store::LeaseStore;
use crate::node::metrics::line;

pub(super) fn render(store: &LeaseStore, connections_max: usize) -> String {
    let mut text = String::new();
    let help = "Log lines lost because standard error was blocked or failed.";
    let dropped = lease_process::output::dropped_lines();
    line(
        &mut text,
        "lease_log_lines_dropped_total",
        help,
        "counter",
        dropped,
    );
    let help = "Time since this node last confirmed a quorum and an advancing log.";
    let age = store.contact_age().as_secs_f64();
    line(&mut text, "lease_quorum_contact_age_seconds", help, "gauge", age);

    let (limits, longest) = store.glance(|machine| (machine.limits(), machine.longest_queue()));
    let ready = u64::from(store.confirmed_leader().is_some());
    let mut gauge = |name, help, value: u64| line(&mut text, name, help, "gauge", value);
    gauge("lease_ready", "1 if /readyz reports ready.", ready);
    let version = store.glance(LeaseMachine::version).get().into();
    gauge("lease_state_machine_version", "Active version.", version);
    gauge("lease_connections_max", "Client limit.", connections_max as u64);
    gauge("lease_leases_held_max", "Lease limit.", limits.leases_max);
    gauge("lease_state_bytes_max", "State size limit.", limits.bytes_max);
    gauge("lease_waiters_max", "Waiter limit.", limits.waiters_max);
    gauge(
        "lease_requests_remembered_max",
        "Request id limit.",
        limits.requests_max,
    );
    gauge("lease_longest_queue", "Waiters in the longest queue.", longest);
    gauge(
        "lease_longest_queue_max",
        "Waiter limit for one lease.",
        limits.waiters_per_name_max,
    );

    let usage = store.glance(LeaseMachine::quota_usage);
    let help = "Use of a prefix quota.";
    quotas(&mut text, "lease_quota_used", help, &usage, |quota| quota.used);
    let help = "Limit of a prefix quota.";
    quotas(&mut text, "lease_quota_max", help, &usage, |quota| quota.max);
    text
}

fn quotas(text: &mut String, name: &str, help: &str, usage: &[QuotaUsage], value: fn(&QuotaUsage) -> u64) {
    // Writing to a string cannot fail.
    let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} gauge");
    for quota in usage {
        let prefix = String::from_utf8_lossy(quota.prefix.as_slice());
        let prefix = prefix
            .replace('\\', "\\\\")
            .replace('"', "\\\"")
            .replace('\n', "\\n");
        let (resource, value) = (quota.resource, value(quota));
        let _ = writeln!(
            text,
            "{name}{{prefix=\"{prefix}\",resource=\"{resource}\"}} {value}"
        );
    }
}
