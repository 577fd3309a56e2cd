//! The lease state machine: pure, deterministic and total over log entries.
//!
//! [`LeaseMachine::apply`] takes an entry's leader-assigned timestamp and commands. It returns one [`Outcome`] per
//! command and the [`Effect`]s to deliver. There is no clock: time advances only with entry timestamps and never goes
//! backwards. The caller is responsible for proposing ticks (see [`LeaseMachine::next_due`]), for mapping each
//! [`crate::Attachment`] to a client, and for how far timestamps lag real time.
//!
//! Invariants, each covered by a test in `tests/`:
//! - Only a grant or a change of a collection draws a token from the global counter. Tokens are strictly increasing across all names.
//! - Nothing is granted before a token floor is set, or during the hold-off after a restore.
//! - A lease expires *at* its deadline. Before a command on a name runs, an overdue lease is expired and the first
//!   waiter is granted. A renewal at or after the deadline is rejected, even if the lease is free.
//! - A request is granted once it is first in the queue of each of its names and fits beside their holders. All queues
//!   have one order, that of arrival, so requests neither deadlock nor starve.
//! - A wait that has timed out ends before it can be granted.
//! - Each entry expires a bounded number of records and serves a bounded number of waiters. The rest are due immediately.
//! - A request id is granted at most once and is retained for a configured period after it ends.
//! - Attachments increase. A late call with an older attachment or incarnation neither displaces the newer waiter nor
//!   grants anything. Every waiter is notified of its result exactly once.
//! - A lease granted to a waiter that never received the reply is released once the waiter is known to have
//!   disconnected.
//! - A forwarded command with a sequence number is applied once, however often it is sent.
//! - A rejected command has no effect, and lowering a limit evicts nothing.

mod acquire;
mod apply;
pub(crate) mod calls;
mod check;
pub mod codec;
mod command;
mod commands;
mod config;
mod deadlines;
mod endings;
mod hold;
mod index;
mod key_command;
mod keyspace;
mod leases;
mod lock;
mod operation;
mod outcome;
mod queue;
mod quotas;
mod reach;
mod read;
mod record;
mod remains;
mod requests;
mod script;
mod sessions;
mod shares;
mod slab;
mod snapshot;
mod submission;
#[cfg(test)]
mod tests;
mod token;
mod transaction;
mod waits;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

pub use apply::Applying;
pub use check::Broken;
pub use command::{
    Acquire, Command, Expected, LeaseKey, ReleaseCause, Renewal, RunScript, ScriptAccess, ScriptSource, Set,
    SetCondition, SetExpiry, TtlCondition, Wait,
};
pub use config::{Limits, MachineVersion};
pub use key_command::{KeyCommand, ManyCondition, Sighting, Watched, digest};
pub(crate) use keyspace::Score;
pub use keyspace::ValueKind;
pub use lock::{Lock, LockGrant};
pub use operation::{EntryBody, Operation, Step};
pub use outcome::{
    Applied, Effect, EndReason, Found, Holder, LimitKind, Outcome, Refusal, UnsupportedVersion,
};
pub use quotas::Quota;
pub use reach::{Beyond, Reach};
pub use read::{HolderInfo, HolderPage, LeaseInfo, LeasePage, Parked, Stats};
pub use script::Preview;
pub use shares::QuotaUsage;
pub use snapshot::{SnapshotError, View};
pub use submission::{Once, Repeat, Submission};

use crate::script::{ScriptDigest, StepsLeft};
use crate::types::Timestamp;
use endings::Endings;
use leases::Leases;
use requests::Requests;
use script::Scripts;
use sessions::Sessions;
use token::TokenCounter;
use transaction::Serving;
use waits::Waits;

/// The state of a store: leases, queues, retained requests and the token counter.
#[derive(Debug, Clone)]
pub struct LeaseMachine {
    version: MachineVersion,
    limits: Limits,
    now: Timestamp,
    tokens: TokenCounter,
    leases: Leases,
    waits: Waits,
    requests: Requests,
    endings: Endings,
    sessions: Sessions,
    /// A view shares them until they change.
    scripts: Arc<Scripts>,
    /// The highest incarnation of each node that ever started.
    incarnations: BTreeMap<u64, u64>,
    /// The newest rules that each of them knows.
    rules_known: BTreeMap<u64, MachineVersion>,
    /// Nothing is granted before.
    held_off_until: Timestamp,
    /// Between entries always [`Serving::AtOnce`].
    serving: Serving,
    entry: EntryState,
}

/// State that lasts for one entry.
#[derive(Debug, Clone, Default)]
struct EntryState {
    /// The leader's Unix time in milliseconds.
    wall_ms: Option<i64>,
    /// What is left of the current slice.
    steps: StepsLeft,
    /// Scripts that reached a limit, once for each `SCRIPT_STEPS_MAX` of their budget.
    runaways: Vec<ScriptDigest>,
    /// The waits and leases that were swept so far.
    swept: usize,
    /// The names of the shared and multi-name waits that have left their queues so far.
    waited_names: usize,
    /// Names whose queues are served after the current command. Keys, because a slot may be reused by then.
    unserved: VecDeque<LeaseKey>,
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
            version: MachineVersion::FIRST,
            limits: Limits::default(),
            now: Timestamp::ZERO,
            tokens: TokenCounter::Closed,
            leases: Leases::new(secret),
            waits: Waits::new(),
            requests: Requests::new(secret),
            endings: Endings::new(secret),
            sessions: Sessions::default(),
            scripts: Arc::default(),
            incarnations: BTreeMap::new(),
            rules_known: BTreeMap::new(),
            held_off_until: Timestamp::ZERO,
            serving: Serving::AtOnce,
            entry: EntryState::default(),
        }
    }
}

impl Default for LeaseMachine {
    fn default() -> Self {
        Self::new()
    }
}
