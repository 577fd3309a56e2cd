//! `INFO`. It reports this node's state without contacting the leader.

use std::fmt::Display;
use std::sync::atomic::Ordering;

use lease_core::Database;
use lease_core::limits::DATABASES_MAX;
use lease_core::machine::LeaseMachine;
use lease_core::wire::{Reply, Request};

use super::REDIS_VERSION;
use super::connection::Connection;
use super::sentinel::Mode;
use super::verb::is;
use crate::runtime::{Rt as _, Tokio};

type Section = (&'static str, fn(&Connection) -> String);

const STANDALONE: &[Section] = &[
    ("Server", server),
    ("Clients", clients),
    ("Memory", memory),
    // Some clients refuse a server that is loading.
    ("Persistence", |_| lines(&[("loading", &0)])),
    ("Stats", stats),
    // If it sees replicas, Redisson follows each lock script with a WAIT.
    ("Replication", |_| {
        lines(&[("role", &"master"), ("connected_slaves", &0)])
    }),
    ("Cluster", cluster),
    ("Keyspace", keyspace),
];

const SENTINEL: &[Section] = &[
    ("Server", server),
    ("Clients", clients),
    ("Sentinel", Connection::sentinel_info),
];

impl Connection {
    /// `INFO [section ..]`
    pub(super) fn info(&self, request: &Request) -> Reply {
        let is_asked = |name: &str| request.args().skip(1).any(|word| is(word, name));
        let wants_all = request.len() == 1 || ["default", "all", "everything"].into_iter().any(is_asked);
        let sections = match self.facts.mode {
            Mode::Standalone => STANDALONE,
            Mode::Sentinel => SENTINEL,
        };
        let wanted = sections.iter().filter(|(title, _)| wants_all || is_asked(title));
        let text = wanted.map(|(title, section)| format!("# {title}\r\n{}\r\n", section(self)));
        Reply::Verbatim(text.collect::<String>().into())
    }
}

fn lines(fields: &[(&str, &dyn Display)]) -> String {
    fields
        .iter()
        .map(|(key, value)| format!("{key}:{value}\r\n"))
        .collect()
}

fn server(connection: &Connection) -> String {
    let facts = &connection.facts;
    lines(&[
        ("redis_version", &REDIS_VERSION),
        ("server", &"lease-store"),
        ("lease_version", &env!("CARGO_PKG_VERSION")),
        ("redis_mode", &facts.mode.name()),
        ("arch_bits", &usize::BITS),
        ("process_id", &std::process::id()),
        ("tcp_port", &facts.port),
        ("uptime_in_seconds", &(Tokio::now() - facts.started_at).as_secs()),
    ])
}

fn clients(connection: &Connection) -> String {
    lines(&[
        (
            "connected_clients",
            &connection.facts.connections.load(Ordering::Relaxed),
        ),
        ("maxclients", &connection.facts.connections_max),
        ("blocked_clients", &connection.registration.registry.waiting()),
    ])
}

/// Allocations are not counted, so `used_memory` is the resident size. Without `/proc` those fields are omitted.
fn memory(connection: &Connection) -> String {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let resident = [
        ("used_memory", "VmRSS:"),
        ("used_memory_rss", "VmRSS:"),
        ("used_memory_peak", "VmHWM:"),
    ];
    let resident = resident.into_iter().filter_map(|(key, label)| {
        let value = status.lines().find_map(|line| line.strip_prefix(label))?;
        let kib: u64 = value.trim().strip_suffix(" kB")?.parse().ok()?;
        Some(lines(&[(key, &kib.saturating_mul(1_024))]))
    });
    let bytes = connection.store.stats().bytes;
    let state = lines(&[
        ("used_memory_dataset", &bytes),
        ("maxmemory", &0),
        ("maxmemory_policy", &"noeviction"),
        ("lease_state_bytes", &bytes),
    ]);
    resident.chain([state]).collect()
}

fn stats(connection: &Connection) -> String {
    let stats = connection.store.stats();
    lines(&[
        ("lease_last_token", &stats.last_token),
        ("lease_waiters", &stats.waiters),
        ("number_of_cached_scripts", &connection.store.scripts_held()),
    ])
}

fn cluster(connection: &Connection) -> String {
    let was_restored = connection.store.read_local(LeaseMachine::was_restored);
    lines(&[
        ("cluster_enabled", &0),
        ("lease_cluster_id", &connection.store.cluster_id()),
        ("lease_cluster_restored", &u8::from(was_restored)),
    ])
}

fn keyspace(connection: &Connection) -> String {
    let now = connection.store.estimated_time();
    connection.store.read_local(|machine| {
        let databases = (0..u64::from(DATABASES_MAX)).filter_map(|number| Database::new(number).ok());
        let databases = databases.filter_map(|database| {
            let (keys, (expires, deadline)) = (machine.held_in(database), machine.expiring_in(database));
            let ttl = deadline.millis_since(now.max(machine.now()));
            (keys > 0).then(|| format!("db{database}:keys={keys},expires={expires},avg_ttl={ttl}\r\n"))
        });
        databases
            .chain([lines(&[("lease_leases", &machine.stats().leases)])])
            .collect()
    })
}
