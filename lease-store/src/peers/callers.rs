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
//! After a rollback of the other members, this node's log has later incarnations than their running processes, so
//! those processes look replaced. To detect the rollback, the node still serves their appends and snapshots, which
//! `raft/node/history.rs` compares with the log. This is safe for a process that really was replaced: a later leader
//! logged its successor's start, so Raft rejects the terms that it led before. If it wins a later term, its log is a
//! second history, and is handled like a rollback.
//!
//! One member's check is enough for all. Otherwise a stale DNS answer or a one-way firewall between two
//! followers would leave them without a quorum when the leader stops. A copy cannot report itself or another
//! copy, because sightings come only in answers to calls that this node has made.
//!
//! # Special cases
//!
//! - If this node cannot call a member, and no other member has reported a process for it, the node relies on that
//!   member's own check. At its start, each node calls its own address to see whether it answers there.
//! - A node that was down while a member was added has no address for it, and checks the address that the member
//!   states.
//! - A node that is starting accepts the incarnation of a caller that serves under the member's address, until a third
//!   member that is ready reports the real one. If callers claim the addresses of a majority, they are clones, and none
//!   of them counts.
//! - A node reports no incarnations until it has applied its own start. After a rollback of the other members, it
//!   therefore cannot turn them against each other.
//!
//! Sightings travel in pongs, not in the log, because they describe running processes: nothing needs to be stored, a
//! node that cannot reach the leader still learns them, and no state machine version has to be activated first. An
//! incarnation counts only once it is in a log, because failed starts on an abandoned host raise its count too, and
//! must not lock out the real member.
//!
//! # What the rule misses
//!
//! - A member that was down or cut off when a successor's start was committed can reach the replaced process before it
//!   hears of that start. The two can then form a quorum.
//! - If the old host starts the node again while a member still has the old address, the process there is new, and does
//!   not look replaced. Neither does a process that was still starting when its host stopped responding.
//! - Copies of all members, on a network from which the originals are unreachable, cannot tell this from a move to new
//!   addresses. They serve as a second cluster with the same id.
//! - If copies run under the real host names and reach the real nodes, a real node that is starting can take one for a
//!   member's successor. It then waits until it reaches a third member that is serving, even if the copy has stopped.

use super::identity::{Process, Start, address_sum};
use super::transport::{Kind, Lane, Sighting, Source};

/// The random id of a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ProcessId(pub(super) u64);

/// The process at the other end of a connection, as it was at the handshake.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Remote {
    pub(super) id: ProcessId,
    pub(super) start: Start,
}

impl Remote {
    pub(super) const fn of(process: Process) -> Self {
        Self {
            id: ProcessId(process.id),
            start: process.start,
        }
    }
}

/// The claim of a caller that serves under the member's address, although this node finds another process there.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Rival {
    #[default]
    Absent,
    /// The caller has this incarnation, and may be the member's successor.
    Claims(u64),
    /// Other members have shown which process is the member, so no claim counts any more.
    Dismissed,
}

