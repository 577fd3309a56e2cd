//! The ledger as it was when an export began, while claims go on.
//!
//! Before the writer applies a group, it copies the rows that the group changes into a scratch database, each once. An export
//! reads those copies, and the ledger's own rows for all others. So it sees one moment; however long it takes, and however
//! much is claimed meanwhile, that costs room on the disk and no memory. The copies have no use for another process, so
//! nobody syncs them; what a killed process has left is removed when the ledger is opened.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Weak;

use super::failed;
use super::rows::SledRows;
use super::tree::Tree;
use crate::error::StorageFailure;
use crate::limits::PAGE_ROWS_MAX;
use crate::store::embedded::rows::{Batch, Rows, Writes, merge};
use crate::store::embedded::transaction::archive;
use crate::store::schema::{Key, Range, Row};
use crate::store::{ArchivePage, ArchiveTable, Cursor, split_failure};

/// Bytes of the copies that are kept in memory.
const CACHE_BYTES: u64 = 16 * 1_024 * 1_024;
/// The first bytes of the keys that an export reads.
const EXPORTED: &[u8] = b"lfcovapy";
/// Before a copy stands whether there was a row at all.
const WAS_MISSING: u8 = 0;
const WAS_THERE: u8 = 1;

/// The copies for the export that is under way, if there is one.
#[derive(Debug)]
pub(super) struct Exports {
    dir: PathBuf,
    /// Each has a folder of its own: sled lets go of the last one's files in its own time.
    begun: u64,
    past: Option<Past>,
}

#[derive(Debug)]
struct Past {
    copies: Tree,
    /// When it is gone, nothing more is copied.
    reader: Weak<dyn Send + Sync>,
}

impl Exports {
    /// For the ledger in `dir`, where no other process is.
    pub(super) fn of(dir: &Path) -> io::Result<Self> {
        let dir = dir.join("exports");
        if dir.try_exists()? {
            fs::remove_dir_all(&dir)?;
        }
        Ok(Self {
            dir,
            begun: 0,
            past: None,
        })
    }

    /// The next rows of a table, as they were. The inner error ends only the export.
    pub(super) fn page(
        &self,
        now: &SledRows,
        table: ArchiveTable,
        after: Option<&Cursor>,
    ) -> Result<Result<ArchivePage, StorageFailure>, StorageFailure> {
        let Some(Past { copies, .. }) = &self.past else {
            let cause = "its snapshot could not be kept; run the export again";
            return Ok(Err(failed("continue an export")(cause)));
        };
        split_failure(archive(&AsItWas { copies, now }, table, after, PAGE_ROWS_MAX))
    }

    /// Keeps the ledger as it is before the current group.
    pub(super) fn begin(&mut self, reader: Weak<dyn Send + Sync>) -> Result<(), StorageFailure> {
        self.past = None;
        self.begun += 1;
        let copies = ::sled::Config::new()
            .path(self.dir.join(self.begun.to_string()))
            .temporary(true)
            .cache_capacity(CACHE_BYTES)
            .flush_every_ms(None)
            .use_compression(false)
            .print_profile_on_drop(false)
            .open();
        let copies = copies.map_err(failed("make room for an export"))?;
        self.past = Some(Past {
            copies: Tree(copies),
            reader,
        });
        Ok(())
    }

    /// To be called before `writes` are applied to `now`. Copies that cannot be kept end the export, and nothing else.
    pub(super) fn keep(&mut self, now: &SledRows, writes: &Writes) -> Result<(), StorageFailure> {
        let Some(past) = &self.past else {
            return Ok(());
        };
        if past.reader.strong_count() == 0 {
            self.past = None;
            return Ok(());
        }
        let mut copies = Batch::new();
        for (key, write) in writes {
            if key.first().is_some_and(|kind| EXPORTED.contains(kind)) {
                copies.push((key.clone(), Some(copy_of(now.get(&write.key())?.as_ref())?)));
            }
        }
        if let Err(failure) = past.keep(copies) {
            tracing::warn!(error = ?failure, "export aborted: cannot write its snapshot; check the disk space");
            self.past = None;
        }
        Ok(())
    }
}

impl Past {
    /// Only the first copy of a row is of the moment that the export is of.
    fn keep(&self, copies: Batch) -> Result<(), StorageFailure> {
        let mut first = Batch::new();
        for (key, copy) in copies {
            if self.copies.get(&key)?.is_none() {
                first.push((key, copy));
            }
        }
        self.copies.apply(first)
    }
}

