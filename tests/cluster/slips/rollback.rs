//! A quorum has lost acknowledged grants. Its tokens must still rise, even if one wall clock is wrong.

use std::fs;

use tests::clock::wait_until;
use tests::cluster::{NODES, Trio, others};
use tests::sweep::sample;
use tests::{Launch, run_repeating};

use super::{REJOIN, TOKENS_PER_DAY, VolumeSnapshot, acquire, expect_held, expect_refused, restore};

/// Returns a stopped cluster whose volumes are from before a grant, and the token of that grant.
fn rolled_back() -> (Trio, u64) {
    let mut trio = Trio::form(NODES);
    let snapshots = NODES.map(|id| VolumeSnapshot::of(trio.directory(id)));
    let lost = acquire(trio.node(1), "job");
    NODES.into_iter().for_each(|id| trio.kill(id));
    snapshots.into_iter().for_each(VolumeSnapshot::roll_back);
    (trio, lost)
}

fn spawn_with_clock(trio: &mut Trio, id: u64, days_ahead: i64) {
    let orders = trio.directory(id).with_extension("orders");
    fs::write(&orders, format!("clock {}", days_ahead * 86_400)).unwrap();
    trio.spawn_as(id, trio.launch(id).faults(&orders, &orders));
}

#[test]
fn tokens_rise_after_all_volumes_are_restored_and_a_wrong_clock_does_not_move_them_far() {
    for days_ahead in sample(1, [0, 365, -7_000]) {
        let (mut trio, lost) = rolled_back();
        spawn_with_clock(&mut trio, 1, days_ahead);
        trio.start(2);
        trio.wait_until_ready(1);
        let first = acquire(trio.node(2), "job");
        assert!(first > lost, "{days_ahead} days: {first} after {lost}");

        // The node with the wrong clock leads.
        trio.cluster_command(2, &["transfer", "1"]).expect_clean();
        let second = acquire(trio.node(2), "other");
        assert!(
            first < second && second < lost + TOKENS_PER_DAY,
            "{days_ahead} days: {second} after {first}"
        );
    }
}

#[test]
fn tokens_rise_after_a_restore_although_two_clocks_were_ahead_during_an_election() {
    let trio = Trio::form_by(NODES, |trio, id| spawn_with_clock(trio, id, i64::from(id != 3)));
    for id in NODES {
        fs::write(trio.directory(id).with_extension("orders"), "").unwrap();
    }
    let backup = trio.directory(1).with_extension("backup");
    let admin = format!("http://{}", trio.node(1).admin());
    run_repeating(&["backup", backup.to_str().unwrap(), "--admin", &admin]).expect_clean();
    let lost = acquire(trio.node(1), "job");

    let directory = trio.directory(1).with_extension("restored");
    restore(&backup, &directory, "0s");
    let restored = Launch::in_directory(&directory).start();
    let token = acquire(&restored, "job");
    assert!(token > lost, "{token} after {lost}");
    for node in [trio.node(1), &restored] {
        node.stderr().wait_for_text("the token counter is ahead");
    }
}

#[test]
fn a_voter_that_starts_late_outvotes_a_clock_that_is_behind() {
    let (mut trio, lost) = rolled_back();
    spawn_with_clock(&mut trio, 1, -1);
    trio.start(2);
    trio.start(3);
    let mut grants = 0;
    wait_until("the counter jumps", || {
        grants += 1;
        (acquire(trio.node(2), &format!("job-{grants}")) > lost + grants).then_some(())
    });
}

#[test]
fn a_name_that_is_granted_again_by_an_old_copy_and_a_lagging_node_has_a_higher_token() {
    let mut trio = Trio::form_steady();
    let leader = trio.leader();
    let [lagging, copied] = others(leader);
    trio.kill(lagging);
    let snapshot = VolumeSnapshot::of(trio.directory(copied));
    let lost = acquire(trio.node(leader), "job");
    // A commit is recorded on disk with the entries that follow it.
    acquire(trio.node(leader), "second");
    acquire(trio.node(leader), "third");
    trio.kill(copied);
    trio.kill(leader);
    snapshot.roll_back();

    trio.spawn(copied);
    trio.start(lagging);
    let token = acquire(trio.node(lagging), "job");
    assert!(token > lost, "{token} after {lost}");

    // The former leader has applied the lost grant, so it must never serve again.
    let exit = trio.launch(leader).run_to_end();
    exit.expect_failure(&["was rolled back"]);
    assert!(!exit.stderr.contains("did not stop in time"), "{}", exit.stderr);
    expect_refused(trio.launch(leader).spawn(), "is quarantined", REJOIN);
    expect_held(trio.node(lagging), "job", token);
}

#[test]
fn a_volume_from_a_later_term_that_starts_late_does_not_stop_the_serving_majority() {
    let mut trio = Trio::form_steady();
    let snapshots = [1, 2].map(|id| VolumeSnapshot::of(trio.directory(id)));
    // More elections than the restored nodes will need.
    for successor in ["1", "2", "1", "2", "1", "3"] {
        trio.cluster_command(3, &["transfer", successor]).expect_clean();
    }
    acquire(trio.node(3), "lost");
    NODES.into_iter().for_each(|id| trio.kill(id));
    snapshots.into_iter().for_each(VolumeSnapshot::roll_back);
    trio.spawn(1);
    trio.start(2);
    trio.wait_until_ready(1);
    let token = acquire(trio.node(1), "job");

    expect_refused(
        trio.launch(3).spawn(),
        "was rolled back",
        &["cluster remove", "lease-store restore"],
    );
    for id in [1, 2] {
        trio.wait_for_write(id);
        expect_held(trio.node(id), "job", token);
    }
}
