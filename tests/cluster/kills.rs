//! Kills nodes under load. No acknowledged write may be lost, and acquires must soon succeed again.
//!
//! The default run has few kills and clients, shares its host, and checks only that acquires resume. On a dedicated
//! host, the full run also checks the published bounds:
//! `LEASE_TEST_KILLS=20 LEASE_TEST_CLIENTS=64 cargo test --release -p tests --test cluster -- --nocapture a_leader_killed`.

use std::time::Duration;

use tests::cluster::{NODES, Trio};
use tests::history::{Micros, Op, Outcome, Record, check_order};
use tests::load::Load;
use tests::sweep::is_whole;

/// The number of leader kills in a whole sweep. `LEASE_TEST_KILLS` overrides it, and enables the published bounds.
const KILLS: u64 = 5;
/// The kills go on until this many acquires had an unknown outcome.
const UNKNOWN_MIN: usize = 3;
/// The number of concurrent clients. `LEASE_TEST_CLIENTS` overrides it.
const CLIENTS: u64 = 8;
/// Far longer than an election takes on a busy host.
const FIRST_GRANT_WITHIN_MS: u64 = 10_000;
/// The median and maximum time from the loss of a leader to the next grant, from docs/reference/performance.md.
const PUBLISHED_MS: [u64; 2] = [2_000, 4_000];
/// Longer than a node's slowest reply.
const PATIENCE: Duration = Duration::from_secs(4);
/// The search limit for one name's linearization, which is far above its number of operations.
const POSITIONS_MAX: usize = 1_000_000;

/// A number from the environment.
pub(crate) fn number(variable: &str, default: u64) -> u64 {
    let given = std::env::var(variable).ok();
    given.and_then(|text| text.parse().ok()).unwrap_or(default)
}

fn clients() -> u32 {
    u32::try_from(number("LEASE_TEST_CLIENTS", CLIENTS)).unwrap()
}

/// Waits for `count` new grants.
fn work(load: &Load, count: u64) {
    load.mark();
    load.wait_for_grants(count);
}

#[test]
fn a_leader_killed_under_load_loses_nothing_and_another_one_grants_soon() {
    let mut trio = Trio::form(NODES);
    let mut load = Load::start(trio.addresses(), clients(), &[PATIENCE]);
    let mut killed_at = Vec::new();
    let kills = number("LEASE_TEST_KILLS", if is_whole() { KILLS } else { 2 });
    let is_covered =
        |load: &Load| count(&load.history.records(), Op::Acquire, Outcome::Unknown) >= UNKNOWN_MIN;
    for kill in 0..2 * kills.max(KILLS) {
        if kill >= kills && is_covered(&load) {
            break;
        }
        work(&load, 100);
        let leader = trio.leader();
        let at = load.clock.micros();
        trio.kill(leader);
        killed_at.push((at, load.mark()));
        load.wait_for_grants(50);
        trio.start(leader);
    }
    work(&load, 100);
    load.stop();
    load.expect_no_violation();

    let records = load.history.records();
    expect_order(&records);
    let mut pauses: Vec<u64> = killed_at
        .iter()
        .map(|(at, dead)| (first_grant_after(&records, *dead) - at) / 1_000)
        .collect();
    pauses.sort_unstable();
    let (median, worst) = (pauses[pauses.len() / 2], pauses[pauses.len() - 1]);
    println!(
        "{} kills: first new grant after {median} ms at the median, {worst} ms at worst; {} attempts",
        pauses.len(),
        records.len()
    );
    let [median_max, worst_max] = match std::env::var_os("LEASE_TEST_KILLS") {
        Some(_) => PUBLISHED_MS,
        None => [FIRST_GRANT_WITHIN_MS; 2],
    };
    assert!(median < median_max && worst < worst_max, "{pauses:?} ms");
    expect_coverage(&records);
}

