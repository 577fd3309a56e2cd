//! Scenarios in which a cluster has two histories. Once they have met, all ready replicas must agree.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lease_store::peers::Kind;
use lease_store::raft::testing::SimulatedDisk;
use lease_store::runtime::AsyncRuntime as _;
use lease_store::testing::NodeRt;

use super::note::wait_until;
use super::replaced::Replaced;
use super::scenes::{LONG, all_alike, all_see, leader_and_others, read, take, wait_until_serving};
use super::stage::{NODES, Stage};
use super::wire::at_node;
use crate::random::Random;

/// Counts the nodes that have stopped because of the other history.
pub(super) const STOPPED: &str = "node stopped by another history";
/// The name that both histories grant.
const CONTESTED: &str = "job";
/// Long enough for several elections and a snapshot.
const SETTLE: Duration = Duration::from_secs(10);
const READ_WITHIN: Duration = Duration::from_secs(1);

/// What happens in one history, after the election that both have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct History {
    /// Further elections.
    pub elections: u64,
    /// Further grants. After [`History::PURGED`] of them, the log no longer reaches back to the fork.
    pub grants: u64,
}

impl History {
    /// See [`History::grants`].
    pub const PURGED: u64 = 60;

    /// Chooses a history at random.
    pub fn draw(random: &mut Random) -> Self {
        Self {
            elections: *random.choose(&[0, 0, 1, 4]),
            grants: *random.choose(&[2, 6, Self::PURGED]),
        }
    }

    /// Elects the two nodes in turn, and grants names. Returns the token of the contested one.
    async fn play(self, stage: &Stage, [leader, follower]: [u64; 2]) -> Option<u64> {
        for (_, next) in (0..self.elections).zip([follower, leader].into_iter().cycle()) {
            elect(stage, next).await?;
        }
        let token = take(stage, follower, CONTESTED, LONG).await?;
        for number in 0..self.grants {
            take(stage, follower, &format!("other-{number}"), LONG).await?;
        }
        Some(token)
    }
}

/// Two nodes are restored from images while the third is down, and one node wins the next election twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rollback {
    /// How often the winner and the other node restart after their images were taken.
    pub restarts: [u64; 2],
    /// The history that only the third node keeps.
    pub lost: History,
    /// The history of the restored nodes.
    pub kept: History,
}

/// The role of a member when its host falls silent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Silenced {
    /// Its old process continues its term.
    Leader,
    /// Its old process must win an election.
    Follower,
}

/// A member misses the start of a copy, and serves with the old process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Takeover {
    /// The member that is copied.
    pub silenced: Silenced,
    /// The history in which the copy takes part.
    pub of_copy: History,
    /// The number of grants in the old process's history.
    pub old_grants: u64,
}

pub(super) async fn restored_majority(stage: &Stage, rollback: Rollback) -> Option<()> {
    let (third, pair @ [winner, other]) = leader_and_others(stage).await?;
    // The longer log decides the election after the rollback.
    let shorter = settled_image(stage, other).await?;
    take(stage, third, "before", LONG).await?;
    let longer = settled_image(stage, winner).await?;

    elect(stage, winner).await?;
    for (node, restarts) in pair.into_iter().zip(rollback.restarts) {
        for _ in 0..restarts {
            restart(stage, node).await?;
        }
    }
    rollback.lost.play(stage, pair).await?;

    let purged = stage.store(third)?.status().purged_index;
    stage.fork();
    stage.crash(third);
    stage.roll_back(winner, longer);
    stage.roll_back(other, shorter);
    pair.into_iter().for_each(|node| stage.start(node));
    wait_until_serving(stage, &pair).await?;
    let token = rollback.kept.play(stage, pair).await?;

    let snapshots = stage.net().served(third, Kind::SnapshotEnd);
    let can_compare = purged < stage.store(winner)?.status().committed_index;
    stage.start(third);
    if !can_compare {
        // The restored leader looks like a deposed one, so either history can win the next election.
        holders_while_settling(stage).await;
        return expect_agreement(stage).await;
    }
    let shown = holders_while_settling(stage).await;
    if shown != BTreeSet::from([Some(token)]) {
        let wrong = format!("the holder has token {token}, and reads show {shown:?}");
        stage.notes().wrong(wrong);
    }
    let has_caught_up = stage.net().served(third, Kind::SnapshotEnd) > snapshots && all_alike(stage);
    if !has_caught_up && stage.notes().counted(STOPPED) != 1 {
        let wrong = "the third node has neither stopped nor installed a snapshot".to_owned();
        stage.notes().wrong(wrong);
    }
    for node in pair {
        wait_until_serving(stage, &pair).await?;
        restart(stage, node).await?;
    }
    all_see(stage, &BTreeMap::from([(CONTESTED.to_owned(), token)])).await;
    Some(())
}

