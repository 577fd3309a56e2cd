//! The handle of a running store: what callers may ask, each answer durable before it is given.
//!
//! A change goes through the proposer into the log, and its outcome comes from the machine. A read looks at the machine
//! of this node, after the reader has proven that nothing acknowledged is missing there. It leaves to
//! [`crate::api::service`] what a client's command means, and to the listeners how clients arrive.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use lease_core::limits::KEYS_PER_CHANGE_MAX;
use lease_core::machine::codec::CodecError;
use lease_core::machine::{
    Command, KeyCommand, LeaseInfo, LeaseKey, LeaseMachine, Operation, Outcome, Stats,
};
use lease_core::{Attachment, Timestamp};
use tokio::sync::watch;

use crate::cluster::directory::Directory;
use crate::cluster::members::ControllerHandle;
use crate::node::error::StoreError;
use crate::node::events::{Events, Feed, LeaseEvent, Listened};
use crate::node::forward::Forward;
use crate::node::metrics::Metrics;
use crate::node::orphans::{IfUndelivered, Orphans};
use crate::node::proposer::{ProposerHandle, Request};
use crate::node::reader::ReaderHandle;
use crate::node::replica::{Node, Replica};
use crate::node::role::Role;
use crate::node::stalls::Stalls;
use crate::node::supervisor::SupervisorHandle;
use crate::node::waiters::Waiters;
use crate::raft::failure::NodeFailure;
use crate::runtime::{Rt, Tokio, yield_sometimes};

pub use crate::raft::node::{MemberStatus, NodeStatus, PeerProgress, Standing};

/// A handle to a running store. Clones refer to the same store.
pub type LeaseStore = Store<Tokio>;

/// A running store on a given runtime; see [`LeaseStore`].
#[derive(Debug)]
pub struct Store<R: Rt> {
    parts: Arc<Parts<R>>,
    /// The earliest arrival of the requests that this handle serves; `None` if each call is a new request.
    pub(crate) received_at: Option<R::Instant>,
}

/// The local and the cluster time of the last successful readiness probe; `None` in an embedded store, which does not probe.
pub(crate) type LastContact<I> = Mutex<Option<(I, Timestamp)>>;

/// What a handle reaches.
#[derive(Debug)]
pub(crate) struct Parts<R: Rt> {
    pub(crate) proposer: ProposerHandle<R::Instant>,
    pub(crate) reader: ReaderHandle<R::Instant>,
    pub(crate) replica: Replica,
    pub(crate) waiters: Arc<Waiters>,
    pub(crate) orphans: Arc<Orphans>,
    pub(crate) events: Arc<Events>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) node: Node<R>,
    pub(crate) supervisor: SupervisorHandle,
    pub(crate) controller: ControllerHandle,
    pub(crate) forward: Arc<dyn Forward>,
    pub(crate) directory: Arc<Directory>,
    pub(crate) last_contact: LastContact<R::Instant>,
    pub(crate) role: watch::Receiver<Role<R::Instant>>,
}

/// A lease as of a moment that a read has proven.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Seen {
    pub(crate) lease: LeaseInfo,
    pub(crate) at: Timestamp,
}

impl Seen {
    /// Milliseconds left; `None` without a deadline.
    pub(crate) fn remaining_ms(&self) -> Option<u64> {
        (self.lease.deadline != Timestamp::NEVER).then(|| self.lease.deadline.millis_since(self.at))
    }

    /// Milliseconds since the grant.
    pub(crate) const fn held_for_ms(&self) -> u64 {
        self.at.millis_since(self.lease.granted_at)
    }
}

/// How long a read may take in all: one that also has to commit what is due may need several proofs.
const READ_WITHIN: Duration = Duration::from_millis(2_000);
/// How long a node that stops waits for another one to lead. A handover takes some round trips; if it fails, an election
/// would follow anyway.
const HAND_OVER_WITHIN: Duration = Duration::from_secs(2);
/// How often a read looks again after it has ended what was due. Each look finds one more lease that ran out meanwhile,
/// which takes leases of less than a millisecond.
const LOOKS_MAX: usize = 16;

impl<R: Rt> Store<R> {
    pub(crate) fn new(parts: Parts<R>) -> Self {
        Self {
            parts: Arc::new(parts),
            received_at: None,
        }
    }

