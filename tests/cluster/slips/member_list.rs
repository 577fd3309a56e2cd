//! A data directory and a member list that disagree.

use std::fs;

use tests::cluster::{NODES, Trio};

use super::{
    REJOIN, acquire, alone, expect_held, expect_refused, grow, joining, restore, run_once, start_joining,
};

#[test]
fn nodes_that_ran_alone_are_refused_until_their_directories_are_empty() {
    let mut trio = Trio::prepare();
    for id in NODES {
        run_once(&trio.directory(id), id);
    }
    for node in NODES.map(|id| trio.launch(id).spawn()) {
        // The listed cluster may exist and be unreachable, so the advice concerns only this node.
        let remedy = [
            "correct --data-dir",
            "--join",
            "this node another, empty data directory",
        ];
        expect_refused(node, "never belonged", &remedy);
    }

    for id in NODES {
        fs::remove_dir_all(trio.directory(id)).unwrap();
        trio.spawn(id);
    }
    NODES.into_iter().for_each(|id| trio.wait_until_ready(id));
    expect_held(trio.node(3), "job", acquire(trio.node(1), "job"));
}

#[test]
fn a_node_that_ran_alone_stops_when_it_is_added_with_join() {
    let mut trio = Trio::prepare();
    for id in [1, 2] {
        run_once(&trio.directory(id), id);
    }
    start_joining(&mut trio, &[1]);
    let added = joining(&trio, 2).spawn();
    trio.cluster_command(1, &["add", &trio.named(2), "--wait", "0s"])
        .expect_clean();
    added.wait().expect_failure(REJOIN);
}

#[test]
fn another_clusters_directory_is_refused_and_still_works_in_its_own() {
    let (mut ours, mut theirs) = (Trio::form(NODES), Trio::form(NODES));
    let (our_token, their_token) = (acquire(ours.node(1), "job"), acquire(theirs.node(1), "job"));
    ours.take(3).stop();
    theirs.take(3).stop();
    fs::remove_dir_all(ours.directory(3)).unwrap();
    fs::rename(theirs.directory(3), ours.directory(3)).unwrap();
    expect_refused(
        ours.launch(3).spawn(),
        "most nodes in --cluster belong to",
        &[REJOIN, &["Keep this directory"]].concat(),
    );
    expect_held(ours.node(1), "job", our_token);

    fs::rename(ours.directory(3), theirs.directory(3)).unwrap();
    theirs.start(3);
    expect_held(theirs.node(3), "job", their_token);
}

#[test]
fn a_grown_cluster_starts_with_a_member_list_and_so_does_a_shrunk_one() {
    let mut trio = Trio::prepare();
    run_once(&trio.directory(1), 1);
    trio.spawn_as(1, alone(&trio, 1));
    trio.wait_until_ready(1);
    let token = acquire(trio.node(1), "job");
    grow(&mut trio);
    NODES.into_iter().for_each(|id| trio.kill(id));
    NODES.into_iter().for_each(|id| trio.spawn(id));
    for id in NODES {
        trio.wait_until_ready(id);
        expect_held(trio.node(id), "job", token);
    }

    // The removed nodes keep running.
    for id in ["1", "2"] {
        trio.cluster_command(3, &["remove", id]).expect_clean();
    }
    trio.take(3).stop();
    trio.start(3);
    expect_held(trio.node(3), "job", token);
}

#[test]
fn a_node_restored_under_its_old_id_serves_again_once_the_old_members_are_stopped() {
    let mut trio = Trio::form(NODES);
    NODES.into_iter().for_each(|id| trio.kill(id));
    fs::remove_dir_all(trio.directory(1)).unwrap();
    restore(&trio.directory(2), &trio.directory(1), "0s");
    start_joining(&mut trio, &[1]);
    let token = acquire(trio.node(1), "job");

    trio.spawn(2);
    trio.take(1)
        .wait()
        .expect_failure(&["stop that cluster", "delete the file", "keep the file"]);
    trio.kill(2);
    fs::remove_file(trio.directory(1).join("quarantine")).unwrap();
    start_joining(&mut trio, &[1]);
    expect_held(trio.node(1), "job", token);
}

#[test]
fn a_restored_node_that_has_only_waited_out_its_hold_off_still_stops_for_its_old_cluster() {
    let mut trio = Trio::form(NODES);
    NODES.into_iter().for_each(|id| trio.kill(id));
    fs::remove_dir_all(trio.directory(1)).unwrap();
    restore(&trio.directory(2), &trio.directory(1), "10ms");
    for _ in 0..3 {
        start_joining(&mut trio, &[1]);
        trio.take(1).stop();
    }
    start_joining(&mut trio, &[1]);
    trio.spawn(2);
    trio.take(1).wait().expect_failure(&["stop that cluster"]);
}

#[test]
fn a_store_that_was_added_by_mistake_keeps_its_leases_through_quarantine() {
    let mut trio = Trio::prepare();
    for id in [1, 2] {
        run_once(&trio.directory(id), id);
    }
    start_joining(&mut trio, &[1]);
    let independent = alone(&trio, 2).start();
    let token = acquire(&independent, "job");
    trio.cluster_command(1, &["add", &trio.named(2), "--wait", "0s"])
        .expect_clean();
    independent.wait().expect_failure(&["lists it as a member"]);

    let removed = trio.cluster_command(1, &["remove", "2"]);
    removed.expect_clean();
    assert!(!removed.stderr.contains("delete"), "{removed:?}");
    fs::remove_file(trio.directory(2).join("quarantine")).unwrap();
    expect_held(&alone(&trio, 2).start(), "job", token);
}
