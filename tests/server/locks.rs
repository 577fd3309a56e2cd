//! `LEASE.LOCK` over RESP: its replies, and how other commands and the dashboard see its leases.

use lease_core::wire::ListReply;
use serde_json::{Value, json};
use tests::http::Events;
use tests::{Launch, Node};

use crate::users::{Guarded, usual};

/// A node whose first token is 101.
fn node() -> Node {
    Launch::in_memory().args(["--token-floor", "100"]).start()
}

#[test]
fn a_grant_lists_the_tokens_of_each_name() {
    let node = node();
    let mut client = node.client();
    for (command, reply) in [
        (
            "LEASE.LOCK 2 b a me 60000 r1",
            r#"["granted", :101, :60000, :0, [[:101, :101], [:102, :102]]]"#,
        ),
        ("LEASE.RELEASE a 102", r#"["released"]"#),
        ("LEASE.LOCK 2 b a me 60000 r1", r#"["ended", :102, "released"]"#),
        ("DEL a b", ":1"),
        (
            "COMMAND INFO lease.lock",
            r#"[["lease.lock", :-1, [+write, +no_multi, +movablekeys], :0, :0, :0, [], [], [], []]]"#,
        ),
        (
            "LEASE.LOCK 1 a me 60000 r2",
            r#"["granted", :103, :60000, :0, [[:103, :103]]]"#,
        ),
        (
            "lease.lock 1 s me 60000 r3 shared",
            r#"["granted", :105, :60000, :0, [[:105, :104]]]"#,
        ),
        (
            "LEASE.LOCK 1 s you 9000 r4 SHARED",
            r#"["granted", :106, :9000, :0, [[:106, :104]]]"#,
        ),
        ("LEASE.RELEASE s 104", r#"["lost", "unknown"]"#),
        ("LEASE.RENEW s 106 70000", r#"["renewed", :70000]"#),
        ("SET s other NX", "nil"),
        ("TYPE s", "+shared"),
        ("KEYS s*", r#"["s"]"#),
        ("DBSIZE", ":2"),
    ] {
        assert_eq!(client.say(command), reply, "{command}");
    }
    for (command, parts) in [
        ("GET s", ["-WRONGTYPE", "key"]),
        ("LEASE.GET s", [r#"["shared (2 holders)""#, ":104, :"]),
        (
            "LEASE.ACQUIRE s me 1000",
            [r#"["held", :104"#, "shared (2 holders)"],
        ),
        (
            "LEASE.LIST PREFIX s",
            [r#"["s", "me", :105"#, r#"["s", "you", :106"#],
        ),
        (
            "LEASE.HISTORY s",
            [r#""granted", :105, "me""#, r#""granted", :106, "you""#],
        ),
        (
            "LEASE.LOCK 1 s me 1000 r5 LIMIT 2",
            ["-ERR 's' is held as a shared lease", "with limit 2"],
        ),
        (
            "LEASE.LOCK 2 s s me 1000 r5",
            ["-BADNAME", "number 2 is given twice"],
        ),
        ("LEASE.LOCK", ["-ERR syntax error", "use LEASE.LOCK numnames"]),
    ] {
        let reply = client.say(command);
        assert!(
            parts.iter().all(|part| reply.contains(part)),
            "{command}: {reply}"
        );
    }
}

#[test]
fn a_listing_does_not_overstate_the_time_left_after_pexpire() {
    let node = node();
    let mut client = node.client();
    client.say("LEASE.LOCK 1 s me 90000000 r SHARED");
    assert_eq!(client.say("PEXPIRE s 60000"), ":1");
    let listed = ListReply::from_reply(client.call("LEASE.LIST")).unwrap();
    assert!(
        matches!(listed.leases[0].remaining_ms, Some(1..=60_000)),
        "{listed:?}"
    );
}

#[test]
fn every_name_needs_permission() {
    let guarded = Guarded::with(&usual());
    let mut worker = guarded.user("worker");
    let denied = worker.say("LEASE.LOCK 2 lock:reward:1 other me 60000 r");
    assert_eq!(
        denied,
        "-NOPERM User worker has no permissions to access the 'other' key"
    );
    let allowed = "LEASE.LOCK 2 lock:reward:1 lock:reward:2 me 60000 r";
    assert!(guarded.user("looker").say(allowed).starts_with("-NOPERM"));
    assert!(worker.say(allowed).starts_with(r#"["granted""#));
}

#[test]
fn a_rate_quota_counts_the_first_name() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("quotas");
    std::fs::write(&path, "slow: requests=1\n").unwrap();
    let node = Launch::in_memory()
        .args(["--quotas-file".as_ref(), path.as_os_str()])
        .start();
    let mut client = node.client();
    let mut replies = (0..100).map(|id| client.say(&format!("LEASE.LOCK 1 slow:a me 1000 {id} SHARED")));
    assert!(replies.any(|reply| reply.starts_with("-LIMIT")));
}

#[test]
fn the_dashboard_shows_each_holder_of_a_semaphore() {
    let node = node();
    let mut client = node.client();
    client.say("LEASE.LOCK 1 gateway me 60000 r LIMIT 8 PERMITS 3");
    client.say("LEASE.LOCK 1 gateway you 60000 r LIMIT 8");
    let mut events = Events::listen(node.admin(), "/v1/live?prefix=gateway").unwrap();
    let live: Value = serde_json::from_str(&events.next_data().unwrap()).unwrap();
    let leases = live["leases"].as_array().unwrap().iter();
    let shown = leases.map(|lease| json!([lease["owner"], lease["token"], lease["share"]]));
    assert_eq!(
        Value::from_iter(shown),
        json!([
            ["me", 102, {"fence": 101, "permits": 3, "limit": 8}],
            ["you", 103, {"fence": 101, "permits": 1, "limit": 8}],
        ])
    );
}
