//! `cluster init`. `LEASE_SIM_SEEDS` applies to the race.

use tests::sim::{Init, Scene};

use crate::{expect_each_played, expect_played, expect_played_with, sampled_seeds};

#[test]
fn a_repeated_init_changes_nothing() {
    expect_played(Scene::Init(Init::Repeated));
}

#[test]
fn raced_inits_create_one_store_with_the_hold_off_that_they_confirm() {
    for seed in sampled_seeds() {
        expect_played_with(seed, Scene::Init(Init::Raced(seed)));
    }
}

#[test]
fn the_hold_off_of_init_outlives_the_node_that_wrote_the_first_entry() {
    expect_each_played((0..5).map(Init::FounderDies).map(Scene::Init));
}

#[test]
fn init_creates_nothing_beside_a_member_that_has_kept_its_volume() {
    let losses: [&[u64]; 4] = [&[1], &[3], &[1, 2], &[2, 3]];
    expect_each_played(losses.map(Init::AfterLoss).map(Scene::Init));
}

#[test]
fn three_emptied_volumes_grant_nothing_before_init_and_its_hold_off() {
    expect_played(Scene::Init(Init::AfterTotalLoss));
}
