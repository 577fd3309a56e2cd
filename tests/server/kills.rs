//! Killed again and again at any moment under load: whatever was acknowledged is there, and no token comes twice.
//!
//! Clients acquire, renew and release through all of it, repeat under the same request id what was not answered, and
//! write down what they saw. After each restart every lease is read. At the end the whole history is checked: tokens
//! in order over all restarts (K1, K8), one token for each request (K7), no lease over before its time (K2, K3).

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;

use tests::history::{Op, Outcome, REQUESTS_REMEMBERED, Record, Rule, check};
use tests::load::{Load, owner_prefix, seed};
use tests::random::Random;
use tests::{Launch, Node};

const KILLS: usize = 24;
const CLIENTS: usize = 6;

#[test]
fn after_any_number_of_kills_everything_acknowledged_is_there() {
    let directory = tempfile::tempdir().unwrap();
    let seed = seed();
    let mut random = Random::new(seed);
    let mut node = start_at_any_cost(directory.path(), &mut random);
    let mut load = Load::without_expiry(node.resp(), CLIENTS);
    for kill in 0..KILLS {
        load.wait_for_replies(random.below(120));
        // From here the node is gone at no moment that anybody chose.
        kill_under(&load, node);
        node = start_at_any_cost(directory.path(), &mut random);
        read_all(&load, node.resp(), kill);
        resume(&load, &node);
    }
    load.wait_for_replies(200);
    load.stop();
    node.stop();
    let node = Launch::in_directory(directory.path()).start();
    read_all(&load, node.resp(), KILLS);
    node.stop();

    let records = load.history.records();
    let violations = check(&records, REQUESTS_REMEMBERED);
    assert!(
        violations.is_empty(),
        "LEASE_TEST_SEED={seed}\n{}",
        lines(&violations)
    );
    expect_coverage(&records);
}

/// Kills the node in the middle of requests. The clients then wait for [`resume`].
fn kill_under(load: &Load, node: Node) {
    load.redirect(Vec::new());
    node.kill();
}

fn resume(load: &Load, node: &Node) {
    load.mark();
    load.redirect(vec![node.resp()]);
}

/// Now and then the node is killed while it starts, too: at once, or when it has said something.
fn start_at_any_cost(directory: &Path, random: &mut Random) -> Node {
    if random.percent(40) {
        let node = Launch::in_directory(directory).spawn();
        if random.percent(50) {
            let said = |text: &str| (!text.is_empty()).then_some(());
            node.stderr()
                .wait_for(tests::clock::Deadline::after(tests::clock::SOON), said);
        }
        node.kill();
    }
    Launch::in_directory(directory).start()
}

/// Reads every lease that was ever asked for, and writes down who holds it.
fn read_all(load: &Load, address: SocketAddr, kill: usize) {
    let owners = owners(&load.history.records());
    for (resource, lease) in load.read_all(address) {
        if let Some(process) = owners.get(&lease.token.get()) {
            let owner = owner_prefix(*process);
            assert!(
                lease.owner.as_bytes().starts_with(owner.as_bytes()),
                "after kill {kill} {resource} is held by {:?} under the token of {owner}",
                lease.owner
            );
        }
    }
}

/// Who was granted each token.
fn owners(records: &[Record]) -> BTreeMap<u64, u32> {
    let granted = records
        .iter()
        .filter(|record| record.op == Op::Acquire && record.outcome == Outcome::Ok);
    granted
        .filter_map(|record| Some((record.token?, record.process)))
        .collect()
}

/// A run in which nothing happened proves nothing.
fn expect_coverage(records: &[Record]) {
    let count = |is: &dyn Fn(&Record) -> bool| records.iter().filter(|record| is(record)).count();
    let of = |op, outcome| count(&|record| record.op == op && record.outcome == outcome);
    assert!(
        of(Op::Acquire, Outcome::Ok) > 300,
        "too few grants: {}",
        of(Op::Acquire, Outcome::Ok)
    );
    assert!(of(Op::Release, Outcome::Ok) > 100 && of(Op::Renew, Outcome::Ok) > 100);
    assert!(
        of(Op::Acquire, Outcome::Fail) > 10,
        "nobody ever met a held lease"
    );
    assert!(
        of(Op::Acquire, Outcome::Unknown) > 5,
        "no acquire was ever left without an answer"
    );
    let held = count(&|record| record.op == Op::Read && record.token.is_some());
    assert!(held > 10 * KILLS, "too few leases outlived a kill: {held}");
    let mut attempts: BTreeMap<&str, usize> = BTreeMap::new();
    for request in records.iter().filter_map(|record| record.request_id.as_deref()) {
        *attempts.entry(request).or_default() += 1;
    }
    assert!(
        attempts.values().filter(|count| **count > 1).count() > 5,
        "no request was ever repeated"
    );
}

/// The negative control: a store that forgets must turn the same check red.
#[test]
fn a_store_that_forgets_at_a_kill_is_seen_by_the_same_check() {
    let node = Launch::in_memory().start();
    let mut load = Load::without_expiry(node.resp(), CLIENTS);
    load.wait_for_replies(100);
    kill_under(&load, node);
    let node = Launch::in_memory().start();
    load.stop();
    read_all(&load, node.resp(), 1);
    let violations = check(&load.history.records(), REQUESTS_REMEMBERED);
    let forgotten = violations
        .iter()
        .filter(|violation| violation.rule == Rule::NoEarlyExpiry);
    assert!(
        forgotten.count() > 0,
        "the check cannot fail: {}",
        lines(&violations)
    );
    node.stop();
}

/// With its counter set back by hand, a store grants tokens again: that is seen, too.
#[test]
fn a_token_that_is_granted_again_is_seen_by_the_same_check() {
    let low = || Launch::in_memory().args(["--token-floor", "0"]).start();
    let node = low();
    let mut load = Load::without_expiry(node.resp(), CLIENTS);
    load.wait_for_replies(100);
    kill_under(&load, node);
    let node = low();
    resume(&load, &node);
    load.wait_for_replies(100);
    load.stop();
    let violations = check(&load.history.records(), REQUESTS_REMEMBERED);
    let broken = |rule| violations.iter().any(|violation| violation.rule == rule);
    assert!(
        broken(Rule::TokenFloor) && broken(Rule::TokenOrder),
        "{}",
        lines(&violations)
    );
    node.stop();
}

fn lines(violations: &[tests::history::Violation]) -> String {
    let lines: Vec<_> = violations.iter().take(20).map(ToString::to_string).collect();
    format!("{} violations\n{}", violations.len(), lines.join("\n"))
}
