//! The admin address: health, readiness, metrics and the state of the cluster.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use serde_json::Value;
use tests::clock::{Deadline, SOON, wait_until};
use tests::service::Service;
use tests::{Launch, Node, http};

pub(crate) fn metrics(node: &Node) -> BTreeMap<String, f64> {
    let answer = http::get(node.admin(), "/metrics");
    assert_eq!(answer.status, 200);
    let kind = answer.header("content-type").unwrap();
    assert!(kind.starts_with("text/plain; version=0.0.4"), "{kind}");
    parse_prometheus(&answer.body)
}

/// Parses Prometheus's text format strictly: each sample must follow its help and type, and no name may repeat.
fn parse_prometheus(text: &str) -> BTreeMap<String, f64> {
    assert!(text.ends_with('\n'));
    let (mut helped, mut typed, mut samples) = (Vec::new(), BTreeMap::new(), BTreeMap::new());
    for line in text.lines() {
        if let Some(help) = line.strip_prefix("# HELP ") {
            let (name, help) = help.split_once(' ').unwrap();
            assert!(!help.is_empty() && !helped.contains(&name), "{line}");
            helped.push(name);
        } else if let Some(kind) = line.strip_prefix("# TYPE ") {
            let (name, kind) = kind.split_once(' ').unwrap();
            assert!(["counter", "gauge", "histogram"].contains(&kind), "{line}");
            assert_eq!(kind == "counter", name.ends_with("_total"), "{line}");
            typed.insert(name, kind);
        } else {
            let (name, value) = line.split_once(' ').unwrap();
            let plain = name.split('{').next().unwrap();
            assert!(
                plain
                    .chars()
                    .all(|letter| letter.is_ascii_lowercase() || "_:".contains(letter)),
                "{line}"
            );
            let parts = ["_bucket", "_sum", "_count"].map(|part| plain.strip_suffix(part));
            let histogram = parts
                .into_iter()
                .flatten()
                .find(|name| typed.get(name) == Some(&"histogram"));
            let family = histogram.unwrap_or(plain);
            assert!(helped.contains(&family) && typed.contains_key(family), "{line}");
            let has_labels = plain.ends_with("_bucket") || plain.ends_with("_info");
            assert_eq!(name != plain, has_labels, "{line}");
            assert_eq!(
                samples.insert(name.to_owned(), value.parse().unwrap()),
                None,
                "{line}"
            );
        }
    }
    samples
}

#[test]
fn a_node_that_serves_is_healthy_and_ready() {
    let node = Launch::in_memory().start();
    for (path, body) in [("/healthz", "ok\n"), ("/readyz", "ready\n")] {
        let answer = http::get(node.admin(), path);
        assert_eq!((answer.status, answer.body.as_str()), (200, body));
    }
    assert_eq!(http::get(node.admin(), "/no-such-thing").status, 404);
    assert_eq!(http::request(node.admin(), "POST", "/healthz").status, 405);
    node.stop();
}

#[test]
fn counters_move_with_what_is_asked() {
    let node = Launch::in_memory().start();
    let before = metrics(&node);
    let mut client = node.client();
    assert_eq!(client.say("SET a b NX"), "+OK");
    assert!(
        client
            .say("LEASE.ACQUIRE c d 60000 REQ r")
            .starts_with("[\"granted\"")
    );
    assert!(client.say("NONSENSE").starts_with("-ERR"));
    let mut waiter = node.client();
    waiter.send("LEASE.ACQUIRE a w 60000 WAIT 60000");
    let after = wait_until("somebody waits", || {
        let now = metrics(&node);
        (now["lease_waiters"] == 1.0).then_some(now)
    });
    assert_eq!(after["lease_leases_held"], 2.0);
    assert_eq!(after["lease_parked_callers"], 1.0);
    assert_eq!(after["lease_requests_remembered"], 1.0);
    assert_eq!(after["lease_raft_leading"], 1.0);
    assert_eq!(after["lease_connections"], 2.0);
    let grew = |name: &str| after[name] - before[name];
    assert_eq!(grew("lease_connections_accepted_total"), 2.0);
    assert!(grew("lease_commands_proposed_total") >= 3.0, "{after:#?}");
    assert!(grew("lease_raft_applied_index") >= 3.0, "{after:#?}");
    assert_eq!(grew("lease_last_token"), 2.0);
    assert!(grew("lease_commit_seconds_count") >= 3.0, "{after:#?}");
    let below_all = after["lease_commit_seconds_bucket{le=\"+Inf\"}"];
    assert_eq!(below_all, after["lease_commit_seconds_count"]);
    assert_eq!(
        grew("lease_requests_total"),
        3.0,
        "also those of a connection that is still open"
    );
    assert_eq!(grew("lease_request_errors_total"), 1.0);
    node.stop();
}

#[test]
fn both_servers_report_their_version_and_their_process() {
    let now = || SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs_f64();
    let before = now();
    let (node, ledger) = (Launch::in_memory().start(), Service::start("memory:", &[]));
    for (address, program) in [(node.admin(), "lease"), (ledger.address(), "reward_ledger")] {
        let metric = |name: &str| http::metric(address, name).unwrap_or_else(|| panic!("no {name}"));
        let version = env!("CARGO_PKG_VERSION");
        assert!(metric(&format!("{program}_build_info{{version=\"{version}\"}}")) > 0.0);
        if cfg!(target_os = "linux") {
            // The boot time and the start after it are each rounded down to a second.
            assert!((before - 2.0..=now()).contains(&metric("process_start_time_seconds")));
            assert!(metric("process_cpu_seconds_total") >= 0.0);
            assert!(metric("process_resident_memory_bytes") > 1e6);
            assert!((4.0..metric("process_max_fds")).contains(&metric("process_open_fds")));
        }
    }
    assert_eq!(http::metric(node.admin(), "lease_data_dir_bytes"), None);
}

