//! Reads the members' latest incarnations, by which the transport recognizes a replaced process.

use std::io;

use lease_core::machine::{Command, Operation, codec};

use crate::node::forward::Incarnations;
use crate::node::replica::{Node, Replica};
use crate::raft::node::NodeStatus;
use crate::runtime::Rt;

/// Raises the `known` incarnations to those in the state machine. A removed member is left out, because it must still
/// learn of its removal.
pub(crate) fn with_applied(known: &Incarnations, replica: &Replica, status: &NodeStatus) -> Incarnations {
    replica.look(|machine| {
        let latest = |node| machine.incarnation(node).max(known.get(&node).copied());
        let members = status.members.iter().map(|member| member.node);
        members.filter_map(|node| Some((node, latest(node)?))).collect()
    })
}

/// Reads the incarnations from the whole log, including unapplied entries. After a crash, a node does not know that its
/// last entries were committed.
pub(crate) async fn stored<R: Rt>(node: &Node<R>, replica: &Replica) -> io::Result<Incarnations> {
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
    Ok(with_applied(&incarnations, replica, &node.status()))
}
