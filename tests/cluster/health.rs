//! `cluster health`, and the probes and metrics that show trouble.

use std::fs;
use std::time::Duration;

use tests::clock::{now, wait_until};
use tests::cluster::{NODES, Trio, free_address, others};
use tests::http::{self, Request};
use tests::sweep::sample;
use tests::{Launch, Node, run_command};

use crate::disks::Disks;

const EXPIRED: &str = "lease_leases_expired_total";

#[track_caller]
fn metric(node: &Node, series: &str) -> f64 {
    http::metric(node.admin(), series).unwrap_or_else(|| panic!("no {series}"))
}

fn wait_for_metric(node: &Node, series: &str, value: f64) {
    wait_until(&format!("{series} is {value}"), || {
        metric(node, series).total_cmp(&value).is_eq().then_some(())
    });
}

fn peer_series(name: &str, peer: u64) -> String {
    format!("lease_peer_{name}{{peer=\"{peer}\"}}")
}

/// Waits until `cluster health` prints all of `phrases`, and checks that its exit status matches its verdict.
fn wait_for_report(trio: &Trio, id: u64, phrases: &[&str]) {
    let exit = wait_until(&format!("node {id} reports {phrases:?}"), || {
        let exit = trio.cluster_command_once(id, &["health"]);
        let is_complete = phrases.iter().all(|phrase| exit.stdout.contains(phrase));
        is_complete.then_some(exit)
    });
    let expected = if exit.stdout.contains("is healthy") { 0 } else { 3 };
    assert_eq!(exit.code, Some(expected), "{exit:#?}");
}

fn wait_until_healthy(trio: &Trio) {
    for id in NODES {
        wait_for_metric(trio.node(id), "lease_cluster_healthy", 1.0);
        wait_for_report(trio, id, &["is healthy", "(leader): up"]);
    }
}

#[test]
fn every_survivor_reports_a_dead_member_until_it_returns() {
    let mut trio = Trio::form(NODES);
    wait_until_healthy(&trio);
    let [dead, _] = others(trio.leader());
    trio.kill(dead);
    for id in others(dead) {
        let node = trio.node(id);
        for peer in others(id) {
            wait_for_metric(node, &peer_series("up", peer), f64::from(peer != dead));
        }
        wait_for_report(
            &trio,
            id,
            &["is degraded", &format!("node {dead} (voter): unreachable")],
        );
        assert_eq!(http::metric(node.admin(), "lease_cluster_healthy"), Some(0.0));
        assert_eq!(
            http::metric(node.admin(), &peer_series("round_trip_seconds", dead)),
            None
        );
    }
    trio.start(dead);
    wait_until_healthy(&trio);
}

#[test]
fn a_new_leader_does_not_know_the_lag_of_a_dead_member() {
    let mut trio = Trio::form(NODES);
    let dead = trio.leader();
    trio.kill(dead);
    let table = wait_until("the leader shows its table", || {
        let leader = trio.leader_among(&others(dead));
        let table = trio.cluster_command_once(leader, &["status"]).stdout;
        let is_own = table.starts_with(&format!("leader: node {leader},")) && !table.contains("reported by");
        is_own.then_some(table)
    });
    let row = table
        .lines()
        .find(|row| row.starts_with(&format!("{dead} ")))
        .unwrap();
    assert_eq!(row.split_whitespace().nth(3), Some("unknown"), "{table}");
}

#[test]
fn every_peer_reports_a_member_with_a_stalled_disk() {
    let disks = Disks::new();
    let trio = disks.form();
    let [stalled, _] = others(trio.leader());
    disks.hang(stalled);
    for id in others(stalled) {
        wait_for_report(
            &trio,
            id,
            &["is degraded", &format!("node {stalled} (voter): slow")],
        );
    }
    disks.go_on(stalled);
    wait_until_healthy(&trio);
}

#[test]
fn the_health_check_fails_as_soon_as_the_quorum_is_lost() {
    for survivor_leads in sample(1, [true, false]) {
        let mut trio = Trio::form(NODES);
        let leader = trio.leader();
        let survivor = if survivor_leads { leader } else { others(leader)[0] };
        others(survivor).into_iter().for_each(|id| trio.kill(id));
        let exit = trio.cluster_command_once(survivor, &["health"]);
        exit.expect_failure(&["cannot reach a quorum"]);
        assert_eq!(exit.code, Some(1));
    }
}