#[test]
fn the_size_of_the_data_directory_is_that_of_its_files() {
    let directory = tempfile::tempdir().unwrap();
    let node = Launch::in_directory(directory.path()).start();
    assert_eq!(node.client().say("SET a b"), "+OK");
    wait_until("the sizes agree", || {
        let folders = ["log", "snapshots"].map(|name| std::fs::read_dir(directory.path().join(name)));
        let files = folders.into_iter().flat_map(Result::unwrap);
        let bytes: u64 = files
            .filter_map(|file| Some(file.ok()?.metadata().ok()?.len()))
            .sum();
        (bytes > 0 && http::metric(node.admin(), "lease_data_dir_bytes") == Some(bytes as f64)).then_some(())
    });
}

#[test]
fn the_cluster_is_shown_with_numbers() {
    let directory = tempfile::tempdir().unwrap();
    let node = Launch::in_directory(directory.path())
        .args(["--node-id", "3"])
        .start();
    let answer = http::get(node.admin(), "/v1/cluster");
    assert_eq!(
        (answer.status, answer.header("content-type")),
        (200, Some("application/json"))
    );
    let cluster: Value = serde_json::from_str(&answer.body).unwrap();
    assert_eq!(cluster["node"], 3);
    assert_eq!(cluster["leader"], 3);
    assert!(cluster["term"].as_u64().unwrap() >= 1, "{cluster}");
    assert!(cluster["applied_index"].as_u64().unwrap() >= 1, "{cluster}");
    let members = cluster["members"].as_array().unwrap();
    assert_eq!(members.len(), 1);
    assert_eq!(
        (&members[0]["node"], &members[0]["role"]),
        (&Value::from(3), &Value::from("voter"))
    );
    node.stop();
}

#[test]
fn a_change_needs_the_password_and_is_refused_from_another_origin() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("password");
    std::fs::write(&file, "s3cret\n").unwrap();
    let node = Launch::in_memory()
        .args(["--password-file".as_ref(), file.as_os_str()])
        .start();
    let transfer = || http::Request::new("POST", "/v1/cluster/transfer").json(r#"{"to": 2}"#);
    let answer = |request: http::Request<'_>| {
        let answer = request.send(node.admin()).unwrap();
        let kind = answer.header("content-type").unwrap_or_default();
        assert_eq!(kind, "application/problem+json", "{answer:?}");
        let problem: Value = serde_json::from_str(&answer.body).unwrap();
        (answer.status, problem["type"].as_str().unwrap().to_owned())
    };
    let urn = |kind: &str| format!("urn:lease-store:problem:{kind}");
    let shown = |secret: &str| transfer().header("authorization", format!("Bearer {secret}"));
    assert_eq!(answer(transfer()), (401, urn("unauthorized")));
    assert_eq!(answer(shown("wrong")), (401, urn("unauthorized")));
    let foreign = shown("s3cret").header("origin", "http://evil.example");
    assert_eq!(answer(foreign), (403, urn("foreign-origin")));
    // The token is accepted, and the request fails because there is no such node.
    assert_eq!(answer(shown("s3cret")), (409, urn("refused")));
    // Read-only routes still need no token.
    assert_eq!(http::get(node.admin(), "/v1/cluster").status, 200);
    node.stop();
}

#[test]
fn half_a_request_is_cut_off_in_time() {
    use std::io::{Read as _, Write as _};
    let node = Launch::in_memory().start();
    let mut socket = std::net::TcpStream::connect(node.admin()).unwrap();
    socket.set_read_timeout(Some(SOON)).unwrap();
    socket.write_all(b"GET /healthz HT").unwrap();
    let mut rest = Vec::new();
    // The server may or may not send an error, but must close the connection.
    socket.read_to_end(&mut rest).unwrap();
    assert!(!rest.starts_with(b"HTTP/1.1 200"));
    node.stop();
}

#[test]
fn a_request_that_is_no_http_harms_nobody() {
    use std::io::Write as _;
    let node = Launch::in_memory().start();
    for bytes in [
        &b"*1\r\n$4\r\nPING\r\n"[..],
        b"GET\r\n\r\n",
        b"\0\0\0\0\r\n\r\n",
        b"GET /healthz HTTP/1.1\r\n",
    ] {
        let mut socket = std::net::TcpStream::connect(node.admin()).unwrap();
        socket.write_all(bytes).unwrap();
    }
    assert_eq!(http::get(node.admin(), "/healthz").status, 200);
    node.stop();
}

/// Tests that bound the time of a stop.
mod timed {
    use super::*;

    #[test]
    fn peers_that_send_nothing_take_few_connections_and_hold_up_no_shutdown() {
        use std::io::Write as _;
        let node = Launch::in_memory().start();
        let connect = || std::net::TcpStream::connect(node.admin()).unwrap();
        let mut refused: Vec<_> = (0..64).map(|_| connect()).collect();
        for socket in &mut refused {
            socket
                .write_all(b"GET /v1/backup HTTP/1.1\r\nhost: x\r\n\r\n")
                .unwrap();
            socket.peek(&mut [0]).unwrap();
        }
        let mut half: Vec<_> = (0..32).map(|_| connect()).collect();
        for socket in &mut half {
            socket.write_all(b"GET /healthz HT").unwrap();
        }
        let _silent: Vec<_> = (0..40).map(|_| connect()).collect();
        assert_eq!(
            http::get(node.admin(), "/healthz").status,
            200,
            "a probe replaces the oldest connection"
        );
        let deadline = Deadline::after(Duration::from_secs(4));
        node.stop();
        assert!(deadline.left().is_some(), "half a request holds the shutdown up");
    }
}
