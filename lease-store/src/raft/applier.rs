//! The interface of the state machine that Raft drives: apply an entry, take a view, and install a snapshot.
//!
//! The rest of `raft/` uses only these traits, and knows nothing of leases.

use std::io::{self, Read, Write};

use bytes::Bytes;
use lease_core::Timestamp;

/// A deterministic state machine: the same entries give the same state and the same outcomes on every node.
pub trait Applier: Send + Sync + 'static {
    /// The result that an entry's proposer receives.
    type Outcome: Send + Sync + 'static;
    /// A consistent view of the state, which later entries do not change.
    type View: SnapshotView;
    /// A complete state that has been decoded from a snapshot but not yet installed.
    type State: Send + 'static;

    /// Applies one entry. It must not block. A refused command is an outcome, not an error.
    ///
    /// # Errors
    /// This build cannot apply the entry. The node then stops, so that it cannot diverge from the others.
    fn apply(&mut self, at: Timestamp, body: &Bytes) -> Result<Self::Outcome, CannotApply>;

    /// Applies as much of an entry as takes a few milliseconds. After `None` it is called again with the same entry, once
    /// other tasks have run.
    ///
    /// # Errors
    /// As for [`Applier::apply`].
    fn apply_slice(&mut self, at: Timestamp, body: &Bytes) -> Result<Option<Self::Outcome>, CannotApply> {
        self.apply(at, body).map(Some)
    }

    /// Takes a view. It runs between two entries and delays the second, so it must be cheap.
    fn view(&self) -> Self::View;

    /// Decodes a complete state from bytes with verified checksums. It may block.
    ///
    /// # Errors
    /// The bytes are not in a snapshot format that this build supports.
    fn decode(from: &mut dyn Read) -> io::Result<Self::State>;

    /// Installs a decoded state. Returns the previous state, which the caller frees on a thread that may
    /// block.
    fn replace(&mut self, state: Self::State) -> Self::State;
}

/// A view that can be encoded as a snapshot.
pub trait SnapshotView: Send + Sync + 'static {
    /// Writes the state in its canonical form. It may block.
    ///
    /// # Errors
    /// Writing to `out` failed.
    fn encode(&self, out: &mut dyn Write) -> io::Result<()>;
}

/// The reason that this build cannot apply an entry.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CannotApply {
    /// The entry does not decode to commands that this build knows.
    #[error("the entry is malformed: {reason}")]
    Malformed {
        /// The decoding error.
        reason: String,
    },
    /// The entry needs a newer state machine version.
    #[error(
        "the entry requires state machine version {needed}, but this build supports {supported}; start a \
         newer build"
    )]
    UnsupportedVersion {
        /// The version that the entry activates.
        needed: u32,
        /// The highest version that this build supports.
        supported: u32,
    },
}
