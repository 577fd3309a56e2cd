//! Runs the whole-system simulation on a few seeds. For thousands, use
//! `cargo run --release -p tests -F harness --bin sim -- --seeds 0..2000`.

mod forks;
mod init;
mod model;

use std::ops::Range;
use std::time::Duration;

use tests::sim::{
    Coverage, Fault, Length, Plan, Run, Safeguard, Scene, Sickness, missing, play, run, run_recorded,
};
use tests::sweep::{is_whole, sample};

/// Each seed takes some seconds of an unoptimised build. `LEASE_SIM_SEEDS=A..B` runs others.
const SEEDS: Range<u64> = 0..8;
/// The seeds with which each scenario runs.
const TIMINGS: Range<u64> = 0..3;

fn told(ended: &Run) -> String {
    format!(
        "seed {}: {:#?}\nagain: cargo run --release -p tests -F harness --bin sim -- --seeds {}",
        ended.seed, ended.wrong, ended.seed
    )
}

fn seeds() -> Range<u64> {
    let Ok(given) = std::env::var("LEASE_SIM_SEEDS") else {
        return SEEDS;
    };
    let range = given.split_once("..").and_then(|(from, to)| {
        let range = from.parse().ok()?..to.parse().ok()?;
        (!range.is_empty()).then_some(range)
    });
    range.unwrap_or_else(|| panic!("LEASE_SIM_SEEDS={given:?} is no range of seeds A..B"))
}

/// Returns the seeds that `LEASE_SIM_SEEDS` names, or else a sample of the usual ones.
fn sampled_seeds() -> Vec<u64> {
    if std::env::var_os("LEASE_SIM_SEEDS").is_none() {
        sample(1, SEEDS)
    } else {
        seeds().collect()
    }
}

#[track_caller]
fn expect_played(scene: Scene) {
    expect_each_played([scene]);
}

/// A sweep of these scenes and all timings.
#[track_caller]
fn expect_each_played(scenes: impl IntoIterator<Item = Scene>) {
    let with_timings = |scene| TIMINGS.map(move |seed| (seed, scene));
    for (seed, scene) in sample(1, scenes.into_iter().flat_map(with_timings)) {
        expect_played_with(seed, scene);
    }
}

/// A sweep for a test in `tests/mutants/rules.md`. Its sample is always the first timing, which detects the mutant.
#[track_caller]
fn expect_played_for_mutant(scene: Scene) {
    for seed in TIMINGS.filter(|seed| *seed == TIMINGS.start || is_whole()) {
        expect_played_with(seed, scene);
    }
}

#[track_caller]
fn expect_played_with(seed: u64, scene: Scene) {
    let ended = play(seed, scene);
    assert!(
        ended.wrong.is_empty(),
        "{scene:?}, seed {seed}: {:#?}",
        ended.wrong
    );
}

/// C20: replicas take the time only from the log.
#[test]
fn c20_a_follower_that_was_paused_and_one_with_another_clock_have_the_same_state() {
    expect_played(Scene::LateFollower);
}

/// L20: a node that lacks acknowledged entries is never elected.
#[test]
fn l20_a_node_without_the_newest_entries_is_never_elected() {
    expect_played(Scene::OldLog);
}

#[test]
fn callers_of_a_dead_node_block_later_waiters_until_it_is_declared_lost() {
    expect_played_for_mutant(Scene::DeadNode);
}

#[test]
fn callers_of_a_dead_node_are_gone_as_soon_as_its_next_incarnation_begins() {
    expect_played_for_mutant(Scene::NextLife);
}

#[test]
fn a_leader_that_is_cut_off_answers_no_read_from_what_it_knows() {
    expect_played_for_mutant(Scene::CutOffReads);
}

#[test]
fn an_addition_that_is_lost_with_its_leader_is_not_called_done_and_can_be_made_again() {
    expect_played_for_mutant(Scene::CutOffChange);
}

#[test]
fn a_deposed_leader_ends_no_lease_by_its_own_clock() {
    expect_played_for_mutant(Scene::CutOffExpiry);
}

#[test]
fn a_killed_leader_is_replaced_in_one_election_before_the_election_timeout() {
    expect_played_for_mutant(Scene::KilledLeader);
}

#[test]
fn reset_connections_and_one_refused_follower_do_not_depose_a_live_leader() {
    expect_played_for_mutant(Scene::FalseAlarms);
}

#[test]
fn a_leader_whose_traffic_is_held_costs_no_holder_its_lease() {
    for ms in [700, 900] {
        expect_played_for_mutant(Scene::SickLeader(Sickness::Held(ms)));
    }
}

#[test]
fn a_leader_with_slow_links_costs_no_holder_its_lease() {
    expect_each_played([500, 1_000].map(Sickness::Distant).map(Scene::SickLeader));
}

#[test]
fn a_leader_that_is_stopped_repeatedly_costs_no_holder_its_lease() {
    expect_each_played([700, 900, 950].map(Sickness::Stopped).map(Scene::SickLeader));
}

#[test]
fn a_successor_that_inherits_the_delay_is_replaced_too() {
    expect_played_for_mutant(Scene::MovingDelay);
}

#[test]
fn a_leader_that_answers_pings_but_cannot_commit_is_replaced() {
    expect_played_for_mutant(Scene::StuckEntry);
}

#[test]
fn no_leader_is_replaced_when_all_links_are_slow() {
    expect_played_for_mutant(Scene::AllLinksSlow);
}

#[test]
fn writes_that_queue_behind_a_slow_disk_are_not_refused() {
    expect_played(Scene::SlowDisks);
}

#[test]
fn a_follower_catches_up_soon_although_its_reply_to_a_snapshot_is_lost() {
    expect_played(Scene::LostSnapshotReply);
}

