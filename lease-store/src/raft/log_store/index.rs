//! What the records of a log come to: its ends, and where each entry stands on disk.

use std::collections::VecDeque;
use std::io;

use super::super::records::{LogEndsRecord, LogRecord};
use super::super::types::{LogId, next_index};
use super::scan::damaged;
use super::window::{Ends, further};

/// Where a record stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Place {
    /// The number of its file.
    pub(super) file: u64,
    /// Its first byte, counted in the content of the file's sectors.
    pub(super) at: u64,
    pub(super) bytes: usize,
}

/// The log as its records make it, the entries without what they carry.
#[derive(Debug, Default)]
pub(super) struct Index {
    pub(super) ends: Ends,
    /// Those entries that files hold, up to the last one.
    places: VecDeque<Place>,
}

impl Index {
    /// Applies the next record.
    ///
    /// # Errors
    /// It does not follow from those before it.
    pub(super) fn apply(&mut self, record: &LogRecord, place: Place) -> io::Result<()> {
        let first = self.first();
        let ends = &mut self.ends;
        match record {
            LogRecord::Begins(state) => {
                let state = state.into();
                // Only the oldest file says what is not known yet.
                if *ends != Ends::default() && *ends != state {
                    return Err(damaged("a log file is not contiguous with the previous one"));
                }
                *ends = state;
            }
            LogRecord::Entry { id, .. } => {
                // The first entry of all may have any index.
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

    /// The first entry that files hold, or the one to come.
    pub(super) fn first(&self) -> u64 {
        next_index(self.ends.last.as_ref()).saturating_sub(self.places.len() as u64)
    }

    /// Where the entries from `start` on stand, before `end`.
    pub(super) fn places(&self, start: u64, end: u64) -> impl Iterator<Item = Place> + '_ {
        let first = self.first();
        let skip = as_count(start.saturating_sub(first));
        let count = as_count(end.saturating_sub(start.max(first)));
        self.places.iter().skip(skip).take(count).copied()
    }

    /// The oldest file that an entry stands in.
    pub(super) fn oldest_file(&self) -> Option<u64> {
        self.places.front().map(|place| place.file)
    }

    /// Whether all entries are there that were not purged.
    ///
    /// # Errors
    /// Some are missing: a file is.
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
