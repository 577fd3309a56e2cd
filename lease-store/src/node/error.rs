//! The errors of store calls, as opposed to the outcomes that the state machine returns.

use std::sync::Arc;

use thiserror::Error;

use crate::raft::failure::NodeFailure;

/// An error that prevented the store from returning a result.
#[derive(Debug, Clone, Error)]
#[non_exhaustive]
pub enum StoreError {
    /// The command did not reach a leader in time, because there is none or a node was paused or partitioned. Nothing was
    /// applied.
    #[error("no leader, or this node was paused or partitioned: nothing was applied, try again")]
    Unavailable {
        /// The leader known to this node.
        leader: Option<u64>,
    },
    /// The command was proposed but its outcome is unknown. It may have been applied.
    #[error("the outcome is unknown: it may have been applied, try again with the same request id")]
    Unknown,
    /// The command exceeds the maximum size of a log entry. Nothing was applied.
    #[error("the command is too large for one log entry")]
    TooLarge,
    /// The store was shut down. Nothing was applied.
    #[error("the store was shut down")]
    ShutDown,
    /// The node stopped because of a storage failure or a bug and must be restarted. The command may have been applied.
    #[error("the node has stopped")]
    Failed(#[source] Arc<NodeFailure>),
}

impl StoreError {
    /// Whether the same call may succeed later.
    #[must_use]
    pub const fn is_retryable(&self) -> bool {
        matches!(self, Self::Unavailable { .. } | Self::Unknown)
    }

    /// Whether the command may have been applied.
    #[must_use]
    pub const fn may_have_applied(&self) -> bool {
        matches!(self, Self::Unknown | Self::Failed(_))
    }
}