#[test]
fn a_node_that_starts_without_a_quorum_answers_probes() {
    let mut trio = Trio::form(NODES);
    NODES.into_iter().for_each(|id| trio.kill(id));
    let admin = free_address();
    trio.spawn_as(1, trio.launch(1).admin(&admin.to_string()));
    let alive = wait_until("the node answers", || {
        Request::new("GET", "/healthz").send(admin).ok()
    });
    assert_eq!(alive.status, 200);
    assert_eq!(http::get(admin, "/readyz").status, 503);
    for series in ["lease_ready", "lease_cluster_healthy"] {
        assert_eq!(http::metric(admin, series), Some(0.0), "{series}");
    }
    run_command(["cluster", "health", "--admin", &format!("http://{admin}")]).expect_failure(&["quorum"]);
    run_command(["cluster", "remove", "2", "--admin", &format!("http://{admin}")])
        .expect_failure(&["Ask the other nodes", "lease-store restore"]);
    let file = trio.directory(1).with_extension("backup");
    run_command([
        "backup",
        file.to_str().unwrap(),
        "--admin",
        &format!("http://{admin}"),
    ])
    .expect_failure(&["copy its data directory"]);
    wait_until("the page names the missing peers", || {
        let page = http::get(admin, "/").body;
        (page.contains("<h1>Nothing can be granted") && page.contains("node 2, node 3")).then_some(())
    });

    trio.start(2);
    trio.wait_until_ready(1);
    wait_for_metric(trio.node(1), "lease_ready", 1.0);
}

#[test]
fn every_node_counts_expiries_but_not_releases_or_its_replayed_log() {
    let mut trio = Trio::form(NODES);
    let leader = trio.leader();
    let mut client = trio.client(leader);
    for name in ["held", "released", "forced"] {
        assert_eq!(client.say(&format!("SET {name} me PX 600000")), "+OK");
    }
    client.expect_effect("DEL released", ":1");
    client.expect_effect("LEASE.FORCE forced test", "released");
    assert_eq!(http::metric(trio.node(leader).admin(), EXPIRED), Some(0.0));
    for name in ["a", "b", "c"] {
        client.expect_effect(&format!("LEASE.ACQUIRE {name} me 10 REQ r"), "granted");
    }
    for id in NODES {
        wait_for_metric(trio.node(id), EXPIRED, 3.0);
    }

    // Startup replays the log up to the saved commit index, which a node saves with its next append.
    // Without the third node, a write succeeds only after the follower has synced it.
    let [follower, third] = others(leader);
    trio.kill(third);
    assert_eq!(client.say("SET later me PX 600000"), "+OK");
    trio.start(third);

    trio.kill(follower);
    trio.start(follower);
    assert_eq!(trio.client(follower).say("GET held"), "\"me\"");
    assert_eq!(http::metric(trio.node(follower).admin(), EXPIRED), Some(0.0));
}

#[test]
fn a_cut_between_followers_is_degraded() {
    let trio = Trio::form_on_wires();
    trio.cluster_command(1, &["health", "--wait", "20s"])
        .expect_clean();
    let leader = trio.leader();
    let [one, other] = others(leader);
    trio.wires().cut_pair(one, other);
    let fault = format!("cannot reach node {one}");
    let exit = wait_until("the cut is the only fault", || {
        let exit = trio.cluster_command_once(leader, &["health", "--wait", "300ms"]);
        let are_up = exit.stdout.matches("): up").count() == NODES.len();
        (are_up && exit.stdout.matches("cannot reach").count() == 2).then_some(exit)
    });
    assert!(
        exit.stdout.contains("is degraded") && exit.stdout.contains(&fault),
        "{exit:#?}"
    );
    assert_eq!(exit.code, Some(3));
}

