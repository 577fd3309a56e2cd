//! Pings the other members, and reports a suspected leader or a lost quorum to Raft.
//!
//! Stops when the role is no longer published.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::sync::watch;

use super::{Health, SharedHealth};
use crate::node::forward::{Forward, Pong};
use crate::node::replica::Node;
use crate::node::role::Role;
use crate::node::wall_clocks::WallClocks;
use crate::raft::node::Standing;
use crate::raft::types::LeadershipId;
use crate::runtime::Rt;

const ROUNDS_PER_LARGE_PROBE: u64 = 5;

/// The task of a node that has peers.
pub(crate) struct Prober<R: Rt> {
    pub(crate) node: Node<R>,
    pub(crate) forward: Arc<dyn Forward>,
    pub(crate) health: SharedHealth<R::Instant>,
    pub(crate) wall_clocks: Arc<WallClocks<R>>,
}

impl<R: Rt> Prober<R> {
    pub(crate) async fn run(self, mut roles: watch::Receiver<Role<R::Instant>>) {
        let interval = self.health.borrow().interval();
        let (mut pings, mut next_at) = (FuturesUnordered::new(), R::now());
        let (mut probes, mut round) = (FuturesUnordered::new(), 0_u64);
        loop {
            tokio::select! {
                biased;
                changed = roles.changed() => if changed.is_err() { return },
                Some(()) = pings.next() => {}
                Some(()) = probes.next() => {}
                () = R::sleep_until(next_at) => {
                    let peers = self.begin_round();
                    pings.extend(peers.iter().map(|peer| self.ping(*peer)));
                    if round.is_multiple_of(ROUNDS_PER_LARGE_PROBE) {
                        probes.extend(peers.iter().map(|peer| self.probe_large(*peer)));
                    }
                    round += 1;
                    next_at = R::now() + interval;
                }
            }
        }
    }

    /// Returns the peers to ping.
    fn begin_round(&self) -> Vec<u64> {
        let status = self.node.status();
        let others = status.members.iter().filter(|member| member.node != status.node);
        let peers: BTreeMap<_, _> = others
            .map(|member| (member.node, member.standing != Standing::Learner))
            .collect();
        let term = status.term;
        let leadership = status.leader.map(|node| LeadershipId { term, node });
        self.record(|health| health.begin_round(&peers, leadership, R::now()));
        let lost_for = self.health.borrow().quorum_lost_for(status.quorum_heard_ago);
        let leads = status.leader == Some(status.node);
        self.node.report_lost_quorum(lost_for.filter(|_| leads));
        self.node
            .report_dependent_voters(self.health.borrow().dependent_voters());
        peers.into_keys().collect()
    }

    async fn ping(&self, peer: u64) {
        let (sent_at, within) = (R::now(), self.health.borrow().round_trip_max());
        let mut ping = self.forward.ping(peer);
        let in_time = R::timeout(within, &mut ping).await.ok();
        self.record(|health| match in_time.as_ref().and_then(Option::as_ref) {
            Some(_) => health.note_hit(peer),
            None => health.note_miss(peer),
        });
        let answer = match in_time {
            Some(answer) => answer,
            None => ping.await,
        };
        if let Some(pong) = answer {
            self.wall_clocks.record(peer, pong.wall_clock);
            self.record(|health| health.note_answer(peer, &pong, R::now() - sent_at));
            self.adopt_sightings(&pong);
        }
    }

    fn adopt_sightings(&self, pong: &Pong) {
        for (&member, &sighting) in pong.reached.iter().flatten() {
            if self.health.borrow().is_missing(member) {
                self.forward.adopt(member, sighting);
            }
        }
    }

    async fn probe_large(&self, peer: u64) {
        if self.forward.probe_large(peer).await {
            self.record(|health| health.note_large_answer(peer));
        }
    }

    fn record(&self, change: impl FnOnce(&mut Health<R::Instant>)) {
        self.health.send_if_modified(|health| {
            let was_sick = health.is_sick();
            change(health);
            self.node.report_sick_leader(health.suspect());
            match (was_sick, health.is_sick()) {
                (false, true) => tracing::warn!(
                    "node is not ready: it is paused repeatedly, or its links to its peers are slow; check the host and the network"
                ),
                (true, false) => tracing::info!("node no longer sends its clients away"),
                _ => return false,
            }
            true
        });
    }
}
