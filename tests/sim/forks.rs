//! Rollbacks and copies that give a cluster two histories. `LEASE_SIM_SEEDS` applies to the random ones.

use tests::random::Random;
use tests::sim::{History, Rollback, Scene, Silenced, Takeover};

use crate::{expect_each_played, expect_played_for_mutant, expect_played_with, sampled_seeds};

const fn history(elections: u64, grants: u64) -> History {
    History { elections, grants }
}

fn rollback(restarts: [u64; 2], lost: History, kept: History) -> Scene {
    Scene::RestoredMajority(Rollback { restarts, lost, kept })
}

#[test]
fn histories_in_which_one_node_has_won_the_same_election_are_told_apart() {
    for (lost, kept) in [(2, 6), (6, 2)] {
        expect_played_for_mutant(rollback([0, 0], history(0, lost), history(0, kept)));
    }
}

#[test]
fn a_restored_leader_does_not_resume_a_term_that_it_has_lost() {
    expect_played_for_mutant(rollback([0, 0], history(4, History::PURGED), history(0, 2)));
}

#[test]
fn a_node_that_takes_a_restored_majority_for_replaced_processes_stops() {
    expect_played_for_mutant(rollback([2, 2], history(0, 2), history(0, 2)));
}

#[test]
fn a_node_that_gets_a_restored_majoritys_snapshot_rejoins_without_dividing_it() {
    for restarts in [[2, 0], [0, 2]] {
        expect_played_for_mutant(rollback(restarts, history(0, 2), history(4, History::PURGED)));
    }
}

#[test]
fn a_member_that_has_served_with_a_replaced_process_is_told_apart() {
    expect_each_played([Silenced::Leader, Silenced::Follower].map(|silenced| {
        Scene::TwoProcesses(Takeover {
            silenced,
            of_copy: history(0, 6),
            old_grants: 2,
        })
    }));
}

#[test]
fn ready_replicas_agree_after_random_rollbacks() {
    for seed in sampled_seeds() {
        let mut random = Random::new(seed);
        let restarts = [random.below(3), random.below(3)];
        let (lost, kept) = (History::draw(&mut random), History::draw(&mut random));
        expect_played_with(seed, rollback(restarts, lost, kept));
    }
}

#[test]
fn ready_replicas_agree_after_random_copies() {
    for seed in sampled_seeds() {
        let mut random = Random::new(seed);
        let takeover = Takeover {
            silenced: *random.choose(&[Silenced::Leader, Silenced::Follower]),
            of_copy: History::draw(&mut random),
            old_grants: History::draw(&mut random).grants,
        };
        expect_played_with(seed, Scene::TwoProcesses(takeover));
    }
}