fn copy_of(row: Option<&Row>) -> Result<Vec<u8>, StorageFailure> {
    Ok(match row {
        Some(row) => [vec![WAS_THERE], row.encode()?].concat(),
        None => vec![WAS_MISSING],
    })
}

fn row_of(key: &[u8], copy: &[u8]) -> Option<Row> {
    match copy.split_first() {
        Some((&WAS_THERE, value)) => Some(Row::decode(key, value)),
        Some(_) | None => None,
    }
}

/// What goes wrong with copies is the export's trouble, and not the ledger's.
fn no_copy(key: &[u8]) -> impl FnOnce(StorageFailure) -> StorageFailure {
    move |failure| Key::decode(key).corrupt(failure)
}

/// Rows of which those that were changed since are read from their copies.
struct AsItWas<'a> {
    copies: &'a Tree,
    now: &'a dyn Rows,
}

impl Rows for AsItWas<'_> {
    fn get(&self, key: &Key) -> Result<Option<Row>, StorageFailure> {
        let bytes = key.encode();
        match self.copies.get(&bytes).map_err(no_copy(&bytes))? {
            Some(copy) => Ok(row_of(&bytes, &copy)),
            None => self.now.get(key),
        }
    }

    fn scan(&self, range: &Range, after: Option<&Key>, rows_max: usize) -> Result<Vec<Row>, StorageFailure> {
        let prefix = range.prefix();
        let mut found = Vec::new();
        let mut from = after.map(Key::encode);
        loop {
            let now = self
                .now
                .scan(range, from.as_deref().map(Key::decode).as_ref(), rows_max)?;
            let copies = self.copies.scan(&prefix, from.as_deref(), rows_max);
            let copies = copies.map_err(no_copy(&prefix))?;
            // Past the end of a full page nothing is known of its side.
            let last = rows_max.saturating_sub(1);
            let ends = [
                now.get(last).map(|row| row.key().encode()),
                copies.get(last).map(|(key, _)| key.to_vec()),
            ];
            let known_to = ends.into_iter().flatten().min();
            let copies = copies.iter().map(|(key, copy)| (key.to_vec(), row_of(key, copy)));
            let mut merged = merge(now, copies.collect(), usize::MAX);
            if let Some(known_to) = &known_to {
                merged.truncate(merged.partition_point(|row| row.key().encode() <= *known_to));
            }
            found.extend(merged);
            if found.len() >= rows_max || known_to.is_none() {
                found.truncate(rows_max);
                return Ok(found);
            }
            from = known_to;
        }
    }
}

#[cfg(test)]
mod tests {
    use lease_core::LeaseName;

    use super::*;
    use crate::store::embedded::memory::MemoryRows;
    use crate::store::embedded::rows::Overlay;
    use crate::store::records::FenceRow;

    fn fence(name: u8, token: u64) -> Row {
        Row::Fence(LeaseName::new([name]).unwrap(), FenceRow::at(token))
    }

    /// Whatever was changed, added and removed since, and wherever pages end: what is read is what was there.
    #[test]
    fn rows_are_read_as_they_were_whatever_became_of_them() {
        let empty = MemoryRows::default();
        let mut before = Overlay::new(&empty);
        (0..40)
            .filter(|name| name % 3 != 0)
            .for_each(|name| before.put(fence(name, name.into())));
        let copies = Tree(::sled::Config::new().temporary(true).open().unwrap());
        let mut now = Overlay::new(&before);
        for name in (0..40).filter(|name| name % 5 < 3) {
            let key = fence(name, 0).key();
            let copy = copy_of(before.get(&key).unwrap().as_ref()).unwrap();
            copies.apply(vec![(key.encode(), Some(copy))]).unwrap();
            match name % 2 {
                0 => now.put(fence(name, 99)),
                _ => now.remove(key),
            }
        }
        let as_it_was = AsItWas {
            copies: &copies,
            now: &now,
        };
        let expected = before.scan(&Range::Fences, None, 100).unwrap();
        assert_ne!(now.scan(&Range::Fences, None, 100).unwrap(), expected);
        for rows_max in 1..45 {
            let mut read: Vec<Row> = Vec::new();
            loop {
                let after = read.last().map(Row::key);
                let page = as_it_was.scan(&Range::Fences, after.as_ref(), rows_max).unwrap();
                let is_last = page.len() < rows_max;
                read.extend(page);
                if is_last {
                    break;
                }
            }
            assert_eq!(read, expected, "pages of {rows_max}");
        }
        for row in expected {
            assert_eq!(as_it_was.get(&row.key()).unwrap(), Some(row));
        }
    }
}
