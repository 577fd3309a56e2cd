//! What each operation can end in, one enum an operation.
//!
//! Each answers two questions: can the same call help later (`is_retryable`), and may the request have been applied
//! (`may_have_applied`)? Unknown is not failed.

pub(crate) mod loss;

use std::time::Duration;

use lease_core::wire::{ErrorReply, LossReason as EndReason};
use lease_core::{FenceToken, InvalidValue, LeaseName, OwnerId};
use thiserror::Error;

use crate::error::loss::Lost;
use crate::transport::error::CallError;
use crate::transport::tcp::endpoint::InvalidEndpoint;

/// The holder of a lease at the time an acquire was denied.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Holder {
    /// The holder.
    pub owner: OwnerId,
    /// The holder's fencing token.
    pub token: FenceToken,
    /// The remaining TTL at the time of the reply, or `None` if the lease does not expire.
    pub remaining: Option<Duration>,
    /// How long the lease has been held.
    pub held_for: Duration,
    /// The number of queued waiters.
    pub waiters: u64,
}

/// An error creating a client.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ConnectError {
    /// A server address is invalid.
    #[error("cannot configure the client")]
    Endpoint {
        /// The address and the cause.
        source: InvalidEndpoint,
    },
    /// Two settings conflict.
    #[error("{what} is {value:?}, but must be {rule}")]
    Config {
        /// The setting.
        what: &'static str,
        /// Its value.
        value: Duration,
        /// The constraint that it violates.
        rule: &'static str,
    },
    /// The clock drift setting is out of range.
    #[error("the clock rate error is {ppm} parts per million, but must be at most {max}")]
    RateError {
        /// The setting.
        ppm: u32,
        /// The maximum allowed value.
        max: u32,
    },
    /// The database or owner id is invalid.
    #[error("invalid client setting: {invalid}")]
    Invalid {
        /// The validation error.
        invalid: InvalidValue,
    },
    /// The operating system's random number generator is unavailable.
    #[error("the operating system's random number generator is unavailable")]
    NoRandomness,
    /// The client was created outside a tokio runtime.
    #[error("no tokio runtime; create the client inside one")]
    NoRuntime,
    /// The CA certificates cannot be used.
    #[cfg(feature = "tls")]
    #[error("cannot load the CA certificates")]
    Tls {
        /// The cause.
        source: crate::transport::tcp::socket::TlsError,
    },
    /// No server was reachable, or the server rejected the client.
    #[error("no server could be reached")]
    Unreachable {
        /// The error from the last attempt.
        source: CallError,
    },
    /// The pinned cluster id is malformed.
    #[error("the cluster id must be 16 hexadecimal digits, as in lease_cluster_id of INFO cluster")]
    InvalidClusterId,
}

impl ConnectError {
    /// Returns whether retrying later can succeed.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        matches!(self, Self::Unreachable { source } if source.is_retryable())
    }

    /// Always `false`: nothing was applied.
    #[must_use]
    pub const fn may_have_applied(&self) -> bool {
        false
    }
}

/// An error acquiring a lease.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum AcquireError {
    /// The lease was still held by another caller when the wait ended.
    #[error("held by {} under token {} for {:?}", holder.owner, holder.token, holder.held_for)]
    Held {
        /// The holder.
        holder: Holder,
    },
    /// The caller is the work of [`Lease::run`](crate::Lease::run) on this name, so its exclusive wait could never succeed.
    #[error(
        "this call would wait for the lease {name}, under which it runs; pass that lease down, or use Lease::reenter"
    )]
    WaitsForItself {
        /// The lease's name.
        name: LeaseName,
    },
    /// The lease ended before the reply arrived, or the request was cancelled.
    #[error("the lease for this request has already ended ({reason}); acquire again with a new request id")]
    Ended {
        /// The token, or `None` if the request was never granted.
        token: Option<FenceToken>,
        /// Why the lease ended.
        reason: EndReason,
    },
    /// The grant arrived after its client-side deadline. The client releases it.
    #[error("the grant of token {token} arrived after its deadline; retry or use a longer TTL")]
    AnsweredTooLate {
        /// The fencing token.
        token: FenceToken,
    },
    /// The TTL leaves too little time for renewal after subtracting clock drift and the safety margin.
    #[error(
        "a TTL of {ttl:?} is too short: with a safety margin of {margin:?} it must be at least {least:?}"
    )]
    TtlTooShort {
        /// The requested TTL.
        ttl: Duration,
        /// The safety margin subtracted from each deadline.
        margin: Duration,
        /// The minimum TTL.
        least: Duration,
    },
    /// The minimum hold exceeds the maximum hold.
    #[error("the minimum hold ({minimum:?}) must not exceed the maximum hold ({maximum:?})")]
    MinimumHoldTooLong {
        /// The requested minimum hold.
        minimum: Duration,
        /// The requested maximum hold.
        maximum: Duration,
    },
    /// The name, owner, TTL or metadata is invalid.
    #[error("{invalid}")]
    Invalid {
        /// The validation error.
        invalid: InvalidValue,
    },
    /// The operating system's random number generator is unavailable.
    #[error("the operating system's random number generator is unavailable")]
    NoRandomness,
    /// The store rejected the request. Nothing was applied.
    #[error("the store rejected the request: {reply}")]
    Refused {
        /// The server's reply.
        reply: ErrorReply,
    },
    /// The store could not be reached in time: nothing was applied.
    #[error("the lease store is unavailable")]
    Unavailable {
        /// The error from the last attempt.
        source: CallError,
    },
    /// The request timed out and the lease may have been granted. The client cancels it in the background; failing
    /// that, it expires with its TTL.
    #[error("outcome unknown: the lease may have been granted")]
    Unknown {
        /// The error from the last attempt.
        source: CallError,
    },
}

