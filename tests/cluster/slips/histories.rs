//! Two nodes are restored from snapshots while the third is down, and the third returns with the lost history.

use tests::Exit;
use tests::clock::{Deadline, SOON};
use tests::cluster::{Trio, others};
use tests::sweep::sample;

use super::{REJOIN, VolumeSnapshot, acquire, expect_held, expect_refused};

struct Restored {
    trio: Trio,
    pair: [u64; 2],
    third: u64,
    /// The token under which the restored nodes have granted `job`.
    token: u64,
}

impl Restored {
    /// One node wins the first election after the snapshots in both histories. In the lost one, the two nodes also
    /// restart this often.
    fn after(restarts: [usize; 2]) -> Self {
        Self::with_third(restarts, Trio::kill)
    }

    /// The same, where `take_down` kills or pauses the third node.
    fn with_third(restarts: [usize; 2], take_down: impl FnOnce(&mut Trio, u64)) -> Self {
        let mut trio = Trio::form_steady();
        let third = trio.leader();
        let pair @ [winner, other] = others(third);
        let shorter = VolumeSnapshot::of(trio.directory(other));
        // The longer log decides the election after the rollback.
        expect_held(trio.node(winner), "before", acquire(trio.node(winner), "before"));
        let longer = VolumeSnapshot::of(trio.directory(winner));

        trio.cluster_command(third, &["transfer", &winner.to_string()])
            .expect_clean();
        for (id, restarts) in pair.into_iter().zip(restarts) {
            for _ in 0..restarts {
                trio.take(id).stop();
                trio.start(id);
            }
        }
        // A commit is recorded on disk with the entries that follow it.
        for name in ["lost", "second", "third"] {
            expect_held(trio.node(third), name, acquire(trio.node(third), name));
        }

        take_down(&mut trio, third);
        pair.into_iter().for_each(|id| trio.kill(id));
        [shorter, longer].into_iter().for_each(VolumeSnapshot::roll_back);
        pair.into_iter().for_each(|id| trio.spawn(id));
        pair.into_iter().for_each(|id| trio.wait_until_ready(id));
        let token = acquire(trio.node(winner), "job");
        Self {
            trio,
            pair,
            third,
            token,
        }
    }

    fn expect_third_to_stop(&self) {
        let exit = self.trio.launch(self.third).run_to_end();
        expect_rollback_reported(&exit);
        expect_refused(self.trio.launch(self.third).spawn(), "is quarantined", REJOIN);
        self.expect_pair_to_serve();
    }

    fn expect_pair_to_serve(&self) {
        for id in self.pair {
            self.trio.wait_for_write(id);
            expect_held(self.trio.node(id), "job", self.token);
        }
    }
}

/// The returning node first takes the serving processes for replaced ones, and must not advise discarding them.
#[track_caller]
fn expect_rollback_reported(exit: &Exit) {
    exit.expect_failure(&["was rolled back"]);
    for advice in ["delete", "stop the"] {
        assert!(!exit.stderr.contains(advice), "{advice:?} in:\n{}", exit.stderr);
    }
}

#[test]
fn the_third_node_stops_although_one_node_has_won_the_next_election_in_both_histories() {
    Restored::after([0, 0]).expect_third_to_stop();
}

#[test]
fn it_stops_although_the_snapshots_are_two_restarts_old() {
    Restored::after([2, 2]).expect_third_to_stop();
}

#[test]
fn it_stops_although_it_was_only_paused_and_remembers_the_later_processes() {
    let mut restored = Restored::with_third([2, 2], |trio, third| trio.pause(third));
    restored.trio.resume(restored.third);
    let exit = restored.trio.take(restored.third).wait();
    expect_rollback_reported(&exit);
    for id in restored.pair {
        restored.expect_pair_to_serve();
        restored.trio.take(id).stop();
        restored.trio.start(id);
    }
    restored.expect_pair_to_serve();
}

#[test]
fn it_does_not_turn_one_restored_node_against_the_other() {
    for restarts in sample(1, [[2, 0], [0, 2]]) {
        Restored::after(restarts).expect_third_to_stop();
    }
}

#[test]
fn the_restored_nodes_can_restart_after_its_return() {
    let mut restored = Restored::after([2, 2]);
    let third = restored.trio.launch(restored.third).spawn();
    let has_met_them = |text: &str| {
        (text.contains("was rolled back") || text.contains("waiting for a leader")).then_some(())
    };
    third
        .stderr()
        .wait_for(Deadline::after(SOON), has_met_them)
        .unwrap();
    for id in restored.pair {
        restored.trio.take(id).stop();
        restored.trio.start(id);
        restored.expect_pair_to_serve();
    }
}
