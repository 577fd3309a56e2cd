//! Reports unreachable nodes to the state machine, which then cancels their waiters.
//!
//! Otherwise the waiters of a dead node would get the lease one after another, each for a whole TTL. Only the leader
//! reports, based on its [pings](crate::node::health). The task stops when the role is no longer published.
//!
//! A report is proposed directly to Raft, under the leadership that made the observation. It must not go through the
//! proposer, which would forward it to the next leader: a partitioned leader finds every peer unreachable, and would
//! cancel the waiters of healthy nodes.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use lease_core::machine::Command;
use lease_core::machine::codec::{self, EncodedCommand};
use tokio::sync::watch;

use crate::node::health::SharedHealth;
use crate::node::replica::{Node, Replica};
use crate::node::role::{Leading, Role};
use crate::raft::error::ProposeError;
use crate::runtime::Rt;

/// How often the leader checks for unreachable nodes.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// The timeout of one report. A report that fails is repeated at the next check.
const REPORT_WITHIN: Duration = Duration::from_secs(1);
/// How long a node must be silent before it is reported. Its waiters lose their positions, so this is longer than an
/// election or a slow restart.
const LOST_AFTER: Duration = Duration::from_secs(5);

/// The failure detector task and its dependencies.
pub(crate) struct FailureDetector<R: Rt> {
    pub(crate) node: Node<R>,
    pub(crate) role: watch::Receiver<Role<R::Instant>>,
    pub(crate) replica: Replica,
    pub(crate) health: SharedHealth<R::Instant>,
}

impl<R: Rt> FailureDetector<R> {
    pub(crate) async fn run(mut self) {
        let mut reported = BTreeSet::new();
        loop {
            tokio::select! {
                biased;
                changed = self.role.changed() => {
                    if changed.is_err() {
                        break;
                    }
                    // Each leadership makes its own reports.
                    reported.clear();
                }
                () = R::sleep(LOOK_EVERY) => self.look(&mut reported).await,
            }
        }
    }

    async fn look(&self, reported: &mut BTreeSet<u64>) {
        let Some(leading) = self.role.borrow().leading().copied() else {
            return;
        };
        let lost = self.health.borrow().silent_for(LOST_AFTER);
        reported.retain(|node| lost.contains(node));
        // Report one node at a time, because the others may answer in the meantime.
        let Some(&node) = lost.difference(reported).next() else {
            return;
        };
        match R::timeout(REPORT_WITHIN, self.report_loss(&leading, node)).await {
            Ok(Ok(())) => {
                reported.insert(node);
            }
            Ok(Err(error)) => tracing::debug!(%error, node, "cannot record an unreachable node yet"),
            Err(_) => tracing::debug!(node, "cannot record an unreachable node yet"),
        }
    }

    /// Commits that `node` is lost. Fails if the leadership `leading` has ended.
    async fn report_loss(&self, leading: &Leading<R::Instant>, node: u64) -> Result<(), ReportError> {
        let Some(incarnation) = self.replica.look(|machine| machine.incarnation(node)) else {
            // A node without a recorded incarnation has no waiters.
            return Ok(());
        };
        let body = encode(&Command::NodeLost { node, incarnation })?;
        let pending = self
            .node
            .propose(leading.time(R::now()), body, leading.id)
            .await?;
        pending.await?;
        tracing::warn!(
            node,
            incarnation,
            "node is still unreachable; its waiters lose their queue positions"
        );
        Ok(())
    }
}

fn encode(command: &Command) -> Result<Bytes, codec::CodecError> {
    codec::join(&[EncodedCommand::new(command)?])
}

/// Why a report may not have been committed.
#[derive(Debug, thiserror::Error)]
enum ReportError {
    #[error(transparent)]
    Codec(#[from] codec::CodecError),
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use lease_core::Timestamp;
    use lease_core::machine::MachineVersion;

    use super::*;
    use crate::node::clock::ClusterClock;
    use crate::node::events::Events;
    use crate::node::health::Health;
    use crate::node::orphans::Orphans;
    use crate::node::replica::LeaseApplier;
    use crate::node::waiters::Waiters;
    use crate::raft::error::Refusal;
    use crate::raft::leadership::Role as RaftRole;
    use crate::raft::node::{NodeConfig, RaftNode, Storage};
    use crate::raft::types::LeadershipId;
    use crate::runtime::Tokio;

    /// A partitioned leader can be deposed without knowing it.
    #[tokio::test]
    async fn a_leadership_that_is_over_tells_nobody_of_lost_nodes() {
        let replica = Replica::default();
        let waiters = Waiters::new(1, 1, Arc::new(Orphans::default()));
        let (applier, _schedule) =
            LeaseApplier::new(replica.clone(), Arc::new(waiters), Arc::new(Events::default()));
        let node: Node<Tokio> = RaftNode::start(NodeConfig::alone(1, Storage::Memory), applier)
            .await
            .unwrap();
        let mut watched = node.leadership();
        let id = loop {
            if let RaftRole::Leading(elected) = watched.changed().await.unwrap() {
                break elected.id;
            }
        };
        let leading = |id| Leading {
            id,
            clock: ClusterClock::new(Timestamp::ZERO, Tokio::now()),
        };
        let (known, incarnation) = (2, 7);
        let started = Command::NodeStarted {
            node: known,
            incarnation,
            knows: MachineVersion::FIRST,
        };
        let pending = node
            .propose(Timestamp::ZERO, encode(&started).unwrap(), id)
            .await
            .unwrap();
        pending.await.unwrap();
        let (_role, role) = watch::channel(Role::Leading(leading(id)));
        let health = SharedHealth::new(Health::new(LOST_AFTER, Tokio::now()));
        let absences = FailureDetector {
            node,
            role,
            replica,
            health,
        };

        let before = absences.node.status().last_index;
        let over = LeadershipId {
            term: id.term - 1,
            ..id
        };
        let reported = absences.report_loss(&leading(over), known).await;
        assert!(
            matches!(
                reported,
                Err(ReportError::Propose(ProposeError::NotApplied {
                    reason: Refusal::LeadershipOver { .. }
                }))
            ),
            "{reported:?}"
        );
        assert_eq!(absences.node.status().last_index, before);
        absences.report_loss(&leading(id), known).await.unwrap();
        assert!(absences.node.status().last_index > before);
        absences.node.shutdown().await.unwrap();
    }
}
