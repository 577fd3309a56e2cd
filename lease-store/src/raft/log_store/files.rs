//! The on-disk log: a sequence of files that hold groups of records. Only the newest file is written.
//!
//! ```text
//! DIR/00000000000000000001.wal    named by the number of its first group
//! ```
//! Each file begins with the log's state at that point, so older files can be removed, oldest first, once
//! they hold no needed entry. The newest file is preallocated with zeros. Writing a group there changes
//! neither the file's length nor its block allocation, so the sync writes only the group.
//!
//! The writer thread decides when to sync, and acknowledges the writes.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufReader};
use std::os::unix::fs::FileExt as _;

use super::super::codec::{self, RECORD_BYTES_MAX};
use super::super::records::LogRecord;
use super::index::{Index, Place};
use super::scan::{Scanned, Tail, damaged, scan};
use super::sectors::{self, CONTENT_BYTES, SECTOR_BYTES, Sector};
use super::window::Ends;
use crate::disk::crash_point::CrashPoint;
use crate::disk::folder::{Access, Folder};
use crate::disk::paced;

/// A new file is started once the newest has this size. Entries are removed in whole files, so about this
/// much purged data can remain on disk.
const FILE_BYTES_MAX: u64 = 64 * 1_024 * 1_024;
/// Preallocation grows by this many sectors: 256 KiB, which a disk writes within a millisecond.
const ROOM_SECTORS: u64 = 512;
/// The capacity that each buffer keeps after a large group.
const BUFFER_BYTES_KEPT: usize = 1_024 * 1_024;
/// The size of the read buffer for the scan at startup.
const READ_BUFFER_BYTES: usize = 1_024 * 1_024;
/// The size of the length prefix of each record.
const LENGTH_BYTES: usize = 4;
/// The number of a new log's first group, and therefore of its first file.
const FIRST_GROUP: u64 = 1;

/// The files of one log.
#[derive(Debug)]
pub(in crate::raft) struct LogFiles {
    folder: Folder,
    /// The open files, by the number of their first group.
    files: BTreeMap<u64, File>,
    newest: Newest,
    index: Index,
    /// The number of the next group.
    next_group: u64,
    /// The encoded records of the next group.
    gathered: Vec<u8>,
    /// The sectors of the group being written. The field exists to reuse the allocation.
    laid_out: Vec<u8>,
}

/// The file to which groups are written.
#[derive(Debug, Clone, Copy)]
struct Newest {
    number: u64,
    /// The number of sectors written.
    sectors: u64,
    /// The file's length in sectors. Those beyond `sectors` are zeros.
    room: u64,
    entered: Entered,
}

/// Whether the newest file's directory entry is durable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Entered {
    Synced,
    Unsynced,
}

impl LogFiles {
    /// Opens the log in `folder`, or creates one if there is none.
    ///
    /// # Errors
    /// Damage is reported as [`io::ErrorKind::InvalidData`], and leaves the files unchanged.
    pub(super) fn open(folder: Folder) -> io::Result<Self> {
        let (mut log, last_group) = Self::read_files(folder, Access::Write)?;
        log.settle(&last_group)?;
        Ok(log)
    }

    /// Checks and indexes the files without changing them.
    pub(in crate::raft) fn load(folder: Folder, access: Access) -> io::Result<Self> {
        Self::read_files(folder, access).map(|(log, _)| log)
    }

    /// Also returns the content of the newest file's last group, which is empty if that file has none.
    fn read_files(folder: Folder, access: Access) -> io::Result<(Self, Vec<u8>)> {
        let mut index = Index::default();
        let mut last_group = Vec::new();
        let mut files = BTreeMap::new();
        let mut last: Option<(u64, Scanned)> = None;
        for number in numbers(&folder)? {
            if let Some((before, scanned)) = last
                && (number, Tail::Free) != (scanned.next_group, scanned.tail)
            {
                return Err(damaged(&format!(
                    "file {before} is incomplete, or the next file is missing"
                )));
            }
            let file = folder.file(&name(number), access)?;
            let scanned = read_file(&file, number, &mut index, &mut last_group)?;
            files.insert(number, file);
            last = Some((number, scanned));
        }
        // Files are removed only after a purge, so a log without one must have its first file.
        if index.ends.purged.is_none() && files.keys().next().is_some_and(|oldest| *oldest != FIRST_GROUP) {
            return Err(damaged("the first file is missing"));
        }
        index.check()?;
        let empty = Scanned {
            sectors: 0,
            next_group: FIRST_GROUP,
            tail: Tail::Free,
        };
        let (number, scanned) = last.unwrap_or((FIRST_GROUP, empty));
        let log = Self {
            newest: Newest {
                number,
                sectors: scanned.sectors,
                room: scanned.sectors,
                entered: Entered::Synced,
            },
            next_group: scanned.next_group,
            folder,
            files,
            index,
            gathered: Vec::new(),
            laid_out: Vec::new(),
        };
        Ok((log, last_group))
    }

