//! The total limits as settings.

use tests::clock::wait_until;
use tests::resp::{encoded, words};
use tests::{Launch, Node, http, run_command};

#[test]
fn limits_follow_the_settings_and_a_restart_replays_the_old_ones() {
    let directory = tempfile::tempdir().unwrap();
    let (data, file) = (directory.path().join("data"), directory.path().join("config"));
    std::fs::write(
        &file,
        "max-leases = 9\nmax-state-bytes = 100\nmax-waiters = 7\nmax-waiters-per-name = 1",
    )
    .unwrap();
    let launch = Launch::on_new_store(&data).env("LEASE_STORE_CONFIG", &file);
    let node = launch.args(["--max-leases", "1"]).start();
    let (mut client, mut waiter) = (node.client(), node.client());
    assert!(
        client
            .say(&format!("SET a {}", "x".repeat(100)))
            .starts_with("-LIMIT")
    );
    assert_eq!(client.say("SET a v"), "+OK");
    assert!(client.say("SET b v").starts_with("-LIMIT"));
    waiter.send("LEASE.ACQUIRE a w 1000 WAIT 60000");
    wait_until("one waits", || {
        (http::metric(node.admin(), "lease_longest_queue")? == 1.0).then_some(())
    });
    assert!(
        client
            .say("LEASE.ACQUIRE a x 1000 WAIT 60000")
            .starts_with("-LIMIT")
    );
    assert_eq!(http::metric(node.admin(), "lease_waiters_max"), Some(7.0));
    node.kill();
    let node = Launch::in_directory(&data).args(["--max-leases", "2"]).start();
    assert_eq!(node.client().say("SET b v NX"), "+OK");
    assert_eq!(
        http::metric(node.admin(), "lease_state_machine_version"),
        Some(6.0)
    );
}

#[test]
fn a_limit_that_is_not_set_keeps_its_stored_value_across_restarts_and_a_restore() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name| directory.path().join(name).to_str().unwrap().to_owned();
    let start = |name, arguments: &[&str]| Launch::in_directory(path(name).as_ref()).args(arguments).start();
    let limits = |node: &Node| {
        ["lease_leases_held_max", "lease_waiters_max"].map(|name| http::metric(node.admin(), name).unwrap())
    };
    start("data", &["--max-leases", "5", "--max-waiters", "7"]).stop();
    let node = start("data", &[]);
    assert_eq!(limits(&node), [5.0, 7.0]);
    node.stop();
    let node = start("data", &["--max-waiters", "8"]);
    assert_eq!(limits(&node), [5.0, 8.0]);
    let admin = format!("http://{}", node.admin());
    run_command(["backup", &path("backup"), "--admin", &admin]).expect_clean();
    let (backup, restored) = (path("backup"), path("restored"));
    run_command(["restore", &backup, "--data-dir", &restored, "--hold-off", "0s"]).expect_clean();
    assert_eq!(limits(&start("restored", &[])), [5.0, 8.0]);
}

#[test]
fn a_limit_must_be_a_positive_integer() {
    for value in ["0", "-1", "2GB", ""] {
        let exit = Launch::in_memory()
            .args([format!("--max-state-bytes={value}")])
            .run_to_end();
        exit.expect_failure(&["--max-state-bytes", "positive integer"]);
    }
}

#[test]
fn a_single_node_enforces_shares_from_its_first_request_and_escapes_prefixes_in_metrics() {
    let quotas = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&quotas, "a requests=1000\nq\"\\ leases=3\n").unwrap();
    let launch = Launch::in_memory().env("LEASE_STORE_QUOTAS_FILE", quotas.path());
    let node = launch.args(["--max-request-ids", "2"]).start();
    let granted = |name| {
        node.client()
            .say(&format!("LEASE.ACQUIRE {name} me 60000 REQ r"))
            .contains("granted")
    };
    assert_eq!(["a1", "a2", "b1", "b2"].map(granted), [true, false, true, false]);
    let series = r#"lease_quota_max{prefix="q\"\\",resource="leases"}"#;
    assert_eq!(http::metric(node.admin(), series), Some(3.0));
}

