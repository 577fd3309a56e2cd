//! Copies of members, and unrelated stores, meet a running cluster.

use std::fs;

use tests::Launch;
use tests::cluster::{NODES, Trio, others};

use super::{VolumeSnapshot, acquire, alone, expect_held, expect_refused};

/// Stopped nodes on copies of the volumes, with their own addresses and `--cluster` list.
fn copy_of(trio: &Trio) -> Trio {
    let drill = Trio::prepare();
    for id in NODES {
        fs::rename(VolumeSnapshot::of(trio.directory(id)).copy, drill.directory(id)).unwrap();
    }
    drill
}

#[test]
fn copies_of_running_members_exit_and_the_members_can_restart() {
    let mut trio = Trio::form(NODES);
    let token = acquire(trio.node(1), "job");
    let drill = copy_of(&trio);
    for copy in NODES.map(|id| drill.launch(id).spawn()) {
        expect_refused(copy, "is a copy", &["lease-store restore", "keep real clients"]);
    }
    for id in NODES {
        trio.wait_for_write(id);
        trio.take(id).stop();
        trio.start(id);
        expect_held(trio.node(id), "job", token);
    }
}

#[test]
fn a_copy_of_a_stopped_member_cannot_take_its_place() {
    let mut trio = Trio::form(NODES);
    let [stopped, _] = others(trio.leader());
    trio.take(stopped).stop();
    let drill = copy_of(&trio);
    let copy = drill.launch(stopped).spawn();
    for id in others(stopped) {
        trio.node(id).stderr().wait_for_text("refusing a caller");
    }
    trio.start(stopped);
    trio.wait_for_write(stopped);
    expect_refused(copy, "is a copy", &[]);
}

#[test]
fn an_unrelated_store_at_a_dead_members_address_keeps_serving() {
    let mut trio = Trio::form(NODES);
    trio.kill(1);
    fs::remove_dir_all(trio.directory(1)).unwrap();
    let elsewhere = Launch::in_directory(&trio.directory(1)).start();
    let token = acquire(&elsewhere, "own");
    elsewhere.stop();

    let unrelated = alone(&trio, 1).start();
    unrelated.stderr().wait_for_text("cluster id mismatch");
    expect_held(&unrelated, "own", token);
    unrelated.stop();
}

/// `runbooks.rs` follows that runbook.
#[test]
fn a_removal_without_a_quorum_names_the_way_back() {
    let mut trio = Trio::form(NODES);
    let survivor = trio.leader();
    let [lost, other] = others(survivor);
    trio.kill(lost);
    trio.kill(other);
    let exit = trio.cluster_command_once(survivor, &["remove", &lost.to_string()]);
    exit.expect_failure(&[
        "Only if a majority is lost for good",
        "lease-store restore",
        "Recover from quorum loss",
    ]);
}
