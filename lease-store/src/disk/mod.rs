//! File primitives shared by the log, snapshots and backups, and the crash points that test their durability.

pub(crate) mod blocks;
pub(crate) mod crash_point;
pub(crate) mod private_files;
