//! The answers to `LEASE.*` as data: the server writes them, the client reads them.
//!
//! Newer servers may append fields, and give reasons and events that are not known here: readers pass over the first
//! and take the second as unknown.

mod acquire;
mod fields;
mod history;
mod leader;
mod lock;
mod release;
mod renew;
mod sharing;
mod view;

pub use acquire::AcquireReply;
pub use history::{HistoryEntry, HistoryEvent, HistoryReply};
pub use leader::LeaderReply;
pub use lock::{LockReply, LockTokens};
pub use release::{CancelReply, ForceReply, ReleaseReply, TokenReply};
pub use renew::{RenewManyReply, RenewReply};
pub use sharing::{HoldersReply, Reservation};
pub use view::{GetReply, LeaseView, ListEntry, ListReply};

use thiserror::Error;

use super::{ErrorReply, LeaseVerb};

/// A reply that does not contain a result.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum AnswerError {
    /// The server rejected the request or reported an unknown outcome.
    #[error("{} failed: {reply}", verb.name())]
    Refused {
        /// The request.
        verb: LeaseVerb,
        /// The server's reply.
        reply: ErrorReply,
    },
    /// The reply has an unexpected format for this request.
    #[error("unexpected reply format for {}", verb.name())]
    Unexpected {
        /// The request.
        verb: LeaseVerb,
    },
}

impl AnswerError {
    /// Returns whether retrying the request can succeed.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Refused { reply, .. } => reply.is_retryable(),
            Self::Unexpected { .. } => false,
        }
    }

    /// Returns whether the request may have been applied despite the error.
    #[must_use]
    pub fn may_have_applied(&self) -> bool {
        match self {
            Self::Refused { reply, .. } => reply.may_have_applied(),
            Self::Unexpected { .. } => true,
        }
    }
}
