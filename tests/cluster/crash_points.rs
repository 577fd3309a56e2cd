//! Cuts the power at each named crash point of a node. Unsynced file writes are lost, and directory changes stay. No
//! acknowledged write may be lost.
//!
//! [`way_to`] says how to reach each point, and a node that does not reach it fails the test. A single node is the
//! harder case for durability, because no replica can make up for a loss.

use std::path::{Path, PathBuf};
use std::time::Duration;

use lease_store::CrashPoint;
use tempfile::TempDir;
use tests::clock::{Deadline, SOON, wait_until};
use tests::cluster::{NODES, STEADY, Trio, free_address, others};
use tests::load::Load;
use tests::sweep::{is_whole, sample};
use tests::{Launch, Node};

use crate::kills::expect_order;
use crate::recovery::{OFTEN, has_all, index, lock};

/// The exit status of a process whose power was cut.
const CUT: Option<i32> = Some(86);
const CLIENTS: u32 = 4;
/// Longer than a node's slowest reply.
const PATIENCE: Duration = Duration::from_secs(4);
/// Grants between two cuts.
const GRANTS: u64 = 20;
/// Every first start passes at least this many crash points, and hardly any passes more than the maximum.
const START_POINTS_MIN: u32 = 11;
const START_POINTS_MAX: u32 = 45;

/// How to make a node reach a crash point.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Way {
    /// Client load.
    Work,
    /// Client load through a follower.
    Forwarding,
    /// The start of a single node, which elects itself.
    Start,
    /// Returning after the other nodes have purged the entries that it needs.
    CatchingUp,
    /// Returning with entries that were never committed.
    Divergence,
}

const fn way_to(point: CrashPoint) -> Way {
    use CrashPoint as P;
    match point {
        P::SnapshotWritten
        | P::SnapshotSynced
        | P::SnapshotRenamed
        | P::BeforePurge
        | P::BeforeAppend
        | P::AppendWritten
        | P::AppendSynced
        | P::BeforeApply
        | P::AfterApply
        | P::AcquireApplied
        | P::RenewalApplied
        | P::ReleaseApplied
        | P::BeforeReply
        | P::AfterReply => Way::Work,
        P::ForwardedApplied => Way::Forwarding,
        P::NoteSynced | P::NoteRenamed | P::BeforeVote | P::AfterVote => Way::Start,
        P::SnapshotPieceReceived | P::BeforeInstall | P::AfterInstall => Way::CatchingUp,
        P::BeforeTruncate | P::AfterTruncate => Way::Divergence,
    }
}

fn points(ways: &[Way]) -> impl Iterator<Item = CrashPoint> {
    CrashPoint::ALL
        .iter()
        .copied()
        .filter(|point| ways.contains(&way_to(*point)))
}

/// Controls the power of a test's nodes.
struct Power {
    orders: TempDir,
}

impl Power {
    fn new() -> Self {
        Self {
            orders: tempfile::tempdir().unwrap(),
        }
    }

    fn order(&self, id: u64) -> PathBuf {
        self.orders.path().join(id.to_string())
    }

    fn feed(&self, id: u64, directory: &Path, launch: Launch) -> Launch {
        std::fs::create_dir_all(directory).unwrap();
        launch
            .faults(directory, &self.order(id))
            .env("FAULTS_UNSYNCED", "1")
            .env("LEASE_STORE_LOG", "warn,crash_point=trace")
    }

    fn spawn(&self, trio: &mut Trio, id: u64, arguments: &[&str]) {
        let launch = self.feed(id, &trio.directory(id), trio.launch(id).args(arguments));
        trio.spawn_as(id, launch);
    }

    /// Schedules a power cut at the crash point with this name or number.
    fn cut_at(&self, id: u64, place: impl std::fmt::Display) {
        println!("node {id}: power cut at {place}");
        std::fs::write(self.order(id), format!("power cut at {place}\n")).unwrap();
    }

    /// Waits for the power cut, and then restores the power.
    #[track_caller]
    fn was_cut(&self, id: u64, node: Node) {
        let exit = node.wait();
        assert_eq!(exit.code, CUT, "{}", exit.stderr);
        std::fs::remove_file(self.order(id)).unwrap();
    }
}

/// Whether a node starts to serve before it exits.
fn serves(node: &Node) -> bool {
    let ready = |text: &str| text.contains("ready ").then_some(());
    node.stdout().wait_for(Deadline::after(SOON), ready).is_some()
}

/// Cuts a first start at its crash points by number. `cut` returns false if the start has fewer.
fn sweep_start(count: usize, mut cut: impl FnMut(u32) -> bool) {
    if is_whole() {
        let never_reached = (1..).find(|number| !cut(*number));
        assert!(never_reached > Some(START_POINTS_MIN));
        return;
    }
    for mut number in sample(count, 1..=START_POINTS_MAX) {
        while !cut(number) {
            assert!(number > START_POINTS_MIN, "no crash point {number}");
            number /= 2;
        }
    }
}

fn judge(mut load: Load) {
    load.stop();
    load.expect_no_violation();
    expect_order(&load.history.records());
}

