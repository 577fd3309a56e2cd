//! Adapts an [`Applier`] to openraft: applies committed entries, returns their outcomes, and builds and
//! installs snapshots.
//!
//! The adapter owns the applier, the last applied log id and the membership. File operations run on blocking
//! threads, so entries continue to be applied while a snapshot is written.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex, PoisonError};

use futures_util::{Stream, StreamExt as _};
use lease_core::Timestamp;
use openraft::async_runtime::watch::WatchSender as _;
use openraft::entry::RaftEntry as _;
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::type_config::alias::WatchSenderOf;
use openraft::{AsyncRuntime, OptionalSend, RaftSnapshotBuilder, Snapshot};
use tokio::sync::Notify;

use super::applied::AppliedMark;
use super::applier::Applier;
use super::clock_drift::ClockDrift;
use super::failure::{FirstFailure, NodeFailure};
use super::leadership::{Anchor, Leading};
use super::retention::Retention;
use super::snapshot::{Schedule, SnapshotData, SnapshotError, SnapshotStore};
use super::types::{
    Entry, LeaderId, LogId, Payload, Proposal, SnapshotMeta, StoredMembership, Types, next_index,
    size_of_payload,
};
use super::work_gate::{WorkGate, WorkPass};
use crate::disk::crash_point::CrashPoint;
use crate::runtime::Rt;

/// After applying this many bytes of entries, the task yields to the runtime's other tasks.
const APPLY_SLICE_BYTES: usize = 128 * 1_024;

type StartedSender<R, A> =
    WatchSenderOf<Types<R, <A as Applier>::Outcome>, Option<Leading<<R as AsyncRuntime>::Instant>>>;

/// What the state machine shares with the node.
#[derive(Debug)]
pub(super) struct Surroundings {
    pub(super) node: u64,
    /// The leadership in this node's stored vote at startup. It is never resumed.
    pub(super) restored: Option<LeaderId>,
    pub(super) snapshots: Arc<SnapshotStore>,
    pub(super) failure: FirstFailure,
    pub(super) applied: AppliedMark,
    pub(super) gate: WorkGate,
    /// A snapshot is due after this many bytes of entries, or after the size of the last snapshot if that is
    /// larger.
    pub(super) snapshot_after_bytes: u64,
    /// Woken when a snapshot is due.
    pub(super) snapshot_due: Arc<Notify>,
    pub(super) retention: Retention,
}

pub(super) struct StateMachine<R: Rt, A: Applier> {
    applier: A,
    last_applied: Option<LogId>,
    membership: StoredMembership,
    stamp: Option<Anchor<R::Instant>>,
    clock_drift: ClockDrift<R::Instant>,
    schedule: Schedule,
    /// Used only through `&mut self`. The mutex makes this struct `Sync`, which the runtime's sender need not
    /// be.
    started: Mutex<StartedSender<R, A>>,
    around: Surroundings,
}

impl<R: Rt, A: Applier> StateMachine<R, A> {
    pub(super) fn new(applier: A, started: StartedSender<R, A>, around: Surroundings) -> Self {
        Self {
            applier,
            last_applied: None,
            membership: StoredMembership::default(),
            stamp: None,
            clock_drift: ClockDrift::new(),
            schedule: Schedule::new(R::random_u64()),
            started: Mutex::new(started),
            around,
        }
    }

    async fn apply_entry(&mut self, entry: Entry) -> Result<Option<A::Outcome>, NodeFailure> {
        let Entry { log_id, payload } = entry;
        self.note_leadership(log_id.leader_id);
        let bytes = size_of_payload(&payload) as u64;
        let outcome = match payload {
            Payload::Blank => None,
            Payload::Normal(proposal) => Some(self.apply_proposal(log_id, &proposal).await?),
            Payload::Membership(membership) => {
                self.membership = StoredMembership::new(Some(log_id), membership);
                None
            }
        };
        self.last_applied = Some(log_id);
        self.schedule.count_entry(bytes);
        self.around.retention.note(log_id.index, bytes);
        self.around.applied.set(next_index(Some(&log_id)));
        self.ask_for_snapshot();
        Ok(outcome)
    }

    async fn apply_proposal(&mut self, id: LogId, proposal: &Proposal) -> Result<A::Outcome, NodeFailure> {
        let index = id.index;
        let applier = &mut self.applier;
        // A panic would end openraft's task silently, so it is turned into a node failure that names the
        // entry. The partly updated state is never read again.
        let outcome = loop {
            let applied = catch_unwind(AssertUnwindSafe(|| {
                applier.apply_slice(proposal.at, &proposal.body)
            }));
            let applied = applied.map_err(|_| NodeFailure::ApplyPanicked { index })?;
            match applied.map_err(|source| NodeFailure::Apply { index, source })? {
                Some(outcome) => break outcome,
                None => tokio::task::yield_now().await,
            }
        };
        // Cluster time never decreases, even if an entry has an earlier timestamp.
        let stamp = self
            .stamp
            .map_or(proposal.at, |before| before.stamp.max(proposal.at));
        let applied_at = R::now();
        self.stamp = Some(Anchor { stamp, applied_at });
        self.watch_clock(id.leader_id, proposal.at, applied_at);
        Ok(outcome)
    }

    /// Logs a warning if the leader's clock drifts from this node's.
    fn watch_clock(&mut self, leader: LeaderId, stamp: Timestamp, applied_at: R::Instant) {
        if leader.node_id == self.around.node {
            self.clock_drift.leads();
        } else if let Some(gained_ppm) = self.clock_drift.note(leader, stamp, applied_at) {
            tracing::warn!(
                leader = leader.node_id,
                gained_ppm,
                "clock drift between the leader and this node exceeds what clients allow for, so leases \
                 may expire early or late; check time synchronization on both hosts"
            );
        }
    }

