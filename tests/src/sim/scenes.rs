//! Scripted scenarios. Each creates one situation that random faults reach only by chance, and checks it closely.

use std::collections::BTreeMap;
use std::time::Duration;

use lease_core::Database;
use lease_core::wire::{AcquireCommand, AcquireReply};
use lease_store::peers::Kind;
use lease_store::raft::testing::SimulatedDisk;
use lease_store::runtime::{AsyncRuntime as _, Rt as _};
use lease_store::testing::{self, NodeJoinHandle, NodeRt};
use lease_store::{ClusterConfig, MemberChange};

use super::client::{lease_name, millis, owner_id, ttl_of};
use super::forks::{self, Rollback, Takeover};
use super::init::{self, Init};
use super::note::{now, wait_until};
use super::sick_node::{self, Sickness};
use super::stage::{NODES, SimStore, Stage, address};
use super::{
    copies, deposed_leader, failover, follower_links, late_writes, recovery, replaced, rollback, wall_clock,
};
use crate::random::Random;

/// Long enough for an election with a few split votes.
const LED_WITHIN: Duration = Duration::from_secs(20);
/// Longer than any scenario.
pub(super) const LONG: Duration = Duration::from_secs(600);
/// The lease for which callers queue.
const AWAITED: &str = "awaited";
/// The TTL that each waiter requests.
const TURN: Duration = Duration::from_secs(1);
/// The number of waiters at a node that dies. If each got its turn, the lease would be blocked for this many turns.
const GHOSTS: u64 = 15;

/// A scenario.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scene {
    /// One follower is paused during a minute of writes, and another restarts with a different clock.
    LateFollower,
    /// The leader dies, and a node that lacks acknowledged entries campaigns against one that has them.
    OldLog,
    /// A node dies with many waiters, and another caller is queued behind them.
    DeadNode,
    /// The same, but the node restarts at once as a new incarnation.
    NextLife,
    /// A partitioned leader receives reads while another node leads.
    CutOffReads,
    /// A newly partitioned leader is asked to add a member, and is asked again when it next leads.
    CutOffChange,
    /// A leader returns from a partition in which a renewed lease expired by its own clock.
    CutOffExpiry,
    /// The leader is killed, and both survivors are asked for a lease.
    KilledLeader,
    /// The connections of a live leader are reset, and one follower cannot reconnect.
    FalseAlarms,
    /// Writes queue behind commits that take longer than the stall limit.
    SlowDisks,
    /// A follower installs a snapshot, and its confirmation is lost.
    LostSnapshotReply,
    /// The disk of a restarting node fails while it waits for a leader.
    DiskFailsDuringStart,
    /// The leader becomes sick while holders renew through every node.
    SickLeader(Sickness),
    /// Every link is as slow as those of a sick node.
    AllLinksSlow,
    /// Slow links move from each leader to its successor.
    MovingDelay,
    /// The leader's links lose large messages only.
    StuckEntry,
    /// Copies of all nodes run at other addresses, and the real nodes restart afterwards.
    Copies,
    /// The same with the copy of a stopped follower.
    CopyOfStoppedMember,
    /// A replaced process keeps running, one member has its address, and the other nodes stop in turn.
    ReplacedProcess,
    /// The member with that address was down during the replacement.
    ReplacedDuringAbsence,
    /// That member returns cut off from the successor.
    ReplacedOutOfReach,
    /// All disks are restored from earlier images.
    AllRolledBack,
    /// The same, while one wall clock is behind and another node starts late.
    LateVoter,
    /// One follower is down, the other is rolled back, and the leader dies.
    FollowerRolledBack,
    /// Two nodes are restored while the third is down, and the third returns.
    RestoredMajority(Rollback),
    /// A member serves with a replaced process, and the other members return.
    TwoProcesses(Takeover),
    /// Two nodes hold elections while one of their wall clocks is wrong.
    WrongClock,
    /// One follower has an outdated address for the other, and the leader stops.
    StaleAddress,
    /// One follower cannot call the other, and the leader stops.
    OneWayLink,
    /// The nodes wait for `cluster init`.
    Init(Init),
}

