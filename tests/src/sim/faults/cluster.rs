//! Faults of processes, links and disks.

use std::time::Duration;

use lease_store::peers::testing::{Link, Passage};
use lease_store::raft::testing::{DiskBehaviour, Syncs};
use lease_store::runtime::AsyncRuntime as _;
use lease_store::testing::{self, NodeRt};

use super::{One, USUAL_LINK};
use crate::sim::run::CLIENTS_FROM;
use crate::sim::sick_node::Sickness;
use crate::sim::stage::{NodeState, Phase};
use crate::sim::wall_clock::WRONG_CLOCKS;
use crate::sim::wire::at_node;

impl One {
    pub(super) async fn restart(&mut self) {
        let node = self.node();
        let Some(store) = self.stage.store(node) else {
            return;
        };
        // Another fault may kill the node, or fail its disk, during the shutdown.
        drop(at_node(node, async move { store.shutdown().await }).await);
        self.stage.crash(node);
        self.last(5, 1_000).await;
        self.stage.start(node);
    }

    pub(super) async fn crash(&mut self) {
        let node = self.node();
        if self.random.percent(50) {
            self.stage.net().detach_silently(node);
        }
        self.stage.crash(node);
        self.last(5, 2_500).await;
        self.stage.start(node);
        if self.random.percent(20) {
            let early = self.span(1, 400);
            NodeRt::sleep(early).await;
            if self.stage.state(node) == NodeState::Starting {
                self.stage.crash(node);
                let again = self.span(5, 500);
                NodeRt::sleep(again).await;
                self.stage.start(node);
            }
        }
    }

    pub(super) async fn all_down(&mut self) {
        for node in self.stage.ids() {
            self.stage.crash(node);
            let between = self.span(0, 20);
            NodeRt::sleep(between).await;
        }
        for node in self.stage.ids() {
            self.last(5, 800).await;
            self.stage.start(node);
        }
    }

    pub(super) async fn pause_node(&mut self) {
        let node = self.node();
        testing::pause(node);
        self.last(100, 3_500).await;
        testing::resume(node);
    }

    pub(super) async fn sick_node(&mut self) {
        let (node, ms) = (self.node(), 300 + self.random.below(680));
        let sickness = *self.random.choose(&[
            Sickness::Held(ms),
            Sickness::Distant(ms),
            Sickness::Stopped(ms),
            Sickness::Narrow(200),
        ]);
        let lasts = self.long.take().unwrap_or_else(|| self.span(2_000, 5_000));
        for _ in (0..lasts.as_secs()).take_while(|_| self.stage.phase() == Phase::Safety) {
            sickness.strike(&self.stage, node).await;
        }
    }

    /// Always targets the oldest member, so that overlapping faults leave the other clocks correct.
    pub(super) async fn wrong_clock(&mut self) {
        let Some(&node) = self.stage.ids().first() else {
            return;
        };
        testing::offset_wall_clock(node, *self.random.choose(&WRONG_CLOCKS));
        self.last(0, 500).await;
        if self.random.percent(50) {
            self.hand_over().await;
        } else {
            self.crash().await;
        }
        testing::offset_wall_clock(node, 0);
    }

    pub(super) async fn pause_client(&mut self) {
        let client = CLIENTS_FROM + self.random.below(u64::from(self.clients));
        testing::pause(client);
        self.last(50, 4_000).await;
        testing::resume(client);
    }

    pub(super) async fn isolate(&mut self) {
        let node = self.node();
        let others: Vec<u64> = self
            .stage
            .ids()
            .into_iter()
            .filter(|other| *other != node)
            .collect();
        for other in &others {
            self.stage.net().cut(node, *other);
            self.stage.net().cut(*other, node);
        }
        self.last(200, 3_500).await;
        for other in others {
            self.stage.net().mend(node, other);
            self.stage.net().mend(other, node);
        }
    }

    pub(super) async fn cut_one_way(&mut self) {
        let node = self.node();
        let outward = self.random.percent(50);
        let both = self.random.percent(50);
        let others: Vec<u64> = self
            .stage
            .ids()
            .into_iter()
            .filter(|other| *other != node)
            .collect();
        let ways: Vec<(u64, u64)> = others
            .into_iter()
            .take(if both { 2 } else { 1 })
            .map(|other| if outward { (node, other) } else { (other, node) })
            .collect();
        for (from, to) in &ways {
            self.stage.net().cut(*from, *to);
        }
        self.last(200, 3_500).await;
        for (from, to) in ways {
            self.stage.net().mend(from, to);
        }
    }

    pub(super) async fn cut_pair(&mut self) {
        let node = self.node();
        let other = self.stage.some_node(&mut self.random);
        self.stage.net().cut(node, other);
        self.stage.net().cut(other, node);
        self.last(200, 3_500).await;
        self.stage.net().mend(node, other);
        self.stage.net().mend(other, node);
    }

