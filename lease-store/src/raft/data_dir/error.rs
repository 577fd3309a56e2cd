//! Errors from opening a data directory.

use std::io;
use std::path::PathBuf;

use super::FORMAT;

/// The remedy for lost or damaged data. Restoring one member would create a second cluster.
pub(crate) const REPLACE: &str = "In a cluster, remove this node and add it under a new id. Restore a backup only if \
     the store has no other node";

/// The remedy for a directory that the cluster contradicts. Until a removal proves that the others have a quorum, a
/// recovery may need that directory.
pub(crate) const REJOIN: &str = "To rejoin, remove this node's id with `lease-store cluster remove`. Only after that \
     has succeeded, start the node with --join, an unused --node-id and an empty data directory, and add it with \
     `lease-store cluster add`";

/// The remedy for a lost quorum. One node cannot know that it is lost, so every message states the condition.
pub(crate) const LAST_RESORT: &str = "Only if a majority is lost for good or quarantined, follow the runbook \
     \"Recover from quorum loss\": its `lease-store restore` ends every lease, and no old node may run again";

/// A member or a single node that starts on an empty directory can grant names that are held.
const CHECK_PATH: &str = "Only a new node may start on an empty directory";

/// Why a data directory cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DataDirError {
    /// Another process holds its lock.
    #[error("the data directory {} is in use by {}: stop that process first, or correct the path",
        dir.display(), owner(*process))]
    InUse {
        /// The directory.
        dir: PathBuf,
        /// The id of that process, if known.
        process: Option<u32>,
    },
    /// It contains unrelated files.
    #[error("{} contains {found:?} and is not a lease-store data directory: correct --data-dir. {CHECK_PATH}",
        dir.display())]
    NotOurs {
        /// The directory.
        dir: PathBuf,
        /// The name of one such file.
        found: String,
    },
    /// It belongs to another node.
    #[error("the data directory {} belongs to node {stored}, this is node {asked}: correct --node-id or \
             --data-dir. {CHECK_PATH}", dir.display())]
    OtherNode {
        /// The directory.
        dir: PathBuf,
        /// The stored node id.
        stored: u64,
        /// The configured node id.
        asked: u64,
    },
    /// Its format version is unsupported.
    #[error("the data directory {} has format {found}, but this version reads format {FORMAT}: use the version that \
             wrote it, or a newer one", dir.display())]
    OtherFormat {
        /// The directory.
        dir: PathBuf,
        /// The format found.
        found: u64,
    },
    /// A metadata file is corrupt.
    #[error("{} is damaged. {REPLACE}", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
    },
    /// A required file or subdirectory is missing.
    #[error("{} is missing, so this node may have lost votes or acknowledged writes. {REPLACE}", path.display())]
    Missing {
        /// The missing path.
        path: PathBuf,
    },
    /// A file operation failed.
    #[error("cannot {operation} {}", path.display())]
    Io {
        /// The operation.
        operation: &'static str,
        /// Its path.
        path: PathBuf,
        /// The operating system's error.
        #[source]
        source: io::Error,
    },
    /// An earlier run found that the cluster contradicts this directory.
    #[error("{} is quarantined, because {reason}. {REJOIN}. {LAST_RESORT}", dir.display())]
    Quarantined {
        /// The directory.
        dir: PathBuf,
        /// What that run found.
        reason: String,
    },
}

fn owner(process: Option<u32>) -> String {
    process.map_or_else(
        || "another process".to_owned(),
        |process| format!("process {process}"),
    )
}
