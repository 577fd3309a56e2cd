//! The `fence` command.

mod cluster_id;
mod connecting;
mod job;
mod job_end;
mod lock;
mod messages;
mod ordinary_jobs;
mod session;
mod signals;
mod terminal;
mod waits;
mod watch;
mod watchdog;

use serde_json::Value;
use tests::fence::fence;
use tests::launch::Launch;
use tests::node::{Exit, Node};
use tests::tunnel::Certificates;

/// For a test that waits for a renewal. Two thirds of it are left at each one, which outlasts a stall of the host.
const SHORT_TTL: &str = "6s";

/// Runs `fence` to completion, with `line` split at spaces.
fn run(node: &Node, line: &str) -> Exit {
    fence(node.resp(), line.split(' ')).wait()
}

/// Runs `fence --json`, and parses each line of its output.
fn answers(node: &Node, line: &str) -> Vec<Value> {
    let exit = run(node, &format!("{line} --json"));
    exit.expect_clean();
    let lines = exit.stdout.lines();
    lines.map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[test]
fn a_script_takes_renews_and_releases_a_lease_by_its_token() {
    let node = Launch::in_memory().start();
    let taken = run(&node, "acquire job --ttl 60s --owner me --meta build-7");
    taken.expect_clean();
    let token = taken.stdout.trim();
    assert!(token.parse::<u64>().is_ok(), "only the token: {taken:?}");

    let held = &answers(&node, "get job")[0];
    assert_eq!(held["owner"], "me");
    assert_eq!(held["meta"], "build-7");
    assert_eq!(held["token"].to_string(), token);
    assert!(held["remaining_ms"].as_u64().unwrap() > 30_000);

    let refused = run(&node, "acquire job --ttl 60s");
    assert_eq!((refused.code, refused.stdout.as_str()), (Some(3), ""));
    assert!(refused.stderr.contains("held by me"), "{refused:?}");

    let renewed = &answers(&node, &format!("renew job {token} --ttl 10m"))[0];
    assert!(renewed["remaining_ms"].as_u64().unwrap() > 500_000);
    run(&node, &format!("release job {token}")).expect_clean();
    let again = run(&node, &format!("release job {token}"));
    assert_eq!(again.code, Some(3), "{again:?}");
    let late = run(&node, &format!("renew job {token}"));
    assert_eq!(late.code, Some(3), "{late:?}");
    assert!(late.stdout.contains("released"), "{late:?}");
    assert_eq!(run(&node, "get job").code, Some(3));
}

#[test]
fn one_request_id_gets_one_lease() {
    let node = Launch::in_memory().start();
    let ask = || run(&node, "acquire job --ttl 60s --owner me --request deploy-12");
    let (first, second) = (ask(), ask());
    first.expect_clean();
    second.expect_clean();
    assert_eq!(first.stdout, second.stdout);
}

#[test]
fn acquire_requires_a_ttl_and_a_request_id_requires_an_owner() {
    let node = Launch::in_memory().start();
    for (line, missing) in [
        ("acquire job", "--ttl"),
        ("acquire job --ttl 60s --request deploy-12", "--owner"),
    ] {
        let exit = run(&node, line);
        assert_eq!(exit.code, Some(2), "{exit:?}");
        exit.expect_failure(&[missing]);
    }
    assert_eq!(node.client().say("DBSIZE"), ":0");
}

#[test]
fn an_operator_lists_leases_ends_one_and_reads_its_history() {
    let node = Launch::in_memory().start();
    for name in ["job:b", "job:a", "other"] {
        run(&node, &format!("acquire {name} --ttl 60s --owner me")).expect_clean();
    }
    let mut names: Vec<String> = answers(&node, "list job:")
        .iter()
        .map(|lease| lease["name"].as_str().unwrap().to_owned())
        .collect();
    names.sort();
    assert_eq!(names, ["job:a", "job:b"]);
    assert_eq!(answers(&node, "list").len(), 3);

    run(&node, "force job:a --reason stuck").expect_clean();
    let events = answers(&node, "history job:a");
    assert_eq!(
        (&events[0]["event"], &events[1]["event"]),
        (&"ended".into(), &"granted".into())
    );
    assert_eq!(events[0]["reason"], "forced: stuck");
    assert_eq!(run(&node, "force job:a --reason again").code, Some(3));
}

#[test]
fn bad_arguments_and_a_store_that_is_away_have_codes_of_their_own() {
    let node = Launch::in_memory().start();
    assert_eq!(run(&node, "acquire job --ttl soon").code, Some(2));
    assert_eq!(run(&node, "lock job").code, Some(2), "no command");
    let address = node.resp();
    node.kill();
    // Each retries for seconds, so they run at once.
    let running = ["get job", "lock job -- true", "watch job"].map(|line| fence(address, line.split(' ')));
    let [get, lock, watch] = running.map(Node::wait);
    assert_eq!(get.code, Some(1), "{get:?}");
    assert!(
        get.stderr.contains("request to the lease store failed"),
        "{get:?}"
    );
    assert_eq!(lock.code, Some(125), "{lock:?}");
    assert_eq!(watch.code, Some(1), "{watch:?}");
}

#[test]
fn a_store_that_speaks_tls_is_reached_by_its_authority() {
    let certificates = Certificates::new();
    let node = Launch::in_memory().args(certificates.of_node(1)).start();
    let authority = certificates.authority();
    let authority = authority.to_str().unwrap();
    let taken = fence(
        node.resp(),
        ["acquire", "job", "--ttl", "60s", "--tls-ca", authority],
    )
    .wait();
    taken.expect_clean();
    let plain = fence(node.resp(), ["get", "job"]).wait();
    plain.expect_failure(&["this port requires TLS"]);
    // No CA in the system's trust store signed the certificate.
    let doubted = fence(node.resp(), ["watch", "job", "--tls"]).wait();
    assert_eq!(doubted.code, Some(1), "{doubted:?}");
}

#[test]
fn completions_know_the_commands() {
    let node = Launch::in_memory().start();
    for shell in ["bash", "zsh", "fish"] {
        let script = run(&node, &format!("completions {shell}"));
        script.expect_clean();
        assert!(script.stdout.contains("history"), "{shell}");
    }
}
