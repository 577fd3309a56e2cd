//! Records a node's first fatal error, for the task that must stop the process.
//!
//! A failed write or fsync is never retried, because the contents of the disk are then unknown. The node
//! stops answering, and a restart reads what is really on disk.

use std::io;
use std::sync::{Arc, OnceLock};

use tokio::sync::Notify;

use super::applier::CannotApply;
use super::data_dir::{LAST_RESORT, REJOIN};
use super::snapshot::SnapshotError;

/// A fatal error that stopped a node.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum NodeFailure {
    /// A disk operation failed, for example on a full, faulty or detached disk.
    #[error(
        "storage failed while {operation}; the node is stopping because its on-disk state is unknown. \
         Check the disk and restart it"
    )]
    Storage {
        /// The operation that failed.
        operation: &'static str,
        /// The I/O error.
        #[source]
        source: Arc<io::Error>,
    },
    /// A committed entry cannot be applied on this node.
    #[error("entry {index} cannot be applied")]
    Apply {
        /// The index of the entry.
        index: u64,
        /// The cause.
        #[source]
        source: CannotApply,
    },
    /// Applying an entry panicked, which indicates a bug.
    #[error("applying entry {index} panicked")]
    ApplyPanicked {
        /// The index of the entry.
        index: u64,
    },
    /// A snapshot is damaged, or cannot be written or read.
    #[error("a snapshot failed")]
    Snapshot {
        /// The snapshot and the cause.
        #[source]
        source: Arc<SnapshotError>,
    },
    /// Raft stopped unexpectedly.
    #[error("Raft stopped: {reason}")]
    Raft {
        /// The Raft error.
        reason: String,
    },
    /// A task that the node cannot serve without panicked or ended.
    #[error("essential task {name:?} ended unexpectedly; restart the node and report this as a bug")]
    Task {
        /// The name of the task.
        name: &'static str,
    },
    /// The cluster contradicts this node's data directory. The node will not start on it again.
    #[error("{reason}. {REJOIN}. {LAST_RESORT}")]
    Quarantined {
        /// The contradiction.
        reason: String,
    },
}

impl NodeFailure {
    pub(super) fn storage(operation: &'static str, source: io::Error) -> Self {
        Self::Storage {
            operation,
            source: Arc::new(source),
        }
    }
}

impl From<NodeFailure> for io::Error {
    fn from(failure: NodeFailure) -> Self {
        Self::other(failure)
    }
}

/// Holds the node's first failure. Clones share it.
#[derive(Debug, Clone, Default)]
pub(super) struct FirstFailure {
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    first: OnceLock<NodeFailure>,
    happened: Notify,
}

impl FirstFailure {
    /// Records `failure`, unless an earlier one is recorded.
    pub(super) fn set(&self, failure: NodeFailure) {
        if self.shared.first.set(failure).is_ok() {
            self.shared.happened.notify_waiters();
        }
    }

    pub(super) fn get(&self) -> Option<NodeFailure> {
        self.shared.first.get().cloned()
    }

    /// Waits for the first failure. Never returns if there is none.
    pub(super) async fn wait(&self) -> NodeFailure {
        loop {
            let mut happened = std::pin::pin!(self.shared.happened.notified());
            // Register before checking, so that a failure in between is not missed.
            happened.as_mut().enable();
            if let Some(failure) = self.get() {
                return failure;
            }
            happened.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_first_failure_is_kept_and_wakes_all_waiters() {
        let failure = FirstFailure::default();
        let waiters: Vec<_> = (0..2)
            .map(|_| {
                let failure = failure.clone();
                async move { failure.wait().await.to_string() }
            })
            .collect();
        failure.set(NodeFailure::ApplyPanicked { index: 3 });
        failure.set(NodeFailure::ApplyPanicked { index: 9 });
        for waiter in waiters {
            assert!(waiter.await.contains("entry 3"));
        }
    }
}
