//! Peer addresses that change or stop resolving.

use std::fs;
use std::path::Path;

use tests::clock::wait_until;
use tests::cluster::{NODES, STEADY, Trio, free_address, others};
use tests::proxy::Proxy;
use tests::sweep::sample;

fn spawn_by_name(trio: &mut Trio, id: u64, orders: &Path) {
    let members = trio
        .members()
        .replace("127.0.0.1", "peer.test")
        .replace("127.0.0.2", "peer.test");
    trio.spawn_as(id, trio.launch_with_list(id, &members).faults(orders, orders));
}

fn form_by_name() -> (Trio, tempfile::TempPath) {
    let orders = tempfile::NamedTempFile::new().unwrap().into_temp_path();
    fs::write(&orders, "dns 127.0.0.1").unwrap();
    (
        Trio::form_by(NODES, |trio, id| spawn_by_name(trio, id, &orders)),
        orders,
    )
}

#[test]
fn the_last_good_address_is_used_while_dns_fails_is_slow_or_is_wrong() {
    for fault in sample(1, ["", "dns slow\ndns 127.0.0.1", "dns 127.0.0.2"]) {
        let (mut trio, orders) = form_by_name();
        fs::write(&orders, fault).unwrap();
        // The followers now need new connections to each other.
        let leader = trio.leader();
        trio.kill(leader);
        for id in others(leader) {
            trio.wait_for_write(id);
        }
    }
}

#[test]
fn a_changed_dns_record_replaces_the_cached_address() {
    let (mut trio, orders) = form_by_name();
    let (leader, own_orders) = (trio.leader(), tempfile::NamedTempFile::new().unwrap());
    let [moved, other] = others(leader);
    trio.kill(moved);
    trio.relocate(moved, |old| ([127, 0, 0, 2], old.port()).into());
    fs::write(&orders, "dns 127.0.0.2").unwrap();
    fs::write(&own_orders, "dns slow\ndns 127.0.0.1").unwrap();
    spawn_by_name(&mut trio, moved, own_orders.path());
    trio.wait_until_ready(moved);
    trio.kill(other);
    trio.wait_for_write(leader);
}

#[test]
fn a_follower_with_a_stale_dns_cache_learns_a_new_address_from_the_leader() {
    let caches = tempfile::tempdir().unwrap();
    let cache = |id: u64| caches.path().join(id.to_string());
    for id in NODES {
        fs::write(cache(id), "dns 127.0.0.1").unwrap();
    }
    let spawn = |trio: &mut Trio, id: u64| {
        let members = NODES.map(|id| format!("{id}=node-{id}.test:{}", trio.peer_listener(id).port()));
        let launch = trio.launch_with_list(id, &members.join(","));
        trio.spawn_as(id, launch.faults(&cache(id), &cache(id)));
    };
    let mut trio = Trio::form_by(NODES, spawn);
    let leader = trio.leader();
    let [moved, stale] = others(leader);
    trio.take(moved).stop();
    trio.relocate(moved, |old| ([127, 0, 0, 2], old.port()).into());
    for id in [leader, moved] {
        fs::write(
            cache(id),
            format!("dns node-{moved}.test 127.0.0.2\ndns 127.0.0.1"),
        )
        .unwrap();
    }
    spawn(&mut trio, moved);
    trio.wait_until_ready(moved);
    wait_until("the leader reports a healthy cluster", || {
        let report = trio.cluster_command_once(leader, &["health"]).stdout;
        report.contains("is healthy").then_some(())
    });
    trio.kill(leader);
    trio.wait_for_write(moved);
    trio.wait_for_write(stale);
}

#[test]
fn an_updated_address_is_dialled_at_once_and_after_a_restart_with_the_old_list() {
    let mut trio = Trio::form(NODES);
    let (leader, old_list) = (trio.leader(), trio.members());
    let [moved, other] = others(leader);
    trio.kill(moved);
    trio.relocate(moved, |_| free_address());
    let named = trio.named(moved);
    let updated = trio.cluster_command(other, &["update", &named]);
    updated.expect_clean();
    assert!(
        updated.stdout.contains(named.split_once('=').unwrap().1),
        "{updated:?}"
    );
    trio.start(moved);
    trio.kill(leader);
    trio.kill(other);
    trio.spawn_with_list(other, &old_list);
    trio.wait_until_ready(other);
    trio.wait_for_write(other);
    trio.wait_for_write(moved);
}

#[test]
fn updating_the_leader_through_a_follower_closes_connections_to_the_old_address() {
    let trio = Trio::form(NODES);
    let leader = trio.leader();
    let [follower, _] = others(leader);
    let proxy = Proxy::before(trio.named(leader).split_once('=').unwrap().1.parse().unwrap());
    proxy.slow_down();
    trio.cluster_command(follower, &["update", &format!("{leader}={}", proxy.address())])
        .expect_clean();
    let mut client = trio.client(follower);
    client.send("SET key value");
    wait_until("the new address is dialled", || {
        (proxy.held_up() > 0).then_some(())
    });
    proxy.heal();
    trio.wait_for_write(follower);
}

#[test]
fn a_cluster_that_moved_as_a_whole_reconnects_through_its_list() {
    let mut trio = Trio::form(NODES);
    for id in NODES {
        trio.kill(id);
        trio.relocate(id, |_| free_address());
    }
    for id in NODES {
        trio.spawn(id);
    }
    for id in NODES {
        trio.wait_until_ready(id);
    }
    for id in NODES {
        trio.cluster_command(1, &["update", &trio.named(id)])
            .expect_clean();
        let warned = || {
            trio.node(id)
                .stderr()
                .text()
                .contains("lease-store cluster update")
        };
        wait_until("the fallback is reported", || warned().then_some(()));
        trio.wait_for_write(id);
    }
}

#[test]
fn a_node_that_missed_a_move_follows_the_moved_member() {
    let mut trio = Trio::form_by(NODES, |trio, id| trio.spawn_as(id, trio.launch(id).args(STEADY)));
    let (moved, old_list) = (trio.leader(), trio.members());
    let [absent, other] = others(moved);
    trio.kill(absent);
    trio.relocate(moved, |_| free_address());
    trio.cluster_command(moved, &["update", &trio.named(moved)])
        .expect_clean();
    trio.kill(moved);
    trio.kill(other);

    trio.spawn_with_list(absent, &old_list);
    trio.start(moved);
    trio.wait_until_ready(absent);
    trio.wait_for_write(absent);
}