/// The processes that have called or answered as one member.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Callers {
    /// The process last found at the member's address, by this node or by a member that has reported it.
    confirmed: Option<Remote>,
    /// The member's latest incarnation in this node's log.
    logged_incarnation: Option<u64>,
    /// The member's latest incarnation in a peer's log.
    reported_incarnation: Option<u64>,
    rival: Rival,
    /// The process last found at the member's address, if it has been replaced.
    found_replaced: Option<ProcessId>,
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
            return match lane {
                // A probe may come from another cluster, whose incarnations are unrelated.
                Lane::Formation => true,
                Lane::Append | Lane::Heartbeat | Lane::Snapshot => self.may_show_its_log(process),
                Lane::Request => false,
            };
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

    /// Whether to refuse a call of `kind` from a process that is admitted to its lane. Elections share the lane of
    /// heartbeats.
    pub(super) fn refuses_call(&self, process: Remote, kind: Kind) -> bool {
        matches!(kind, Kind::Vote | Kind::PreVote | Kind::TransferLeader) && self.is_replaced(process)
    }

    /// Whether `process` is at the member's address, and this node's own log has a later start of the member.
    fn may_show_its_log(&self, process: Remote) -> bool {
        self.found_replaced == Some(process.id) && self.precedes(process, self.logged_incarnation)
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
        self.precedes(process, self.latest_incarnation())
    }

    fn precedes(&self, process: Remote, incarnation: Option<u64>) -> bool {
        let was_member = process.start.is_registered || self.displaced == Some(process.id);
        was_member && Some(process.start.incarnation) < incarnation
    }

    fn latest_incarnation(&self) -> Option<u64> {
        let claimed = match self.rival {
            Rival::Claims(incarnation) => Some(incarnation),
            Rival::Absent | Rival::Dismissed => None,
        };
        claimed
            .max(self.logged_incarnation)
            .max(self.reported_incarnation)
    }

    /// Admits the process that has answered at the member's address, unless it has been replaced.
    pub(super) fn confirm(&mut self, process: Remote) {
        if self.is_replaced(process) {
            self.found_replaced = Some(process.id);
            return;
        }
        self.found_replaced = None;
        if !self.is_confirmed(process.id) {
            self.displace();
        }
        (self.confirmed, self.reported, self.moved) = (Some(process), None, None);
    }

    /// Records that this node found no process at the member's `address` when it checked a `caller`.
    pub(super) fn record_absence(&mut self, caller: Process, address: &str) {
        if caller.address_sum != address_sum(address) {
            self.moved = Some(ProcessId(caller.id));
        } else if caller.has_found_itself {
            self.self_confirmed = Some(ProcessId(caller.id));
        }
    }

    /// Records that this node found a process other than `caller` at the member's `address`.
    ///
    /// If this node (`own`) is still starting, it may have missed a replacement and have a stale DNS answer.
    /// It therefore accepts the incarnation of a caller that has served at that address, until the claim is
    /// dismissed. This does not admit the caller, but can rule out the other process. A serving node ignores the
    /// claim, because copies that form a cluster of their own must not disturb it.
    pub(super) fn record_rival(&mut self, own: Process, caller: Process, address: &str) {
        let has_address = caller.has_found_itself && caller.address_sum == address_sum(address);
        let start = caller.start;
        if own.start.is_registered || !start.is_registered || !has_address {
            return;
        }
        if self.rival != Rival::Dismissed && Some(start.incarnation) > self.latest_incarnation() {
            self.update_incarnations(|callers| callers.rival = Rival::Claims(start.incarnation));
        }
    }

    /// Whether a rival's claim counts; see [`are_clones`].
    pub(super) const fn has_rival(&self) -> bool {
        matches!(self.rival, Rival::Claims(_))
    }

    pub(super) const fn dismiss_rival(&mut self) {
        self.rival = Rival::Dismissed;
    }

    /// Records the member's latest incarnation in one log.
    pub(super) fn record_incarnation(&mut self, incarnation: u64, source: Source) {
        if source == Source::Witness {
            self.dismiss_rival();
        }
        self.update_incarnations(|callers| match source {
            // The logged incarnation decreases if the leader discards its entry, or sends a snapshot without it.
            Source::OwnLog => callers.logged_incarnation = Some(incarnation),
            Source::Peer | Source::Witness => {
                callers.reported_incarnation = callers.reported_incarnation.max(Some(incarnation));
            }
        });
    }

    fn update_incarnations(&mut self, update: impl FnOnce(&mut Self)) {
        // A process usually registers its incarnation after its handshakes, so check whether a log has it now.
        let latest = self.latest_incarnation();
        if let Some(Remote { start, .. }) = &mut self.confirmed {
            start.is_registered |= latest == Some(start.incarnation);
        }
        update(self);
        if self.confirmed.is_some_and(|process| self.is_replaced(process)) {
            self.displace();
        }
    }

    /// The process that this node reports to the other members.
    pub(super) fn confirmed(&self) -> Option<u64> {
        Some(self.confirmed?.id.0)
    }

    /// Whether another member's sighting is of a process that has been replaced here.
    pub(super) fn is_outdated(&self, sighting: Sighting) -> bool {
        sighting
            .process
            .is_some_and(|id| self.displaced == Some(ProcessId(id)))
    }

    /// Records that another member has admitted a process. Returns whether that process is new to this node.
    pub(super) fn adopt(&mut self, process: u64) -> bool {
        let process = ProcessId(process);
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

/// Whether rivals contest a majority of the members, of which `peers` are not this node. They are then a cluster of
/// clones, and their claims must be dismissed.
///
/// A third member's pong normally decides about a rival. If that member has a rival too, its pongs do not count, and
/// this node would ignore both members for good.
pub(super) const fn are_clones(contested: usize, peers: usize) -> bool {
    contested.saturating_mul(2) > peers.saturating_add(1)
}

/// Whether to serve a caller that has no recorded address, without calling the address that it states.
///
/// The caller may have joined while this node was down, or be a copy of a removed member. If this node
/// (`own`) has found itself at its address, the network allows that check, and the caller must have passed it
/// to send Raft messages.
pub(super) fn admits_unlisted(own: Process, caller: Process, lane: Lane) -> bool {
    // A removed member learns of its removal through a request.
    matches!(lane, Lane::Formation | Lane::Request) || !own.has_found_itself || caller.has_found_itself
}
