//! Lets a simulation inspect a running store, and trigger actions in it.

use std::cell::Cell;
use std::collections::hash_map::DefaultHasher;
use std::hash::{Hash as _, Hasher as _};

use lease_core::Database;
use lease_core::machine::{Applied, LeaseMachine};

use crate::api::store::Store;
use crate::runtime::Rt;

thread_local! {
    static WITNESS: Cell<fn(&Applied)> = const { Cell::new(|_| {}) };
}

/// Calls `witness` with the result of every entry, on every node that applies it on this thread.
pub fn set_witness(witness: fn(&Applied)) {
    WITNESS.set(witness);
}

pub(crate) fn witness(applied: &Applied) {
    WITNESS.get()(applied);
}

/// A digest of one node's state machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fingerprint {
    /// The index after the last entry applied.
    pub applied_next: u64,
    /// A hash of the whole state in its canonical form.
    pub state: u64,
}

impl<R: Rt> Store<R> {
    /// The index after the last entry that this node has applied.
    #[must_use]
    pub fn applied_next(&self) -> u64 {
        self.parts().node.applied_next()
    }

    /// Returns the digest of this node's state machine between two entries.
    #[must_use]
    pub fn fingerprint(&self) -> Fingerprint {
        let view = self.parts().replica.look(LeaseMachine::view);
        let mut bytes = Vec::new();
        // Writing to memory does not fail.
        let _ = view.encode(&mut bytes);
        // Its keys are constants: the same bytes have the same hash in every run.
        let mut hasher = DefaultHasher::new();
        bytes.hash(&mut hasher);
        Fingerprint {
            applied_next: self.applied_next(),
            state: hasher.finish(),
        }
    }

    /// Returns the number of held names in a database, according to this node's state machine.
    #[must_use]
    pub fn held_in(&self, database: Database) -> u64 {
        self.read_local(|machine| machine.held_in(database))
    }

    /// Requests a transfer of leadership to `to`. Returns whether the request was made.
    ///
    /// # Cancel safety
    /// Cancel safe: the request is either made or not made.
    pub async fn hand_leadership_to(&self, to: u64) -> bool {
        self.parts().node.transfer_leader(to).await.is_ok()
    }

    /// The voters that `member` does not reach, as far as this node knows.
    #[must_use]
    pub fn unreached_by(&self, member: u64) -> Vec<u64> {
        let status = self.status();
        self.parts().health.borrow().unreached_by(member, &status)
    }

    /// Whether this node has applied a later start of the node on which `process` runs.
    #[must_use]
    pub fn knows_successor_of(&self, process: &Self) -> bool {
        let latest = self.read_local(|machine| machine.incarnation(process.parts().node.node()));
        latest > Some(process.parts().waiters.incarnation())
    }

    /// Checks the invariants of this node's state machine, and reports a violation.
    #[must_use]
    pub fn broken(&self) -> Option<String> {
        let checked = self.parts().replica.look(LeaseMachine::check);
        checked.err().map(|broken| broken.to_string())
    }
}
