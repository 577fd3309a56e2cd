//! Watches the leader, the quorum and the address directory, and acts on what the tracker decides.
//!
//! The task owns the view that `SENTINEL` reports, and the signal that closes client connections. It ends when the
//! server stops, which also closes the connections.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use lease_core::SharedBytes;
use tokio::sync::watch;

use super::tracker::{Node, Observation, TICK, Tracker};
use crate::api::readiness::CONTACT_AGE_MAX;
use crate::api::store::{LeaseStore, MemberStatus};
use crate::cluster::directory::{Addresses, Entry};
use crate::config::sentinel::{HostPort, ServiceName};
use crate::runtime::{AsyncRuntime, Rt as _, Tokio};
use crate::server::resp::pubsub::Pubsub;

type Instant = <Tokio as AsyncRuntime>::Instant;

/// What this node reports as a sentinel.
#[derive(Debug, Clone, Default)]
pub(super) struct View {
    pub(super) master: Option<Node>,
    pub(super) own: u64,
    pub(super) others: Vec<Node>,
    pub(super) term: u64,
    pub(super) quorum: usize,
    pub(super) reaches_quorum: bool,
}

/// The monitor's results, shared with connections.
#[derive(Debug, Clone)]
pub(in crate::server::resp) struct Sentinel {
    pub(in crate::server::resp) name: Arc<ServiceName>,
    view: watch::Receiver<(Instant, View)>,
    disconnect: watch::Receiver<()>,
}

impl Sentinel {
    pub(super) fn view(&self) -> View {
        let (at, mut view) = self.view.borrow().clone();
        // After a pause of the process, a request can be served before the monitor runs again.
        if Tokio::now() - at >= CONTACT_AGE_MAX && !view.others.is_empty() {
            view.master = None;
        }
        view
    }

    pub(in crate::server::resp) fn names_master(&self) -> bool {
        self.view().master.is_some()
    }

    /// Returns a signal that changes at the next loss of quorum and closes when the server stops.
    pub(in crate::server::resp) fn disconnect(&self) -> watch::Receiver<()> {
        let mut signal = self.disconnect.clone();
        signal.mark_unchanged();
        signal
    }
}

/// The task that keeps the view current.
#[derive(Debug)]
pub(crate) struct Monitor {
    store: LeaseStore,
    tracker: Tracker,
    subscribers: [Arc<Pubsub>; 2],
    view: watch::Sender<(Instant, View)>,
    disconnect: watch::Sender<()>,
}

impl Monitor {
    pub(in crate::server::resp) fn new(
        store: LeaseStore,
        name: ServiceName,
        election_timeout: Duration,
        subscribers: [Arc<Pubsub>; 2],
    ) -> (Self, Sentinel) {
        let monitor = Self {
            store,
            tracker: Tracker::new(name.clone(), election_timeout),
            subscribers,
            view: watch::Sender::new((Tokio::now(), View::default())),
            disconnect: watch::Sender::new(()),
        };
        let sentinel = Sentinel {
            name: Arc::new(name),
            view: monitor.view.subscribe(),
            disconnect: monitor.disconnect.subscribe(),
        };
        (monitor, sentinel)
    }

    /// Completes once a master is named, or the monitor has stopped. Cancel safe.
    pub(crate) fn has_master(&self) -> impl Future<Output = ()> + use<> {
        let mut view = self.view.subscribe();
        async move { drop(view.wait_for(|(_, view)| view.master.is_some()).await) }
    }

    /// Runs until `stop` is set or closed.
    pub(crate) async fn run(mut self, mut stop: watch::Receiver<()>) {
        let (mut role, mut directory) = (self.store.role(), self.store.parts().directory.subscribe());
        let mut health = self.store.parts().health.subscribe();
        loop {
            let leader = role.borrow_and_update().leader();
            let entries = directory.borrow_and_update().clone();
            self.observe(leader, &entries);
            tokio::select! {
                biased;
                _ = stop.changed() => return,
                Ok(()) = role.changed() => {}
                Ok(()) = directory.changed() => {}
                Ok(()) = health.changed() => {}
                () = Tokio::sleep(TICK) => {}
            }
        }
    }

    fn observe(&mut self, leader: Option<u64>, entries: &BTreeMap<u64, Entry>) {
        let (now, status) = (Tokio::now(), self.store.status());
        let known = |member: &MemberStatus| Some(node(member, entries.get(&member.node)?));
        let mut nodes: Vec<Node> = status.members.iter().filter_map(known).collect();
        // The clients of a single node have nowhere else to go, even if its disk stalls.
        let is_alone = status.members.iter().all(|member| member.node == status.node);
        let observed_at = self.view.borrow().0;
        let actions = self.tracker.observe(Observation {
            elapsed: now - observed_at,
            leader,
            contact_age: if is_alone {
                Duration::ZERO
            } else {
                self.store.contact_age()
            },
            refusals_if_sick: self.store.is_sick().then(|| self.store.metrics().late_writes()),
            nodes: &nodes,
        });
        nodes.retain(|node| node.id != status.node);
        let quorum = (status.quorum_members().count() / 2).saturating_add(1);
        let known_voters = status.quorum_members().filter_map(known);
        let view = View {
            master: self.tracker.master().cloned(),
            own: status.node,
            others: nodes,
            term: self.store.parts().node.whole_term(),
            quorum,
            reaches_quorum: known_voters.filter(|node| node.is_reachable).count() >= quorum,
        };
        // Update the view before sending the events, because clients query it in response to them.
        self.view.send_replace((now, view));
        for (channel, message) in actions.events {
            tracing::info!("Sentinel event: {channel} {message}");
            for pubsub in &self.subscribers {
                pubsub.publish(&SharedBytes::from(channel), &SharedBytes::from(message.as_str()));
            }
        }
        if actions.disconnects {
            tracing::warn!(
                "closing all client connections: this node has lost contact with a quorum, or is too slow to serve"
            );
            self.disconnect.send_replace(());
        }
    }
}

/// A node that listens on a wildcard address is announced under the host that its peers use.
fn node(member: &MemberStatus, entry: &Entry) -> Node {
    let peer = member.address.parse::<HostPort>();
    let resolve = |address: &HostPort| match &peer {
        Ok(peer) => address.or_host(&peer.host),
        Err(_) => address.clone(),
    };
    Node {
        id: member.node,
        addresses: Addresses {
            client: resolve(&entry.addresses.client),
            sentinel: entry.addresses.sentinel.as_ref().map(resolve),
        },
        is_reachable: entry.is_reachable,
    }
}
