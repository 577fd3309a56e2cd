//! The types with which openraft is instantiated: proposals, members and leadership ids.

use std::cmp::Ordering;
use std::marker::PhantomData;

use bytes::Bytes;
use lease_core::Timestamp;
use openraft::impls::{BoxedErrorSource, InlineBatch, leader_id_adv};
use openraft::raft::responder::Responder;
use openraft::{EntryPayload, OptionalSend, RaftTypeConfig};
use tokio::sync::oneshot;

use super::term::Term;
use crate::runtime::Rt;

/// A timestamp and the encoded commands of one batch.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
#[display("{} bytes at {at}", body.len())]
pub struct Proposal {
    /// The cluster time at which the commands take effect.
    pub at: Timestamp,
    /// The encoded commands, which only the applier interprets.
    pub body: Bytes,
}

/// Identifies one leadership. openraft allows two nodes to lead in the same term, one after the other, so the
/// term alone is not unique.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Display)]
#[display("term {} of node {node}", Term(*term).count())]
pub struct LeadershipId {
    /// The whole term, with its random bits.
    pub term: u64,
    /// The leader's node id.
    pub node: u64,
}

/// A member's data in the membership, apart from its id.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Member {
    /// The member's peer address, which is empty for a standalone node.
    pub address: String,
}

pub(super) type LeaderId = leader_id_adv::LeaderId<Term, u64>;
pub(super) type Vote = openraft::Vote<LeaderId>;
pub(super) type LogId = openraft::LogId<LeaderId>;
pub(super) type Payload = EntryPayload<Proposal, Membership>;
pub(super) type Entry = openraft::Entry<LeaderId, Payload>;
pub(super) type Membership = openraft::Membership<u64, Member>;
pub(super) type StoredMembership = openraft::StoredMembership<LeaderId, Membership>;
pub(super) type SnapshotMeta = openraft::SnapshotMeta<LeaderId, Membership>;

/// The approximate size of an entry without its body.
const ENTRY_OVERHEAD_BYTES: usize = 128;

/// The approximate size of an entry with this payload, in the log and in memory.
pub(super) fn size_of_payload(payload: &Payload) -> usize {
    let body = match payload {
        Payload::Normal(proposal) => proposal.body.len(),
        Payload::Blank | Payload::Membership(_) => 0,
    };
    body.saturating_add(ENTRY_OVERHEAD_BYTES)
}

/// The index after `id`, or 0 if it is `None`.
pub(super) fn next_index(id: Option<&LogId>) -> u64 {
    id.map_or(0, |id| id.index.saturating_add(1))
}

impl From<LeaderId> for LeadershipId {
    fn from(id: LeaderId) -> Self {
        Self {
            term: id.term.0,
            node: id.node_id,
        }
    }
}

impl From<LeadershipId> for LeaderId {
    fn from(id: LeadershipId) -> Self {
        Self {
            term: Term(id.term),
            node_id: id.node,
        }
    }
}

/// The outcome of one entry, or `None` for Raft's own entries, which carry no commands.
pub(super) type Answer<O> = Option<O>;

/// openraft's type configuration, for the runtime `R` and the state machine's outcome `O`.
#[derive(derive_more::Debug)]
#[debug("Types")]
pub struct Types<R, O>(PhantomData<fn() -> (R, O)>);

impl<R: Rt, O: Send + Sync + 'static> RaftTypeConfig for Types<R, O> {
    type D = Proposal;
    type R = Answer<O>;
    type NodeId = u64;
    type Node = Member;
    type Membership = Membership;
    type MembershipEdit = openraft::ChangeMembers<u64, Member>;
    type Term = Term;
    type LeaderId = LeaderId;
    type Vote = Vote;
    type Payload = Payload;
    type Entry = Entry;
    type AsyncRuntime = R;
    type Responder<T>
        = Reply<T>
    where
        T: OptionalSend + 'static;
    type Batch<T>
        = InlineBatch<T>
    where
        T: OptionalSend + 'static;
    type ErrorSource = BoxedErrorSource;
}

/// Sends a proposal's outcome from the apply path directly to its proposer.
#[derive(Debug)]
pub struct Reply<T>(oneshot::Sender<T>);

impl<T> Reply<T> {
    pub(super) fn channel() -> (Self, oneshot::Receiver<T>) {
        let (sender, receiver) = oneshot::channel();
        (Self(sender), receiver)
    }
}

impl<R: Rt, O: Send + Sync + 'static, T: Send + 'static> Responder<Types<R, O>, T> for Reply<T> {
    fn on_complete(self, result: T) {
        // The proposer may have stopped waiting.
        let _ = self.0.send(result);
    }
}

// These traits are implemented by hand, because deriving them would require them of `R` and `O`.
impl<R, O> Types<R, O> {
    const fn new() -> Self {
        Self(PhantomData)
    }
}

impl<R, O> Default for Types<R, O> {
    fn default() -> Self {
        Self::new()
    }
}

impl<R, O> Clone for Types<R, O> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<R, O> Copy for Types<R, O> {}

impl<R, O> PartialEq for Types<R, O> {
    fn eq(&self, _other: &Self) -> bool {
        true
    }
}

impl<R, O> Eq for Types<R, O> {}

impl<R, O> PartialOrd for Types<R, O> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<R, O> Ord for Types<R, O> {
    fn cmp(&self, _other: &Self) -> Ordering {
        Ordering::Equal
    }
}
