//! Opens sled on the files of a database, and reads their format.

use std::fs;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::thread;

use super::damage::{damaged, panic_text};
use super::database::{FORMAT, FORMAT_KEY};
use super::directory::{LOCK_PAUSE, LOCK_TRIES};
use super::permissions::create_private_dir;
use super::tree::Tree;
use super::{SledConfig, failed};
use crate::error::StorageFailure;

/// The oldest format that is converted when it is opened.
const OLDEST_FORMAT: u32 = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Content {
    Empty,
    Format(u32),
    Unsupported(u32),
}

/// Opens or creates the database at `path`. Returns `None` if sled's own lock is still held after a short wait.
pub(super) fn open(config: &SledConfig, path: &Path) -> Result<Option<Tree>, StorageFailure> {
    create_private_dir(path).map_err(failed("create the database"))?;
    remove_torn_snapshots(path).map_err(failed("remove an unfinished snapshot"))?;
    for _ in 0..LOCK_TRIES {
        let sled = ::sled::Config::new()
            .path(path)
            .segment_size(config.segment_bytes)
            .cache_capacity(config.cache_log_bytes())
            // The barrier flushes. A flusher of sled's own would log failed syncs and carry on.
            .flush_every_ms(None)
            .use_compression(false)
            .print_profile_on_drop(false);
        let opened = catch_unwind(AssertUnwindSafe(|| sled.open()));
        match opened.map_err(|panic| damaged(panic_text(&*panic)))? {
            Err(error) if is_locked(&error) => thread::park_timeout(LOCK_PAUSE),
            opened => return Ok(Some(Tree::new(opened.map_err(failed("open the database"))?))),
        }
    }
    Ok(None)
}

fn is_locked(error: &::sled::Error) -> bool {
    matches!(error, ::sled::Error::Io(error) if error.to_string().starts_with("could not acquire lock"))
}

/// sled writes a snapshot at each start, and would take an unfinished one for corruption. The previous snapshot and the log
/// are still there. A complete one stays, because an earlier start may have recovered from it.
///
/// Source: `pagecache/snapshot.rs` of sled 0.34. A snapshot ends with its length (8 bytes) and its CRC-32.
fn remove_torn_snapshots(database: &Path) -> io::Result<()> {
    for entry in fs::read_dir(database)? {
        let path = entry?.path();
        if path.extension().is_none_or(|extension| extension != "generating") {
            continue;
        }
        let is_complete = fs::read(&path)?
            .split_last_chunk::<12>()
            .is_some_and(|(body, end)| {
                !body.is_empty() && end.ends_with(&crc32fast::hash(body).to_le_bytes())
            });
        if !is_complete {
            tracing::warn!(file = %path.display(), "removing the snapshot of an interrupted start");
            fs::remove_file(path)?;
        }
    }
    Ok(())
}

pub(super) fn content(tree: &Tree) -> Result<Content, StorageFailure> {
    tree.guarded(|| {
        let Some(row) = tree.get(FORMAT_KEY)? else {
            return match tree.scan(&[], None, 1)?.is_empty() {
                true => Ok(Content::Empty),
                false => Err(damaged("the format row is missing")),
            };
        };
        let number = (*row)
            .try_into()
            .map_err(|_| damaged("the format row is not a number"))?;
        Ok(match u32::from_be_bytes(number) {
            found @ OLDEST_FORMAT..=FORMAT => Content::Format(found),
            found => Content::Unsupported(found),
        })
    })
}
