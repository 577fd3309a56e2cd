//! A node that cannot serve reports it on every interface within three seconds.

use std::time::{Duration, Instant};

use lease_core::wire::LeaderReply;
use serde_json::Value;
use tests::clock::{now, wait_until};
use tests::cluster::{NODES, Trio, others};
use tests::sweep::sample;
use tests::{Launch, Node, http};

use crate::disks::Disks;

const BOUND: Duration = Duration::from_secs(3);

fn expect_not_ready(node: &Node, since: Instant) {
    let admin = node.admin();
    wait_until("the node is not ready", || {
        // Measured before the request, so a slow host cannot fail the test.
        let elapsed = since.elapsed();
        let status = http::get(admin, "/readyz").status;
        assert!(status == 503 || elapsed < BOUND, "still ready after {elapsed:?}");
        (status == 503).then_some(())
    });
    assert_eq!(http::metric(admin, "lease_ready"), Some(0.0));
    assert_eq!(http::metric(admin, "lease_raft_leading"), Some(0.0));
    let reply = LeaderReply::from_reply(node.client().call("LEASE.LEADER")).unwrap();
    assert_eq!(reply.leader, None);
    let live = http::Events::listen(admin, "/v1/live")
        .unwrap()
        .next_data()
        .unwrap();
    let live: Value = serde_json::from_str(&live).unwrap();
    assert_eq!(live.pointer("/proven"), Some(&Value::Bool(false)));
    assert_eq!(live.pointer("/cluster/leader"), Some(&Value::Null));
    assert_eq!(http::get(admin, "/healthz").status, 200);
}

fn wait_until_all_are_ready(trio: &Trio) {
    let is_ready = |id| http::get(trio.node(id).admin(), "/readyz").status == 200;
    wait_until("all nodes are ready", || {
        NODES.into_iter().all(is_ready).then_some(())
    });
}

/// Tests that depend on the time to report a lost quorum or a hung disk.
mod timed {
    use super::*;

    #[test]
    fn a_leader_that_loses_both_followers_is_not_ready() {
        let mut trio = Trio::form(NODES);
        let leader = trio.leader();
        for id in others(leader) {
            trio.kill(id);
        }
        expect_not_ready(trio.node(leader), now());
    }

    #[test]
    fn an_isolated_follower_or_leader_is_not_ready_until_the_partition_heals() {
        let trio = Trio::form_on_wires();
        let leader = trio.leader();
        for id in sample(1, [others(leader)[0], leader]) {
            trio.wires().isolate(id);
            expect_not_ready(trio.node(id), now());
            trio.wires().heal();
            wait_until_all_are_ready(&trio);
        }
    }

    #[test]
    fn a_node_is_not_ready_while_its_disk_or_a_majority_of_disks_hangs() {
        let disks = Disks::new();
        let trio = disks.form();
        for case in sample(1, ["follower", "leader", "majority"]) {
            let leader = trio.leader();
            let [first, second] = others(leader);
            let (hung, observed) = match case {
                "follower" => (vec![first], first),
                "leader" => (vec![leader], leader),
                _ => (vec![first, second], leader),
            };
            hung.iter().for_each(|id| disks.hang(*id));
            let mut client = trio.client(leader);
            client.send(&format!("SET {case} v"));
            expect_not_ready(trio.node(observed), now());
            hung.iter().for_each(|id| disks.go_on(*id));
            wait_until_all_are_ready(&trio);
        }
    }

    #[test]
    fn an_idle_node_is_not_ready_while_its_disk_hangs() {
        let disks = Disks::new();
        let trio = disks.form();
        let leader = trio.leader();
        for id in sample(1, [others(leader)[0], leader]) {
            disks.hang(id);
            expect_not_ready(trio.node(id), now());
            disks.go_on(id);
            wait_until_all_are_ready(&trio);
        }
    }

    #[test]
    fn an_idle_single_node_is_not_ready_while_its_disk_hangs_or_fails_and_appends_nothing() {
        let (data, orders) = (
            tempfile::tempdir().unwrap(),
            tempfile::NamedTempFile::new().unwrap(),
        );
        let node = Launch::in_directory(data.path())
            .faults(data.path(), orders.path())
            .start();
        let applied = || http::metric(node.admin(), "lease_raft_applied_index").unwrap();
        let mut indexes = Vec::new();
        for fault in sample(2, ["sync hangs", "write hangs", "sync EIO"]) {
            std::fs::write(&orders, fault).unwrap();
            expect_not_ready(&node, now());
            std::fs::write(&orders, "").unwrap();
            wait_until("the node is ready", || {
                (http::get(node.admin(), "/readyz").status == 200).then_some(())
            });
            indexes.push(applied());
        }
        indexes.dedup();
        assert_eq!(indexes.len(), 1, "{indexes:?}");
        node.stop();
    }
}
