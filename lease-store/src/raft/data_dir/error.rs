//! Errors from opening a data directory.

use std::io;
use std::path::PathBuf;

use super::FORMAT;

const REPLACE: &str =
    "In a cluster, remove this node and join it again under a new id; restore a single node from a backup";

pub(crate) const REJOIN: &str = "To rejoin, remove this node's id with `lease-store cluster remove`, start the node \
     with --join, an unused --node-id and an empty data directory, and add it with `lease-store cluster add`. If \
     most members cannot start, use `lease-store restore` instead; see the runbook \"Recover from quorum loss\"";

/// Why a data directory cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DataDirError {
    /// Another process holds its lock.
    #[error("the data directory {} is in use by {}: stop that process or use another directory",
        dir.display(), owner(*process))]
    InUse {
        /// The directory.
        dir: PathBuf,
        /// The id of that process, if known.
        process: Option<u32>,
    },
    /// It contains unrelated files.
    #[error("{} contains {found:?} and is not a lease-store data directory: use an empty or a new directory",
        dir.display())]
    NotOurs {
        /// The directory.
        dir: PathBuf,
        /// The name of one such file.
        found: String,
    },
    /// It belongs to another node.
    #[error("the data directory {} belongs to node {stored}, this is node {asked}: correct --node-id or use an empty \
             directory", dir.display())]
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
    #[error("{} is quarantined, because {reason}. {REJOIN}", dir.display())]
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
