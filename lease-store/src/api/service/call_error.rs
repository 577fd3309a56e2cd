use lease_core::InvalidValue;
use lease_core::machine::{Outcome, Refusal};
use lease_core::script::LoadError;
use lease_core::wire::{ErrorWord, Reply};
use thiserror::Error;

use crate::node::error::StoreError;

/// An error from a store operation.
#[derive(Debug, Clone, Error)]
#[non_exhaustive]
pub enum CallError {
    /// The store could not process the command.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The state machine rejected the command. Nothing was applied.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// An argument is invalid. Nothing was applied.
    #[error(transparent)]
    Invalid(#[from] InvalidValue),
    /// A retry of this request elsewhere took over the wait.
    #[error("this request was retried on another connection, which will receive the reply")]
    Moved,
    /// The wait ended without a grant although the lease was free.
    #[error("the wait ended without a grant; try again")]
    WaitOver,
    /// No script with this digest is cached. Nothing was applied.
    #[error("No matching script. Please use EVAL.")]
    NoScript,
    /// The script could not be loaded. Nothing was applied.
    #[error(transparent)]
    Script(#[from] LoadError),
    /// A list's cursor is from another node, or from before this node restarted or installed a snapshot.
    #[error(
        "the cursor is not from this node, or the node has reloaded its leases; list again from the start, \
         on one node (give a client of 0.10.0 or earlier only one address)"
    )]
    ForeignCursor,
    /// The state machine returned an outcome that is invalid for this command, which indicates a bug.
    #[error("unexpected outcome of {command}")]
    Unexpected {
        /// The command.
        command: &'static str,
    },
}

impl CallError {
    /// Returns the machine-readable error code.
    #[must_use]
    pub const fn word(&self) -> ErrorWord {
        match self {
            Self::Store(StoreError::Unavailable { .. } | StoreError::ShutDown) => ErrorWord::ClusterDown,
            Self::Store(StoreError::Unknown | StoreError::Failed(_))
            | Self::Unexpected { .. }
            | Self::Moved => ErrorWord::Unknown,
            Self::Store(StoreError::TooLarge) => ErrorWord::Limit,
            Self::Refused(refusal) => refusal_word(refusal),
            Self::Invalid(_) | Self::Script(_) | Self::ForeignCursor => ErrorWord::Err,
            Self::NoScript => ErrorWord::NoScript,
            Self::WaitOver => ErrorWord::ClusterDown,
        }
    }

    /// Converts the error into a RESP reply.
    #[must_use]
    pub fn to_reply(&self) -> Reply {
        Reply::error(self.word(), self)
    }

    /// Whether the same call may succeed later.
    #[must_use]
    pub const fn is_retryable(&self) -> bool {
        self.word().is_retryable()
    }

    /// Whether the command may have been applied.
    #[must_use]
    pub const fn may_have_applied(&self) -> bool {
        self.word().may_have_applied()
    }
}

const fn refusal_word(refusal: &Refusal) -> ErrorWord {
    match refusal {
        Refusal::Limit { .. }
        | Refusal::Quota { .. }
        | Refusal::CollectionFull { .. }
        | Refusal::TransactionTooLarge { .. }
        | Refusal::TooManyRenewals { .. }
        | Refusal::TooManyKeys { .. }
        | Refusal::TokensExhausted => ErrorWord::Limit,
        // The node does not accept acquires yet, or its incarnation is stale. Another node may serve.
        Refusal::NoTokenFloor | Refusal::StaleIncarnation { .. } => ErrorWord::ClusterDown,
        Refusal::HeldOff { .. } => ErrorWord::HoldOff,
        _ => ErrorWord::Err,
    }
}

/// The error for a refusal, or for an outcome that a command cannot have.
pub(crate) fn unexpected(command: &'static str, outcome: Outcome) -> CallError {
    if let Outcome::Refused(refusal) = outcome {
        return CallError::Refused(refusal);
    }
    tracing::error!(
        command,
        ?outcome,
        "the state machine returned an unexpected outcome for this command"
    );
    CallError::Unexpected { command }
}
