//! Scenarios for a node that returns to its cluster. All times are virtual.

use std::time::Duration;

use lease_store::peers::Kind;
use lease_store::peers::testing::Link;
use lease_store::raft::testing::{DiskBehaviour, Syncs};
use lease_store::runtime::{AsyncRuntime as _, Rt as _};
use lease_store::testing::{self, ClockRate, NodeRt, Steps};
use lease_store::{ClusterConfig, Startup, StoreConfig};

use super::faults::USUAL_LINK;
use super::note::wait_until;
use super::scenes::{LONG, all_alike, leader_and_others, take};
use super::stage::{NODES, SimStore, Stage, address};

/// Longer than a poll of [`wait_until`], so that the scenario can drop a reply in flight.
const REPLY_DELAY: Duration = Duration::from_millis(100);
/// Twice the sender's deadline for the installation of a small snapshot.
const CAUGHT_UP_WITHIN: Duration = Duration::from_secs(10);
/// Longer than a node needs to hear from its leader and to sync.
const SETTLE: Duration = Duration::from_secs(3);

/// Drops a follower's confirmation that it has installed a snapshot. The leader must soon replicate to it again.
pub(super) async fn lost_snapshot_reply(stage: &Stage) {
    let Some((leader, [follower, _])) = leader_and_others(stage).await else {
        return;
    };
    stage.crash(follower);
    for number in 0..120 {
        take(stage, leader, &format!("missed-{number}"), LONG).await;
        NodeRt::sleep(Duration::from_millis(500)).await;
    }
    let slow = Link {
        delay_min: REPLY_DELAY,
        delay_max: REPLY_DELAY,
        ..USUAL_LINK
    };
    stage.net().set_link(follower, leader, slow);
    stage.start(follower);
    let is_installed = || stage.net().served(follower, Kind::SnapshotEnd) > 0;
    if !wait_until(CAUGHT_UP_WITHIN, is_installed).await {
        return stage.notes().wrong("the follower got no snapshot".to_owned());
    }
    stage.net().cut(follower, leader);
    NodeRt::sleep(2 * REPLY_DELAY).await;
    stage.net().set_link(follower, leader, USUAL_LINK);
    take(stage, leader, "after", LONG).await;
    if !wait_until(CAUGHT_UP_WITHIN, || all_alike(stage)).await {
        let wrong = format!("the follower has not caught up after {CAUGHT_UP_WITHIN:?}");
        stage.notes().wrong(wrong);
    }
}

/// Fails the disk of a node that is waiting for a leader. The start must report the disk, even if it is not polled again
/// until the failure has stopped the rest of the node.
pub(super) async fn disk_fails_during_start(stage: &Stage) {
    let Some((leader, [node, other])) = leader_and_others(stage).await else {
        return;
    };
    let members = NODES.map(|id| (id, address(id).to_string()));
    let (Some(disk), Ok(cluster)) = (stage.disk(node), ClusterConfig::new(members, address(node))) else {
        panic!("harness: cannot configure node {node}");
    };
    stage.crash(node);
    let net = stage.net().clone();
    net.cut(leader, node);
    net.cut(other, node);
    testing::begin(node, ClockRate::default(), Steps::Prompt);
    let ended = NodeRt::spawn_on(node, async move {
        let config = StoreConfig::in_directory("simulated").node(node);
        let mut start = Box::pin(SimStore::start_simulated(
            config,
            cluster,
            &disk,
            &net,
            Startup::default(),
        ));
        if NodeRt::timeout(SETTLE, &mut start).await.is_ok() {
            return "the start ended without a leader".to_owned();
        }
        disk.behave(DiskBehaviour {
            syncs: Syncs::Fail,
            ..DiskBehaviour::default()
        });
        net.set_every_link(USUAL_LINK);
        NodeRt::sleep(SETTLE).await;
        match start.await {
            Ok(_) => "the node serves".to_owned(),
            Err(error) => lease_core::error_chain(&error),
        }
    })
    .await;
    testing::crash(node);
    stage.net().detach(node);
    if !matches!(&ended, Ok(text) if text.contains("simulated disk failed")) {
        stage.notes().wrong(format!("the disk failed, but: {ended:?}"));
    }
}
