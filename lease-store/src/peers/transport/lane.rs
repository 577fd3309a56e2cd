//! The kinds of calls, and the lanes that carry them.

use lease_core::limits::ENTRY_BYTES_MAX;

/// The most bytes that a message adds around the largest entry or request.
const ENVELOPE_BYTES_MAX: usize = 1_024 * 1_024;
/// The size limit of votes, heartbeats, probes and their answers.
const SMALL_BYTES_MAX: usize = 64 * 1_024;

/// A class of calls with its own connection. Calls on different lanes never queue behind each other, so a
/// snapshot cannot delay a heartbeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display(rename_all = "lowercase")]
pub enum Lane {
    /// Log entries.
    Append,
    /// Heartbeats, votes and leadership transfers. They are small, and never queue behind a large message.
    Heartbeat,
    /// Snapshots.
    Snapshot,
    /// Requests that one node forwards to another.
    Request,
    /// Probes, which are also sent before a cluster exists. Only this lane requires no cluster id.
    Formation,
}

/// The type of a call. The numbers are part of the protocol, and are never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Kind {
    /// Raft's AppendEntries, including heartbeats.
    Append = 1,
    /// Raft's RequestVote.
    Vote = 2,
    /// Asks whether the peer would grant a vote.
    PreVote = 3,
    /// The leader asks another node to take over.
    TransferLeader = 4,
    /// Announces a snapshot.
    SnapshotBegin = 5,
    /// A piece of a snapshot.
    SnapshotChunk = 6,
    /// Completes a snapshot, and asks the peer to install it.
    SnapshotEnd = 7,
    /// A request from a layer above Raft.
    Request = 8,
    /// Asks whether a cluster exists or may be formed.
    FormationProbe = 9,
    /// The addresses at which the caller and the callee serve clients.
    ClientAddresses = 10,
}

impl Lane {
    /// All lanes.
    pub const ALL: [Self; 5] = [
        Self::Append,
        Self::Heartbeat,
        Self::Snapshot,
        Self::Request,
        Self::Formation,
    ];

    /// The lane's number in a handshake. Numbers are never reused.
    pub(in crate::peers) const fn code(self) -> u8 {
        match self {
            Self::Append => 1,
            Self::Heartbeat => 2,
            Self::Snapshot => 3,
            Self::Request => 4,
            Self::Formation => 5,
        }
    }

    pub(in crate::peers) fn from_code(code: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|lane| lane.code() == code)
    }

    /// Returns whether this lane carries calls of `kind`.
    #[must_use]
    pub const fn carries(self, kind: Kind) -> bool {
        matches!(
            (self, kind),
            (Self::Append | Self::Heartbeat, Kind::Append)
                | (Self::Heartbeat, Kind::Vote | Kind::PreVote | Kind::TransferLeader)
                | (
                    Self::Snapshot,
                    Kind::SnapshotBegin | Kind::SnapshotChunk | Kind::SnapshotEnd
                )
                | (Self::Request, Kind::Request | Kind::ClientAddresses)
                | (Self::Formation, Kind::FormationProbe)
        )
    }

    /// Returns the size limit of a call's body.
    #[must_use]
    pub const fn call_bytes_max(self) -> usize {
        match self {
            Self::Append | Self::Request => ENTRY_BYTES_MAX + ENVELOPE_BYTES_MAX,
            // Large enough for a chunk or a membership.
            Self::Snapshot => 2 * 1_024 * 1_024,
            Self::Heartbeat | Self::Formation => SMALL_BYTES_MAX,
        }
    }

    /// Returns the size limit of an answer's body.
    #[must_use]
    pub const fn answer_bytes_max(self) -> usize {
        match self {
            Self::Request => ENTRY_BYTES_MAX + ENVELOPE_BYTES_MAX,
            Self::Append | Self::Heartbeat | Self::Snapshot | Self::Formation => SMALL_BYTES_MAX,
        }
    }
}

impl Kind {
    pub(super) const ALL: [Self; 10] = [
        Self::Append,
        Self::Vote,
        Self::PreVote,
        Self::TransferLeader,
        Self::SnapshotBegin,
        Self::SnapshotChunk,
        Self::SnapshotEnd,
        Self::Request,
        Self::FormationProbe,
        Self::ClientAddresses,
    ];

    pub(in crate::peers) const fn code(self) -> u8 {
        self as u8
    }

    pub(in crate::peers) fn from_code(code: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.code() == code)
    }
}