#[test]
fn a_request_with_too_many_arguments_gets_limit_and_the_connection_stays_usable() {
    let node = Launch::in_memory().start();
    let mut client = node.client();
    for count in [65_536, 70_000, 700_000] {
        client.send_raw(&encoded(&[vec!["MGET"], vec!["k"; count]].concat()));
        let reply = client.hear();
        assert!(reply.starts_with("-LIMIT the request is too large"), "{reply}");
        assert_eq!(client.say("PING"), "+PONG");
    }
}

#[test]
fn holders_renew_and_release_while_every_total_and_quota_is_exceeded() {
    const LEAVE: &str =
        "redis.call('hdel', KEYS[1], ARGV[1]) return redis.call('set', KEYS[2], 1, 'px', 9000)";
    let directory = tempfile::tempdir().unwrap();
    let (data, quotas) = (directory.path().join("data"), directory.path().join("quotas"));
    let node = Launch::in_directory(&data).args(["--token-floor", "100"]).start();
    for command in [
        "LEASE.ACQUIRE l:native me 600000 REQ r1",
        "LEASE.LOCK 1 l:shared me 600000 r2 SHARED",
        "SET l:string me NX PX 600000",
        "HSET l:hash me 1 you 1",
        "ZADD l:sorted 1 me 1 you",
    ] {
        assert!(!node.client().say(command).starts_with('-'), "{command}");
    }
    node.stop();
    std::fs::write(&quotas, "l: leases=1 waiters=1 requests=1").unwrap();
    let totals = [
        "leases",
        "state-bytes",
        "waiters",
        "waiters-per-name",
        "request-ids",
    ];
    let launch = Launch::in_directory(&data).env("LEASE_STORE_QUOTAS_FILE", &quotas);
    let node = launch
        .args(totals.map(|total| format!("--max-{total}=1")))
        .start();
    let mut client = node.client();
    let renew = |call| {
        format!("return redis.call('{call}', KEYS[2], ARGV[2]) and redis.call('pexpire', KEYS[2], ARGV[1])")
    };
    let (renew_hash, renew_sorted) = (renew("hget"), renew("zscore"));
    let extend = "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('pexpire', KEYS[1], 600000)";
    for (command, reply) in [
        (words("LEASE.RENEW l:native 101 600000"), r#"["renewed""#),
        (words("LEASE.RENEW l:shared 103 600000"), r#"["renewed""#),
        (words("SET l:string me IFEQ me PX 600000"), "+OK"),
        (words("PEXPIRE l:string 600000"), ":1"),
        (vec!["EVAL", extend, "1", "l:string", "me"], ":1"),
        (
            vec!["EVAL", &renew_hash, "2", "l:gone", "l:hash", "600000", "me"],
            ":1",
        ),
        (
            vec!["EVAL", &renew_sorted, "2", "l:gone", "l:sorted", "600000", "me"],
            ":1",
        ),
        (words("ZADD l:sorted XX CH 2 me"), ":1"),
        (vec!["EVAL", LEAVE, "2", "l:hash", "l:result", "me"], "+OK"),
        (words("ZREM l:sorted me"), ":1"),
        (words("DELIFEQ l:string me"), ":1"),
        (words("DEL l:hash"), ":1"),
        (words("LEASE.RELEASE l:shared 103"), r#"["released""#),
        (words("LEASE.RELEASE l:native 101"), r#"["released""#),
    ] {
        for poll in [
            words("SET l:string me NX"),
            vec!["EVAL", extend, "1", "l:string", "other"],
        ] {
            wait_until("a contender exceeds the rate", || {
                client.send_raw(&encoded(&poll));
                client.hear().contains("requests per second").then_some(())
            });
        }
        client.send_raw(&encoded(&command));
        let said = client.hear();
        assert!(said.starts_with(reply), "{command:?}: {said}");
    }
    let refused = http::metric(node.admin(), "lease_requests_rate_limited_total");
    assert_eq!(refused, Some(28.0), "two contenders before each command");
}