pub(super) async fn two_processes(stage: &Stage, takeover: Takeover) -> Option<()> {
    let (leader, [follower, stale]) = leader_and_others(stage).await?;
    let pair @ [copied, _] = match takeover.silenced {
        Silenced::Leader => [leader, follower],
        Silenced::Follower => [follower, leader],
    };
    stage.crash(stale);
    stage.net().hide_address(stale, copied);
    // The old process's log is now the longer one, so it wins an election like its copy.
    take(stage, leader, "before", LONG).await?;
    let replaced = Replaced::by_successor(stage, copied)?;
    wait_until_serving(stage, &[copied]).await?;
    elect(stage, copied).await?;
    takeover.of_copy.play(stage, pair).await?;

    stage.fork();
    pair.into_iter().for_each(|node| stage.crash(node));
    replaced.resume(stage);
    stage.start(stale);
    wait_until_serving(stage, &[stale]).await?;
    let old = History {
        elections: 0,
        grants: takeover.old_grants,
    };
    old.play(stage, [copied, stale]).await?;

    replaced.stop(stage);
    stage.net().reveal_address(stale, copied);
    pair.into_iter().for_each(|node| stage.start(node));
    holders_while_settling(stage).await;
    expect_agreement(stage).await
}

/// Checks that all nodes that reply show the same holder. If none replies, a node must have stopped and reported the
/// fork.
async fn expect_agreement(stage: &Stage) -> Option<()> {
    let shown = holders(stage).await;
    if shown.len() > 1 || (shown.is_empty() && stage.notes().counted(STOPPED) == 0) {
        stage.notes().wrong(format!("ready replicas show {shown:?}"));
    }
    Some(())
}

/// The tokens that the nodes show for the contested name.
async fn holders(stage: &Stage) -> BTreeSet<Option<u64>> {
    let mut shown = BTreeSet::new();
    for answer in NODES.map(|node| read(stage, node, CONTESTED)) {
        if let Ok(Ok(Some(holder))) = NodeRt::timeout(READ_WITHIN, answer).await {
            shown.insert(holder);
        }
    }
    shown
}

/// Keeps reading while the histories meet, and returns all the replies.
async fn holders_while_settling(stage: &Stage) -> BTreeSet<Option<u64>> {
    let mut shown = BTreeSet::new();
    let keep_reading = async {
        loop {
            shown.extend(holders(stage).await);
            NodeRt::sleep(READ_WITHIN / 10).await;
        }
    };
    let _: Result<(), _> = NodeRt::timeout(SETTLE, keep_reading).await;
    shown
}

/// Takes an image once the node has the whole log on its disk.
async fn settled_image(stage: &Stage, node: u64) -> Option<SimulatedDisk> {
    let disk = stage.disk(node)?;
    let is_settled = wait_until(SETTLE, || all_alike(stage) && disk.unsynced() == 0).await;
    is_settled.then(|| disk.image())
}

async fn restart(stage: &Stage, node: u64) -> Option<()> {
    stage.crash(node);
    stage.start(node);
    wait_until_serving(stage, &[node]).await
}

/// Transfers the leadership to `node`, and waits until every running node follows it.
async fn elect(stage: &Stage, node: u64) -> Option<()> {
    let leads = || {
        stage
            .stores()
            .iter()
            .all(|(_, store)| store.leader() == Some(node))
    };
    for _ in 0..5 {
        let leader = stage
            .stores()
            .into_iter()
            .find(|(id, store)| *id != node && store.leader() == Some(*id));
        if let Some((id, store)) = leader {
            at_node(id, async move { store.hand_leadership_to(node).await }).await?;
        }
        if wait_until(SETTLE / 5, leads).await {
            return Some(());
        }
    }
    None
}
