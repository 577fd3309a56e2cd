//! Implements openraft's log storage traits, on disk or in memory.
//!
//! Recent entries are read from memory. Every other operation goes through the thread in [`writer`], so no
//! runtime thread waits for the disk. Clones share one log.
//!
//! The log has its own thread even on a single node. Syncing in the serving thread would help only one client on a fast
//! disk. In a cluster it would delay replication, and a hung disk would stop timeouts and health checks too.

mod files;
mod index;
mod scan;
mod sectors;
mod window;
mod writer;

/// The writer thread's interface, which the simulation's writer implements too.
#[cfg(any(test, feature = "test-util"))]
pub(super) mod twin {
    pub(in crate::raft) use super::window::Ends;
    pub(in crate::raft) use super::writer::{Answer, Done, MAILBOX_DEPTH, MarkMember, Message, note};
}

#[cfg(test)]
mod tests;

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::{Stream, StreamExt as _, stream};
use openraft::entry::RaftEntry;
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{LogState, OptionalSend, RaftLogReader};
use tokio::sync::{mpsc, oneshot};

pub(super) use self::files::LogFiles;
use self::window::{Ends, Found, Window};
use self::writer::MarkMember;
pub use self::writer::OpenLogError;
use self::writer::{Done, Message};
use super::failure::FirstFailure;
use super::types::{Entry, LogId, Types, Vote, next_index};
use crate::disk::folder::Folder;
use crate::histogram::Histogram;
use crate::runtime::Rt;

/// The size limit of an on-disk log's cache of recent entries. Raft reads entries back within milliseconds,
/// and a slightly lagging follower is served from the cache too.
const WINDOW_BYTES_MAX: usize = 32 * 1_024 * 1_024;

/// The cache limit on a simulated disk. It is small, so that the simulation also reads entries from the disk.
#[cfg(any(test, feature = "test-util"))]
const WINDOW_BYTES_SIMULATED: usize = 8 * 1_024;

/// The lowest limit on the number of cached entries, which is well above the number in flight.
const WINDOW_ENTRIES_MIN: u64 = 64;

/// The size limit of a read whose caller can request the rest separately.
const READ_BYTES_MAX: usize = 4 * 1_024 * 1_024;

/// The log of one node.
#[derive(Debug, Clone)]
pub(super) struct LogStore {
    window: Arc<Mutex<Window>>,
    backing: Backing,
    /// How long each group of records took to write and sync.
    pub(super) syncs: Arc<Histogram>,
}

#[derive(Debug, Clone)]
enum Backing {
    /// The window holds the whole log.
    Memory,
    Disk(mpsc::Sender<Message>),
}

impl LogStore {
    /// Creates a log that is lost at a restart.
    pub(super) fn in_memory() -> Self {
        Self {
            window: Arc::new(Mutex::new(Window::new(Ends::default(), usize::MAX))),
            backing: Backing::Memory,
            syncs: Arc::default(),
        }
    }

    /// Opens the log in the existing directory `dir`. The writer thread calls `mark_member` before it
    /// acknowledges a vote.
    ///
    /// # Errors
    /// The log is damaged or cannot be opened.
    pub(super) async fn on_disk(
        folder: Folder,
        mark_member: MarkMember,
        failure: FirstFailure,
    ) -> Result<Self, OpenLogError> {
        let syncs = Arc::default();
        let (mailbox, ends) = writer::spawn(folder, mark_member, failure, Arc::clone(&syncs)).await?;
        Ok(Self {
            window: Arc::new(Mutex::new(Window::new(ends, WINDOW_BYTES_MAX))),
            backing: Backing::Disk(mailbox),
            syncs,
        })
    }

    /// Opens the log on a simulated disk, as a task of `node`.
    #[cfg(any(test, feature = "test-util"))]
    pub(super) fn simulated<R: Rt>(
        node: u64,
        disk: &super::testing::SimulatedDisk,
        mark_member: MarkMember,
        failure: FirstFailure,
    ) -> Self {
        let (mailbox, ends) = super::testing::log::spawn::<R>(node, disk, mark_member, failure);
        Self {
            window: Arc::new(Mutex::new(Window::new(ends, WINDOW_BYTES_SIMULATED))),
            backing: Backing::Disk(mailbox),
            syncs: Arc::default(),
        }
    }

