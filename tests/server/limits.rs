//! The total limits as settings.

use tests::clock::wait_until;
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
    let launch = Launch::in_directory(&data).env("LEASE_STORE_CONFIG", &file);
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
        Some(4.0)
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
    run_command(["restore", &path("backup"), "--data-dir", &path("restored")]).expect_clean();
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