pub(super) async fn act(scene: Scene, stage: &Stage) {
    match scene {
        Scene::LateFollower => late_follower(stage).await,
        Scene::OldLog => old_log(stage).await,
        Scene::DeadNode => ghosts(stage, None, Duration::from_secs(8)).await,
        Scene::NextLife => ghosts(stage, Some(Duration::from_millis(300)), Duration::from_secs(4)).await,
        Scene::CutOffReads => cut_off_reads(stage).await,
        Scene::CutOffChange => cut_off_change(stage).await,
        Scene::CutOffExpiry => deposed_leader::expiry_at_the_old_leader(stage).await,
        Scene::KilledLeader => failover::killed_leader(stage).await,
        Scene::FalseAlarms => failover::false_alarms(stage).await,
        Scene::SlowDisks => late_writes::slow_disks(stage).await,
        Scene::LostSnapshotReply => recovery::lost_snapshot_reply(stage).await,
        Scene::DiskFailsDuringStart => recovery::disk_fails_during_start(stage).await,
        Scene::SickLeader(sickness) => sick_node::sick_leader(stage, sickness).await,
        Scene::MovingDelay => sick_node::delay_follows_the_leader(stage).await,
        Scene::StuckEntry => sick_node::entry_is_stuck(stage).await,
        Scene::AllLinksSlow => sick_node::all_links_slow(stage).await,
        Scene::Copies => complete(stage, copies::beside_originals(stage)).await,
        Scene::CopyOfStoppedMember => complete(stage, copies::of_stopped_member(stage)).await,
        Scene::ReplacedProcess => complete(stage, replaced::meets_stale_member(stage)).await,
        Scene::ReplacedOutOfReach => complete(stage, replaced::out_of_reach(stage)).await,
        Scene::ReplacedDuringAbsence => complete(stage, replaced::during_absence(stage)).await,
        Scene::AllRolledBack => complete(stage, rollback::all_disks(stage)).await,
        Scene::LateVoter => complete(stage, rollback::late_voter(stage)).await,
        Scene::FollowerRolledBack => complete(stage, rollback::one_follower(stage)).await,
        Scene::RestoredMajority(rollback) => complete(stage, forks::restored_majority(stage, rollback)).await,
        Scene::TwoProcesses(takeover) => complete(stage, forks::two_processes(stage, takeover)).await,
        Scene::StaleAddress => complete(stage, follower_links::stale_address(stage)).await,
        Scene::OneWayLink => complete(stage, follower_links::one_way(stage)).await,
        Scene::Init(init) => complete(stage, init::act(init, stage)).await,
        Scene::WrongClock => complete(stage, wall_clock::elections(stage)).await,
    }
}

async fn complete(stage: &Stage, scene: impl Future<Output = Option<()>>) {
    if scene.await.is_none() {
        stage.notes().wrong("the scene ended early".to_owned());
    }
}

async fn late_follower(stage: &Stage) {
    let Some((leader, [late, anew])) = leader_and_others(stage).await else {
        return;
    };
    testing::pause(late);
    let mut held = BTreeMap::new();
    for turn in 0..60_u64 {
        let (name, short) = (format!("lease-{turn}"), format!("short-{turn}"));
        let ttl = if turn.is_multiple_of(3) { TURN } else { LONG };
        let taken = take(stage, leader, &name, ttl).await;
        let also = take(stage, leader, &short, Duration::from_millis(300)).await;
        let (Some(token), Some(_)) = (taken, also) else {
            return;
        };
        if ttl == LONG {
            held.insert(name, token);
        }
        if turn == 40 {
            stage.crash(anew);
            NodeRt::sleep(Duration::from_millis(100)).await;
            stage.start(anew);
        }
        NodeRt::sleep(Duration::from_secs(1)).await;
    }
    let snapshots = stage.net().served(late, Kind::SnapshotEnd);
    testing::resume(late);
    if !wait_until(LED_WITHIN, || all_alike(stage)).await {
        let prints = stage
            .stores()
            .into_iter()
            .map(|(node, store)| (node, store.fingerprint()));
        let prints: Vec<_> = prints.collect();
        return stage.notes().wrong(format!("the machines stand at {prints:?}"));
    }
    if stage.net().served(late, Kind::SnapshotEnd) == snapshots {
        stage
            .notes()
            .wrong("the late follower needed no snapshot".to_owned());
    }
    all_see(stage, &held).await;
}

async fn old_log(stage: &Stage) {
    let mut held = BTreeMap::new();
    for round in 0..4 {
        let Some((leader, [old, new])) = leader_and_others(stage).await else {
            return;
        };
        for other in [leader, new] {
            stage.net().cut(old, other);
            stage.net().cut(other, old);
        }
        for number in 0..12 {
            let name = format!("lease-{round}-{number}");
            let Some(token) = take(stage, leader, &name, LONG).await else {
                return;
            };
            held.insert(name, token);
        }
        // It campaigns repeatedly, but its messages reach no other node.
        NodeRt::sleep(Duration::from_secs(3)).await;
        stage.crash(leader);
        for other in [leader, new] {
            stage.net().mend(old, other);
            stage.net().mend(other, old);
        }
        let elected = || stage.store(new).and_then(|store| store.leader());
        wait_until(LED_WITHIN, || elected().is_some_and(|next| next != leader)).await;
        let next = elected();
        if next != Some(new) {
            stage.notes().wrong(format!(
                "node {new} has all that was acknowledged and node {old} has not, and {next:?} leads"
            ));
        }
        all_see(stage, &held).await;
        stage.start(leader);
    }
}

