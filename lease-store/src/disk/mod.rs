//! File primitives shared by the log, snapshots and backups, and the crash points that test their durability.

pub(crate) mod blocks;
pub(crate) mod crash_point;
pub(crate) mod folder;
pub(crate) mod paced;
pub(crate) mod private_files;

pub(crate) use lease_process::directory::sync_directory;
