//! A mark that keeps a node from starting again on a directory which its cluster has contradicted.
//!
//! The evidence does not survive a restart, and a service manager restarts a failed node.
//!
//! Each start raises the incarnation, so a node that merely exited would pass the check after a few automatic restarts.
//!
//! # What the checks miss
//!
//! If one node runs on an old copy:
//!
//! - It may vote before it is detected, and so help to elect a leader that lacks writes which it had acknowledged.
//! - A leader that was elected after the rollback does not know which entries the node had acknowledged. Only the
//!   incarnation then reveals the copy. It does not if the node has not restarted since the copy was taken, or if failed
//!   starts on the copy have made up the difference. The node then catches up like any lagging follower.
//! - A node that is resumed from a snapshot of its virtual machine's memory does not start at all, and can go unnoticed.
//! - A copy from the time when the node was alone knows of no other member, so the node serves by itself until one calls
//!   it. `--join` does not prevent that.
//!
//! If a majority is rolled back, it elects a leader and begins a second history. The node that has kept its data
//! normally quarantines its directory when it hears from that leader. There are three other outcomes:
//!
//! - It becomes the leader, and the others are quarantined or overwritten. This can happen if it starts during their
//!   election. It can also happen if it has a higher term, and either was only paused or cut off, or has already purged
//!   the part of its log in which the histories differ.
//! - The others lose their quorum. This can happen if it was only paused or cut off, and then reaches them.
//! - It receives the leader's snapshot, and loses its data without a report. This happens if the leader has purged the
//!   part of its log in which the histories differ.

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