    /// Returns a handle for one request that has just been read from a remote client.
    ///
    /// In a cluster, its writes fail with [`StoreError::Unavailable`] once this node has been paused or partitioned for
    /// longer than the election timeout since the request arrived. Other handles count from the start of each write.
    #[must_use]
    pub fn for_request(&self) -> Self {
        Self {
            received_at: self.earliest_arrival(),
            ..self.clone()
        }
    }

    /// Fails if this handle's request has waited too long through a stall.
    pub(crate) fn refuse_if_late(&self) -> Result<(), StoreError> {
        match (*self.parts.proposer.stalls.borrow()).zip(self.received_at) {
            Some((stalls, received_at)) if R::now() >= stalls.deadline(received_at) => {
                Err(self.unavailable())
            }
            _ => Ok(()),
        }
    }

    /// The earliest arrival of input that a waiting reader sees now; `None` if this node has no peers.
    pub(crate) fn earliest_arrival(&self) -> Option<R::Instant> {
        let stalls = self.parts.proposer.stalls.borrow();
        stalls.as_ref().map(Stalls::earliest_arrival)
    }

    /// Commits one command and gives its outcome. The command is encoded at once, which keeps the future small, and is
    /// proposed at the first poll.
    pub(crate) fn submit<'a>(
        &'a self,
        command: &Command,
        if_undelivered: IfUndelivered,
    ) -> impl Future<Output = Result<Outcome, StoreError>> + use<'a, R> {
        self.commit(Request::new(command, if_undelivered))
    }

    /// As [`Store::submit`], for an operation whose version is active.
    pub(crate) fn submit_operation<'a>(
        &'a self,
        operation: &Operation,
        if_undelivered: IfUndelivered,
    ) -> impl Future<Output = Result<Outcome, StoreError>> + use<'a, R> {
        self.commit(Request::of_operation(operation, if_undelivered))
    }

    async fn commit(&self, request: Result<Request, CodecError>) -> Result<Outcome, StoreError> {
        let (request, asked_at) = (request.map_err(too_large)?, R::now());
        let received_at = self.received_at.or_else(|| self.earliest_arrival());
        let proposer = &self.parts.proposer;
        let outcome = proposer
            .propose_since::<R>(request, asked_at, received_at.unwrap_or(asked_at))
            .await?;
        self.parts.metrics.committed(R::now() - asked_at);
        Ok(outcome)
    }

    /// As [`Store::submit`], but that a command that changes nothing costs no entry: its outcome is read off the machine, as
    /// of a moment after the call.
    pub(crate) async fn settle(
        &self,
        operation: &Operation,
        if_undelivered: IfUndelivered,
    ) -> Result<Outcome, StoreError> {
        if self.glance(|machine| machine.probe(machine.now(), operation).is_some()) {
            let at = self.proven_time().await?;
            if let Some(outcome) = self.glance(|machine| machine.probe(at, operation)) {
                return Ok(outcome);
            }
        }
        self.submit_operation(operation, if_undelivered).await
    }

    /// Commits a command that may have to wait, and waits with it. `command` is told the caller's attachment.
    pub(crate) async fn submit_waiting(
        &self,
        command: impl FnOnce(Attachment) -> Operation,
        if_undelivered: IfUndelivered,
    ) -> Result<Outcome, StoreError> {
        let place = self.parts.waiters.park(if_undelivered.clone());
        match self
            .submit_operation(&command(place.attachment()), if_undelivered)
            .await
        {
            Ok(Outcome::Queued) => place.answer().await.ok_or(StoreError::Unknown),
            // Its command may stand in the log yet: leaving without a word would leave a ghost in the queue.
            Err(error) if error.may_have_applied() => Err(error),
            answered => {
                place.leave();
                answered
            }
        }
    }

    /// The lease of a name, as of a moment after the call.
    pub(crate) async fn see(&self, key: &LeaseKey) -> Result<Option<Seen>, StoreError> {
        let seen = R::timeout(READ_WITHIN, self.see_at_leisure(key)).await;
        seen.unwrap_or_else(|_| Err(self.unavailable())).map_err(of_read)
    }

    async fn see_at_leisure(&self, key: &LeaseKey) -> Result<Option<Seen>, StoreError> {
        for _ in 0..LOOKS_MAX {
            let at = self.barrier().await?;
            let Some(lease) = self.parts.replica.look(|machine| machine.get(key)) else {
                return Ok(None);
            };
            if lease.deadline > at {
                return Ok(Some(Seen { lease, at }));
            }
            // The end of a lease is decided in the log, never by a reader's clock.
            self.submit(&Command::Touch { key: key.clone() }, IfUndelivered::Keep)
                .await?;
        }
        Err(self.unavailable())
    }

    fn unavailable(&self) -> StoreError {
        StoreError::Unavailable {
            leader: self.leader(),
        }
    }

    /// The cluster time, if this node is a leader without peers. Such a node needs no ReadIndex: no other can lead or
    /// serve reads, and it applies every write before acknowledging it.
    pub(crate) fn standalone_time(&self) -> Option<Timestamp> {
        let is_standalone = self.parts.node.is_running_standalone();
        let role = is_standalone.then(|| *self.parts.role.borrow())?;
        Some(role.leading()?.time(R::now()))
    }

    async fn barrier(&self) -> Result<Timestamp, StoreError> {
        yield_sometimes().await;
        match self.standalone_time() {
            Some(now) => Ok(now),
            None => self.parts.reader.barrier::<R>().await,
        }
    }

    /// The cluster's time at a moment after the call, up to which all that was acknowledged is applied here.
    pub(crate) async fn proven_time(&self) -> Result<Timestamp, StoreError> {
        let proven = R::timeout(READ_WITHIN, self.barrier()).await;
        proven
            .unwrap_or_else(|_| Err(self.unavailable()))
            .map_err(of_read)
    }

    /// A look at the machine of this node as it is, proven or not.
    pub(crate) fn glance<T>(&self, look: impl FnOnce(&LeaseMachine) -> T) -> T {
        self.parts.replica.look(look)
    }

    /// The leases of several names, as of one moment after the call.
    pub(crate) async fn see_all(&self, keys: &[LeaseKey]) -> Result<Vec<Option<Seen>>, StoreError> {
        let seen = R::timeout(READ_WITHIN, self.see_all_at_leisure(keys)).await;
        seen.unwrap_or_else(|_| Err(self.unavailable())).map_err(of_read)
    }

    async fn see_all_at_leisure(&self, keys: &[LeaseKey]) -> Result<Vec<Option<Seen>>, StoreError> {
        for _ in 0..LOOKS_MAX {
            let at = self.barrier().await?;
            let leases: Vec<Option<LeaseInfo>> = self
                .parts
                .replica
                .look(|machine| keys.iter().map(|key| machine.get(key)).collect());
            let is_due = |lease: &Option<LeaseInfo>| lease.as_ref().is_some_and(|lease| lease.deadline <= at);
            let due = keys.iter().zip(&leases).filter(|(_, lease)| is_due(lease));
            let due: Vec<LeaseKey> = due
                .map(|(key, _)| key.clone())
                .take(KEYS_PER_CHANGE_MAX)
                .collect();
            if due.is_empty() {
                let seen = leases.into_iter().map(|lease| Some(Seen { lease: lease?, at }));
                return Ok(seen.collect());
            }
            // The end of a lease is decided in the log, never by a reader's clock.
            let touch = Command::Key(KeyCommand::Look { keys: due });
            self.submit(&touch, IfUndelivered::Keep).await?;
        }
        Err(self.unavailable())
    }

    /// A look at the whole machine, as of a moment after the call, with all ended that was due at the call.
    pub(crate) async fn survey<T>(
        &self,
        look: impl FnOnce(&LeaseMachine, Timestamp) -> T,
    ) -> Result<T, StoreError> {
        let at = R::timeout(READ_WITHIN, self.settled()).await;
        let at = at.unwrap_or_else(|_| Err(self.unavailable())).map_err(of_read)?;
        Ok(self.parts.replica.look(|machine| look(machine, at)))
    }

    /// A moment after the call, once all has ended that was due at the call.
    async fn settled(&self) -> Result<Timestamp, StoreError> {
        let called_at = self.barrier().await?;
        while self
            .parts
            .replica
            .look(LeaseMachine::next_due)
            .is_some_and(|due| due <= called_at)
        {
            self.submit(&Command::Tick, IfUndelivered::Keep).await?;
        }
        self.barrier().await
    }

    /// Returns state machine statistics as of the last entry applied on this node.
    #[must_use]
    pub fn stats(&self) -> Stats {
        self.parts.replica.look(LeaseMachine::stats)
    }

    /// Returns the number of callers blocked on this node.
    #[must_use]
    pub fn parked_callers(&self) -> usize {
        self.parts.waiters.len()
    }

    /// Returns the events for a lease that this node retains, newest first.
    #[must_use]
    pub fn events(&self, key: &LeaseKey, count: usize) -> Vec<LeaseEvent> {
        self.parts.events.of(key, count)
    }

    /// What entries do from now on, as they are applied here, for whoever tells others.
    pub(crate) fn feed(&self) -> (Feed, Listened) {
        self.parts.events.feed()
    }

    /// The leader known to this node.
    #[must_use]
    pub fn leader(&self) -> Option<u64> {
        self.parts.role.borrow().leader()
    }

    /// Returns this node's Raft status.
    #[must_use]
    pub fn status(&self) -> NodeStatus {
        self.parts.node.status()
    }

    /// Transfers leadership, if this node is the leader and another node can take over. Returns once the new leader is
    /// elected, or after two seconds. This node then forwards its clients' requests.
    ///
    /// # Cancel safety
    /// Cancel safe: leadership may or may not be transferred.
    pub async fn hand_over(&self) {
        if self.parts.role.borrow().leading().is_none() || self.failure().is_some() {
            return;
        }
        match self.parts.node.hand_over(HAND_OVER_WITHIN).await {
            Some(leader) => tracing::info!(leader, "leadership transferred"),
            None => tracing::debug!("no node is available for leadership transfer"),
        }
    }

    /// Stops the store. On return the data directory is unlocked and other handles fail with [`StoreError::ShutDown`].
    /// Dropping the last handle does the same in the background.
    ///
    /// # Errors
    /// Storage failed earlier or during the final sync. No acknowledged write is lost.
    ///
    /// # Cancel safety
    /// Not cancel safe: if the future is dropped, shutdown may not have started.
    pub async fn shutdown(&self) -> Result<(), StoreError> {
        self.hand_over().await;
        self.parts.supervisor.stop().await.map_err(StoreError::Failed)
    }

    /// Waits for a fatal node error, and never completes otherwise. After one, every call fails with
    /// [`StoreError::Failed`]; log the error and exit the process.
    ///
    /// # Cancel safety
    /// Cancel safe: the failure is retained.
    pub async fn failed(&self) -> NodeFailure {
        self.parts.node.failed().await
    }

    /// The failure that [`Store::failed`] waits for, if it has happened.
    #[must_use]
    pub fn failure(&self) -> Option<NodeFailure> {
        self.parts.node.failure()
    }

    pub(crate) fn parts(&self) -> &Parts<R> {
        &self.parts
    }

    pub(crate) fn proposer(&self) -> &ProposerHandle<R::Instant> {
        &self.parts.proposer
    }

    pub(crate) fn role(&self) -> watch::Receiver<Role<R::Instant>> {
        self.parts.role.clone()
    }

    pub(crate) fn orphans(&self) -> &Orphans {
        &self.parts.orphans
    }

    pub(crate) fn metrics(&self) -> &Arc<Metrics> {
        &self.parts.metrics
    }
}

impl<R: Rt> Clone for Store<R> {
    fn clone(&self) -> Self {
        Self {
            parts: Arc::clone(&self.parts),
            received_at: self.received_at,
        }
    }
}

/// A read that had to commit what was due changes nothing that a caller could see, whatever became of that.
pub(crate) fn of_read(error: StoreError) -> StoreError {
    if matches!(error, StoreError::Unknown) {
        StoreError::Unavailable { leader: None }
    } else {
        error
    }
}

pub(crate) fn request(command: &Command, if_undelivered: IfUndelivered) -> Result<Request, StoreError> {
    Request::new(command, if_undelivered).map_err(too_large)
}

fn too_large(error: CodecError) -> StoreError {
    tracing::debug!(%error, "a command does not fit a log entry");
    StoreError::TooLarge
}
