//! Links between nodes with high latency or low bandwidth.

use std::time::Duration;

use tests::clock::{now, wait_until};
use tests::cluster::{NODES, Trio, others};
use tests::proxy::Impairment;
use tests::sweep::sample;
use tests::{Launch, http};

pub(crate) fn status(trio: &Trio, id: u64, field: &str) -> Option<u64> {
    let body = http::get(trio.node(id).admin(), "/v1/cluster").body;
    serde_json::from_str::<serde_json::Value>(&body)
        .unwrap()
        .get(field)?
        .as_u64()
}

/// Every read and write succeeds at the first attempt, without an election.
fn assert_stable(trio: &Trio, nodes: &[u64]) {
    let term = status(trio, 1, "term");
    for (value, id) in nodes.iter().cycle().take(5).enumerate() {
        let mut client = trio.client(*id).without_repeats();
        assert_eq!(client.say(&format!("SET key {value}")), "+OK");
        for _ in 0..2 {
            assert_eq!(client.say("GET key"), format!("\"{value}\""));
        }
    }
    assert_eq!(status(trio, 1, "term"), term);
}

#[test]
fn a_link_too_slow_for_the_election_timeout_is_reported() {
    for one_way_ms in sample(1, [140, 400]) {
        let trio = Trio::form_on_wires();
        let _slow = trio.wires().impair(Impairment::Latency(one_way_ms));
        let warns = |id: &u64| {
            trio.node(*id)
                .stderr()
                .text()
                .contains("raise --election-timeout")
        };
        wait_until("a node warns", || NODES.into_iter().find(warns));
    }
}

#[test]
fn timeouts_out_of_range_are_refused() {
    for (flag, value, message) in [
        ("--heartbeat-interval", "0ms", "between 10ms and 500ms"),
        ("--heartbeat-interval", "200ms", "at least 5 heartbeat intervals"),
        ("--election-timeout", "1h", "between 500ms and 10s"),
    ] {
        Launch::in_memory()
            .args([flag, value])
            .run_to_end()
            .expect_failure(&[message]);
    }
}

/// A follower misses 3 MB, a third of it in one entry. With `--entries-kept`, it needs a snapshot.
fn catch_up_at_5_mbit(arguments: &[&str]) {
    let purge = arguments.contains(&"--entries-kept");
    let mut trio = Trio::form_on_wires_with(arguments);
    let leader = trio.leader();
    let [follower, _] = others(leader);
    trio.kill(follower);
    let missed = status(&trio, leader, "last_index");
    let mut client = trio.client(leader);
    for (key, bytes) in std::iter::repeat_n(10_000, 200).chain([1_000_000]).enumerate() {
        assert_eq!(client.say(&format!("SET {key} {}", "v".repeat(bytes))), "+OK");
    }
    let has_purged = |id| status(&trio, id, "purged_index") > missed.map(|index| index + 20);
    wait_until("each possible leader has purged what the follower needs", || {
        (!purge || others(follower).into_iter().all(has_purged)).then_some(())
    });
    // The reported applied index can lag behind the last reply.
    let goal = status(&trio, leader, "last_index");
    let _thin = trio.wires().impair(Impairment::Bandwidth(5_000));
    let began = now();
    trio.start(follower);
    wait_until("the follower catches up", || {
        (status(&trio, follower, "applied_index") >= goal).then_some(())
    });
    println!("caught up in {:?}; line rate is 4.8 s", began.elapsed());
    assert_eq!(trio.client(follower).say("DBSIZE"), ":201");
    wait_until("the follower has a snapshot only after a purge", || {
        (status(&trio, follower, "snapshot_index").is_some() == purge).then_some(())
    });
}

#[test]
fn a_follower_catches_up_from_the_log_on_a_thin_link() {
    catch_up_at_5_mbit(&[]);
}

#[test]
fn a_follower_catches_up_from_a_snapshot_on_a_thin_link() {
    catch_up_at_5_mbit(&["--snapshot-after", "1600000", "--entries-kept", "1"]);
}

/// Tests that depend on the absence of stalls and elections.
mod timed {
    use super::*;

    #[test]
    fn a_longer_election_timeout_serves_at_a_round_trip_of_400_ms() {
        let trio = Trio::form_on_wires_with(&["--heartbeat-interval", "250ms", "--election-timeout", "2s"]);
        let _slow = trio.wires().impair(Impairment::Latency(200));
        assert_stable(&trio, &[trio.leader()]);
    }

    #[test]
    fn the_defaults_serve_and_fail_over_at_a_round_trip_of_200_ms() {
        let mut trio = Trio::form_on_wires();
        let _slow = trio.wires().impair(Impairment::Latency(100));
        assert_stable(&trio, &NODES);
        let leader = trio.leader();
        // The holders start at different times, so that each write waits for a batch that its follower has in flight.
        let began = now();
        let hold = |holder: u32, mut client: tests::Client| {
            let turn = began + Duration::from_millis(70) * holder;
            wait_until("the holder's turn", || (now() >= turn).then_some(()));
            assert_eq!(client.say(&format!("SET {holder} me NX PX 60000")), "+OK");
            for _ in 0..5 {
                assert_eq!(client.say(&format!("SET {holder} me IFEQ me PX 60000")), "+OK");
            }
        };
        std::thread::scope(|scope| {
            for holder in 0..8 {
                let client = trio.client(others(leader)[0]).without_repeats();
                scope.spawn(move || hold(holder, client));
            }
        });
        trio.kill(leader);
        trio.wait_for_write(others(leader)[0]);
    }
}