    /// Makes the log durable as it was read, and removes any part of a group that a crash cut off.
    ///
    /// The last group may exist only in the page cache. If its sync failed, Linux has marked those pages clean, and another
    /// sync would skip them, so the group is written again. Each earlier group was synced before the next was written.
    fn settle(&mut self, last_group: &[u8]) -> io::Result<()> {
        let Some(file) = self.files.get(&self.newest.number) else {
            return self.begin_file();
        };
        let end = self.newest.sectors;
        let place = end.saturating_sub(last_group.len().div_ceil(CONTENT_BYTES) as u64);
        let mut laid_out = Vec::new();
        sectors::lay_out(
            last_group,
            self.next_group.saturating_sub(1),
            place,
            &mut laid_out,
        );
        file.write_all_at(&laid_out, place.saturating_mul(SECTOR_BYTES as u64))?;
        file.set_len(end.saturating_mul(SECTOR_BYTES as u64))?;
        file.sync_all()?;
        self.folder.sync()
    }

    /// The state of the log, including records that are not yet written.
    pub(in crate::raft) const fn ends(&self) -> &Ends {
        &self.index.ends
    }

    /// The number of bytes buffered for [`LogFiles::write`].
    pub(super) const fn gathered_bytes(&self) -> usize {
        self.gathered.len()
    }

    /// Adds a record to the next group.
    ///
    /// # Errors
    /// The record is inconsistent with earlier ones or too long, or a new file cannot be created.
    pub(super) fn put(&mut self, record: &LogRecord) -> io::Result<()> {
        if self.gathered.is_empty() {
            if self.newest.sectors.saturating_mul(SECTOR_BYTES as u64) >= FILE_BYTES_MAX {
                self.begin_file()?;
            }
            if self.newest.sectors == 0 {
                self.gather(&LogRecord::Begins(self.ends().into()))?;
            }
        }
        self.gather(record)
    }

    fn gather(&mut self, record: &LogRecord) -> io::Result<()> {
        let length_at = self.gathered.len();
        self.gathered.extend_from_slice(&[0; LENGTH_BYTES]);
        let begins = self.gathered.len();
        let bytes = codec::encode_into(record, &mut self.gathered)?;
        if let Some(length) = self.gathered.get_mut(length_at..begins) {
            length.copy_from_slice(&u32::try_from(bytes).map_err(io::Error::other)?.to_le_bytes());
        }
        let before = self.newest.sectors.saturating_mul(CONTENT_BYTES as u64);
        let place = Place {
            file: self.newest.number,
            at: before.saturating_add(begins as u64),
            bytes,
        };
        self.index.apply(record, place)
    }

    fn begin_file(&mut self) -> io::Result<()> {
        let number = self.next_group;
        let file = self.folder.file(&name(number), Access::CreateNew)?;
        self.files.insert(number, file);
        self.newest = Newest {
            number,
            sectors: 0,
            room: 0,
            entered: Entered::Unsynced,
        };
        Ok(())
    }

    /// Writes the buffered group without syncing it.
    ///
    /// # Errors
    /// The write failed. It is unknown how much of the group is on disk.
    pub(super) fn write(&mut self) -> io::Result<()> {
        if self.gathered.is_empty() {
            return Ok(());
        }
        let place = self.newest.sectors;
        self.laid_out.clear();
        sectors::lay_out(&self.gathered, self.next_group, place, &mut self.laid_out);
        let end = place.saturating_add((self.laid_out.len() / SECTOR_BYTES) as u64);
        if end > self.newest.room {
            self.newest.room = end.next_multiple_of(ROOM_SECTORS);
            let sectors =
                usize::try_from(self.newest.room.saturating_sub(place)).map_err(io::Error::other)?;
            self.laid_out.resize(sectors.saturating_mul(SECTOR_BYTES), 0);
        }
        let offset = place.saturating_mul(SECTOR_BYTES as u64);
        CrashPoint::BeforeAppend.pass();
        self.newest_file()?.write_all_at(&self.laid_out, offset)?;
        CrashPoint::AppendWritten.pass();
        self.newest.sectors = end;
        self.next_group = self.next_group.saturating_add(1);
        self.gathered.clear();
        self.gathered.shrink_to(BUFFER_BYTES_KEPT);
        self.laid_out.clear();
        self.laid_out.shrink_to(BUFFER_BYTES_KEPT);
        Ok(())
    }