/// Kills a node that has waiters, and restarts it after `back_after`, if given. The caller behind those waiters must
/// acquire the lease within `within`.
async fn ghosts(stage: &Stage, back_after: Option<Duration>, within: Duration) {
    let Some((leader, [dies, _])) = leader_and_others(stage).await else {
        return;
    };
    if take(stage, leader, AWAITED, 2 * TURN).await.is_none() {
        return;
    }
    let in_line = |count: u64| {
        let stage = stage.clone();
        async move {
            let stands = || {
                stage
                    .store(leader)
                    .is_some_and(|store| store.stats().waiters == count)
            };
            wait_until(TURN, stands).await
        }
    };
    for ghost in 0..GHOSTS {
        drop(wait_in_line(stage, dies, &format!("ghost-{ghost}")));
    }
    let ghosts_stand = in_line(GHOSTS).await;
    let behind = wait_in_line(stage, leader, "behind");
    if !ghosts_stand || !in_line(GHOSTS + 1).await {
        return stage.notes().wrong("not all callers stand in line".to_owned());
    }
    let died_at = now();
    stage.crash(dies);
    if let Some(back_after) = back_after {
        NodeRt::sleep(back_after).await;
        stage.start(dies);
    }
    let granted = behind.await;
    let took = Duration::from_micros(now().saturating_sub(died_at));
    if !matches!(granted, Ok(Some(AcquireReply::Granted { .. }))) || took > within {
        stage.notes().wrong(format!(
            "whoever stands behind the callers of a dead node gets {granted:?} after {took:?}"
        ));
    }
}

async fn cut_off_reads(stage: &Stage) {
    for round in 0..2_u64 {
        let Some((leader, others)) = leader_and_others(stage).await else {
            return;
        };
        let name = format!("read-{round}");
        for other in others {
            stage.net().cut(leader, other);
            stage.net().cut(other, leader);
        }
        let elected = || {
            let stores = stage.stores();
            let led = stores
                .iter()
                .find_map(|(_, store)| store.leader().filter(|next| *next != leader));
            led.filter(|next| stage.store(*next).and_then(|store| store.leader()) == Some(*next))
        };
        wait_until(LED_WITHIN, || elected().is_some()).await;
        let Some(token) = take(stage, elected().unwrap_or(leader), &name, LONG).await else {
            return;
        };
        for _ in 0..20 {
            expect_shown(stage, &name, token, read(stage, leader, &name).await);
        }
        for other in others {
            stage.net().mend(leader, other);
            stage.net().mend(other, leader);
        }
    }
}

async fn cut_off_change(stage: &Stage) {
    let Some((leader, others)) = leader_and_others(stage).await else {
        return;
    };
    for other in others {
        stage.net().cut(leader, other);
        stage.net().cut(other, leader);
    }
    let node = stage.fresh_id();
    stage.install(
        node,
        ClusterConfig::joining(address(node)),
        SimulatedDisk::new(),
        &mut Random::new(node),
    );
    stage.start(node);
    let ask = |change| {
        let store = stage.store(leader);
        NodeRt::spawn_on(leader, async move { Some(store?.change_members(change).await) })
    };
    let add = MemberChange::Add {
        node,
        address: address(node).to_string(),
    };
    if !matches!(ask(add.clone()).await, Ok(Some(Err(_)))) {
        return stage
            .notes()
            .wrong("a leader without a quorum says that a member was added".to_owned());
    }
    for other in others {
        stage.net().mend(leader, other);
        stage.net().mend(other, leader);
    }
    // The addition is rolled back, and the only leader that the new node knows leads again.
    for change in [MemberChange::Transfer { to: leader }, add] {
        NodeRt::sleep(5 * TURN).await;
        let answer = ask(change.clone()).await;
        if !matches!(answer, Ok(Some(Ok(())))) {
            return stage.notes().wrong(format!("{change:?} is answered {answer:?}"));
        }
    }
    if !wait_until(LED_WITHIN, || stage.store(node).is_some()).await {
        stage.notes().wrong("the new node does not serve".to_owned());
    }
}

/// The holder's token as a node reports it. The outer `None` means that the node did not reply.
type Shown = Option<Option<u64>>;

