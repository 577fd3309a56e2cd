//! A member's directory is rolled back, as by a VM snapshot.

use tests::cluster::{NODES, Trio, others};

use super::{
    REJOIN, VolumeSnapshot, acquire, expect_held, expect_refused, grow, joining, run_once, start_joining,
};

/// Rolls a follower back to before a grant that it forwarded. `meanwhile` runs before it restarts.
fn expect_quarantine(meanwhile: impl FnOnce(&Trio, u64)) {
    let mut trio = Trio::form(NODES);
    let [follower, other] = others(trio.leader());
    trio.take(follower).stop();
    let snapshot = VolumeSnapshot::of(trio.directory(follower));
    trio.start(follower);
    let token = acquire(trio.node(follower), "job");
    expect_held(trio.node(follower), "job", token);
    trio.take(follower).stop();
    snapshot.roll_back();
    meanwhile(&trio, other);

    expect_refused(trio.launch(follower).spawn(), "an old copy", REJOIN);
    // The second start has a new incarnation, so only the quarantine file reveals the copy.
    expect_refused(trio.launch(follower).spawn(), "is quarantined", REJOIN);
    for id in others(follower) {
        trio.wait_for_write(id);
        expect_held(trio.node(id), "job", token);
    }
}

#[test]
fn it_is_quarantined_under_the_same_leader() {
    expect_quarantine(|_, _| {});
}

#[test]
fn it_is_quarantined_after_a_leader_change() {
    expect_quarantine(|trio, successor| {
        trio.cluster_command(successor, &["transfer", &successor.to_string()])
            .expect_clean();
    });
}

#[test]
fn a_copy_from_before_the_cluster_grew_is_quarantined() {
    let mut trio = Trio::prepare();
    run_once(&trio.directory(1), 1);
    let snapshot = VolumeSnapshot::of(trio.directory(1));
    start_joining(&mut trio, &[1]);
    grow(&mut trio);
    let token = acquire(trio.node(1), "job");
    trio.take(1).stop();
    snapshot.roll_back();
    trio.leader();

    joining(&trio, 1).run_to_end().expect_failure(REJOIN);
    expect_refused(joining(&trio, 1).spawn(), "is quarantined", REJOIN);
    expect_held(trio.node(2), "job", token);
}

#[test]
fn a_current_copy_rejoins_although_it_missed_writes() {
    let mut trio = Trio::form(NODES);
    let leader = trio.leader();
    let [follower, _] = others(leader);
    trio.kill(follower);
    let snapshot = VolumeSnapshot::of(trio.directory(follower));
    let token = acquire(trio.node(leader), "job");
    snapshot.roll_back();
    trio.start(follower);
    expect_held(trio.node(follower), "job", token);
}