/// Asserts that each name is linearizable.
#[track_caller]
pub(crate) fn expect_order(records: &[Record]) {
    let orders = check_order(records, POSITIONS_MAX);
    let (known, undecided) = (orders.found, orders.undecided);
    println!("{known} names have an order, of {undecided} it is not known");
    let found: Vec<String> = orders.violations.iter().map(ToString::to_string).collect();
    assert!(found.is_empty(), "{}", found.join("\n"));
    assert!(known > 0, "nothing was judged");
}

/// Returns when the first grant arrived that was requested after `at`.
fn first_grant_after(records: &[Record], at: Micros) -> Micros {
    let grants = records
        .iter()
        .filter(|record| record.op == Op::Acquire && record.outcome == Outcome::Ok && record.call > at);
    grants.filter_map(|record| record.returned).min().unwrap()
}

fn count(records: &[Record], op: Op, outcome: Outcome) -> usize {
    let fitting = |record: &&Record| record.op == op && record.outcome == outcome;
    records.iter().filter(fitting).count()
}

/// Asserts that the run did enough to be meaningful.
fn expect_coverage(records: &[Record]) {
    for (op, outcome, least) in [
        (Op::Acquire, Outcome::Ok, 200),
        (Op::Acquire, Outcome::Fail, 5),
        (Op::Acquire, Outcome::Unknown, UNKNOWN_MIN),
        (Op::Renew, Outcome::Ok, 50),
        (Op::Release, Outcome::Ok, 50),
    ] {
        let count = count(records, op, outcome);
        assert!(count >= least, "only {count} of {op:?} {outcome:?}");
    }
    let held = |record: &&Record| record.op == Op::Read && record.token.is_some();
    assert!(
        records.iter().filter(held).count() >= 10,
        "too few leases are held at the end"
    );
}

#[test]
fn after_a_power_cut_of_all_three_everything_acknowledged_is_there() {
    let mut trio = Trio::form(NODES);
    let mut load = Load::start(trio.addresses(), clients(), &[PATIENCE]);
    for _ in 0..2 {
        work(&load, 150);
        let nodes = NODES.map(|id| trio.take(id));
        // Kill them all before any can notice that another has died.
        for node in &nodes {
            node.signal(rustix::process::Signal::KILL);
        }
        for node in nodes {
            node.kill();
        }
        for id in NODES {
            trio.spawn(id);
        }
        for id in NODES {
            trio.wait_until_ready(id);
        }
    }
    work(&load, 100);
    load.stop();
    load.expect_no_violation();
    expect_order(&load.history.records());
    expect_coverage(&load.history.records());
}

mod timed {
    use tests::Launch;
    use tests::cluster::{free_address, others};
    use tests::history::Outage;

    use super::*;

    #[test]
    fn a_single_node_that_is_killed_delays_expiries_only_while_it_is_down() {
        let (directory, address) = (tempfile::tempdir().unwrap(), free_address());
        let launch = Launch::in_directory(directory.path()).listen(&address.to_string());
        let node = launch.clone().start();
        let mut load = Load::start(vec![address], clients(), &[PATIENCE]);
        work(&load, 200);
        let from = load.clock.micros();
        node.kill();
        let _node = launch.start();
        work(&load, 50);
        let to = load.clock.micros();
        work(&load, 200);
        load.stop();
        load.expect_no_violation_or_late_expiry(&[Outage { from, to }]);
    }

    #[test]
    fn a_new_cluster_serves_each_first_attempt_and_a_follower_keeps_its_clients_when_the_leader_is_killed() {
        let mut trio = Trio::form(NODES);
        let mut clients = NODES.map(|id| (id, trio.client(id).without_repeats()));
        for (id, client) in &mut clients {
            assert_eq!(client.say(&format!("SET lock-{id} me NX PX 600000")), "+OK");
        }
        let leader = trio.leader();
        trio.kill(leader);
        others(leader).into_iter().for_each(|id| trio.wait_for_write(id));
        for (id, client) in clients.iter_mut().filter(|(id, _)| *id != leader) {
            assert_eq!(client.say(&format!("GET lock-{id}")), "\"me\"");
            assert_eq!(client.say(&format!("DEL lock-{id}")), ":1");
        }
    }
}