#[test]
fn a_single_node_loses_nothing_at_any_crash_point_of_its_work_or_its_start() {
    let (power, directory, address) = (Power::new(), tempfile::tempdir().unwrap(), free_address());
    let launch = Launch::in_directory(directory.path()).listen(&address.to_string());
    let launch = power.feed(1, directory.path(), launch.args(OFTEN));
    let mut node = launch.clone().start();
    let load = Load::start(vec![address], CLIENTS, &[PATIENCE]);
    load.wait_for_grants(GRANTS);
    for point in sample(4, points(&[Way::Work, Way::Start])) {
        power.cut_at(1, point.name());
        if way_to(point) == Way::Start {
            node.kill();
            node = launch.clone().spawn();
        }
        power.was_cut(1, node);
        node = launch.clone().start();
        load.mark();
        load.wait_for_grants(GRANTS);
    }
    judge(load);
}

#[test]
fn a_cluster_loses_nothing_at_any_crash_point_of_its_leader() {
    let power = Power::new();
    for point in sample(2, points(&[Way::Work, Way::Forwarding])) {
        let mut trio = Trio::form_steady_by(|trio, id| power.spawn(trio, id, &OFTEN));
        let load = Load::start(trio.addresses(), CLIENTS, &[PATIENCE]);
        // Some points are reached only on the node that receives the request.
        load.roam();
        load.wait_for_grants(if is_whole() { 5 * GRANTS } else { GRANTS });
        let leader = trio.leader();
        power.cut_at(leader, point.name());
        power.was_cut(leader, trio.take(leader));
        trio.start(leader);
        load.mark();
        load.wait_for_grants(GRANTS);
        judge(load);
    }
}

#[test]
fn a_follower_catches_up_whatever_crash_point_of_a_snapshot_it_ends_at() {
    let on_the_way = [
        CrashPoint::SnapshotSynced,
        CrashPoint::SnapshotRenamed,
        CrashPoint::BeforePurge,
    ];
    let power = Power::new();
    for point in sample(1, points(&[Way::CatchingUp]).chain(on_the_way)) {
        let mut trio = Trio::form_by(NODES, |trio, id| power.spawn(trio, id, &OFTEN));
        let leader = trio.leader();
        let [away, other] = others(leader);
        trio.kill(away);
        lock(&mut trio.client(leader), 0..1);
        let (missed, mut locks) = (index(&trio, leader, "applied_index"), 1);
        wait_until("each possible leader has purged what the follower needs", || {
            lock(&mut trio.client(leader), locks..locks + 10);
            locks += 10;
            let has_purged = |id| index(&trio, id, "purged_index") > missed;
            (has_purged(leader) && has_purged(other)).then_some(())
        });
        power.cut_at(away, point.name());
        power.spawn(&mut trio, away, &OFTEN);
        power.was_cut(away, trio.take(away));
        trio.start(away);
        // A read is served from the node's own state machine.
        has_all(&mut trio.client(away), locks);
    }
}

#[test]
fn an_entry_that_was_never_committed_is_gone_whatever_crash_point_of_its_truncation_comes() {
    for point in sample(1, points(&[Way::Divergence])) {
        let power = Power::new();
        let (mut trio, deposed) = wait_until("a leader has written an entry that no other node has", || {
            let mut trio = Trio::form_by(NODES, |trio, id| trio.spawn_as(id, trio.launch(id).args(STEADY)));
            let leader = trio.leader();
            let mut client = trio.client(leader);
            lock(&mut client, 0..10);
            others(leader).into_iter().for_each(|id| trio.kill(id));
            // A node that has already noticed the lost quorum refuses instead.
            client
                .without_repeats()
                .say("SET never v NX")
                .starts_with("-UNKNOWN")
                .then_some((trio, leader))
        });
        trio.kill(deposed);
        others(deposed).into_iter().for_each(|id| trio.spawn(id));
        others(deposed)
            .into_iter()
            .for_each(|id| trio.wait_until_ready(id));
        lock(&mut trio.client(trio.leader()), 10..20);
        power.cut_at(deposed, point.name());
        power.spawn(&mut trio, deposed, &[]);
        power.was_cut(deposed, trio.take(deposed));
        trio.start(deposed);
        has_all(&mut trio.client(deposed), 20);
        assert_eq!(trio.client(deposed).say("GET never"), "nil");
    }
}

#[test]
fn a_first_start_that_ends_at_any_crash_point_is_finished_by_the_next() {
    sweep_start(4, |number| {
        let (power, directory) = (Power::new(), tempfile::tempdir().unwrap());
        let launch = power.feed(1, directory.path(), Launch::in_directory(directory.path()));
        power.cut_at(1, number);
        let node = launch.clone().spawn();
        if serves(&node) {
            return false;
        }
        power.was_cut(1, node);
        lock(&mut launch.start().client(), 0..1);
        true
    });
}

#[test]
fn a_cluster_forms_although_a_node_ends_at_any_crash_point_of_that() {
    // The node that initializes the cluster, and one of the others.
    for victim in [1, 3] {
        sweep_start(1, |number| {
            let (power, mut trio) = (Power::new(), Trio::prepare());
            power.cut_at(victim, number);
            NODES.into_iter().for_each(|id| power.spawn(&mut trio, id, &[]));
            if serves(trio.node(victim)) {
                return false;
            }
            power.was_cut(victim, trio.take(victim));
            trio.spawn(victim);
            NODES.into_iter().for_each(|id| trio.wait_until_ready(id));
            lock(&mut trio.client(victim), 0..1);
            true
        });
    }
}
