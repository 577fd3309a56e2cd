use super::AnswerError;
use super::fields::{Fields, token_or_nil, write_reason, write_token};
use crate::types::FenceToken;
use crate::wire::{LeaseVerb, LossReason, Reply};

/// The reply to `LEASE.RELEASE`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReleaseReply {
    /// This request released the lease.
    Released,
    /// The specified grant had already ended.
    Lost {
        /// The cause.
        reason: LossReason,
    },
}

impl ReleaseReply {
    /// Converts this value into a RESP reply.
    #[must_use]
    pub fn to_reply(&self) -> Reply {
        Reply::Array(match self {
            Self::Released => vec![Reply::word("released")],
            Self::Lost { reason } => vec![Reply::word("lost"), write_reason(reason)],
        })
    }

    /// Parses a RESP reply.
    ///
    /// # Errors
    /// [`AnswerError`] for an error reply or an unexpected format. It reports whether the request may have been
    /// applied.
    pub fn from_reply(reply: Reply) -> Result<Self, AnswerError> {
        let mut fields = Fields::of(LeaseVerb::Release, reply)?;
        match &*fields.bytes()? {
            b"released" => Ok(Self::Released),
            b"lost" => Ok(Self::Lost {
                reason: fields.reason()?,
            }),
            _ => Err(fields.unexpected()),
        }
    }
}

/// The reply to `LEASE.CANCEL`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CancelReply {
    /// The wait was cancelled.
    Cancelled,
    /// The request had been granted, and its lease was released.
    Released {
        /// The token of that grant.
        token: FenceToken,
    },
    /// No waiter or holder has this request id.
    NotFound,
}

impl CancelReply {
    /// Converts this value into a RESP reply.
    #[must_use]
    pub fn to_reply(&self) -> Reply {
        match self {
            Self::Cancelled => Reply::Array(vec![Reply::word("cancelled")]),
            Self::Released { token } => released(*token),
            Self::NotFound => Reply::Nil,
        }
    }

    /// Parses a RESP reply.
    ///
    /// # Errors
    /// [`AnswerError`] for an error reply or an unexpected format. It reports whether the request may have been
    /// applied.
    pub fn from_reply(reply: Reply) -> Result<Self, AnswerError> {
        let Some(mut fields) = Fields::of_nullable(LeaseVerb::Cancel, reply)? else {
            return Ok(Self::NotFound);
        };
        match &*fields.bytes()? {
            b"cancelled" => Ok(Self::Cancelled),
            b"released" => Ok(Self::Released {
                token: fields.token()?,
            }),
            _ => Err(fields.unexpected()),
        }
    }
}

/// The reply to `LEASE.FORCE`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ForceReply {
    /// This request released the lease.
    Released {
        /// The token of its grant.
        token: FenceToken,
    },
    /// The lease was not held.
    NotHeld,
}

impl ForceReply {
    /// Converts this value into a RESP reply.
    #[must_use]
    pub fn to_reply(&self) -> Reply {
        match self {
            Self::Released { token } => released(*token),
            Self::NotHeld => Reply::Nil,
        }
    }

    /// Parses a RESP reply.
    ///
    /// # Errors
    /// [`AnswerError`] for an error reply or an unexpected format. It reports whether the request may have been
    /// applied.
    pub fn from_reply(reply: Reply) -> Result<Self, AnswerError> {
        let Some(mut fields) = Fields::of_nullable(LeaseVerb::Force, reply)? else {
            return Ok(Self::NotHeld);
        };
        match &*fields.bytes()? {
            b"released" => Ok(Self::Released {
                token: fields.token()?,
            }),
            _ => Err(fields.unexpected()),
        }
    }
}

/// The reply to `LEASE.TOKEN`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TokenReply {
    /// The token of the lease that the owner holds; `None` if it does not hold it.
    pub token: Option<FenceToken>,
}

impl TokenReply {
    /// Converts this value into a RESP reply.
    #[must_use]
    pub fn to_reply(&self) -> Reply {
        write_token(self.token)
    }

    /// Parses a RESP reply.
    ///
    /// # Errors
    /// [`AnswerError`] for an error reply or an unexpected format. The command is read-only, so nothing was applied.
    pub fn from_reply(reply: Reply) -> Result<Self, AnswerError> {
        let token = token_or_nil(LeaseVerb::Token, reply)?;
        Ok(Self { token })
    }
}

fn released(token: FenceToken) -> Reply {
    Reply::Array(vec![Reply::word("released"), write_token(Some(token))])
}