#[test]
fn a_disk_that_fails_while_a_node_waits_for_a_leader_is_reported_as_the_cause() {
    expect_played(Scene::DiskFailsDuringStart);
}

#[test]
fn copies_of_running_nodes_do_not_affect_the_cluster() {
    expect_played_for_mutant(Scene::Copies);
}

#[test]
fn a_copy_cannot_stand_in_for_a_stopped_member() {
    expect_played_for_mutant(Scene::CopyOfStoppedMember);
}

#[test]
fn a_replaced_process_that_keeps_running_is_part_of_no_quorum() {
    expect_played_for_mutant(Scene::ReplacedProcess);
}

#[test]
fn a_member_that_missed_a_replacement_learns_of_it_from_its_peers() {
    expect_played(Scene::ReplacedDuringAbsence);
}

#[test]
fn a_member_that_the_successor_cannot_reach_learns_of_it_from_pongs() {
    expect_played_for_mutant(Scene::ReplacedOutOfReach);
}

#[test]
fn followers_take_over_although_one_has_a_stale_address_for_the_other() {
    expect_played_for_mutant(Scene::StaleAddress);
}

#[test]
fn followers_take_over_although_one_cannot_call_the_other() {
    expect_played_for_mutant(Scene::OneWayLink);
}

#[test]
fn tokens_rise_after_all_disks_are_rolled_back() {
    expect_played_for_mutant(Scene::AllRolledBack);
}

#[test]
fn a_late_voter_corrects_a_floor_from_a_slow_clock() {
    expect_played_for_mutant(Scene::LateVoter);
}

#[test]
fn tokens_rise_when_a_rolled_back_and_a_lagging_follower_take_over() {
    expect_played_for_mutant(Scene::FollowerRolledBack);
}

#[test]
fn a_wrong_clock_stops_no_election_and_moves_no_token_ahead() {
    expect_played_for_mutant(Scene::WrongClock);
}

#[test]
fn seeds_with_every_kind_of_fault_break_no_rule_and_get_going_again() {
    let (mut attempts, mut met) = (0, Coverage::default());
    for seed in seeds() {
        let ended = run(seed, &Plan::default());
        assert!(ended.wrong.is_empty(), "{}", told(&ended));
        attempts += ended.attempts;
        met.merge(&ended.coverage);
    }
    if seeds() != SEEDS {
        return;
    }
    assert!(attempts > 1_000, "only {attempts} attempts were made");
    for judged in [
        "ends judged",
        "times judged",
        "long fault",
        "list shown",
        "updates read",
        "hash lock re-entered",
        "lock waited for several names",
        "lock grant repeated",
        "claim stale",
        "outside effect",
    ] {
        assert!(met.count(judged) > 0, "{judged}: none");
    }
}

#[test]
fn the_same_seed_twice_takes_the_same_steps() {
    let plan = Plan {
        safety: Length::Time(Duration::from_secs(10)),
        ..Plan::default()
    };
    // One of these seeds has long faults.
    for seed in sample(1, [12, 13]) {
        let (one, other) = (run_recorded(seed, &plan), run_recorded(seed, &plan));
        assert_eq!(one.trace, other.trace, "seed {seed}");
        assert_eq!(one.hash, other.hash, "seed {seed}");
        assert!(one.wrong.is_empty(), "{}", told(&one));
    }
}

#[test]
fn clocks_that_differ_by_more_than_clients_assume_are_caught() {
    let plan = Plan {
        faults: Vec::new(),
        skew_ppm: 200_000,
        safety: Length::Time(Duration::from_secs(10)),
        ..Plan::default()
    };
    let caught = (0..5).any(|seed| !run(seed, &plan).wrong.is_empty());
    assert!(caught, "nothing was seen of clocks that go wrong by a fifth");
}

#[track_caller]
fn expect_broken(without: Safeguard, rule: &str) {
    let plan = Plan {
        without: Some(without),
        faults: vec![Fault::CrashLedger, Fault::SlowLedger],
        safety: Length::Time(Duration::from_secs(6)),
        ..Plan::default()
    };
    let breaks = |seed| run(seed, &plan).wrong.iter().any(|wrong| wrong.starts_with(rule));
    assert!((0..30).any(breaks), "without {without:?} no seed breaks {rule}");
}

#[test]
fn a_ledger_without_fencing_is_seen_to_accept_falling_tokens() {
    expect_broken(Safeguard::Fencing, "F1");
}

#[test]
fn a_ledger_without_the_unique_key_is_seen_to_pay_twice() {
    expect_broken(Safeguard::UniqueKey, "C1");
}

#[test]
fn a_ledger_without_the_barrier_is_seen_to_lose_receipts() {
    expect_broken(Safeguard::Barrier, "C2");
}

#[test]
fn fewer_steps_are_the_beginning_of_the_same_run() {
    let [short, long] = [40, 80].map(|steps| {
        let plan = Plan {
            safety: Length::Steps(steps),
            ..Plan::default()
        };
        let trace = run(2, &plan).trace.into_iter();
        trace
            .take_while(|line| !line.contains("phase Liveness"))
            .collect::<Vec<_>>()
    });
    assert!(short.len() < long.len() && long.starts_with(&short));
}

#[test]
fn only_the_chosen_faults_happen_and_the_gate_misses_the_others() {
    let plan = Plan {
        faults: vec![Fault::Restore],
        ..Plan::default()
    };
    let ended = run(0, &plan);
    assert!(ended.wrong.is_empty(), "{:#?}", ended.wrong);
    let missed = missing(&ended.coverage);
    for fault in Fault::all() {
        assert_eq!(
            missed.contains(&fault.counted_as()),
            fault != Fault::Restore,
            "{fault}"
        );
    }
    assert!(ended.coverage.count("Refusal::HeldOff") > 0);
}
