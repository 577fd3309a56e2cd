//! The lease state machine: pure, deterministic and total over log entries.
//!
//! [`LeaseMachine::begin_entry`] takes an entry's leader-assigned timestamp and operations, and
//! [`LeaseMachine::continue_entry`] returns one [`Outcome`] per operation and the [`Effect`]s to deliver.
//! [`LeaseMachine::probe`] answers an operation that needs no entry.
//!
//! There is no clock: time advances only with entry timestamps and never goes backwards. The caller is responsible for
//! proposing ticks (see [`LeaseMachine::next_due`]), for mapping each [`crate::Attachment`] to a client, and for how far
//! timestamps lag real time.

mod apply;
mod backup;
mod probe;
mod read;
mod restore;
mod scripts;
mod snapshot;
#[cfg(test)]
mod tests;

pub use apply::{Applied, Applying, UnsupportedVersion};
pub use read::{Contents, HolderInfo, HolderPage, LeaseInfo, LeasePage, Parked, Stats};
pub use restore::SnapshotError;
pub use scripts::Preview;
pub use snapshot::View;

pub use crate::commands::{Beyond, digest};
pub use crate::format::{
    Acquire, Command, EndReason, EntryBody, Expected, Found, Holder, KeyCommand, LimitKind, Limits, Lock,
    LockGrant, ManyCondition, Once, Operation, Outcome, Quota, Reach, Refusal, ReleaseCause, Renewal, Repeat,
    RunScript, ScriptAccess, ScriptSource, Set, SetCondition, SetExpiry, Sighting, Step, TtlCondition,
    ValueKind, Wait, Watched, codec,
};
use crate::state::State;
pub use crate::state::{Broken, Effect, QuotaUsage};
pub use crate::types::{LeaseKey, MachineVersion};

/// The state of a store: leases, queues, retained requests and the token counter.
#[derive(Debug, Clone)]
pub struct LeaseMachine {
    state: State,
}

impl LeaseMachine {
    /// Creates an empty state machine. It issues no tokens until a floor is set.
    #[must_use]
    pub fn new() -> Self {
        Self::with_secret(0)
    }

    /// Like [`LeaseMachine::new`], for untrusted names: `secret` seeds the hash tables so that collisions cannot be
    /// precomputed. Each replica has its own secret, which never appears in a reply or snapshot.
    #[must_use]
    pub fn with_secret(secret: u64) -> Self {
        Self {
            state: State::new(secret),
        }
    }

    /// Scans the entire state and verifies it against the indexes.
    ///
    /// # Errors
    /// [`Broken`] with the first violated invariant.
    pub fn check(&self) -> Result<(), Broken> {
        self.state.check()
    }
}

impl Default for LeaseMachine {
    fn default() -> Self {
        Self::new()
    }
}
