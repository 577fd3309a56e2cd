//! An audit's pass over the files of an open database. Reading its rows is not enough, because sled serves them from its cache.
//!
//! Unlike a start, this pass knows which segments sled uses and where its log ends, so it also finds zeroed and lost ones.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::path::Path;

use twox_hash::XxHash3_64;

use super::damage::{damaged, is_bad_block};
use super::database::Database;
use super::descriptors::when_free;
use super::directory::DATABASE;
use super::{SledConfig, failed, log_check, on_disk};
use crate::error::StorageFailure;

/// The segments that an audit verifies between two checkpoints.
const STEP_SEGMENTS: usize = if cfg!(test) { 2 } else { 8 };

/// The hashes of sled's configuration and snapshot, which it writes only while it opens.
#[derive(Debug)]
pub(super) struct FixedFiles(BTreeMap<OsString, u64>);

impl FixedFiles {
    pub(super) fn read(database: &Path) -> io::Result<Self> {
        let mut hashes = BTreeMap::new();
        for entry in fs::read_dir(database)? {
            let name = entry?.file_name();
            if name == "conf" || name.as_encoded_bytes().starts_with(b"snap.") {
                let hash = XxHash3_64::oneshot(&fs::read(database.join(&name))?);
                hashes.insert(name, hash);
            }
        }
        Ok(Self(hashes))
    }

    fn verify(&self, database: &Path) -> Result<(), StorageFailure> {
        for (name, hash) in &self.0 {
            let file = when_free(|| File::open(database.join(name))).map_err(unreadable)?;
            let bytes = on_disk::read_start(&file, u64::MAX).map_err(unreadable)?;
            if XxHash3_64::oneshot(&bytes) != *hash {
                return Err(damaged(format_args!("sled/{} has changed", name.display())));
            }
        }
        Ok(())
    }
}

#[derive(Debug, Default)]
pub(super) struct LogScan {
    /// The position in the log at which the next step starts.
    next: ::sled::Lsn,
}

impl LogScan {
    /// Verifies the next segments. Returns `false` after the last.
    pub(super) fn verify_next(
        &mut self,
        database: &Database,
        config: &SledConfig,
    ) -> Result<bool, StorageFailure> {
        let (dir, file) = (config.dir.join(DATABASE), database.file());
        if self.next == 0 {
            if !on_disk::is_in_place(file, &dir.join("db")).map_err(unreadable)? {
                return Err(damaged("sled/db was deleted or replaced"));
            }
            database.fixed_files.verify(&dir)?;
            on_disk::evict(file).map_err(unreadable)?;
        }
        let log = &database.tree.0.context.pagecache.log;
        let (segments, end) = (log.iter_from(self.next).segments, log.stable_offset() + 1);
        for (&start, &offset) in segments.iter().take(STEP_SEGMENTS) {
            let bad = find_bad_offset(file, offset, config.segment_bytes, start..end).map_err(unreadable)?;
            // sled's own threads may have freed the segment, and shortened the file.
            if let Some(bad) = bad.filter(|_| log.iter_from(start).segments.contains_key(&start)) {
                return Err(damaged(log_check::describe(bad)));
            }
        }
        let following = segments.into_keys().nth(STEP_SEGMENTS);
        self.next = following.unwrap_or_default();
        Ok(following.is_some())
    }
}

/// `written` goes from the position of the segment at `offset` to the end of the log.
fn find_bad_offset(
    file: &File,
    offset: u64,
    segment_bytes: usize,
    written: std::ops::Range<::sled::Lsn>,
) -> io::Result<Option<u64>> {
    let mut segment = Vec::new();
    log_check::read_padded(file, offset, segment_bytes, &mut segment)?;
    let intact = log_check::intact_bytes(&segment, written.start.cast_unsigned()) as u64;
    let expected = (written.end - written.start).max(0).cast_unsigned();
    Ok((intact < expected.min(segment_bytes as u64)).then_some(offset + intact))
}

fn unreadable(error: io::Error) -> StorageFailure {
    match error.kind() == io::ErrorKind::NotFound || is_bad_block(&error) {
        true => damaged(format_args!("a file in sled/ is unreadable: {error}")),
        false => failed("read the database")(error),
    }
}
