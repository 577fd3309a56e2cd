//! Passes the members' addresses to the transport. openraft does that only on the leader.

use openraft::async_runtime::watch::WatchReceiver as _;

use super::RaftNode;
use crate::peers::PeerTransport;
use crate::raft::applier::Applier;
use crate::runtime::Rt;

impl<R: Rt, A: Applier> RaftNode<R, A> {
    /// Passes on the stored addresses, including this node's, and starts the task, which ends when Raft does.
    pub(super) fn spawn_address_updates(&self, transport: impl PeerTransport) {
        let mut changes = self.core().server_metrics();
        let server = changes.clone();
        let update = move || {
            let current = server.borrow_watched().clone();
            let membership = current.membership_config.membership();
            for (node, member) in membership.nodes() {
                transport.introduce(*node, &member.address);
            }
            let members: Vec<u64> = membership.nodes().map(|(node, _)| *node).collect();
            transport.record_members(&members);
        };
        update();
        drop(R::spawn_on(self.node(), async move {
            while changes.changed().await.is_ok() {
                update();
            }
        }));
    }
}
