//! The in-memory index of the on-disk log: its state, and the position of each entry.

use std::collections::VecDeque;
use std::io;

use super::super::records::{LogEndsRecord, LogRecord};
use super::super::types::{LogId, next_index};
use super::scan::damaged;
use super::window::{Ends, further};

/// The position of a record on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Place {
    /// The number of the record's file.
    pub(super) file: u64,
    /// The offset of the record's first byte, counting only the content of the file's sectors.
    pub(super) at: u64,
    pub(super) bytes: usize,
}

/// The state that results from a log's records, without the entries' payloads.
#[derive(Debug, Default)]
pub(super) struct Index {
    pub(super) ends: Ends,
    /// The positions of the stored entries, in order, ending with the last entry.
    places: VecDeque<Place>,
}

impl Index {
    /// Applies the next record.
    ///
    /// # Errors
    /// The record is inconsistent with earlier ones.
    pub(super) fn apply(&mut self, record: &LogRecord, place: Place) -> io::Result<()> {
        let first = self.first();
        let ends = &mut self.ends;
        match record {
            LogRecord::Begins(state) => {
                let state = state.into();
                // The oldest file supplies the initial state. Every later file must repeat the state reached
                // so far.
                if *ends != Ends::default() && *ends != state {
                    return Err(damaged("a log file is not contiguous with the previous one"));
                }
                *ends = state;
            }
            LogRecord::Entry { id, .. } => {
                // The first entry of an empty log may have any index.
                let due = ends.last.map_or(id.index, |last| next_index(Some(&last)));
                if id.index != due {
                    let text = format!("found entry {}, expected entry {due}", id.index);
                    return Err(damaged(&text));
                }
                ends.last = Some(id.into());
                self.places.push_back(place);
            }
            LogRecord::Vote(vote) => ends.vote = Some(vote.into()),
            LogRecord::TruncateAfter(keep) => {
                let keep: Option<LogId> = keep.as_ref().map(Into::into);
                let gone = next_index(ends.last.as_ref()).saturating_sub(next_index(keep.as_ref()));
                let kept = self.places.len().saturating_sub(as_count(gone));
                self.places.truncate(kept);
                ends.last = further(keep, ends.purged);
            }
            LogRecord::Purged(upto) => {
                let upto: LogId = upto.into();
                let gone = next_index(Some(&upto)).saturating_sub(first);
                self.places.drain(..as_count(gone).min(self.places.len()));
                ends.purged = ends.purged.max(Some(upto));
                ends.last = further(ends.last, ends.purged);
            }
            LogRecord::Committed(id) => ends.committed = ends.committed.max(Some(id.into())),
        }
        Ok(())
    }

    /// The index of the first stored entry, or of the next entry if there is none.
    pub(super) fn first(&self) -> u64 {
        next_index(self.ends.last.as_ref()).saturating_sub(self.places.len() as u64)
    }

    /// The positions of the entries in `start..end`.
    pub(super) fn places(&self, start: u64, end: u64) -> impl Iterator<Item = Place> + '_ {
        let first = self.first();
        let skip = as_count(start.saturating_sub(first));
        let count = as_count(end.saturating_sub(start.max(first)));
        self.places.iter().skip(skip).take(count).copied()
    }

    /// The file that holds the oldest entry.
    pub(super) fn oldest_file(&self) -> Option<u64> {
        self.places.front().map(|place| place.file)
    }

    /// Checks that the entries begin right after the last purged one.
    ///
    /// # Errors
    /// Entries are missing, which means that a file is missing.
    pub(super) fn check(&self) -> io::Result<()> {
        let Some(purged) = &self.ends.purged else {
            return Ok(());
        };
        let (first, due) = (self.first(), next_index(Some(purged)));
        if first == due {
            return Ok(());
        }
        Err(damaged(&format!(
            "the log begins with entry {first}, not with entry {due}"
        )))
    }
}

fn as_count(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

impl From<&LogEndsRecord> for Ends {
    fn from(record: &LogEndsRecord) -> Self {
        Self {
            last: record.last.as_ref().map(Into::into),
            purged: record.purged.as_ref().map(Into::into),
            vote: record.vote.as_ref().map(Into::into),
            committed: record.committed.as_ref().map(Into::into),
        }
    }
}

impl From<&Ends> for LogEndsRecord {
    fn from(ends: &Ends) -> Self {
        Self {
            last: ends.last.as_ref().map(Into::into),
            purged: ends.purged.as_ref().map(Into::into),
            vote: ends.vote.as_ref().map(Into::into),
            committed: ends.committed.as_ref().map(Into::into),
        }
    }
}
