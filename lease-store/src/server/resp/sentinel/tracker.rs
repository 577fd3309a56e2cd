//! Decides which node to name as the master, which events to send, and when to disconnect clients. Pure: time is an
//! argument.

use std::time::Duration;

use super::channels::{DOWN, SWITCH_MASTER, UP};
use crate::api::readiness::CONTACT_AGE_MAX;
use crate::cluster::directory::Addresses;
use crate::config::sentinel::{HostPort, ServiceName};

/// The longest time between two observations while the process runs.
pub(super) const TICK: Duration = Duration::from_millis(100);
/// How long to wait for a leader's address before naming another node. An old or embedded node never sends one.
const SUBSTITUTE_AFTER: Duration = Duration::from_secs(1);
/// An election takes up to two election timeouts, and a split vote one more.
const GRACE_ELECTIONS: u32 = 4;
const GRACE_MIN: Duration = Duration::from_secs(3);

/// A member whose client address is known.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Node {
    pub(super) id: u64,
    pub(super) addresses: Addresses,
    pub(super) is_reachable: bool,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Observation<'a> {
    /// The time since the previous observation.
    pub(super) elapsed: Duration,
    pub(super) leader: Option<u64>,
    /// The time since this node last confirmed that it can serve.
    pub(super) contact_age: Duration,
    /// While this node is sick, the number of late writes that it has refused so far.
    pub(super) refusals_if_sick: Option<u64>,
    /// In order of id.
    pub(super) nodes: &'a [Node],
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Actions {
    /// Channels and messages, in order.
    pub(super) events: Vec<(&'static str, String)>,
    /// Set once per loss of quorum, when the node becomes sick, and whenever it then refuses a write.
    pub(super) disconnects: bool,
}

#[derive(Debug)]
pub(super) struct Tracker {
    name: ServiceName,
    grace: Duration,
    /// The last known leader. It remains during an election.
    leader: Option<u64>,
    leader_age: Duration,
    /// The time without contact. Pauses of this process are excluded, so that it gets a full grace period after one.
    isolated_for: Duration,
    refusals_if_sick: Option<u64>,
    /// The last master named, and whether it is named now.
    named: Option<Node>,
    is_up: bool,
}

impl Tracker {
    pub(super) fn new(name: ServiceName, election_timeout: Duration) -> Self {
        Self {
            name,
            grace: election_timeout.saturating_mul(GRACE_ELECTIONS).max(GRACE_MIN),
            leader: None,
            leader_age: Duration::ZERO,
            isolated_for: Duration::ZERO,
            refusals_if_sick: None,
            named: None,
            is_up: false,
        }
    }

    pub(super) fn master(&self) -> Option<&Node> {
        self.named.as_ref().filter(|_| self.is_up)
    }

    pub(super) fn observe(&mut self, seen: Observation<'_>) -> Actions {
        self.leader_age = self.leader_age.saturating_add(seen.elapsed);
        if seen.leader.is_some() && seen.leader != self.leader {
            (self.leader, self.leader_age) = (seen.leader, Duration::ZERO);
        }
        // A new leader proves a quorum, so its announcement does not wait for a probe.
        let contact_age = seen.contact_age.min(self.leader_age);
        let was_within_grace = self.isolated_for < self.grace;
        let ran_for = seen.elapsed.min(TICK.saturating_mul(2));
        self.isolated_for = self.isolated_for.saturating_add(ran_for).min(contact_age);
        let has_worsened = seen.refusals_if_sick > self.refusals_if_sick;
        self.refusals_if_sick = seen.refusals_if_sick;
        let can_serve = contact_age < CONTACT_AGE_MAX && seen.refusals_if_sick.is_none();
        let master = self.choose(seen.nodes).filter(|_| can_serve);
        let events = self.events(master.as_ref().map(|node| &node.addresses.client));
        self.is_up = master.is_some();
        self.named = master.or(self.named.take());
        Actions {
            events,
            disconnects: has_worsened || (was_within_grace && self.isolated_for >= self.grace),
        }
    }

    fn choose(&self, nodes: &[Node]) -> Option<Node> {
        let leader = nodes.iter().find(|node| Some(node.id) == self.leader);
        let substitute = if self.leader_age < SUBSTITUTE_AFTER {
            self.master()
        } else {
            nodes.iter().find(|node| node.is_reachable)
        };
        leader.or(substitute).cloned()
    }

    fn events(&self, new: Option<&HostPort>) -> Vec<(&'static str, String)> {
        let Some(old) = self.named.as_ref().map(|node| &node.addresses.client) else {
            return Vec::new();
        };
        let instance = || format!("{} {} {}", self.name.as_str(), old.host, old.port);
        let state = |channel| (channel, format!("master {}", instance()));
        match new {
            // node-redis reacts only to the first event, so every switch includes it.
            Some(new) if new != old => {
                let switch = format!("{} {} {}", instance(), new.host, new.port);
                vec![state(DOWN), (SWITCH_MASTER, switch)]
            }
            Some(_) if !self.is_up => vec![state(UP)],
            None if self.is_up => vec![state(DOWN)],
            Some(_) | None => Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Nodes 1 and 2 have addresses. Node 3 has none.
    struct Cluster {
        tracker: Tracker,
        nodes: Vec<Node>,
        contact_age: Duration,
        refusals_if_sick: Option<u64>,
    }

    impl Cluster {
        fn led_by_node_1(election_ms: u64) -> Self {
            let node = |id| Node {
                id,
                addresses: Addresses {
                    client: format!("n{id}:7420").parse().unwrap(),
                    sentinel: None,
                },
                is_reachable: true,
            };
            let mut cluster = Self {
                tracker: Tracker::new(ServiceName::default(), Duration::from_millis(election_ms)),
                nodes: vec![node(1), node(2)],
                contact_age: Duration::ZERO,
                refusals_if_sick: None,
            };
            assert!(cluster.contact(1).is_empty());
            cluster
        }

        fn step(&mut self, elapsed: Duration, leader: Option<u64>) -> Vec<String> {
            self.contact_age += elapsed;
            let actions = self.tracker.observe(Observation {
                elapsed,
                leader,
                contact_age: self.contact_age,
                refusals_if_sick: self.refusals_if_sick,
                nodes: &self.nodes,
            });
            let events = actions
                .events
                .iter()
                .map(|(channel, text)| format!("{channel} {text}"));
            events
                .chain(actions.disconnects.then(|| "disconnect".to_owned()))
                .collect()
        }

        fn contact(&mut self, leader: u64) -> Vec<String> {
            self.contact_age = Duration::ZERO;
            self.step(Duration::ZERO, Some(leader))
        }

        fn silence(&mut self, ticks: u32, leader: Option<u64>) -> Vec<String> {
            (0..ticks).flat_map(|_| self.step(TICK, leader)).collect()
        }

        fn master(&self) -> Option<u64> {
            self.tracker.master().map(|node| node.id)
        }
    }

    const DOWN_1: &str = "+sdown master lease-store n1 7420";
    const SWITCH: &str = "+switch-master lease-store n1 7420 n2 7420";

    #[test]
    fn a_new_leader_is_announced_at_once_and_an_election_disconnects_nobody() {
        let mut cluster = Cluster::led_by_node_1(750);
        assert!(cluster.silence(19, None).is_empty());
        assert_eq!(cluster.master(), Some(1));
        assert_eq!(cluster.silence(10, None), [DOWN_1]);
        assert_eq!(cluster.silence(1, Some(2)), [DOWN_1, SWITCH]);
        assert_eq!(cluster.master(), Some(2));
    }

    #[test]
    fn an_isolated_node_names_nobody_and_disconnects_once_per_outage() {
        for (election_ms, grace_ticks) in [(100, 30), (750, 30), (2_000, 80)] {
            let mut cluster = Cluster::led_by_node_1(election_ms);
            for _ in 0..2 {
                assert_eq!(cluster.silence(grace_ticks - 1, Some(1)), [DOWN_1]);
                assert_eq!(cluster.master(), None);
                assert_eq!(cluster.silence(1, Some(1)), ["disconnect"]);
                assert!(cluster.silence(100, Some(1)).is_empty());
                assert_eq!(cluster.contact(1), ["-sdown master lease-store n1 7420"]);
            }
        }
    }

    #[test]
    fn a_pause_of_the_process_does_not_count_towards_the_grace_period() {
        let mut cluster = Cluster::led_by_node_1(750);
        assert_eq!(cluster.step(Duration::from_secs(60), Some(1)), [DOWN_1]);
        assert!(cluster.silence(27, Some(1)).is_empty());
        assert_eq!(cluster.silence(1, Some(1)), ["disconnect"]);
    }

    #[test]
    fn the_first_reachable_node_stands_in_for_a_leader_without_an_address() {
        let mut cluster = Cluster::led_by_node_1(750);
        cluster.nodes[0].is_reachable = false;
        assert!(cluster.silence(10, Some(3)).is_empty());
        assert_eq!(cluster.silence(1, Some(3)), [DOWN_1, SWITCH]);
    }

    #[test]
    fn a_sick_node_names_no_master_and_disconnects_again_after_each_refusal() {
        let mut cluster = Cluster::led_by_node_1(750);
        for (refusals, disconnects) in [(Some(4), true), (Some(4), false), (Some(5), true), (None, false)] {
            cluster.refusals_if_sick = refusals;
            assert_eq!(cluster.contact(1).contains(&"disconnect".to_owned()), disconnects);
            assert_eq!(cluster.tracker.master().is_some(), refusals.is_none());
        }
    }
}
