//! A member is the process that answers at the member's address.
//!
//! A copy of a data directory has the node's id, cluster id and often its certificate. So before a node serves a new
//! process, it calls the member's address and asks which process is there. This is the rule; the transport calls.
//!
//! One member's check is enough for all. Otherwise a stale DNS answer or a one-way firewall between two followers would
//! leave them without a quorum when the leader stops. A copy cannot report itself or another copy, because
//! sightings come only in answers to calls that this node has made. If two processes run, this node's own check wins.

use super::identity::{Process, address_sum};
use super::transport::{Lane, Sighting};

/// All processes of releases before 0.4.0 look alike.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ProcessId(pub(super) Option<u64>);

impl ProcessId {
    pub(super) fn of(caller: Option<Process>) -> Self {
        Self(caller.map(|process| process.id))
    }
}

/// The processes that have called as one member.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Callers {
    /// Last found at the member's address, by this node or by a member that has reported it.
    confirmed: Option<ProcessId>,
    /// Admitted by another member. That report may be outdated, so it counts only once the process calls.
    reported: Option<ProcessId>,
    /// Confirmed before the current process. It may still run at an abandoned address, without the latest votes.
    displaced: Option<ProcessId>,
    /// It has found itself at the member's address. That counts only while this node has never reached anyone there, as
    /// behind a firewall that blocks its outgoing connections.
    self_confirmed: Option<ProcessId>,
    /// Its membership has another address for it, and nobody answers at ours. This node may have missed the move, and
    /// can learn of it only through Raft.
    moved: Option<ProcessId>,
    /// Whether this node has reached any member. It may then lead, and a copy with the member's host name finds itself too.
    pub(super) can_call_out: bool,
}

impl Callers {
    /// A leader knows every address, so only a confirmed process may send it requests, such as to register its start.
    pub(super) fn admits(&mut self, process: ProcessId, lane: Lane) -> bool {
        if self.reported == Some(process) {
            self.confirm(process);
        }
        lane == Lane::Formation
            || self.confirmed == Some(process)
            || (self.moved == Some(process) && lane != Lane::Request)
            || (self.confirmed.is_none()
                && self.self_confirmed == Some(process)
                && (lane != Lane::Request || !self.can_call_out))
    }

    /// Records which process was `found` at the member's `address`, when this node checked a `caller`.
    pub(super) fn record(&mut self, caller: Option<Process>, address: &str, found: Option<ProcessId>) {
        let has_moved = caller.is_none_or(|process| process.address_sum != address_sum(address));
        if let Some(found) = found {
            self.confirm(found);
        } else if has_moved {
            self.moved = Some(ProcessId::of(caller));
        } else if caller.is_some_and(|process| process.has_found_itself) {
            self.self_confirmed = Some(ProcessId::of(caller));
        }
    }

    /// Whether this node may send its calls on a connection that `process` has opened. The answers count as the
    /// member's votes, so the process's own check of its address is not enough.
    pub(super) fn may_answer(&self, process: u64) -> bool {
        self.confirmed() == Some(process)
    }

    /// The process that this node reports to the other members.
    pub(super) fn confirmed(&self) -> Option<u64> {
        self.confirmed?.0
    }

    /// Whether another member's sighting is of a process that has been replaced here.
    pub(super) fn is_outdated(&self, sighting: Sighting) -> bool {
        self.displaced == Some(ProcessId(sighting.process))
    }

    /// Records that another member has admitted a process. Returns whether that process is new to this node.
    pub(super) fn adopt(&mut self, process: u64) -> bool {
        let process = ProcessId(Some(process));
        self.can_call_out = true;
        self.confirmed != Some(process) && self.reported.replace(process) != Some(process)
    }

    fn confirm(&mut self, process: ProcessId) {
        if self.confirmed != Some(process) {
            self.displaced = self.confirmed;
        }
        (self.confirmed, self.reported, self.moved) = (Some(process), None, None);
    }
}

/// Whether to serve a caller that has no recorded address. It may have joined while this node was away, or be the copy
/// of a removed member. So for Raft it must have found itself, on a network where this node (`own`) could do so.
pub(super) fn admits_unlisted(own: Process, caller: Option<Process>, lane: Lane) -> bool {
    // A removed member learns of its removal through a request.
    matches!(lane, Lane::Formation | Lane::Request)
        || !own.has_found_itself
        || caller.is_none_or(|process| process.has_found_itself)
}
