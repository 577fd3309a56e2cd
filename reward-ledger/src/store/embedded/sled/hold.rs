//! Pins sled's log between two barriers, so that sled treats no unsynced data as stable and overwrites no segment.
//!
//! sled 0.34.7 considers data durable once it has called `sync_file_range`. After a power cut, however, the disk may
//! have any subset of that data. This can lose committed rows in two ways:
//!
//! - Each segment's header records the offset up to which the log was stable. Recovery looks for torn writes only from
//!   the segment with the highest such offset. If that segment was itself lost, all data is lost.
//! - Once sled has written a header, it frees older segments for reuse. If the header is lost, recovery starts at an
//!   earlier offset, reaches an overwritten segment, and discards everything after it.
//!
//! One group can fill any number of segments, because leaves split, index nodes are rewritten at each split, and pages
//! are moved out of segments that are to be freed. Reads write too, because they complete the splits and merges that
//! they encounter. Two things are therefore held from a group's first read until its barrier completes:
//!
//! - *The peg* is a reserved, unfilled position in the log. sled considers nothing after it stable until it is
//!   released, so every header records an earlier offset: that of the last barrier.
//! - *The epoch guard* belongs to sled's epoch-based memory reclamation. sled acts on a header only after every thread
//!   that was pinned when it was written has unpinned. A header therefore takes effect only once a barrier has made it
//!   durable.
//!
//! The epoch guard has a cost. Garbage is normally collected a little at a time, once in about a hundred pins, but a
//! group pins only once and retires thousands of pages. The garbage is therefore collected explicitly when the guard is
//! released. Otherwise it would accumulate without bound, along with the headers that would free segments.

use std::mem;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use super::failed;
use crate::core::{Protection, Protections};
use crate::error::StorageFailure;

/// The page number that sled gives to messages that belong to no page.
const NO_PAGE: ::sled::PageId = ::sled::PageId::MAX - 666;

/// Steps of one collection at the most, of some 500 pages each: many times what a group leaves. They are all taken only where
/// another thread stays inside, as the writer of a second ledger may; then they are empty, and a later collection catches up.
const COLLECTION_STEPS_MAX: usize = 1_024;

/// What precedes the first message of a segment. Any of our messages is longer.
const SEGMENT_HEADER_BYTES: ::sled::Lsn = 20;
const DRAIN_PAUSE: Duration = Duration::from_micros(200);

/// sled does not name the type of a claimed place.
trait Claimed {}
impl<T> Claimed for T {}

pub(super) struct LogHold<'a> {
    db: &'a ::sled::Db,
    /// Off for negative controls alone.
    on: bool,
    peg: Option<Box<dyn Claimed + 'a>>,
    inside: Option<::sled::Guard>,
}

impl<'a> LogHold<'a> {
    /// For a database that a barrier has just made durable.
    pub(super) fn new(db: &'a ::sled::Db, protections: Protections) -> Self {
        Self {
            db,
            on: protections.are_with(Protection::LogHold),
            peg: None,
            inside: None,
        }
    }

    /// Holds the log, if it is not held.
    pub(super) fn begin(&mut self) -> Result<(), StorageFailure> {
        if !self.on {
            return Ok(());
        }
        let inside = self.inside.get_or_insert_with(::sled::pin);
        if self.peg.is_none() {
            let log = &self.db.context.pagecache.log;
            let claim = log.reserve(
                ::sled::LogKind::Skip,
                NO_PAGE,
                &::sled::BatchManifest::default(),
                inside,
            );
            self.peg = Some(Box::new(claim.map_err(unwritable)?));
            // Ends the buffer that the peg is in. What else would come into it could not be read again after it fell out of
            // the cache, since the buffer is written only once the peg is let go of.
            self.db
                .apply_batch(::sled::Batch::default())
                .map_err(unwritable)?;
        }
        Ok(())
    }

    /// To be called before the database is flushed, which would else wait for ever.
    fn let_go_of_peg(&mut self) {
        self.peg = None;
    }

