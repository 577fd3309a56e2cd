//! Passes the members' addresses to the transport. openraft does that only on the leader.

use openraft::async_runtime::watch::WatchReceiver as _;

use super::RaftNode;
use crate::peers::PeerTransport;
use crate::raft::applier::Applier;
use crate::runtime::Rt;

impl<R: Rt, A: Applier> RaftNode<R, A> {
    /// Starts the task, which ends when Raft does.
    pub(super) fn spawn_address_updates(&self, transport: impl PeerTransport) {
        let own = self.node();
        let mut server = self.core().server_metrics();
        drop(R::spawn_on(own, async move {
            loop {
                let current = server.borrow_watched().clone();
                let members = current.membership_config.membership().nodes();
                for (peer, member) in members.filter(|(peer, _)| **peer != own) {
                    transport.introduce(*peer, &member.address);
                }
                if server.changed().await.is_err() {
                    return;
                }
            }
        }));
    }
}
