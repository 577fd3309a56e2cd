//! `CONFIG`, `FUNCTION`, `LATENCY`, `SLOWLOG`, `TIME` and `WAIT`, which Redis clients and tools send routinely.

use lease_core::redis::{matches, read_integer};
use lease_core::wire::{Reply, Request};

use super::verb::{err, is, subcommand, unknown_subcommand, wrong_arity};
use crate::runtime::{Tokio, unix_time};

/// Answers `CONFIG GET pattern ..` for the few settings that clients read, with values that describe this server.
pub(super) fn config(databases: u8, request: &Request) -> Reply {
    if !is(request.arg(1).unwrap_or_default(), "GET") {
        return unknown_subcommand(request);
    }
    if request.len() < 3 {
        return wrong_arity("config|get");
    }
    let databases = databases.to_string();
    let known: [(&'static str, &str); 8] = [
        ("appendfsync", "always"),
        ("appendonly", "yes"),
        ("databases", &databases),
        ("maxmemory", "0"),
        ("maxmemory-policy", "noeviction"),
        ("replica-read-only", "no"),
        ("save", ""),
        ("timeout", "0"),
    ];
    let patterns: Vec<Vec<u8>> = request.args().skip(2).map(<[u8]>::to_ascii_lowercase).collect();
    let asked = known
        .into_iter()
        .filter(|(name, _)| patterns.iter().any(|pattern| matches(pattern, name.as_bytes())));
    Reply::Map(
        asked
            .map(|(name, value)| (Reply::word(name), Reply::bulk(value)))
            .collect(),
    )
}

/// Answers `FUNCTION` as Redis does when no function is loaded.
pub(super) fn function(request: &Request) -> Reply {
    match subcommand(request).0.as_str() {
        "flush" => Reply::OK,
        "list" => Reply::Array(Vec::new()),
        _ => unknown_subcommand(request),
    }
}

/// Answers `LATENCY` as Redis does with its latency monitor disabled.
pub(super) fn latency(request: &Request) -> Reply {
    match subcommand(request).0.as_str() {
        "latest" | "history" => Reply::Array(Vec::new()),
        "histogram" => Reply::Map(Vec::new()),
        "reset" => Reply::Integer(0),
        _ => unknown_subcommand(request),
    }
}

/// Answers `SLOWLOG` as Redis does with its slow log disabled.
pub(super) fn slowlog(request: &Request) -> Reply {
    match subcommand(request).0.as_str() {
        "get" => Reply::Array(Vec::new()),
        "len" => Reply::Integer(0),
        "reset" => Reply::OK,
        _ => unknown_subcommand(request),
    }
}

/// Answers `TIME` with this node's wall clock, on which no lease's expiry depends.
pub(super) fn time() -> Reply {
    let now = unix_time::<Tokio>();
    let (seconds, micros) = (now.as_secs().to_string(), now.subsec_micros().to_string());
    Reply::Array(vec![Reply::bulk(seconds), Reply::bulk(micros)])
}

/// Answers `WAIT replicas milliseconds` with 0, because there are no replicas in Redis's sense. Every acknowledged
/// write is already on the disks of a majority.
pub(super) fn wait(request: &Request) -> Reply {
    let number = |at| read_integer(request.arg(at).unwrap_or_default());
    match (number(1), number(2)) {
        (Ok(_), Ok(millis)) if millis >= 0 => Reply::Integer(0),
        (Ok(_), Ok(_)) => err("timeout is negative"),
        (Ok(_), Err(_)) => err("timeout is not an integer or out of range"),
        (Err(refused), _) => refused.into(),
    }
}
