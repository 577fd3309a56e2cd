//! The first node of a restored cluster loses its volume.

use std::fs;

use lease_store::{ClusterConfig, LeaseStore, StoreConfig};
use tests::cluster::Trio;
use tests::sweep::sample;

use super::{
    REJOIN, acquire, alone, expect_held, expect_refused, grow, joining, restore, run_once, start_joining,
};
use crate::client::runtime;

/// The node whose directory is the source of the restore.
const SURVIVOR: u64 = 9;

/// The result of the runbook for quorum loss. Node 1 is the restored node.
fn restored_cluster() -> Trio {
    let mut trio = Trio::prepare();
    run_once(&trio.directory(SURVIVOR), SURVIVOR);
    restore(&trio.directory(SURVIVOR), &trio.directory(1), "0s");
    start_joining(&mut trio, &[1]);
    grow(&mut trio);
    trio
}

fn lose_volume(trio: &mut Trio) {
    trio.kill(1);
    fs::remove_dir_all(trio.directory(1)).unwrap();
}

#[test]
fn as_a_new_store_it_is_quarantined_when_its_peers_return() {
    let mut trio = restored_cluster();
    let token = acquire(trio.node(1), "job");
    trio.kill(2);
    trio.kill(3);
    lose_volume(&mut trio);
    run_once(&trio.directory(1), 1);
    let emptied = alone(&trio, 1).start();
    acquire(&emptied, "job");

    start_joining(&mut trio, &[2, 3]);
    emptied.wait().expect_failure(&["formed a cluster of its own"]);
    expect_held(trio.node(2), "job", token);

    trio.kill(2);
    trio.kill(3);
    expect_refused(alone(&trio, 1).spawn(), "is quarantined", REJOIN);
}

#[test]
fn with_join_it_is_refused_under_its_old_id_and_rejoins_under_a_new_one() {
    let mut trio = restored_cluster();
    let token = acquire(trio.node(1), "job");
    lose_volume(&mut trio);
    trio.leader();
    expect_refused(joining(&trio, 1).spawn(), "an old copy", REJOIN);
    expect_refused(joining(&trio, 1).spawn(), "is quarantined", REJOIN);

    trio.cluster_command(2, &["remove", "1"]).expect_clean();
    trio.spawn_joining(4);
    trio.cluster_command(2, &["add", &trio.named(4)]).expect_clean();
    trio.wait_until_ready(4);
    expect_held(trio.node(4), "job", token);
}

#[test]
fn with_or_without_join_it_does_not_elect_a_peer_that_missed_a_grant() {
    for launch in sample(1, [joining, alone]) {
        let mut trio = restored_cluster();
        trio.kill(3);
        let token = acquire(trio.node(1), "job");
        trio.kill(2);
        lose_volume(&mut trio);

        let _emptied = launch(&trio, 1).spawn();
        trio.spawn_as(3, joining(&trio, 3));
        // A node logs this after several election timeouts without a leader.
        trio.node(3).stderr().wait_for_text("waiting for a leader");
        start_joining(&mut trio, &[2]);
        expect_held(trio.node(2), "job", token);
    }
}

#[test]
fn restored_again_it_stops_because_its_peers_still_have_a_quorum() {
    let mut trio = restored_cluster();
    let token = acquire(trio.node(1), "job");
    lose_volume(&mut trio);
    trio.leader();
    restore(&trio.directory(SURVIVOR), &trio.directory(1), "30s");
    joining(&trio, 1).run_to_end().expect_failure(REJOIN);
    expect_held(trio.node(2), "job", token);
}

/// A new node listens for its former peers only briefly.
mod timed {
    use super::*;

    #[test]
    fn without_join_it_never_serves_while_its_peers_are_up() {
        let mut trio = restored_cluster();
        let token = acquire(trio.node(1), "job");
        lose_volume(&mut trio);
        trio.leader();
        expect_refused(alone(&trio, 1).spawn(), "an old copy", REJOIN);
        expect_held(trio.node(2), "job", token);
    }

    #[test]
    fn embedded_it_never_serves_while_its_peers_are_up() {
        let mut trio = restored_cluster();
        let token = acquire(trio.node(1), "job");
        lose_volume(&mut trio);
        let config = StoreConfig::in_directory(trio.directory(1))
            .cluster(ClusterConfig::growing(trio.peer_listener(1)));
        let refused = runtime().block_on(LeaseStore::start(config)).unwrap_err();
        assert!(refused.to_string().contains("as a member"), "{refused}");
        expect_held(trio.node(2), "job", token);
    }
}