    pub(super) async fn stale_address(&mut self) {
        let (stale, moved) = self.pair();
        self.stage.net().hide_address(stale, moved);
        self.stage.crash(moved);
        self.stage.start(moved);
        self.last(1_000, 4_000).await;
        self.stage.net().reveal_address(stale, moved);
    }

    pub(super) async fn one_way_calls(&mut self) {
        let (from, to) = self.pair();
        let restarted = *self.random.choose(&[from, to]);
        self.stage.net().refuse(from, to);
        self.stage.crash(restarted);
        self.stage.start(restarted);
        self.last(1_000, 4_000).await;
        self.stage.net().mend(from, to);
    }

    /// Two different nodes, if there are that many.
    pub(super) fn pair(&mut self) -> (u64, u64) {
        let node = self.stage.some_node(&mut self.random);
        let mut others = self.stage.ids();
        others.retain(|other| *other != node);
        match others.is_empty() {
            true => (node, node),
            false => (node, *self.random.choose(&others)),
        }
    }

    /// If a quorum is refused, it elects a new leader while the old one still holds openraft's leader lease.
    pub(super) async fn reset_links(&mut self) {
        let node = self.node();
        let mut others = self.stage.ids();
        others.retain(|other| *other != node);
        for other in &others {
            if self.random.percent(75) {
                self.stage.net().refuse(*other, node);
            }
            if self.random.percent(50) {
                self.stage.net().refuse(node, *other);
            }
            self.stage.net().reset(node, *other);
        }
        self.last(20, 2_000).await;
        for other in others {
            self.stage.net().mend(node, other);
            self.stage.net().mend(other, node);
        }
    }

    pub(super) async fn slow_links(&mut self) {
        let most = *self.random.choose(&[20, 60, 200, 600]);
        let slow = Link {
            delay_max: Duration::from_millis(most),
            ..USUAL_LINK
        };
        self.bad_links(slow).await;
    }

    pub(super) async fn lossy_links(&mut self) {
        let lossy = Link {
            lost_per_mille: *self.random.choose(&[20, 100, 400]),
            delay_max: Duration::from_millis(20),
            ..USUAL_LINK
        };
        self.bad_links(lossy).await;
    }

    pub(super) async fn flapping_links(&mut self) {
        let flapping = Link {
            passage: Passage::Flapping,
            ..USUAL_LINK
        };
        self.bad_links(flapping).await;
    }

    async fn bad_links(&mut self, link: Link) {
        let node = self.node();
        let everywhere = self.random.percent(40);
        if everywhere {
            self.stage.net().set_every_link(link);
        } else {
            for other in self.stage.ids() {
                self.stage.net().set_link(node, other, link);
            }
        }
        self.last(300, 4_000).await;
        if everywhere {
            self.stage.net().set_every_link(USUAL_LINK);
        } else {
            for other in self.stage.ids() {
                self.stage.net().set_link(node, other, USUAL_LINK);
            }
        }
    }

    pub(super) async fn slow_disk(&mut self) {
        let most = *self.random.choose(&[20, 80, 200]);
        let slow = DiskBehaviour {
            sync_max: Duration::from_millis(most),
            ..DiskBehaviour::default()
        };
        let node = self.node();
        let Some(disk) = self.stage.disk(node) else { return };
        disk.behave(slow);
        self.last(300, 4_000).await;
        disk.behave(DiskBehaviour::default());
    }

    pub(super) async fn stalled_disk(&mut self) {
        let span = self.span(300, 3_000);
        let stalled = DiskBehaviour {
            sync_min: span,
            sync_max: span + Duration::from_millis(1),
            syncs: Syncs::Succeed,
        };
        let node = self.node();
        let begins = self.span(10, 300);
        self.disk_behaves(node, stalled, begins).await;
        // Wait for the stalled sync, which outlasts the fault.
        NodeRt::sleep(span).await;
    }

    pub(super) async fn failed_disk(&mut self) {
        let broken = DiskBehaviour {
            syncs: Syncs::Fail,
            ..DiskBehaviour::default()
        };
        let node = self.node();
        let lasts = self.span(50, 1_500);
        self.disk_behaves(node, broken, lasts).await;
    }

    async fn disk_behaves(&mut self, node: u64, behaviour: DiskBehaviour, lasts: Duration) {
        let Some(disk) = self.stage.disk(node) else { return };
        disk.behave(behaviour);
        NodeRt::sleep(lasts).await;
        disk.behave(DiskBehaviour::default());
    }

    pub(super) async fn hand_over(&mut self) {
        let stores = self.stage.stores();
        for (node, store) in stores {
            if store.leader() != Some(node) {
                continue;
            }
            let to = self.stage.some_node(&mut self.random);
            if to != node && store.hand_leadership_to(to).await {
                self.stage.notes().count("leadership handed over");
            }
        }
        NodeRt::sleep(Duration::from_millis(500)).await;
    }
}
