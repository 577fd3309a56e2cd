//! Reads the members' latest incarnations, by which the transport recognizes a replaced process.

use std::io;

use lease_core::machine::{Command, Operation, codec};

use crate::node::forward::Incarnations;
use crate::node::replica::{Node, Replica};
use crate::raft::node::NodeStatus;
use crate::runtime::Rt;

/// The incarnations in the state machine. A removed member is left out, because it must still learn of its removal.
pub(crate) fn applied(replica: &Replica, status: &NodeStatus) -> Incarnations {
    replica.look(|machine| of_members(status, |node| machine.incarnation(node)))
}

/// The incarnations in the entries that a node had not applied when it started. After a crash, a node does not know
/// that its last entries were committed.
#[derive(Debug, Clone, Default)]
pub(crate) struct UnappliedStarts {
    incarnations: Incarnations,
    /// The end of the log at that time.
    last_index: Option<u64>,
}

impl UnappliedStarts {
    pub(crate) async fn read<R: Rt>(node: &Node<R>) -> io::Result<Self> {
        let unapplied = node.unapplied_bodies().await?;
        let mut incarnations = Incarnations::new();
        // An entry that cannot be decoded stops the node when it is applied.
        let bodies = unapplied.iter().filter_map(|body| codec::decode_body(body).ok());
        for (_, operation) in bodies.flat_map(|body| body.operations) {
            if let Operation::Command(Command::NodeStarted {
                node, incarnation, ..
            }) = operation
            {
                let latest = incarnations.entry(node).or_default();
                *latest = incarnation.max(*latest);
            }
        }
        Ok(Self {
            incarnations,
            last_index: node.status().last_index,
        })
    }

    /// The incarnations in the whole log. Once the node has applied as many entries as it started with, each of those
    /// is either in the state machine or has been discarded.
    pub(crate) fn with_applied(&self, replica: &Replica, status: &NodeStatus) -> Incarnations {
        let applied = applied(replica, status);
        if status.applied_index >= self.last_index {
            return applied;
        }
        of_members(status, |node| {
            applied.get(&node).max(self.incarnations.get(&node)).copied()
        })
    }
}

fn of_members(status: &NodeStatus, incarnation_of: impl Fn(u64) -> Option<u64>) -> Incarnations {
    let members = status.members.iter().map(|member| member.node);
    members
        .filter_map(|node| Some((node, incarnation_of(node)?)))
        .collect()
}
