//! Reads the snapshot and log of a stopped node without starting Raft or changing a file.

use std::fs;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::time::SystemTime;

use super::applier::Applier;
use super::data_dir::StoppedDir;
use super::log_store::LogFiles;
use super::records::LogRecord;
use super::snapshot::{SnapshotData, newest_in};
use super::types::{Payload, Proposal, next_index};
use crate::disk::folder::Access;

/// The log entries after a stopped node's newest snapshot.
#[derive(Debug)]
pub(crate) struct OfflineLog {
    dir: StoppedDir,
    files: LogFiles,
    first: u64,
}

impl OfflineLog {
    /// Opens the log and decodes the snapshot that precedes it, if any. It blocks.
    pub(crate) fn open<A: Applier>(path: &Path) -> io::Result<(Self, Option<A::State>)> {
        let dir = StoppedDir::open(path).map_err(io::Error::other)?;
        let files = LogFiles::load(dir.log.clone(), Access::Read)?;
        let (first, state) = match newest_in(&dir.snapshots)? {
            Some(file) => {
                let (head, state) = SnapshotData::File(file.into())
                    .decode::<A>()
                    .map_err(io::Error::other)?;
                (next_index(head.meta()?.last_log_id.as_ref()), Some(state))
            }
            None => (0, None),
        };
        if files.ends().last.is_none() {
            return Err(io::Error::other(
                "its log is empty; use another node's directory or a backup",
            ));
        }
        if first < next_index(files.ends().purged.as_ref()) {
            return Err(io::Error::other(
                "its snapshot is missing; use another node's directory or a backup",
            ));
        }
        Ok((Self { dir, files, first }, state))
    }

    pub(crate) const fn node(&self) -> u64 {
        self.dir.node
    }

    /// When the log was last written.
    pub(crate) fn modified(&self) -> io::Result<SystemTime> {
        fs::read_dir(self.dir.log.path())?.try_fold(SystemTime::UNIX_EPOCH, |latest, file| {
            Ok(latest.max(file?.metadata()?.modified()?))
        })
    }

    /// Yields the range of indexes that this node knew to be committed, and then one range for each later
    /// entry. The cluster's last commit may be at the end of any of these ranges.
    pub(crate) fn ranges(&self) -> impl Iterator<Item = Range<u64>> {
        let ends = self.files.ends();
        let tail = next_index(ends.committed.as_ref()).max(self.first);
        let later = (tail..next_index(ends.last.as_ref())).map(|index| index..index.saturating_add(1));
        std::iter::once(self.first..tail).chain(later)
    }

    /// Calls `apply` for each proposal in `range`, in order.
    pub(crate) fn replay(
        &self,
        range: Range<u64>,
        mut apply: impl FnMut(Proposal) -> io::Result<()>,
    ) -> io::Result<()> {
        for record in self.files.read(range.start, range.end) {
            if let LogRecord::Entry { payload, .. } = record?
                && let Payload::Normal(proposal) = payload.try_into()?
            {
                apply(proposal)?;
            }
        }
        Ok(())
    }
}