    /// Lets go of the peg, and waits until the log is written. If that fails, sled does not wake a flush, so one without a
    /// watchdog must not start earlier.
    pub(super) fn drain(&mut self) -> Result<(), StorageFailure> {
        self.let_go_of_peg();
        // Ends the current buffer, so that the marker is at the start of a new one.
        self.db
            .apply_batch(::sled::Batch::default())
            .map_err(unwritable)?;
        let log = &self.db.context.pagecache.log;
        let marker = log.reserve(
            ::sled::LogKind::Skip,
            NO_PAGE,
            &::sled::BatchManifest::default(),
            &::sled::pin(),
        );
        let (start, _) = marker.and_then(|marker| marker.abort()).map_err(unwritable)?;
        while log.stable_offset() + 1 + SEGMENT_HEADER_BYTES < start {
            self.db.context.global_error().map_err(unwritable)?;
            thread::park_timeout(DRAIN_PAUSE);
        }
        Ok(())
    }

    /// Lets sled free memory, and segments on the word of what barriers have made durable. The peg stays.
    pub(super) fn leave(&mut self) {
        self.inside = None;
        collect_garbage();
    }
}

impl Drop for LogHold<'_> {
    /// After a storage error or a panic nothing is written any more; letting go of the peg would.
    fn drop(&mut self) {
        mem::forget(self.peg.take());
    }
}

/// Runs what was put off in sled's epochs until now. They run it in order, so a marker behind it tells when that is done.
fn collect_garbage() {
    let marker = Arc::new(());
    let waiting = Arc::downgrade(&marker);
    ::sled::pin().defer(move || drop(marker));
    for _ in 0..COLLECTION_STEPS_MAX {
        if waiting.strong_count() == 0 {
            break;
        }
        ::sled::pin().flush();
    }
}

fn unwritable(source: ::sled::Error) -> StorageFailure {
    failed("hold the database's log")(source)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const SEGMENT_BYTES: usize = 16 * 1_024;
    const SEGMENT: ::sled::Lsn = 16 * 1_024;
    const ROUNDS: u8 = 20;
    const ALONE: &str = "REWARD_LEDGER_HOLDS_ALONE";
    /// How often each round rewrites all rows: enough to fill several segments.
    const BATCHES: u8 = 10;
    const ROWS: u8 = 64;

    fn segments(db: &::sled::Db) -> BTreeSet<::sled::Lsn> {
        let log = db.context.pagecache.log.iter_from(0);
        log.segments.into_keys().collect()
    }

    fn write_all_anew(db: &::sled::Db, fill: u8) {
        for batch in 0..BATCHES {
            let value = vec![fill.wrapping_mul(BATCHES).wrapping_add(batch); 100];
            let mut batch = ::sled::Batch::default();
            for row in 0..ROWS {
                batch.insert(vec![row], value.clone());
            }
            db.apply_batch(batch).unwrap();
        }
    }

    #[test]
    fn while_it_is_held_nothing_counts_as_stable_and_nothing_is_freed_that_recovery_begins_with() {
        // Epochs are those of the whole process: while the writer of another test is inside, nothing is freed, held or not.
        if std::env::var_os(ALONE).is_none() {
            let mut child = crate::testing::crash::child(None);
            child.env(ALONE, "yes").stderr(std::process::Stdio::piped());
            let ended = child.output().unwrap();
            assert!(
                String::from_utf8_lossy(&ended.stdout).contains("ok. 1 passed"),
                "{ended:?}"
            );
            return;
        }
        let dir = tempfile::tempdir().unwrap();
        let db = ::sled::Config::new()
            .path(dir.path())
            .segment_size(SEGMENT_BYTES)
            .flush_every_ms(None)
            .open()
            .unwrap();
        // Dropped while the peg stands, as where the test fails, it would wait for ever.
        let db = mem::ManuallyDrop::new(db);
        db.flush().unwrap();
        let mut hold = LogHold::new(&db, Protections::ALL);
        let mut seen = BTreeSet::new();
        // Where recovery would begin: the stable offset recorded in the newest durable header.
        let mut vouched = 0;
        for round in 0..ROUNDS {
            let stable = db.context.pagecache.log.stable_offset();
            hold.begin().unwrap();
            let before = segments(&db).split_off(&(vouched - vouched % SEGMENT));
            write_all_anew(&db, round);
            assert!(segments(&db).last() > before.last());
            assert_eq!(db.context.pagecache.log.stable_offset(), stable);
            let after = segments(&db);
            assert!(before.is_subset(&after), "{before:?} {after:?}");
            hold.let_go_of_peg();
            db.flush().unwrap();
            hold.leave();
            seen.extend(after);
            vouched = stable;
        }
        let left = segments(&db);
        assert!(left.len() < seen.len() / 2, "nothing was ever freed: {left:?}");
    }
}
