//! Checks continuously whether this node can serve.
//!
//! Raft keeps naming the last leader after quorum is lost, and a stalled disk reports no error. A server therefore probes
//! the path that commands take, and is ready while its last successful probe is recent. Probes append nothing to the log,
//! so while the log is idle they sync a separate file. Pongs report the result, and followers replace a leader that fails.

use std::io;
use std::sync::{MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::BoxFuture;
use lease_core::Timestamp;
use lease_core::machine::LeaseMachine;
use tokio::sync::watch;

use crate::api::store::Store;
use crate::node::forward::Readiness;
use crate::node::reader::try_to_prove;
use crate::node::replica::Node;
use crate::node::role::Role;
use crate::raft::data_dir::DataDir;
use crate::runtime::Rt;

const PROBE_INTERVAL: Duration = Duration::from_millis(250);
/// Commands time out after the same interval.
pub(crate) const CONTACT_AGE_MAX: Duration = Duration::from_secs(2);
/// With [`CONTACT_AGE_MAX`], reports a stalled disk within 3 s.
const DISK_PROBE_INTERVAL: Duration = Duration::from_millis(700);

impl<R: Rt> Store<R> {
    /// Returns the leader, provided that this node can serve through it.
    pub(crate) fn confirmed_leader(&self) -> Option<u64> {
        self.leader()
            .filter(|_| self.can_commit() && self.failure().is_none() && !self.is_sick())
    }

    fn can_commit(&self) -> bool {
        self.contact_age() < CONTACT_AGE_MAX && !self.parts().health.borrow().is_blocked()
    }

    /// Whether this node is too slow to serve while another one can; see [`crate::node::health`].
    pub(crate) fn is_sick(&self) -> bool {
        self.parts().health.borrow().is_sick()
    }

    /// Returns the time since the last successful probe.
    pub(crate) fn contact_age(&self) -> Duration {
        self.last_contact()
            .map_or(Duration::ZERO, |(at, _)| R::now() - at)
    }

    /// Estimates the cluster time from the last successful probe, for statistics.
    pub(crate) fn estimated_time(&self) -> Timestamp {
        self.last_contact().map_or(Timestamp::ZERO, |(at, time)| {
            time.after_millis(u64::try_from((R::now() - at).as_millis()).unwrap_or(u64::MAX))
        })
    }

    /// Estimates the remaining hold-off. The state machine's time advances only with an entry.
    pub(crate) fn hold_off_left_ms(&self) -> u64 {
        let now = self.estimated_time();
        self.read_local(|machine| {
            machine
                .held_off_ms()
                .saturating_sub(now.millis_since(machine.now()))
        })
    }

    /// Probes until `stop` is set or closed.
    pub(crate) async fn monitor_readiness(self, mut stop: watch::Receiver<()>) {
        // Startup has just committed an entry.
        let time = self.read_local(LeaseMachine::now);
        *self.last_contact() = Some((R::now(), time));
        let mut roles = self.role();
        let mut disk = DiskProbe {
            node: &self.parts().node,
            synced: None,
            due: R::now(),
            in_flight: None,
            is_failing: false,
        };
        loop {
            let role = *roles.borrow_and_update();
            let round = async {
                if let Ok(Some(time)) = R::timeout(CONTACT_AGE_MAX, self.probe(role, &mut disk)).await {
                    *self.last_contact() = Some((R::now(), time));
                }
                self.publish_readiness();
                R::sleep(PROBE_INTERVAL).await;
            };
            tokio::select! {
                biased;
                _ = stop.changed() => return,
                Ok(()) = roles.changed() => {}
                () = round => {}
            }
            self.publish_readiness();
        }
    }

    fn publish_readiness(&self) {
        let readiness = match self.can_commit() {
            true => Readiness::Ready,
            false => Readiness::Failing,
        };
        self.parts().health.send_if_modified(|health| {
            match (std::mem::replace(&mut health.readiness, readiness), readiness) {
                (Readiness::Ready, Readiness::Failing) => tracing::warn!(
                    "node is not ready: no quorum contact, writes do not commit, or the disk is stalled or failing; check the peers, network and disk"
                ),
                (Readiness::Failing, Readiness::Ready) => tracing::info!("node is ready again"),
                _ => {}
            }
            // Receivers wait only for a change in sickness.
            false
        });
    }

    async fn probe(&self, role: Role<R::Instant>, disk: &mut DiskProbe<'_, R>) -> Option<Timestamp> {
        let node = &self.parts().node;
        let appended = node.status().last_index?;
        // Bypasses the reader's queue, where a probe in flight would delay client reads by a round trip.
        let time = try_to_prove::<R>(node, role, &*self.parts().forward).await.ok()?;
        // Heartbeats can succeed while a majority of disks is stalled, and a majority can commit without this node's disk.
        node.wait_applied(appended).await;
        node.wait_synced().await.ok()?;
        let checked = disk.check(appended).await;
        let was_failing = std::mem::replace(&mut disk.is_failing, checked.is_err());
        if let (Err(error), false) = (&checked, was_failing) {
            tracing::error!(%error, "the data directory is unusable");
            self.hand_over().await;
        }
        // The state machine refuses the commands of a superseded start.
        let registered = self.read_local(|machine| machine.incarnation(node.node()));
        (checked.is_ok() && registered <= Some(self.parts().waiters.incarnation())).then_some(time)
    }

    fn last_contact(&self) -> MutexGuard<'_, Option<(R::Instant, Timestamp)>> {
        self.parts()
            .last_contact
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

/// Checks that the data directory exists. It syncs only while no log write does, so it never competes with a busy log.
struct DiskProbe<'a, R: Rt> {
    node: &'a Node<R>,
    /// The end of the log at the previous check.
    synced: Option<u64>,
    due: R::Instant,
    /// Outlives a cancelled check, so that a hung disk occupies only one thread.
    in_flight: Option<BoxFuture<'a, io::Result<()>>>,
    is_failing: bool,
}

impl<R: Rt> DiskProbe<'_, R> {
    /// The log has just been found synced up to `synced`.
    async fn check(&mut self, synced: u64) -> io::Result<()> {
        let has_advanced = self.synced.replace(synced) != Some(synced);
        if self.in_flight.is_none() && R::now() < self.due {
            return Ok(());
        }
        let node = self.node;
        let probe = if has_advanced {
            DataDir::check_presence
        } else {
            DataDir::probe
        };
        let result = self
            .in_flight
            .get_or_insert_with(|| Box::pin(node.probe_disk(probe)))
            .await;
        self.in_flight = None;
        if result.is_ok() {
            self.due = R::now() + DISK_PROBE_INTERVAL;
        }
        result
    }
}