    /// Limits the cache of a log on disk to the entries that other nodes may ask for.
    pub(super) fn cache_at_most(&self, entries: u64) {
        self.window().entries_max = entries.max(WINDOW_ENTRIES_MIN);
    }

    /// The latest durable vote.
    pub(super) fn vote(&self) -> Option<Vote> {
        self.window().vote
    }

    /// The last entry that was purged because a snapshot covers it.
    pub(super) fn purged(&self) -> Option<LogId> {
        self.window().purged
    }

    /// Waits for pending writes. The writer syncs before any read, even an empty one.
    pub(super) async fn wait_synced(&self) -> io::Result<()> {
        if let Backing::Disk(mailbox) = &self.backing {
            ask(mailbox, |reply| Message::Read {
                start: 0,
                end: 0,
                bytes_max: 0,
                reply,
            })
            .await?;
        }
        Ok(())
    }

    /// Completes a snapshot installation that crashed before its purge. openraft does so only if the snapshot's log id
    /// is the greater one, which an uncommitted tail of a higher term prevents.
    pub(super) async fn skip_to<R: Rt>(&mut self, snapshot: LogId) -> io::Result<()> {
        if next_index(self.window().last.as_ref()) > snapshot.index {
            return Ok(());
        }
        RaftLogStorage::<Types<R, ()>>::purge(self, snapshot).await
    }

    /// Syncs and closes the log. Later disk operations fail.
    ///
    /// # Errors
    /// The last sync failed.
    pub(super) async fn close(&self) -> io::Result<()> {
        let committed = self.window().committed;
        match &self.backing {
            Backing::Memory => Ok(()),
            Backing::Disk(mailbox) => ask(mailbox, |reply| Message::Stop { committed, reply }).await,
        }
    }

    fn window(&self) -> MutexGuard<'_, Window> {
        // No code under this lock can panic half-way through a change.
        self.window.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds entries to the window, and returns the last known committed entry.
    fn remember(&self, entries: impl IntoIterator<Item = Entry>) -> Option<LogId> {
        let mut window = self.window();
        for entry in entries {
            window.append(entry);
        }
        window.committed
    }

    pub(super) async fn read(
        &self,
        range: &impl RangeBounds<u64>,
        bytes_max: usize,
    ) -> io::Result<Vec<Entry>> {
        let (start, end) = bounds(range);
        let found = self.window().read(start, end, bytes_max);
        match (found, &self.backing) {
            (Found::Here(entries), _) => Ok(entries),
            (Found::Older { start, end }, Backing::Memory) => {
                Ok(self.window().read_in_memory(start, end, bytes_max))
            }
            (Found::Older { start, end }, Backing::Disk(mailbox)) => {
                ask(mailbox, |reply| Message::Read {
                    start,
                    end,
                    bytes_max,
                    reply,
                })
                .await
            }
        }
    }
}

impl LogStore {
    /// Reads a batch of entries to apply. Fails if the log extends beyond `start` but lacks that entry.
    async fn read_gapless(&self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        let entries = self.read(&(start..end), READ_BYTES_MAX).await?;
        let reached = start < end.min(next_index(self.window().last.as_ref()));
        let found = entries.first().map(RaftEntry::index);
        if reached && found != Some(start) {
            let text = format!("entry {start} is missing from the log (next entry: {found:?})");
            return Err(io::Error::new(io::ErrorKind::InvalidData, text));
        }
        Ok(entries)
    }
}