    /// Makes every written group durable.
    ///
    /// # Errors
    /// The sync failed. The contents of the disk are unknown.
    pub(super) fn sync(&mut self) -> io::Result<()> {
        self.newest_file()?.sync_data()?;
        CrashPoint::AppendSynced.pass();
        if self.newest.entered == Entered::Unsynced {
            self.folder.sync()?;
            self.newest.entered = Entered::Synced;
        }
        Ok(())
    }

    /// Removes the files that precede the oldest entry. The purge that made them obsolete must already be
    /// synced.
    ///
    /// # Errors
    /// A file cannot be removed.
    pub(super) fn remove_old(&mut self) -> io::Result<()> {
        let needed = self.index.oldest_file().unwrap_or(self.newest.number);
        while let Some(oldest) = self.files.first_entry()
            && *oldest.key() < needed
        {
            paced::remove(&self.folder, &name(*oldest.key()))?;
            oldest.remove();
        }
        Ok(())
    }

    /// Reads the records of the entries in `start..end`, all of which must have been written.
    pub(in crate::raft) fn read(
        &self,
        start: u64,
        end: u64,
    ) -> impl Iterator<Item = io::Result<LogRecord>> + '_ {
        self.index.places(start, end).map(|place| self.read_record(place))
    }

    fn read_record(&self, place: Place) -> io::Result<LogRecord> {
        let gone = || io::Error::new(io::ErrorKind::NotFound, "the log file for an entry is missing");
        let file = self.files.get(&place.file).ok_or_else(gone)?;
        let per_sector = CONTENT_BYTES as u64;
        let (first, skip) = (place.at / per_sector, place.at % per_sector);
        let skip = usize::try_from(skip).map_err(io::Error::other)?;
        let sectors = skip.saturating_add(place.bytes).div_ceil(CONTENT_BYTES);
        let mut raw = vec![0; sectors.saturating_mul(SECTOR_BYTES)];
        file.read_exact_at(&mut raw, first.saturating_mul(SECTOR_BYTES as u64))?;
        let mut content = Vec::with_capacity(sectors.saturating_mul(CONTENT_BYTES));
        let (read, _) = raw.as_chunks::<SECTOR_BYTES>();
        for (sector, place) in read.iter().zip(first..) {
            match sectors::read(sector, place) {
                Sector::Written { content: piece, .. } => content.extend_from_slice(piece),
                Sector::Zeros | Sector::Damaged => {
                    return Err(damaged(&format!("sector {place} is corrupt")));
                }
            }
        }
        let record = content
            .get(skip..skip.saturating_add(place.bytes))
            .unwrap_or_default();
        Ok(codec::decode(record, RECORD_BYTES_MAX)?)
    }

    fn newest_file(&self) -> io::Result<&File> {
        let gone = || io::Error::new(io::ErrorKind::NotFound, "the log has no file");
        self.files.get(&self.newest.number).ok_or_else(gone)
    }
}

/// Indexes a file's records, and leaves the content of its last group in `last_group`.
fn read_file(file: &File, number: u64, index: &mut Index, last_group: &mut Vec<u8>) -> io::Result<Scanned> {
    last_group.clear();
    let mut reader = BufReader::with_capacity(READ_BUFFER_BYTES, file);
    scan(&mut reader, number, |sector, content| {
        content.clone_into(last_group);
        let before = sector.saturating_mul(CONTENT_BYTES as u64);
        let mut rest = content;
        while let Some((length, behind)) = rest.split_first_chunk::<LENGTH_BYTES>() {
            let bytes = u32::from_le_bytes(*length) as usize;
            if bytes == 0 {
                // The rest of the group's last sector is padding.
                break;
            }
            let Some((record, behind)) = behind.split_at_checked(bytes) else {
                return Err(damaged("a record runs past the end of its group"));
            };
            let begins = content
                .len()
                .saturating_sub(rest.len())
                .saturating_add(LENGTH_BYTES);
            let place = Place {
                file: number,
                at: before.saturating_add(begins as u64),
                bytes,
            };
            index.apply(&codec::decode(record, RECORD_BYTES_MAX)?, place)?;
            rest = behind;
        }
        Ok(())
    })
}

/// The numbers of the log files in `folder`, in ascending order.
fn numbers(folder: &Folder) -> io::Result<Vec<u64>> {
    let mut numbers = Vec::new();
    for name in folder.names()? {
        let Some(number) = name.strip_suffix(".wal") else {
            continue;
        };
        let number = number.parse();
        numbers.push(number.map_err(|_| damaged(&format!("{name} is not a valid log file name")))?);
    }
    numbers.sort_unstable();
    Ok(numbers)
}

fn name(number: u64) -> String {
    format!("{number:020}.wal")
}