    /// Announces a new leadership of this node when that leadership's first entry is applied.
    fn note_leadership(&mut self, leader: LeaderId) {
        let before = self.last_applied.map(|id| id.leader_id);
        if leader.node_id != self.around.node || Some(leader) <= before.max(self.around.restored) {
            return;
        }
        let leading = Leading {
            id: leader.into(),
            anchor: self.stamp,
        };
        // There is no receiver during a shutdown.
        let _ = self
            .started
            .get_mut()
            .unwrap_or_else(PoisonError::into_inner)
            .send(Some(leading));
    }

    fn meta(&self) -> SnapshotMeta {
        SnapshotMeta {
            last_log_id: self.last_applied,
            last_membership: self.membership.clone(),
        }
    }

    /// Requests a snapshot if one is due. The schedule counts bytes, because entries differ a thousandfold in
    /// size.
    fn ask_for_snapshot(&mut self) {
        let last_bytes = || self.around.snapshots.current().map_or(0, |last| last.bytes);
        if self.schedule.poll(self.around.snapshot_after_bytes, last_bytes) {
            self.around.snapshot_due.notify_one();
        }
    }

    fn builder(&mut self) -> SnapshotBuilder<R, A> {
        self.schedule = Schedule::new(R::random_u64());
        SnapshotBuilder {
            view: Some((self.applier.view(), self.around.gate.enter())),
            meta: self.meta(),
            stamp: self.stamp,
            snapshots: Arc::clone(&self.around.snapshots),
            failure: self.around.failure.clone(),
        }
    }

    fn fail(&self, failure: NodeFailure) -> io::Error {
        self.around.failure.set(failure.clone());
        failure.into()
    }
}

impl<R: Rt, A: Applier> RaftStateMachine<Types<R, A::Outcome>> for StateMachine<R, A> {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = SnapshotBuilder<R, A>;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.last_applied, self.membership.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = io::Result<EntryResponder<Types<R, A::Outcome>>>> + Unpin + OptionalSend,
    {
        let mut slice_bytes = 0_usize;
        while let Some(item) = entries.next().await {
            let (entry, responder) =
                item.map_err(|error| self.fail(NodeFailure::storage("reading entries to apply", error)))?;
            slice_bytes = slice_bytes.saturating_add(size_of_payload(&entry.payload));
            let index = entry.index();
            CrashPoint::BeforeApply.pass();
            let outcome = self.apply_entry(entry).await.map_err(|failure| {
                tracing::error!(index, %failure, "an entry cannot be applied");
                self.fail(failure)
            })?;
            CrashPoint::AfterApply.pass();
            // Raft's own entries can have a responder too.
            if let Some(responder) = responder {
                responder.send(outcome);
            }
            if slice_bytes > APPLY_SLICE_BYTES {
                slice_bytes = 0;
                tokio::task::yield_now().await;
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder<R, A> {
        self.builder()
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, data: SnapshotData) -> io::Result<()> {
        CrashPoint::BeforeInstall.pass();
        let snapshots = Arc::clone(&self.around.snapshots);
        let pass = self.around.gate.enter();
        let adopted_meta = meta.clone();
        let adopted = R::run_blocking(move || {
            let adopted = snapshots.adopt::<A>(&adopted_meta, &data);
            drop(pass);
            adopted
        });
        let (head, state) = adopted.await?.map_err(|error| self.fail(error.into()))?;
        let before = self.applier.replace(state);
        // Freeing a large state would block the runtime.
        let freed = R::run_blocking(move || drop(before));
        self.last_applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        let applied_at = R::now();
        self.stamp = head.last_stamp().map(|stamp| Anchor { stamp, applied_at });
        self.schedule = Schedule::new(R::random_u64());
        self.around.applied.set(next_index(self.last_applied.as_ref()));
        CrashPoint::AfterInstall.pass();
        freed.await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<CurrentSnapshot>> {
        Ok(self.around.snapshots.current().map(|stored| Snapshot {
            meta: stored.meta,
            snapshot: stored.data,
        }))
    }
}

type CurrentSnapshot = Snapshot<LeaderId, super::types::Membership, SnapshotData>;

/// Writes one view as a snapshot, in a separate task.
pub(super) struct SnapshotBuilder<R: Rt, A: Applier> {
    view: Option<(A::View, WorkPass)>,
    meta: SnapshotMeta,
    stamp: Option<Anchor<R::Instant>>,
    snapshots: Arc<SnapshotStore>,
    failure: FirstFailure,
}

impl<R: Rt, A: Applier> RaftSnapshotBuilder<Types<R, A::Outcome>> for SnapshotBuilder<R, A> {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> io::Result<CurrentSnapshot> {
        let Some((view, pass)) = self.view.take() else {
            return Err(io::Error::other("a snapshot builder is used once"));
        };
        let snapshots = Arc::clone(&self.snapshots);
        let meta = self.meta.clone();
        let stamp = self.stamp.map(|anchor| anchor.stamp);
        let written = R::run_blocking(move || {
            let written = snapshots.write(&meta, stamp, &view);
            drop(view);
            drop(pass);
            written
        });
        let stored = written.await?.map_err(|error| {
            let failure = NodeFailure::from(error);
            self.failure.set(failure.clone());
            io::Error::from(failure)
        })?;
        Ok(Snapshot {
            meta: stored.meta,
            snapshot: stored.data,
        })
    }
}

impl From<SnapshotError> for NodeFailure {
    fn from(error: SnapshotError) -> Self {
        Self::Snapshot {
            source: Arc::new(error),
        }
    }
}
