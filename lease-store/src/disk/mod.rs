//! File primitives shared by the log, snapshots and backups, and the crash points that test their durability.

pub(crate) mod blocks;
pub(crate) mod crash_point;
pub(crate) mod paced;
pub(crate) mod private_files;

/// Makes the creation, renaming or removal of a directory's files durable.
pub(crate) fn sync_directory(directory: &std::path::Path) -> std::io::Result<()> {
    std::fs::File::open(directory)?.sync_all()
}
