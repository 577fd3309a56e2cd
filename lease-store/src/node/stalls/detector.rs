//! Keeps a node's [`Stalls`](super::Stalls) current: a timer shows that the process runs, and pings that the leader is
//! reachable.
//!
//! Stops when the role is no longer published.

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::sync::watch;

use super::{Contact, SharedStalls};
use crate::node::forward::{Forward, LeaderTime, PeerRole};
use crate::node::replica::Node;
use crate::node::role::Role;
use crate::runtime::Rt;

const TICK: Duration = Duration::from_millis(50);
const PING_INTERVAL: Duration = Duration::from_millis(100);
const HEARTBEAT_AGE_MAX: Duration = Duration::from_millis(150);

/// The task of a node that has peers.
pub(crate) struct Detector<R: Rt> {
    pub(crate) node: Node<R>,
    pub(crate) forward: Arc<dyn Forward>,
    pub(crate) stalls: SharedStalls<R::Instant>,
    pub(crate) limit: Duration,
}

impl<R: Rt> Detector<R> {
    pub(crate) async fn run(self, roles: watch::Receiver<Role<R::Instant>>) {
        tokio::select! {
            biased;
            () = self.ping(roles) => {}
            () = self.tick() => {}
        }
    }

    async fn tick(&self) {
        loop {
            R::sleep(TICK).await;
            // Connections that are ready to read run first.
            tokio::task::yield_now().await;
            self.stalls.send_if_modified(|stalls| {
                stalls.iter_mut().for_each(|stalls| stalls.tick(R::now()));
                false
            });
        }
    }

    /// Pings overlap, so that a long round trip does not make contacts rarer.
    async fn ping(&self, mut roles: watch::Receiver<Role<R::Instant>>) {
        let (mut pings, mut next_at) = (FuturesUnordered::new(), R::now());
        loop {
            let (role, now) = (*roles.borrow(), R::now());
            if now >= next_at {
                pings.push(R::timeout(self.limit, self.contact(role, now)));
                next_at = now + PING_INTERVAL;
            }
            tokio::select! {
                biased;
                changed = roles.changed() => match changed {
                    Ok(()) => (pings, next_at) = (FuturesUnordered::new(), R::now()),
                    Err(_) => return,
                },
                Some(contact) = pings.next() => match contact {
                    Ok(Some(contact)) => self.record(contact),
                    Ok(None) | Err(_) => next_at = next_at.min(R::now() + TICK),
                },
                () = R::sleep_until(next_at) => {}
            }
        }
    }

    async fn contact(&self, role: Role<R::Instant>, began: R::Instant) -> Option<Contact<R::Instant>> {
        let leader = role.leader()?;
        let (time, quorum_age) = match role.leading() {
            Some(leading) => {
                let quorum_age = self.reach_quorum().await?;
                (Some(LeaderTime::of(leading, R::now())), quorum_age)
            }
            None => match self.forward.ping(leader).await?.role {
                PeerRole::Leader { time, quorum_age } => (Some(time), quorum_age),
                PeerRole::OlderRelease => (None, Duration::ZERO),
                PeerRole::NotServing => return None,
            },
        };
        Some(Contact {
            leader,
            began,
            quorum_age,
            time,
        })
    }

    /// Returns the age of a recent round trip to a quorum. Heartbeats usually provide one, but they do not overlap on a
    /// slow link, and followers of release 0.2.0 answer them only after a sync.
    async fn reach_quorum(&self) -> Option<Duration> {
        let status = self.node.status();
        if let Some(ago) = status.quorum_heard_ago.filter(|ago| *ago < HEARTBEAT_AGE_MAX) {
            return Some(ago);
        }
        let voters = status.quorum_members();
        let needed = voters.clone().count() / 2;
        let peers = voters.filter(|member| member.node != status.node);
        let pings: FuturesUnordered<_> = peers.map(|peer| self.forward.ping(peer.node)).collect();
        let answered = pings.filter_map(ready).take(needed).count().await;
        (answered == needed).then_some(Duration::ZERO)
    }

    fn record(&self, contact: Contact<R::Instant>) {
        self.stalls.send_if_modified(|stalls| {
            let Some(stalls) = stalls else { return false };
            if let Some(stalled) = stalls.note_contact(contact, R::now()) {
                tracing::warn!(
                    stalled_ms = stalled.as_millis(),
                    "node was paused or had no contact with a leader; writes that waited through this are refused"
                );
            }
            true
        });
    }
}
