//! The admission rule: a member is the process that answers at the member's address, until a later
//! incarnation of the member replaces it.
//!
//! A copy of a data directory has the node's id, its cluster id and often its certificate. A node therefore
//! admits one process as each member: the one that it, or another member, has found at that member's address.
//! It checks every call and every answer against that record, whichever side opened the connection. This
//! module holds the rule, and the transport makes the calls.
//!
//! A process loses its admission once the node applies a later incarnation of the member, finds one in its
//! log at startup (`node/incarnations.rs`), or reads one in a pong.
//!
//! One member's check is enough for all. Otherwise a stale DNS answer or a one-way firewall between two
//! followers would leave them without a quorum when the leader stops. A copy cannot report itself or another
//! copy, because sightings come only in answers to calls that this node has made.

use super::identity::{Process, Start, address_sum};
use super::transport::{Lane, Sighting};

/// The random id of a process. Releases before 0.4.0 send none, so their processes cannot be told apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ProcessId(pub(super) Option<u64>);

/// The process at the other end of a connection, as it was at the handshake.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Remote {
    pub(super) id: ProcessId,
    pub(super) start: Option<Start>,
}

impl Remote {
    pub(super) fn of(process: Option<Process>) -> Self {
        Self {
            id: ProcessId(process.map(|process| process.id)),
            start: process.and_then(|process| process.start),
        }
    }
}

/// The processes that have called or answered as one member.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Callers {
    /// The process last found at the member's address, by this node or by a member that has reported it.
    confirmed: Option<Remote>,
    /// The member's latest incarnation in this node's log or in a peer's.
    latest_incarnation: Option<u64>,
    /// A process that another member has admitted. The report may be outdated, so it counts only once the
    /// process calls.
    reported: Option<ProcessId>,
    /// The previously confirmed process. It may still run at an abandoned address, without the latest votes.
    displaced: Option<ProcessId>,
    /// A process that has found itself at the member's address. That counts only while this node has never
    /// reached any process there, as behind a firewall that blocks its outgoing connections.
    self_confirmed: Option<ProcessId>,
    /// A process whose own membership has a different address for the member, while nothing answers at the
    /// address that this node has. This node may have missed the move, and can learn of it only through Raft.
    moved: Option<ProcessId>,
    /// Whether this node has reached any member. If so, it may lead, and must not serve requests from
    /// `self_confirmed`: a copy with the member's host name finds itself too.
    pub(super) can_call_out: bool,
}

impl Callers {
    /// Whether to serve a call from `process` on `lane`.
    ///
    /// A leader knows every address, so only a confirmed process may send it requests, such as the one that
    /// registers an incarnation.
    pub(super) fn admits(&mut self, process: Remote, lane: Lane) -> bool {
        if self.is_replaced(process) {
            // A probe may come from another cluster, whose incarnations are unrelated.
            return lane == Lane::Formation;
        }
        if self.reported == Some(process.id) {
            self.confirm(process);
        }
        lane == Lane::Formation
            || self.is_confirmed(process.id)
            || (self.moved == Some(process.id) && lane != Lane::Request)
            || (self.confirmed.is_none()
                && self.displaced.is_none()
                && self.self_confirmed == Some(process.id)
                && (lane != Lane::Request || !self.can_call_out))
    }

    /// Whether the answers of `process` count. They are the member's votes, so the process's own check of its address
    /// is not enough.
    pub(super) fn may_answer(&self, process: Remote, lane: Lane) -> bool {
        match lane == Lane::Formation {
            true => !self.is_replaced(process),
            false => self.is_confirmed(process.id),
        }
    }

    /// Whether `process` has been the member, and a log has a later start of the member.
    ///
    /// A new process on a rolled-back directory has an old incarnation too. It is admitted, so that it learns of the
    /// rollback from the leader and quarantines the directory.
    pub(super) fn is_replaced(&self, process: Remote) -> bool {
        process.start.is_some_and(|start| {
            let was_member = start.is_registered || self.displaced == Some(process.id);
            was_member && Some(start.incarnation) < self.latest_incarnation
        })
    }

    /// Admits the process that has answered at the member's address, unless it has been replaced.
    pub(super) fn confirm(&mut self, process: Remote) {
        if self.is_replaced(process) {
            return;
        }
        if !self.is_confirmed(process.id) {
            self.displace();
        }
        (self.confirmed, self.reported, self.moved) = (Some(process), None, None);
    }

    /// Records that this node found no process at the member's `address` when it checked a `caller`.
    pub(super) fn record_absence(&mut self, caller: Option<Process>, address: &str) {
        let has_moved = caller.is_none_or(|process| process.address_sum != address_sum(address));
        if has_moved {
            self.moved = Some(Remote::of(caller).id);
        } else if caller.is_some_and(|process| process.has_found_itself) {
            self.self_confirmed = Some(Remote::of(caller).id);
        }
    }

    /// Records that this node found a process other than `caller` at the member's `address`.
    ///
    /// If this node (`own`) is still starting, it may have missed a replacement and have a stale DNS answer.
    /// It therefore accepts the incarnation of a caller that has served at that address. This does not admit
    /// the caller, but can rule out the other process. A serving node ignores the claim, because copies that
    /// form a cluster of their own must not disturb it.
    pub(super) fn record_rival(&mut self, own: Process, caller: Process, address: &str) {
        let is_starting = own.start.is_some_and(|start| !start.is_registered);
        let has_address = caller.has_found_itself && caller.address_sum == address_sum(address);
        if let Some(start) = caller
            .start
            .filter(|start| start.is_registered && has_address && is_starting)
        {
            self.record_incarnation(start.incarnation);
        }
    }

    /// Records that a log has this incarnation of the member.
    pub(super) fn record_incarnation(&mut self, incarnation: u64) {
        // A process usually registers after its handshakes.
        if let Some(start) = self.confirmed.as_mut().and_then(|process| process.start.as_mut()) {
            start.is_registered |= self.latest_incarnation == Some(start.incarnation);
        }
        self.latest_incarnation = self.latest_incarnation.max(Some(incarnation));
        if self.confirmed.is_some_and(|process| self.is_replaced(process)) {
            self.displace();
        }
    }

    /// The process that this node reports to the other members.
    pub(super) fn confirmed(&self) -> Option<u64> {
        self.confirmed?.id.0
    }

    /// Whether another member's sighting is of a process that has been replaced here.
    pub(super) fn is_outdated(&self, sighting: Sighting) -> bool {
        self.displaced == Some(ProcessId(sighting.process))
    }

    /// Records that another member has admitted a process. Returns whether that process is new to this node.
    pub(super) fn adopt(&mut self, process: u64) -> bool {
        let process = ProcessId(Some(process));
        self.can_call_out = true;
        !self.is_confirmed(process) && self.reported.replace(process) != Some(process)
    }

    fn is_confirmed(&self, id: ProcessId) -> bool {
        self.confirmed.is_some_and(|process| process.id == id)
    }

    fn displace(&mut self) {
        if let Some(former) = self.confirmed.take() {
            self.displaced = Some(former.id);
        }
    }
}

/// Whether to serve a caller that has no recorded address, without calling the address that it states.
///
/// The caller may have joined while this node was down, or be a copy of a removed member. If this node
/// (`own`) has found itself at its address, the network allows that check, and the caller must have passed it
/// to send Raft messages.
pub(super) fn admits_unlisted(own: Process, caller: Option<Process>, lane: Lane) -> bool {
    // A removed member learns of its removal through a request.
    matches!(lane, Lane::Formation | Lane::Request)
        || !own.has_found_itself
        || caller.is_none_or(|process| process.has_found_itself)
}
