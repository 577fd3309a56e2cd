use super::fields::{Fields, write_token};
use super::{AcquireReply, AnswerError};
use crate::types::FenceToken;
use crate::wire::{LeaseVerb, Reply};

/// The fields of a grant before its list of tokens.
const GRANT_FIELDS: usize = 4;

/// The reply to `LEASE.LOCK`: the reply to `LEASE.ACQUIRE`, with the tokens of all names appended to a grant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LockReply {
    /// The result. A grant has the first name's own token, and the least remaining time of all names.
    pub result: AcquireReply,
    /// The tokens of each name in the order of the request. Empty unless it was granted.
    pub tokens: Vec<LockTokens>,
}

/// The tokens of one granted name. They are equal for an exclusive lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LockTokens {
    /// The holder's own token, which renews and releases the lease.
    pub token: FenceToken,
    /// The token to present to a resource, which all co-holders have in common.
    pub fence: FenceToken,
}

impl LockReply {
    /// Converts this value into a RESP reply.
    #[must_use]
    pub fn to_reply(&self) -> Reply {
        let mut reply = self.result.to_reply();
        if let (Reply::Array(fields), [_, ..]) = (&mut reply, self.tokens.as_slice()) {
            let pair = |tokens: &LockTokens| {
                Reply::Array([tokens.token, tokens.fence].map(Some).map(write_token).into())
            };
            fields.push(Reply::Array(self.tokens.iter().map(pair).collect()));
        }
        reply
    }

    /// Parses a RESP reply.
    ///
    /// # Errors
    /// [`AnswerError`] for an error reply or an unexpected format. It names `LEASE.ACQUIRE` as the command.
    pub fn from_reply(reply: Reply) -> Result<Self, AnswerError> {
        let (verb, result) = (LeaseVerb::Acquire, AcquireReply::from_reply(reply.clone())?);
        let mut tokens = Vec::new();
        if let AcquireReply::Granted { .. } = result {
            let list = Fields::of(verb, reply)?.rest().nth(GRANT_FIELDS);
            for pair in Fields::of(verb, list.unwrap_or(Reply::Nil))?.rest() {
                let mut pair = Fields::of(verb, pair)?;
                let (token, fence) = (pair.token()?, pair.token()?);
                tokens.push(LockTokens { token, fence });
            }
        }
        Ok(Self { result, tokens })
    }
}

impl From<AcquireReply> for LockReply {
    fn from(result: AcquireReply) -> Self {
        let tokens = match result {
            AcquireReply::Granted { token, .. } => vec![LockTokens { token, fence: token }],
            AcquireReply::Held { .. } | AcquireReply::Ended { .. } => Vec::new(),
        };
        Self { result, tokens }
    }
}
