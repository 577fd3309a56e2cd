//! Triggers the leader's heartbeats and passes membership addresses to the transport.
//!
//! openraft discards a heartbeat response that takes longer than its heartbeat interval, so a 100 ms interval cannot
//! work over a 100 ms round trip. It is therefore configured with a long interval, which acts as the deadline, and this
//! task triggers heartbeats at the real one.

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;

use super::RaftNode;
use crate::peers::PeerTransport;
use crate::raft::applier::Applier;
use crate::runtime::Rt;

impl<R: Rt, A: Applier> RaftNode<R, A> {
    /// Starts the task, which ends when Raft does.
    pub(super) fn spawn_heartbeat(&self, transport: impl PeerTransport, interval: Duration) {
        let own = self.node();
        let shared = Arc::downgrade(&self.shared);
        let mut server = self.core().server_metrics();
        drop(R::spawn_on(own, async move {
            loop {
                let current = server.borrow_watched().clone();
                let members = current.membership_config.membership().nodes();
                for (peer, member) in members.filter(|(peer, _)| **peer != own) {
                    transport.introduce(*peer, &member.address);
                }
                let changed = if current.state.is_leader()
                    && let Some(shared) = shared.upgrade()
                {
                    // Fails only if Raft has stopped, which closes the watch too.
                    let _ = shared.raft.trigger().heartbeat().await;
                    drop(shared);
                    R::timeout(interval, server.changed()).await.unwrap_or(Ok(()))
                } else {
                    server.changed().await
                };
                if changed.is_err() {
                    return;
                }
            }
        }));
    }
}
