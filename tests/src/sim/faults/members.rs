//! A simulated operator, who follows `docs/operate/runbooks.md` to replace members and restore a backup while other
//! faults continue.
//!
//! The operator retries on any node until one reports success, and trusts that reply. A change that never completes
//! fails the run.

use std::time::Duration;

use lease_store::raft::testing::SimulatedDisk;
use lease_store::runtime::AsyncRuntime as _;
use lease_store::testing::{self, ClockRate, NodeRt, Steps};
use lease_store::{ClusterConfig, MemberChange, Standing};

use super::One;
use crate::sim::client::TTL_MS_MAX;
use crate::sim::copies::Copies;
use crate::sim::note::wait_until;
use crate::sim::replaced::Replaced;
use crate::sim::stage::{NODES, Phase, SimStore, Stage, address};
use crate::sim::wire::at_node;

const ASK_AGAIN_AFTER: Duration = Duration::from_millis(200);

/// Whether every node is running and lists exactly these nodes as voters. Only then can one be removed safely.
pub(super) fn are_settled(stage: &Stage) -> bool {
    let ids = stage.ids();
    let shows_all = |store: SimStore| {
        let status = store.status();
        let members = status.members.iter().map(|member| (member.node, member.standing));
        !status.change_under_way && members.eq(ids.iter().map(|id| (*id, Standing::Voter)))
    };
    ids.iter().all(|id| stage.store(*id).is_some_and(shows_all))
}

/// Whether the cluster is settled at its usual size.
pub(super) fn are_complete(stage: &Stage) -> bool {
    stage.ids().len() == NODES.len() && are_settled(stage)
}

impl One {
    pub(super) async fn copies(&mut self) {
        let nodes = if self.random.percent(50) {
            self.stage.ids()
        } else {
            vec![self.node()]
        };
        let copies = Copies::start(&self.stage, &nodes);
        self.last(500, 4_000).await;
        copies.stop(&self.stage);
    }

    pub(super) async fn replace_host(&mut self) {
        let (stage, (stale, node)) = (self.stage.clone(), self.pair());
        let Some(replaced) = Replaced::by_successor(&stage, node) else {
            return;
        };
        stage.net().hide_address(stale, node);
        if replaced.wait_until_known(&stage, &stage.ids()).await.is_some() {
            replaced.resume(&stage);
            let informed = stage.ids().into_iter().filter(|id| ![stale, node].contains(id));
            let in_turn = [stale].into_iter().chain(informed);
            for stopped in in_turn.take_while(|_| stage.phase() == Phase::Safety) {
                stage.crash(stopped);
                self.last(500, 3_000).await;
                stage.start(stopped);
            }
        }
        replaced.stop(&stage);
        stage.net().reveal_address(stale, node);
    }

    pub(super) async fn replace_member(&mut self) {
        let old = self.node();
        self.add_member().await;
        self.remove_member(old).await;
        // Clients keep sending requests to the removed node for a while.
        self.last(0, 1_500).await;
        self.stage.retire(old);
        self.settle().await;
    }

    pub(super) async fn lose_member(&mut self) {
        let old = self.node();
        self.stage.retire(old);
        self.last(0, 1_500).await;
        self.remove_member(old).await;
        self.add_member().await;
    }

    pub(super) async fn restore(&mut self) {
        let Some(backup) = self.backup().await else { return };
        // Leases acquired from here on are missing from the backup.
        self.last(0, 3_000).await;
        self.stage.clear();
        self.stage.notes().cluster_lost();
        let (node, disk) = (self.stage.fresh_id(), SimulatedDisk::new());
        testing::begin(node, ClockRate::default(), Steps::Disturbed);
        let onto = disk.clone();
        let restored = at_node(node, async move {
            SimStore::restore_simulated(&backup, node, &onto, TTL_MS_MAX).await
        })
        .await;
        if !matches!(restored, Some(Ok(()))) {
            return self
                .stage
                .notes()
                .wrong(format!("a backup is not restored: {restored:?}"));
        }
        testing::crash(node);
        disk.lose_unsynced(0);
        self.stage.notes().count("backup restored");
        self.stage.install(
            node,
            ClusterConfig::growing(address(node)),
            disk,
            &mut self.random,
        );
        self.stage.start(node);
        self.last(0, 2_000).await;
        self.add_member().await;
        self.add_member().await;
    }

    async fn backup(&mut self) -> Option<Vec<u8>> {
        let node = self.node();
        let store = self.stage.store(node)?;
        let backup = at_node(node, async move { store.backup().await }).await?.ok()?;
        let mut bytes = Vec::new();
        backup
            .write(&mut bytes)
            .unwrap_or_else(|error| panic!("harness: {error}"));
        Some(bytes)
    }

    async fn add_member(&mut self) {
        let node = self.stage.fresh_id();
        self.stage.install(
            node,
            ClusterConfig::joining(address(node)),
            SimulatedDisk::new(),
            &mut self.random,
        );
        self.stage.start(node);
        let address = address(node).to_string();
        self.change(MemberChange::Add { node, address }).await;
        self.settle().await;
        self.stage.notes().count("member added");
    }

    async fn remove_member(&mut self, node: u64) {
        self.stage.note_leaving(node);
        self.change(MemberChange::Remove { node }).await;
        self.stage.notes().count("member removed");
    }

    async fn change(&mut self, change: MemberChange) {
        loop {
            let (node, asked) = (self.node(), change.clone());
            if let Some(store) = self.stage.store(node) {
                let answer = at_node(node, async move { store.change_members(asked).await }).await;
                self.stage
                    .notes()
                    .say(&format!("node {node} answers {change:?} with {answer:?}"));
                if answer == Some(Ok(())) {
                    return;
                }
            }
            NodeRt::sleep(ASK_AGAIN_AFTER).await;
        }
    }

    async fn settle(&self) {
        wait_until(Duration::MAX, || are_settled(&self.stage)).await;
    }
}
