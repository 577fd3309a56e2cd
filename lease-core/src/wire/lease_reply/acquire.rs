use super::AnswerError;
use super::fields::{Fields, write_reason, write_remaining, write_token};
use crate::types::{FenceToken, OwnerId};
use crate::wire::{LeaseVerb, LossReason, Reply};

/// The reply to `LEASE.ACQUIRE`.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use = "the request may have been refused"]
pub enum AcquireReply {
    /// The lease was granted to the caller.
    Granted {
        /// The fencing token, which is the same for every retry.
        token: FenceToken,
        /// The remaining TTL in milliseconds as of the reply's log entry, or `None` if the lease does not expire.
        remaining_ms: Option<u64>,
        /// Milliseconds between this attempt's log entry and the grant.
        waited_ms: u64,
    },
    /// Another caller holds the lease.
    Held {
        /// The token of the holder's grant.
        token: FenceToken,
        /// The remaining TTL in milliseconds, or `None` if the lease does not expire.
        remaining_ms: Option<u64>,
        /// The holder's owner id.
        owner: OwnerId,
        /// Milliseconds since the grant.
        held_for_ms: u64,
        /// The number of queued waiters.
        waiters: u64,
    },
    /// This request's lease has ended, or the request was cancelled. It is never granted again.
    Ended {
        /// The token, or `None` if the request was never granted.
        token: Option<FenceToken>,
        /// Why the lease ended.
        reason: LossReason,
    },
}

impl AcquireReply {
    /// Converts this value into a RESP reply.
    #[must_use]
    pub fn to_reply(&self) -> Reply {
        Reply::Array(match self {
            Self::Granted {
                token,
                remaining_ms,
                waited_ms,
            } => vec![
                Reply::word("granted"),
                write_token(Some(*token)),
                write_remaining(*remaining_ms),
                Reply::count(*waited_ms),
            ],
            Self::Held {
                token,
                remaining_ms,
                owner,
                held_for_ms,
                waiters,
            } => vec![
                Reply::word("held"),
                write_token(Some(*token)),
                write_remaining(*remaining_ms),
                Reply::bulk(owner.as_bytes()),
                Reply::count(*held_for_ms),
                Reply::count(*waiters),
            ],
            Self::Ended { token, reason } => {
                vec![Reply::word("ended"), write_token(*token), write_reason(reason)]
            }
        })
    }

    /// Parses a RESP reply.
    ///
    /// # Errors
    /// [`AnswerError`] for an error reply or an unexpected format. It reports whether the request may have been
    /// applied.
    pub fn from_reply(reply: Reply) -> Result<Self, AnswerError> {
        let mut fields = Fields::of(LeaseVerb::Acquire, reply)?;
        match &*fields.bytes()? {
            b"granted" => Ok(Self::Granted {
                token: fields.token()?,
                remaining_ms: fields.remaining_ms()?,
                waited_ms: fields.count()?,
            }),
            b"held" => Ok(Self::Held {
                token: fields.token()?,
                remaining_ms: fields.remaining_ms()?,
                owner: fields.owner()?,
                held_for_ms: fields.count()?,
                waiters: fields.count()?,
            }),
            b"ended" => Ok(Self::Ended {
                token: fields.token_or_nil()?,
                reason: fields.reason()?,
            }),
            _ => Err(fields.unexpected()),
        }
    }
}