impl<R: Rt, O: Send + Sync + 'static> RaftLogReader<Types<R, O>> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<Entry>> {
        self.read(
            &(range.start_bound().cloned(), range.end_bound().cloned()),
            usize::MAX,
        )
        .await
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.read(&(start..end), READ_BYTES_MAX).await
    }

    async fn entries_stream<RB>(&mut self, range: RB) -> impl Stream<Item = io::Result<Entry>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (start, end) = bounds(&range);
        let first = self.read_gapless(start, end).await;
        let next = after(&first, end);
        let log = self.clone();
        // Read in batches, so that applying a long backlog does not load all of it into memory.
        let rest = stream::unfold(next, move |start| {
            let log = log.clone();
            async move {
                let start = start?;
                let piece = log.read_gapless(start, end).await;
                let next = after(&piece, end);
                Some((piece, next))
            }
        });
        flatten(first).chain(rest.map(flatten).flatten())
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.vote())
    }
}

impl<R: Rt, O: Send + Sync + 'static> RaftLogStorage<Types<R, O>> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types<R, O>>> {
        let window = self.window();
        Ok(LogState {
            last_purged_log_id: window.purged,
            last_log_id: window.last,
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let vote = *vote;
        if let Backing::Disk(mailbox) = &self.backing {
            ask(mailbox, |reply| Message::SaveVote { vote, reply }).await?;
        }
        self.window().vote = Some(vote);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        // The commit index is written with the next entries. A restarted node waits for a leader before it
        // serves, so a stale index only delays applying the last few entries.
        let mut window = self.window();
        window.committed = window.committed.max(committed);
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.window().committed)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types<R, O>>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        match &self.backing {
            Backing::Memory => {
                self.remember(entries);
                callback.io_completed(Ok(()));
            }
            Backing::Disk(mailbox) => {
                let entries: Vec<Entry> = entries.into_iter().collect();
                let committed = self.remember(entries.iter().cloned());
                let message = Message::Append {
                    entries,
                    committed,
                    reply: Done::new(move |result| callback.io_completed(result)),
                };
                mailbox.send(message).await.map_err(|_| closed())?;
                self.window().evict();
            }
        }
        Ok(())
    }

    async fn truncate_after(&mut self, keep: Option<LogId>) -> io::Result<()> {
        if next_index(keep.as_ref()) >= next_index(self.window().last.as_ref()) {
            return Ok(());
        }
        self.window().truncate_after(keep);
        if let Backing::Disk(mailbox) = &self.backing {
            ask(mailbox, |reply| Message::TruncateAfter { keep, reply }).await?;
        }
        Ok(())
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        self.window().purge(upto);
        if let Backing::Disk(mailbox) = &self.backing {
            mailbox
                .send(Message::Purge { upto })
                .await
                .map_err(|_| closed())?;
        }
        Ok(())
    }
}

/// The index at which the next batch starts, or `None` if `piece` failed, was empty or reached `end`.
fn after(piece: &io::Result<Vec<Entry>>, end: u64) -> Option<u64> {
    let next = piece.as_ref().ok()?.last()?.index().checked_add(1)?;
    (next < end).then_some(next)
}

fn flatten(piece: io::Result<Vec<Entry>>) -> impl Stream<Item = io::Result<Entry>> + Send {
    let (entries, error) = match piece {
        Ok(entries) => (entries, None),
        Err(error) => (Vec::new(), Some(Err(error))),
    };
    stream::iter(entries.into_iter().map(Ok).chain(error))
}

async fn ask<T>(
    mailbox: &mpsc::Sender<Message>,
    message: impl FnOnce(oneshot::Sender<io::Result<T>>) -> Message,
) -> io::Result<T> {
    let (reply, answer) = oneshot::channel();
    mailbox.send(message(reply)).await.map_err(|_| closed())?;
    answer.await.map_err(|_| closed())?
}

fn closed() -> io::Error {
    io::Error::new(io::ErrorKind::BrokenPipe, "the log is closed")
}

/// The start and the exclusive end of a range.
fn bounds(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let start = match range.start_bound() {
        Bound::Included(&index) => index,
        Bound::Excluded(&index) => index.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(&index) => index.saturating_add(1),
        Bound::Excluded(&index) => index,
        Bound::Unbounded => u64::MAX,
    };
    (start, end)
}
