use super::AnswerError;
use super::fields::Fields;
use crate::wire::{LeaseVerb, Reply};

/// The reply to `LEASE.LEADER`. It is one node's view and may be stale, so use it only as a routing hint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaderReply {
    /// The responding node.
    pub node: u64,
    /// The leader, or `None` if unknown.
    pub leader: Option<u64>,
    /// The responding node's Raft term. If two nodes claim leadership, the one with the higher term is the leader.
    pub term: u64,
}

impl LeaderReply {
    /// Converts this value into a RESP reply.
    #[must_use]
    pub fn to_reply(&self) -> Reply {
        let leader = self.leader.map_or(Reply::Nil, Reply::count);
        Reply::Array(vec![Reply::count(self.node), leader, Reply::count(self.term)])
    }

    /// Parses a RESP reply.
    ///
    /// # Errors
    /// [`AnswerError`] for an error reply or an unexpected format. The command is read-only, so nothing was applied.
    pub fn from_reply(reply: Reply) -> Result<Self, AnswerError> {
        let mut fields = Fields::of(LeaseVerb::Leader, reply)?;
        Ok(Self {
            node: fields.count()?,
            leader: fields.count_or_nil()?,
            term: fields.count()?,
        })
    }
}