pub(super) fn read(stage: &Stage, node: u64, name: &str) -> NodeJoinHandle<Shown> {
    let (store, lease) = (stage.store(node), lease_name(name));
    NodeRt::spawn_on(node, async move {
        let seen = store?.get(Database::ZERO, lease).await.ok()?;
        Some(seen.lease.map(|lease| lease.token.get()))
    })
}

/// Checks that a read either shows the holder or gets no reply.
fn expect_shown<E>(stage: &Stage, name: &str, token: u64, shown: Result<Shown, E>) {
    let Ok(Some(shown)) = shown else { return };
    stage.notes().count("read of a stale leader answered");
    if shown != Some(token) {
        stage.notes().wrong(format!(
            "{name} is held under token {token}, and a read shows {shown:?}"
        ));
    }
}

/// A caller that waits for [`AWAITED`] at a node.
fn wait_in_line(stage: &Stage, node: u64, owner: &str) -> NodeJoinHandle<Option<AcquireReply>> {
    let command = AcquireCommand {
        wait_ms: millis(LONG),
        ..command(AWAITED, owner, TURN)
    };
    let store = stage.store(node);
    NodeRt::spawn_on(
        node,
        async move { store?.acquire(Database::ZERO, command).await.ok() },
    )
}

/// Acquires a lease, and records a violation if that fails.
pub(super) async fn take(stage: &Stage, node: u64, name: &str, ttl: Duration) -> Option<u64> {
    let store = stage.store(node)?;
    let command = command(name, "scene", ttl);
    let asked = NodeRt::spawn_on(node, async move { store.acquire(Database::ZERO, command).await });
    let answer = asked.await;
    if let Ok(Ok(AcquireReply::Granted { token, .. })) = answer {
        return Some(token.get());
    }
    stage.notes().wrong(format!("{name} at node {node}: {answer:?}"));
    None
}

pub(super) fn command(name: &str, owner: &str, ttl: Duration) -> AcquireCommand {
    AcquireCommand {
        name: lease_name(name),
        owner: owner_id(owner),
        ttl: ttl_of(ttl),
        wait_ms: 0,
        request: None,
        metadata: None,
    }
}

/// Checks that every running node shows these holders.
pub(super) async fn all_see(stage: &Stage, held: &BTreeMap<String, u64>) {
    for (node, store) in stage.stores() {
        for (name, token) in held {
            let (store, lease) = (store.clone(), lease_name(name));
            let seen = NodeRt::spawn_on(node, async move { store.get(Database::ZERO, lease).await }).await;
            let shown = match &seen {
                Ok(Ok(seen)) => seen.lease.as_ref().map(|lease| lease.token.get()),
                Ok(Err(_)) | Err(_) => None,
            };
            if shown != Some(*token) {
                stage.notes().wrong(format!(
                    "{name} was granted under token {token}, and node {node} shows {seen:?}"
                ));
            }
        }
    }
}

/// Waits for a leader on which all nodes agree, and returns it with the two other nodes.
pub(super) async fn leader_and_others(stage: &Stage) -> Option<(u64, [u64; 2])> {
    wait_until(LED_WITHIN, || leader(&stage.stores()).is_some()).await;
    let leader = leader(&stage.stores());
    let others: Vec<u64> = NODES.into_iter().filter(|node| Some(*node) != leader).collect();
    let found = leader.zip(others.try_into().ok());
    if found.is_none() {
        stage.notes().wrong(format!("nobody leads within {LED_WITHIN:?}"));
    }
    found
}

/// Waits until these nodes have started, and reports it if they do not.
pub(super) async fn wait_until_serving(stage: &Stage, nodes: &[u64]) -> Option<()> {
    let serve = wait_until(LED_WITHIN, || {
        nodes.iter().all(|node| stage.store(*node).is_some())
    })
    .await;
    if !serve {
        stage
            .notes()
            .wrong(format!("nodes {nodes:?} do not serve within {LED_WITHIN:?}"));
    }
    serve.then_some(())
}

fn leader(stores: &[(u64, SimStore)]) -> Option<u64> {
    let first = stores.first()?.1.leader()?;
    let sure = stores.len() == NODES.len() && stores.iter().all(|(_, store)| store.leader() == Some(first));
    sure.then_some(first)
}

pub(super) fn all_alike(stage: &Stage) -> bool {
    let prints: Vec<_> = stage
        .stores()
        .iter()
        .map(|(_, store)| store.fingerprint())
        .collect();
    prints.len() == NODES.len() && prints.iter().all(|print| Some(print) == prints.first())
}
