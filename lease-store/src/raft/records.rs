//! Mirror structs of the openraft types that are stored or sent, and the conversions between them.
//!
//! Golden files in `tests/data/raft/` fix the encoding of each. Enum variants may only be appended, and
//! fields must not move. Any other change needs a new format number in [`super::codec`].

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lease_core::Timestamp;
use openraft::EntryPayload;
use serde::{Deserialize, Serialize};

use super::codec::CodecError;
use super::term::Term;
use super::types::{
    LeaderId, LogId, Member, Membership, Payload, Proposal, SnapshotMeta, StoredMembership, Vote,
};

/// The id of an entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LogIdRecord {
    pub(super) term: u64,
    pub(super) node: u64,
    pub(super) index: u64,
}

/// A vote that was granted or is requested.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct VoteRecord {
    pub(super) term: u64,
    pub(super) node: u64,
    pub(super) committed: bool,
}

/// One record of the on-disk log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum LogRecord {
    /// The first record of each file. It repeats the log's state at that point, so that earlier files can be
    /// removed.
    Begins(LogEndsRecord),
    /// The next entry of the log.
    Entry { id: LogIdRecord, payload: PayloadRecord },
    /// This node's latest vote.
    Vote(VoteRecord),
    /// Removes the entries after this one, or all entries if it is `None`.
    TruncateAfter(Option<LogIdRecord>),
    /// Removes this entry and all earlier ones.
    Purged(LogIdRecord),
    /// This entry and all before it are committed.
    Committed(LogIdRecord),
}

/// The state of a log apart from its entries.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LogEndsRecord {
    pub(super) last: Option<LogIdRecord>,
    pub(super) purged: Option<LogIdRecord>,
    pub(super) vote: Option<VoteRecord>,
    pub(super) committed: Option<LogIdRecord>,
}

/// The payload of an entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum PayloadRecord {
    Blank,
    Commands { at_ms: u64, body: Bytes },
    Membership(MembershipRecord),
}

/// The cluster's voter sets, of which there are two during a change, and all its nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct MembershipRecord {
    pub(super) voter_sets: Vec<BTreeSet<u64>>,
    pub(super) nodes: BTreeMap<u64, MemberRecord>,
}

/// A member's peer address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct MemberRecord {
    pub(super) address: String,
}

/// The first record of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SnapshotRecord {
    /// The last entry that the state contains.
    pub(super) last: Option<LogIdRecord>,
    /// The entry that set the membership.
    pub(super) membership_at: Option<LogIdRecord>,
    pub(super) membership: MembershipRecord,
    /// The latest entry timestamp in the state, in milliseconds of cluster time.
    pub(super) last_stamp_ms: Option<u64>,
}

impl From<&LogId> for LogIdRecord {
    fn from(id: &LogId) -> Self {
        Self {
            term: id.leader_id.term.0,
            node: id.leader_id.node_id,
            index: id.index,
        }
    }
}

impl From<LogIdRecord> for LogId {
    fn from(record: LogIdRecord) -> Self {
        (&record).into()
    }
}

impl From<&LogIdRecord> for LogId {
    fn from(record: &LogIdRecord) -> Self {
        Self {
            leader_id: LeaderId {
                term: Term(record.term),
                node_id: record.node,
            },
            index: record.index,
        }
    }
}

impl From<&Vote> for VoteRecord {
    fn from(vote: &Vote) -> Self {
        Self {
            term: vote.leader_id.term.0,
            node: vote.leader_id.node_id,
            committed: vote.committed,
        }
    }
}

impl From<&VoteRecord> for Vote {
    fn from(record: &VoteRecord) -> Self {
        Self {
            leader_id: LeaderId {
                term: Term(record.term),
                node_id: record.node,
            },
            committed: record.committed,
        }
    }
}

impl From<VoteRecord> for Vote {
    fn from(record: VoteRecord) -> Self {
        (&record).into()
    }
}

impl From<&Payload> for PayloadRecord {
    fn from(payload: &Payload) -> Self {
        match payload {
            EntryPayload::Blank => Self::Blank,
            EntryPayload::Normal(proposal) => Self::Commands {
                at_ms: proposal.at.as_millis(),
                body: proposal.body.clone(),
            },
            EntryPayload::Membership(membership) => Self::Membership(membership.into()),
        }
    }
}

impl TryFrom<PayloadRecord> for Payload {
    type Error = CodecError;

    fn try_from(record: PayloadRecord) -> Result<Self, CodecError> {
        Ok(match record {
            PayloadRecord::Blank => Self::Blank,
            PayloadRecord::Commands { at_ms, body } => Self::Normal(Proposal {
                at: Timestamp::from_millis(at_ms),
                body,
            }),
            PayloadRecord::Membership(membership) => Self::Membership(membership.try_into()?),
        })
    }
}

impl From<&Membership> for MembershipRecord {
    fn from(membership: &Membership) -> Self {
        let nodes = membership.nodes().map(|(&id, member)| {
            let record = MemberRecord {
                address: member.address.clone(),
            };
            (id, record)
        });
        Self {
            voter_sets: membership.get_joint_config().clone(),
            nodes: nodes.collect(),
        }
    }
}

impl TryFrom<MembershipRecord> for Membership {
    type Error = CodecError;

    fn try_from(record: MembershipRecord) -> Result<Self, CodecError> {
        // A node that has not joined a cluster has openraft's default membership, which has no voter set.
        if record.voter_sets.is_empty() && record.nodes.is_empty() {
            return Ok(Self::default());
        }
        let member = |(id, MemberRecord { address })| (id, Member { address });
        let nodes: BTreeMap<u64, Member> = record.nodes.into_iter().map(member).collect();
        Self::new(record.voter_sets, nodes).map_err(CodecError::malformed)
    }
}

impl SnapshotRecord {
    pub(super) fn new(meta: &SnapshotMeta, last_stamp: Option<Timestamp>) -> Self {
        Self {
            last: meta.last_log_id.as_ref().map(Into::into),
            membership_at: meta.last_membership.log_id().as_ref().map(Into::into),
            membership: meta.last_membership.membership().into(),
            last_stamp_ms: last_stamp.map(Timestamp::as_millis),
        }
    }

    pub(super) fn meta(&self) -> Result<SnapshotMeta, CodecError> {
        let membership = self.membership.clone().try_into()?;
        Ok(SnapshotMeta {
            last_log_id: self.last.clone().map(Into::into),
            last_membership: StoredMembership::new(self.membership_at.clone().map(Into::into), membership),
        })
    }

    pub(super) fn last_stamp(&self) -> Option<Timestamp> {
        self.last_stamp_ms.map(Timestamp::from_millis)
    }
}
