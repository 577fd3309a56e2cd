//! Dependencies between a crate's modules must point in one direction, as drawn in ARCHITECTURE.md.

use crate::code::CodePath;
use crate::finding::{Finding, expect_none, find_paths};
use crate::workspace::{RUST_FILES, RustFile};

/// A folder that must not import certain modules of its own crate.
struct Wall<'a> {
    folder: &'a str,
    never: &'static [&'static str],
}

fn breaches(wall: &Wall<'_>, files: &[RustFile]) -> Vec<Finding> {
    let inside = files.iter().filter(|file| file.path.starts_with(wall.folder));
    find_paths(inside, |file, path| {
        let module = in_own_crate(&file.path, path);
        module.is_some_and(|module| wall.never.contains(&module))
    })
}

/// Returns the top-level module that `path` enters, if it refers to its own crate through `crate`, `super` or `self`.
fn in_own_crate<'a>(file: &'a str, path: &'a CodePath) -> Option<&'a str> {
    let first = path.segments.first()?;
    if !matches!(first.as_str(), "crate" | "super" | "self") {
        return None;
    }
    let (_, below) = file.split_once("/src/")?;
    let below = below.trim_end_matches(".rs").trim_end_matches("/mod");
    let mut module: Vec<&str> = match first.as_str() {
        "crate" => Vec::new(),
        _ => below.split('/').collect(),
    };
    for segment in &path.segments {
        match segment.as_str() {
            "crate" | "self" => {}
            "super" => drop(module.pop()),
            name => module.push(name),
        }
    }
    module.first().copied()
}

/// Checks that each of `layers`, lowest first, imports only from the layers before it.
fn expect_layers(source: &str, layers: &'static [&'static str]) {
    for (at, layer) in layers.iter().enumerate() {
        let wall = Wall {
            folder: &format!("{source}{layer}"),
            never: layers.split_at(at + 1).1,
        };
        let exists = RUST_FILES.iter().any(|file| file.path.starts_with(wall.folder));
        assert!(exists, "{} does not exist", wall.folder);
        expect_none(
            breaches(&wall, &RUST_FILES),
            "Move what both need into the lower layer, or pass it in.",
        );
    }
}

#[test]
fn the_stores_layers_depend_only_on_lower_ones() {
    let layers = &[
        "runtime",
        "histogram",
        "disk",
        "config",
        "peers",
        "raft",
        "node",
        "cluster",
        "api",
        "server",
        "command_line",
    ];
    expect_layers("lease-store/src/", layers);
}

#[test]
fn the_cores_layers_depend_only_on_lower_ones() {
    // `redis` and `script` only re-export.
    let layers = &[
        "limits",
        "error_chain",
        "types",
        "wire",
        "lua",
        "format",
        "state",
        "commands",
        "machine",
        "redis",
        "script",
    ];
    expect_layers("lease-core/src/", layers);
}

#[test]
fn the_clients_layers_depend_only_on_lower_ones() {
    let layers = &[
        "runtime",
        "transport",
        "error",
        "watchdog",
        "config",
        "lease",
        "client",
    ];
    expect_layers("fence-client/src/", layers);
}

#[test]
fn the_faces_do_not_know_raft() {
    for folder in [
        "lease-store/src/server/resp/",
        "lease-store/src/server/admin/",
        "lease-store/src/api/service/",
    ] {
        let wall = Wall {
            folder,
            never: &["raft"],
        };
        expect_none(
            breaches(&wall, &RUST_FILES),
            "A face asks the store, never Raft: add the answer to crate::api::store.",
        );
    }
}

#[test]
fn the_state_machine_and_the_wire_are_independent() {
    let walls = [
        Wall {
            folder: "lease-core/src/machine/",
            never: &["wire"],
        },
        Wall {
            folder: "lease-core/src/state/",
            never: &["wire"],
        },
    ];
    for wall in walls {
        let mut found = breaches(&wall, &RUST_FILES);
        // The state machine's tests build their commands from the table.
        found.retain(|finding| !finding.file.contains("/tests/"));
        expect_none(
            found,
            "A command is a log format, a request a promise to clients: convert by hand, in lease-store.",
        );
    }
}

#[test]
fn only_the_format_and_the_dispatcher_know_how_a_redis_command_is_logged() {
    const EXEMPT: [&str; 3] = ["/format/", "/commands/dispatch.rs", "tests"];
    let files = RUST_FILES.iter().filter(|file| {
        file.path.starts_with("lease-") && !EXEMPT.iter().any(|exempt| file.path.contains(exempt))
    });
    let forms = [
        ["Step", "Key"],
        ["Step", "Call"],
        ["StepRef", "Key"],
        ["StepRef", "Call"],
    ];
    expect_none(
        find_paths(files, |_, path| forms.iter().any(|form| path.ends_with(form))),
        "Add a method to StepRef in lease-core/src/format/step.rs.",
    );
}

#[test]
fn the_ledgers_layers_depend_only_on_lower_ones() {
    // `event_id` belongs to the layer of `types`, and `config` to that of `ledger`.
    let layers = &[
        "limits",
        "types",
        "clock",
        "core",
        "error",
        "reward_error",
        "store",
        "audit",
        "ledger",
        "rewards",
        "outbox",
        "table",
        "payout",
        "json",
        "archive",
        "http",
        "command_line",
    ];
    let layer_of = |file: &RustFile| {
        let path = file.path.replace("src/event_id", "src/types");
        layers
            .iter()
            .position(|layer| path.starts_with(&format!("reward-ledger/src/{layer}")))
    };
    // Tests drive a lower layer through the public API.
    let files = RUST_FILES.iter().filter(|file| !file.path.contains("tests"));
    let upward = find_paths(files, |file, path| {
        let imported = layers
            .iter()
            .position(|layer| in_own_crate(&file.path, path) == Some(layer));
        layer_of(file).is_some_and(|own| imported > Some(own))
    });
    expect_none(upward, "Move what both need into the lower layer, or pass it in.");
}

#[test]
fn the_ledgers_stores_do_not_know_each_other() {
    for (own, other) in [("postgres", "embedded"), ("embedded", "postgres")] {
        let folder = format!("reward-ledger/src/store/{own}/");
        let files = RUST_FILES.iter().filter(|file| file.path.starts_with(&folder));
        let crossings = find_paths(files, |file, path| {
            in_own_crate(&file.path, path).is_some() && path.segments.iter().any(|segment| segment == other)
        });
        expect_none(crossings, "Move what both need into reward-ledger/src/store/.");
    }
}

#[cfg(test)]
mod samples {
    use super::*;

    #[test]
    fn a_wall_is_seen_through_crate_super_and_groups() {
        let wall = Wall {
            folder: "lease-store/src/api/",
            never: &["raft"],
        };
        let caught = |path: &str, text: &str| !breaches(&wall, &[RustFile::new(path, text)]).is_empty();
        assert!(caught(
            "lease-store/src/api/mod.rs",
            "use crate::{raft::node::RaftNode, store};"
        ));
        assert!(caught(
            "lease-store/src/api/store.rs",
            "use super::super::raft::node;"
        ));
        assert!(caught(
            "lease-store/src/api/mod.rs",
            "fn f() { crate::raft::node::start() }"
        ));
        assert!(!caught("lease-store/src/api/store.rs", "use super::raft::node;"));
        assert!(!caught("lease-store/src/node/mod.rs", "use crate::raft::node;"));
    }
}