impl AcquireError {
    /// Returns whether retrying later can succeed.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Held { .. } | Self::Ended { .. } | Self::AnsweredTooLate { .. } => true,
            Self::Unavailable { source } | Self::Unknown { source } => !matches!(
                source,
                CallError::StoreStopped | CallError::PlainTextPassword { .. }
            ),
            Self::Refused { reply } => reply.is_retryable(),
            Self::TtlTooShort { .. }
            | Self::MinimumHoldTooLong { .. }
            | Self::WaitsForItself { .. }
            | Self::Invalid { .. }
            | Self::NoRandomness => false,
        }
    }

    /// Returns whether the lease may have been granted despite the error. If so, it is held until it is cancelled or
    /// expires.
    #[must_use]
    pub const fn may_have_applied(&self) -> bool {
        matches!(self, Self::Unknown { .. } | Self::AnsweredTooLate { .. })
    }

    /// Returns whether the store was unavailable, as opposed to denying the request.
    #[must_use]
    pub const fn is_unavailable(&self) -> bool {
        matches!(
            self,
            Self::Unavailable { source } | Self::Unknown { source }
                if !matches!(source, CallError::PlainTextPassword { .. })
        )
    }
}

/// An error releasing a lease.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ReleaseError {
    /// The lease was already lost.
    #[error("the lease was lost before it was released")]
    Lost {
        /// The cause.
        source: Lost,
    },
    /// The store rejected the request. Nothing was applied, and the handle remains valid.
    #[error("the store rejected the request: {reply}")]
    Refused {
        /// The server's reply.
        reply: ErrorReply,
    },
    /// The store could not be reached in time: nothing was applied, and the handle stays valid.
    #[error("the lease store is unavailable")]
    Unavailable {
        /// The error from the last attempt.
        source: CallError,
    },
    /// The request timed out and the lease may have been released. The handle is no longer valid. Releasing again is
    /// safe and reports the outcome.
    #[error("outcome unknown: the lease may have been released, and releasing again is safe")]
    Unknown {
        /// The error from the last attempt.
        source: CallError,
    },
}

impl ReleaseError {
    /// Returns whether retrying the release can succeed.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Unavailable { source } | Self::Unknown { source } => !matches!(
                source,
                CallError::StoreStopped | CallError::PlainTextPassword { .. }
            ),
            Self::Refused { reply } => reply.is_retryable(),
            Self::Lost { .. } => false,
        }
    }

    /// Whether the lease may have been released.
    #[must_use]
    pub const fn may_have_applied(&self) -> bool {
        matches!(self, Self::Unknown { .. })
    }
}

/// An error from a query or an operator command.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RequestError {
    /// The name, owner, request id or reason is invalid.
    #[error("{invalid}")]
    Invalid {
        /// The validation error.
        invalid: InvalidValue,
    },
    /// The store rejected the request. Nothing was applied.
    #[error("the store rejected the request: {reply}")]
    Refused {
        /// The server's reply.
        reply: ErrorReply,
    },
    /// No attempt produced a result.
    #[error("the request to the lease store failed")]
    Failed {
        /// The error from the last attempt.
        source: CallError,
        /// Whether one of the attempts may have been applied.
        may_have_applied: bool,
    },
}

impl RequestError {
    /// Returns whether retrying later can succeed.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Invalid { .. } => false,
            Self::Refused { reply } => reply.is_retryable(),
            Self::Failed { source, .. } => source.is_retryable(),
        }
    }

    /// Returns whether the request may have been applied despite the error.
    #[must_use]
    pub const fn may_have_applied(&self) -> bool {
        match self {
            Self::Invalid { .. } | Self::Refused { .. } => false,
            Self::Failed { may_have_applied, .. } => *may_have_applied,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_withheld_password_is_no_outage_that_would_permit_unfenced_work() {
        let endpoint = "store:7420".to_owned();
        let source = CallError::PlainTextPassword { endpoint };
        let error = AcquireError::Unavailable { source };
        assert!(!error.is_unavailable() && !error.is_retryable() && !error.may_have_applied());
    }
}