#[test]
fn followers_with_a_one_way_link_serve_although_only_the_blocked_one_can_be_elected() {
    for restarted in sample(1, 0..2) {
        let mut trio = Trio::form_on_wires();
        let leader = trio.leader();
        let followers @ [open, blocked] = others(leader);
        trio.wires().hold_calls(blocked, open);
        trio.kill(followers[restarted]);
        trio.start(followers[restarted]);
        wait_until_healthy(&trio);

        trio.wires().cut_pair(leader, open);
        trio.wait_for_write(leader);
        trio.kill(leader);
        for follower in followers {
            trio.wait_for_write(follower);
        }
    }
}

#[test]
fn followers_with_a_one_way_link_serve_after_the_leaders_shutdown() {
    let mut trio = Trio::form_on_wires();
    let leader = trio.leader();
    let [open, blocked] = others(leader);
    trio.wires().hold_calls(blocked, open);
    trio.kill(open);
    trio.start(open);
    wait_until_healthy(&trio);
    trio.take(leader).stop();
    trio.wait_for_write(open);
    trio.wait_for_write(blocked);
}

#[test]
fn two_voters_are_degraded() {
    let trio = Trio::form(NODES);
    let leader = trio.leader();
    let [removed, _] = others(leader);
    trio.cluster_command(leader, &["remove", &removed.to_string()])
        .expect_clean();
    wait_for_report(&trio, leader, &["is degraded", "(voter): up", "add a third"]);
}

#[test]
fn a_busy_leader_whose_directory_is_deleted_hands_over_and_is_not_ready() {
    let trio = Trio::form(NODES);
    let leader = trio.leader();
    fs::remove_dir_all(trio.directory(leader)).unwrap();
    wait_until("the node is not ready", || {
        trio.wait_for_write(others(leader)[0]);
        // It exits when it cannot record its vote for the successor.
        let answer = Request::new("GET", "/readyz").send(trio.node(leader).admin());
        (!answer.is_ok_and(|answer| answer.status == 200)).then_some(())
    });
    let successor = trio.leader_among(&others(leader));
    wait_for_report(&trio, successor, &["is degraded"]);
}

mod timed {
    use tests::proxy::Impairment;

    use super::*;

    #[test]
    fn the_sync_histogram_counts_each_sync_and_measures_a_stall() {
        const STALL: Duration = Duration::from_millis(300);
        let (data, orders) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let order = orders.path().join("order");
        // The fault library needs the log's directory to exist.
        Launch::in_directory(data.path()).start().stop();
        let node = Launch::in_directory(data.path())
            .faults(&data.path().join("log"), &order)
            .env("FAULTS_CONFIRM", "1")
            .start();
        let mut client = node.client();
        let syncs = |part: &str| metric(&node, &format!("lease_log_sync_seconds_{part}"));

        let before = syncs("count");
        for value in 0..20 {
            assert_eq!(client.say(&format!("SET key {value}")), "+OK");
        }
        let count = syncs("count") - before;
        assert!((20.0..30.0).contains(&count), "{count} syncs for 20 writes");

        let (began, before) = (now(), syncs("sum"));
        fs::write(&order, "sync hangs\n").unwrap();
        client.send("SET key stalled");
        node.stderr().wait_for_text("with Hang");
        let ends_at = now() + STALL;
        wait_until("the stall is over", || (now() >= ends_at).then_some(()));
        fs::remove_file(&order).unwrap();
        assert_eq!(client.hear(), "+OK");
        let measured = Duration::from_secs_f64(syncs("sum") - before);
        assert!((STALL..now() - began).contains(&measured), "{measured:?}");
    }

    #[test]
    fn the_round_trip_metric_follows_the_latency_of_each_link() {
        let trio = Trio::form_on_wires();
        let wait_for_round_trips = |seconds: std::ops::Range<f64>| {
            for (id, peer) in NODES.into_iter().flat_map(|id| others(id).map(|peer| (id, peer))) {
                wait_for_metric(trio.node(id), &peer_series("up", peer), 1.0);
                wait_until(
                    &format!("the round trip from {id} to {peer} is in {seconds:?}"),
                    || {
                        http::metric(trio.node(id).admin(), &peer_series("round_trip_seconds", peer))
                            .filter(|measured| seconds.contains(measured))
                    },
                );
            }
        };
        let latency = trio.wires().impair(Impairment::Latency(40));
        wait_for_round_trips(0.08..0.12);
        drop(latency);
        wait_for_round_trips(0.0..0.04);
    }
}
