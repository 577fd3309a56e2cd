//! A mark that keeps a node from starting again on a directory which its cluster has contradicted.
//!
//! The evidence does not survive a restart, and a service manager restarts a failed node.
//!
//! Each start raises the incarnation, so a node that merely exited would pass the check after a few automatic restarts.

use super::{DataDir, DataDirError, has_small, read_small};
use crate::disk::folder::Folder;

const QUARANTINE: &str = "quarantine";

/// Why a directory must not be used again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub(crate) enum Quarantine {
    #[display(
        "the data directory is an old copy or was emptied: the cluster has already seen start number {incarnation} \
         of this node, or has removed the node"
    )]
    RepeatedIncarnation { incarnation: u64 },
    #[display(
        "the data directory is an old copy or was emptied: it lacks log entries that this node acknowledged"
    )]
    LostEntries,
    #[display(
        "the cluster has continued without writes that this node committed: a member's volume was rolled back, \
         or a member has run twice on copies of its volume"
    )]
    Diverged,
    #[display(
        "the data directory is an old copy or was emptied: it is from before node {leader} joined this cluster"
    )]
    UnknownLeader { leader: u64 },
    #[display(
        "this node formed a cluster of its own, but cluster {cluster:016x} lists it as a member. If that cluster is \
         obsolete or lists it by mistake, stop that cluster or remove the member there, and delete the file \
         `{QUARANTINE}` in the data directory. If this node was ever a real member of a cluster that still serves, \
         keep the file, or a lease can have two holders"
    )]
    ListedElsewhere { cluster: u64 },
}

impl DataDir {
    /// Marks the directory durably. It blocks.
    pub(in crate::raft) fn quarantine(&self, reason: Quarantine) -> Result<(), DataDirError> {
        self.held.write(QUARANTINE, &format!("{reason}\n"))
    }
}

/// Fails if the directory is marked.
pub(super) fn check(dir: &Folder) -> Result<(), DataDirError> {
    if !has_small(dir, QUARANTINE) {
        return Ok(());
    }
    Err(DataDirError::Quarantined {
        dir: dir.path().to_owned(),
        reason: read_small(dir, QUARANTINE)?.trim_end().to_owned(),
    })
}
