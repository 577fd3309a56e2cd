use super::AnswerError;
use super::fields::{Fields, write_reason, write_remaining};
use crate::wire::{LeaseVerb, LossReason, Reply};

/// The reply to `LEASE.RENEW`.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use = "the request may have been refused"]
pub enum RenewReply {
    /// The lease was renewed.
    Renewed {
        /// The remaining TTL in milliseconds as of the reply's log entry, or `None` if the lease does not expire.
        remaining_ms: Option<u64>,
    },
    /// The specified grant has ended.
    Lost {
        /// The cause.
        reason: LossReason,
    },
}

impl RenewReply {
    /// Converts this value into a RESP reply.
    #[must_use]
    pub fn to_reply(&self) -> Reply {
        Reply::Array(match self {
            Self::Renewed { remaining_ms } => vec![Reply::word("renewed"), write_remaining(*remaining_ms)],
            Self::Lost { reason } => vec![Reply::word("lost"), write_reason(reason)],
        })
    }

    /// Parses a RESP reply.
    ///
    /// # Errors
    /// [`AnswerError`] for an error reply or an unexpected format. It reports whether the request may have been
    /// applied.
    pub fn from_reply(reply: Reply) -> Result<Self, AnswerError> {
        Self::read(Fields::of(LeaseVerb::Renew, reply)?)
    }

    fn read(mut fields: Fields) -> Result<Self, AnswerError> {
        match &*fields.bytes()? {
            b"renewed" => Ok(Self::Renewed {
                remaining_ms: fields.remaining_ms()?,
            }),
            b"lost" => Ok(Self::Lost {
                reason: fields.reason()?,
            }),
            _ => Err(fields.unexpected()),
        }
    }
}

/// The reply to `LEASE.MRENEW`: one result per lease, in request order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RenewManyReply {
    /// The results.
    pub answers: Vec<RenewReply>,
}

impl RenewManyReply {
    /// Converts this value into a RESP reply.
    #[must_use]
    pub fn to_reply(&self) -> Reply {
        Reply::Array(self.answers.iter().map(RenewReply::to_reply).collect())
    }

    /// Parses the reply to a renewal of `asked` leases.
    ///
    /// # Errors
    /// [`AnswerError`] for an error reply or an unexpected format, including a wrong number of results, which could not
    /// be matched to their leases. It reports whether the request may have been applied.
    pub fn from_reply(asked: usize, reply: Reply) -> Result<Self, AnswerError> {
        let verb = LeaseVerb::RenewMany;
        let answers: Vec<_> = Fields::of(verb, reply)?
            .rest()
            .map(|reply| RenewReply::read(Fields::of(verb, reply)?))
            .collect::<Result<_, _>>()?;
        if answers.len() != asked {
            return Err(AnswerError::Unexpected { verb });
        }
        Ok(Self { answers })
    }
}
