//! This node's replica of the lease state machine. Raft applies entries to it, and readers query it.
//!
//! The effects of an entry reach the waiters and the event history before the next entry is applied. Applying never
//! blocks on another task, so the bounded channels cannot deadlock. The replica has no clock: it publishes its next
//! deadline as a [`Schedule`], and the timers act on it.

use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, Read, Write};
use std::sync::atomic::{AtomicU16, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use lease_core::Timestamp;
use lease_core::machine::{Applying, Effect, EndReason, LeaseMachine, MachineVersion, Outcome, View, codec};
use tokio::sync::watch;

use crate::node::events::Events;
use crate::node::waiters::Waiters;
use crate::raft::applier::{Applier, CannotApply, SnapshotView};
use crate::raft::node::RaftNode;

/// The Raft node that replicates leases.
pub(crate) type Node<R> = RaftNode<R, LeaseApplier>;

/// The state machine, shared between readers and the applier. Its lock is never held across an await.
#[derive(Debug, Clone)]
pub(crate) struct Replica {
    machine: Arc<Mutex<LeaseMachine>>,
    /// A copy of the active version, which every request reads.
    version: Arc<AtomicU16>,
    expiries: Arc<AtomicU64>,
    layout: Arc<AtomicU64>,
}

/// What the timers need to know about the state machine, as of the last applied entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Schedule {
    /// The next deadline of a lease, a wait or the hold-off, or the time to prune a backlog of ended leases.
    pub(crate) next_due: Option<Timestamp>,
    /// Whether any lease is held, with or without a deadline, or the store is in its hold-off.
    pub(crate) needs_ticks: bool,
}

/// Applies Raft's committed entries and snapshots to the replica.
#[derive(Debug)]
pub(crate) struct LeaseApplier {
    replica: Replica,
    waiters: Arc<Waiters>,
    events: Arc<Events>,
    schedule: watch::Sender<Schedule>,
    /// A long entry that has been applied in part.
    deferred: Option<Applying>,
}

impl Default for Replica {
    fn default() -> Self {
        Self {
            machine: Arc::new(Mutex::new(LeaseMachine::with_secret(secret()))),
            version: Arc::new(AtomicU16::new(MachineVersion::FIRST.get())),
            expiries: Arc::default(),
            layout: Arc::new(AtomicU64::new(secret())),
        }
    }
}

/// Seeds the state machine's hash tables, or names its layout. It need not come from the runtime's seeded generator,
/// because it affects no outcome. The simulation checks this by running seeds twice.
fn secret() -> u64 {
    RandomState::new().hash_one(())
}

impl Replica {
    /// Reads the state machine as of the last entry applied here.
    pub(crate) fn look<T>(&self, look: impl FnOnce(&LeaseMachine) -> T) -> T {
        look(&self.lock())
    }

    pub(crate) fn version(&self) -> MachineVersion {
        MachineVersion::new(self.version.load(Ordering::Relaxed))
    }

    /// Identifies the order of this replica's slots, which no other replica, process or snapshot need share. It changes
    /// only under the state machine's lock.
    pub(crate) fn layout(&self) -> u64 {
        self.layout.load(Ordering::Relaxed)
    }

    /// The number of leases that expired in the entries that this process has applied.
    pub(crate) fn expiries(&self) -> u64 {
        self.expiries.load(Ordering::Relaxed)
    }

    fn count_expiries(&self, effects: &[Effect]) {
        let is_expiry = |effect: &&Effect| matches!(effect, Effect::Ended { reason, .. } if *reason == EndReason::Expired);
        let count = effects.iter().filter(is_expiry).count();
        self.expiries.fetch_add(count as u64, Ordering::Relaxed);
    }

    /// Ignores poisoning. A panic in `apply` stops the node before a half-applied entry can be served.
    fn lock(&self) -> MutexGuard<'_, LeaseMachine> {
        self.machine.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl LeaseApplier {
    pub(crate) fn new(
        replica: Replica,
        waiters: Arc<Waiters>,
        events: Arc<Events>,
    ) -> (Self, watch::Receiver<Schedule>) {
        let (schedule, due) = watch::channel(Schedule::default());
        (
            Self {
                replica,
                waiters,
                events,
                schedule,
                deferred: None,
            },
            due,
        )
    }

    fn publish(&self, machine: &LeaseMachine) {
        self.replica
            .version
            .store(machine.version().get(), Ordering::Relaxed);
        // Rounded up to a second, so that it does not wake the timers at every entry.
        let prune = machine
            .next_prune()
            .map(|at| at.after_millis(999 - at.as_millis() % 1_000));
        let held_off_ms = machine.held_off_ms();
        let hold_off_end = (held_off_ms > 0).then(|| machine.now().after_millis(held_off_ms));
        let schedule = Schedule {
            next_due: [machine.next_due(), prune, hold_off_end]
                .into_iter()
                .flatten()
                .min(),
            needs_ticks: machine.stats().leases > 0 || held_off_ms > 0,
        };
        self.schedule.send_if_modified(|current| {
            let changed = *current != schedule;
            *current = schedule;
            changed
        });
    }
}

impl Drop for LeaseApplier {
    fn drop(&mut self) {
        self.events.watchers.disconnect_all();
    }
}

impl Applier for LeaseApplier {
    type Outcome = Vec<Outcome>;
    type View = View;
    type State = LeaseMachine;

    fn apply(&mut self, at: Timestamp, body: &Bytes) -> Result<Vec<Outcome>, CannotApply> {
        loop {
            if let Some(outcomes) = self.apply_slice(at, body)? {
                return Ok(outcomes);
            }
        }
    }

    fn apply_slice(&mut self, at: Timestamp, body: &Bytes) -> Result<Option<Vec<Outcome>>, CannotApply> {
        let (mut machine, mut entry) = if let Some(entry) = self.deferred.take() {
            (self.replica.lock(), entry)
        } else {
            let body = codec::decode_body(body).map_err(|error| CannotApply::Malformed {
                reason: error.to_string(),
            })?;
            let mut machine = self.replica.lock();
            let entry = machine
                .begin_entry(at, body)
                .map_err(|error| CannotApply::UnsupportedVersion {
                    needed: u32::from(error.asked.get()),
                    supported: u32::from(error.known.get()),
                })?;
            (machine, entry)
        };
        let Some(applied) = machine.continue_entry(&mut entry) else {
            self.deferred = Some(entry);
            return Ok(None);
        };
        self.publish(&machine);
        drop(machine);
        #[cfg(any(test, feature = "test-util"))]
        crate::testing::witness(&applied);
        self.replica.count_expiries(&applied.effects);
        self.events.record(&applied.effects);
        self.waiters.wake(&applied.effects);
        Ok(Some(applied.outcomes))
    }

    fn view(&self) -> View {
        self.replica.look(LeaseMachine::view)
    }

    fn decode(from: &mut dyn Read) -> io::Result<LeaseMachine> {
        let mut from = from;
        LeaseMachine::decode_with_secret(&mut from, secret()).map_err(io::Error::other)
    }

    fn replace(&mut self, state: LeaseMachine) -> LeaseMachine {
        let mut machine = self.replica.lock();
        let before = std::mem::replace(&mut *machine, state);
        self.replica.layout.store(secret(), Ordering::Relaxed);
        self.publish(&machine);
        self.events.skip();
        self.waiters.reconcile(|attachment| machine.parked(attachment));
        before
    }
}

impl SnapshotView for View {
    fn encode(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut out = out;
        Self::encode(self, &mut out)
    }
}
