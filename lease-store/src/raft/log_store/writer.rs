//! The thread that owns the on-disk log.
//!
//! [`super::LogStore`] sends every operation through one queue, so votes, entries, truncations and reads
//! happen in the order in which Raft requested them. The thread stops on request, or when its last handle is
//! dropped.
//!
//! Operations that arrive while the disk is busy are written and synced together (group commit). A write is
//! acknowledged only after its sync. After the first error no operation is attempted: all later ones return
//! the same error, and the node stops.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use tokio::sync::{mpsc, oneshot};

use super::super::data_dir::REPLACE;
use super::super::failure::{FirstFailure, NodeFailure};
use super::super::records::LogRecord;
use super::super::types::{Entry, LogId, Vote, size_of_payload};
use super::files::LogFiles;
use super::window::Ends;
use crate::disk::crash_point::CrashPoint;
use crate::disk::folder::Folder;
use crate::histogram::Histogram;
use crate::runtime::{Rt as _, Tokio};

/// The most queued operations. Raft waits for most operations to finish, and has only a few appends in
/// flight.
pub(in crate::raft) const MAILBOX_DEPTH: usize = 256;

/// A group is written once it has this size, even if more operations are queued. Writing it takes a few
/// milliseconds.
const GROUP_BYTES: usize = 4 * 1_024 * 1_024;

pub(in crate::raft) type Answer<T> = oneshot::Sender<io::Result<T>>;

/// An operation on the log.
pub(in crate::raft) enum Message {
    Append {
        entries: Vec<Entry>,
        /// The last known committed entry. It is written with the entries, so it needs no sync of its own.
        committed: Option<LogId>,
        reply: Done,
    },
    SaveVote {
        vote: Vote,
        reply: Answer<()>,
    },
    TruncateAfter {
        keep: Option<LogId>,
        reply: Answer<()>,
    },
    /// Has no reply: a snapshot covers the entries, so a delayed purge loses nothing.
    Purge {
        upto: LogId,
    },
    Read {
        start: u64,
        end: u64,
        bytes_max: usize,
        reply: Answer<Vec<Entry>>,
    },
    Stop {
        committed: Option<LogId>,
        reply: Answer<()>,
    },
}

/// A callback for the result of a write and its sync. Dropping it reports a failure, as happens when the
/// thread ends.
pub(in crate::raft) struct Done {
    call: Option<Box<dyn FnOnce(io::Result<()>) + Send>>,
}

impl Done {
    pub(in crate::raft) fn new(call: impl FnOnce(io::Result<()>) + Send + 'static) -> Self {
        Self {
            call: Some(Box::new(call)),
        }
    }

    pub(in crate::raft) fn send(mut self, result: io::Result<()>) {
        if let Some(call) = self.call.take() {
            call(result);
        }
    }
}

impl Drop for Done {
    fn drop(&mut self) {
        if let Some(call) = self.call.take() {
            call(Err(io::Error::new(
                io::ErrorKind::BrokenPipe,
                "the log writer thread stopped",
            )));
        }
    }
}

/// Records outside the log that this node has voted. The closure also keeps the data directory locked while
/// the thread runs.
pub(in crate::raft) type MarkMember = Arc<dyn Fn() -> io::Result<()> + Send + Sync>;

/// Why the log cannot be opened.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OpenLogError {
    /// A record in the middle of the log is damaged, or a file is missing.
    #[error("the Raft log in {} is damaged; nothing was changed. {REPLACE}", dir.display())]
    Damaged {
        /// The log directory.
        dir: PathBuf,
        /// The damage that was found.
        #[source]
        source: io::Error,
    },
    /// A file operation failed.
    #[error("cannot open the Raft log in {}", dir.display())]
    Io {
        /// The log directory.
        dir: PathBuf,
        /// The operating system's error.
        #[source]
        source: io::Error,
    },
}

/// Opens the log and starts its thread.
///
/// # Errors
/// The log is damaged or cannot be opened. The files are unchanged, except that an incomplete, unacknowledged
/// group may have been truncated.
pub(super) async fn spawn(
    folder: Folder,
    mark_member: MarkMember,
    failure: FirstFailure,
    syncs: Arc<Histogram>,
) -> Result<(mpsc::Sender<Message>, Ends), OpenLogError> {
    let (mailbox, inbox) = mpsc::channel(MAILBOX_DEPTH);
    let (opened, ends) = oneshot::channel();
    let dir = folder.path().to_owned();
    let thread = std::thread::Builder::new().name("raft-log".to_owned());
    let started = thread.spawn(move || {
        let guard = PanicGuard {
            failure: failure.clone(),
        };
        match open(folder) {
            Ok(log) => {
                let ends = log.ends().clone();
                let writer = Writer {
                    log,
                    waiting: Vec::new(),
                    failure,
                    syncs,
                    poisoned: None,
                    mark_member,
                };
                if opened.send(Ok(ends)).is_ok() {
                    writer.run(inbox);
                }
            }
            Err(error) => {
                // Release this thread's hold on the directory lock before replying.
                drop(mark_member);
                drop(opened.send(Err(error)));
            }
        }
        drop(guard);
    });
    if let Err(source) = started {
        return Err(OpenLogError::Io { dir, source });
    }
    match ends.await {
        Ok(ends) => ends.map(|ends| (mailbox, ends)),
        Err(_) => Err(OpenLogError::Damaged {
            dir,
            source: io::Error::other("reading it panicked"),
        }),
    }
}

fn open(folder: Folder) -> Result<LogFiles, OpenLogError> {
    let dir = folder.path().to_owned();
    LogFiles::open(folder).map_err(|source| {
        if source.kind() == io::ErrorKind::InvalidData {
            OpenLogError::Damaged { dir, source }
        } else {
            OpenLogError::Io { dir, source }
        }
    })
}

struct Writer {
    log: LogFiles,
    /// The callbacks to run once the current group is synced.
    waiting: Vec<Done>,
    failure: FirstFailure,
    syncs: Arc<Histogram>,
    poisoned: Option<(io::ErrorKind, String)>,
    /// Declared after `log`, so that the directory stays locked until the log's files are closed.
    mark_member: MarkMember,
}

impl Writer {
    fn run(mut self, mut inbox: mpsc::Receiver<Message>) {
        while let Some(message) = inbox.blocking_recv() {
            let mut next = Some(message);
            while let Some(message) = next {
                match message {
                    Message::Append {
                        entries,
                        committed,
                        reply,
                    } => self.on_append(entries, committed, reply),
                    Message::SaveVote { vote, reply } => self.on_save_vote(vote, reply),
                    Message::TruncateAfter { keep, reply } => self.on_truncate_after(keep, reply),
                    Message::Purge { upto } => self.on_purge(upto),
                    Message::Read {
                        start,
                        end,
                        bytes_max,
                        reply,
                    } => self.on_read(start, end, bytes_max, reply),
                    Message::Stop { committed, reply } => {
                        self.on_stop(committed, reply);
                        return;
                    }
                }
                let has_room = self.log.gathered_bytes() < GROUP_BYTES;
                next = has_room.then(|| inbox.try_recv().ok()).flatten();
            }
            self.commit();
        }
    }

    fn on_append(&mut self, entries: Vec<Entry>, committed: Option<LogId>, reply: Done) {
        self.put_committed(committed);
        for Entry { log_id, payload } in entries {
            self.put(&LogRecord::Entry {
                id: (&log_id).into(),
                payload: (&payload).into(),
            });
        }
        self.waiting.push(reply);
    }

    fn on_save_vote(&mut self, vote: Vote, reply: Answer<()>) {
        let mark_member = Arc::clone(&self.mark_member);
        let failure = self.failure.clone();
        CrashPoint::BeforeVote.pass();
        self.put(&LogRecord::Vote((&vote).into()));
        self.waiting.push(Done::new(move |synced| {
            CrashPoint::AfterVote.pass();
            let marked = synced
                .and_then(|()| mark_member().map_err(|error| note(&failure, "marking a member", error)));
            // The caller may have stopped waiting.
            let _ = reply.send(marked);
        }));
    }

    fn on_truncate_after(&mut self, keep: Option<LogId>, reply: Answer<()>) {
        CrashPoint::BeforeTruncate.pass();
        self.put(&LogRecord::TruncateAfter(keep.as_ref().map(Into::into)));
        self.waiting.push(Done::new(move |synced| {
            CrashPoint::AfterTruncate.pass();
            let _ = reply.send(synced);
        }));
    }

    fn on_purge(&mut self, upto: LogId) {
        CrashPoint::BeforePurge.pass();
        self.put(&LogRecord::Purged((&upto).into()));
    }

    fn on_read(&mut self, start: u64, end: u64, bytes_max: usize, reply: Answer<Vec<Entry>>) {
        self.commit();
        let entries = self.attempt("reading entries", |log| {
            let mut entries = Vec::new();
            let mut bytes = 0_usize;
            for found in log.read(start, end) {
                let LogRecord::Entry { id, payload } = found? else {
                    return Err(io::Error::new(
                        io::ErrorKind::InvalidData,
                        "no entry at this position",
                    ));
                };
                let entry = Entry {
                    log_id: id.into(),
                    payload: payload.try_into()?,
                };
                bytes = bytes.saturating_add(size_of_payload(&entry.payload));
                if bytes > bytes_max && !entries.is_empty() {
                    break;
                }
                entries.push(entry);
            }
            Ok(entries)
        });
        // The caller may have stopped waiting.
        let _ = reply.send(entries);
    }

    fn on_stop(mut self, committed: Option<LogId>, reply: Answer<()>) {
        self.put_committed(committed);
        self.commit();
        let stopped = self.standing();
        // Close the files and release this thread's hold on the directory lock before replying.
        drop(self.log);
        drop(self.mark_member);
        let _ = reply.send(stopped);
    }

    /// Adds a record to the current group. A failure is reported to the group's callbacks.
    fn put(&mut self, record: &LogRecord) {
        let _ = self.attempt("writing the log", |log| log.put(record));
    }

    fn put_committed(&mut self, committed: Option<LogId>) {
        let Ends {
            last,
            committed: held,
            ..
        } = *self.log.ends();
        // A commit index beyond the end of the log comes from a snapshot, and is written only once the log
        // reaches it.
        if let Some(news) = committed
            && committed > held
            && committed <= last
        {
            self.put(&LogRecord::Committed((&news).into()));
        }
    }

    /// Writes and syncs the current group, and runs its callbacks.
    fn commit(&mut self) {
        if self.log.gathered_bytes() > 0 {
            let began = Tokio::now();
            // `attempt` records any error, and the callbacks below receive it.
            let _ = self
                .attempt("writing the log", LogFiles::write)
                .and_then(|()| self.attempt("syncing the log", LogFiles::sync))
                .and_then(|()| self.attempt("removing old log files", LogFiles::remove_old));
            self.syncs.note(Tokio::now() - began);
        }
        for done in std::mem::take(&mut self.waiting) {
            done.send(self.standing());
        }
    }

    /// Returns the first error, if one has occurred.
    fn standing(&self) -> io::Result<()> {
        match &self.poisoned {
            Some((kind, text)) => Err(io::Error::new(*kind, text.clone())),
            None => Ok(()),
        }
    }

    /// Runs one operation on the log, unless an earlier one has failed.
    fn attempt<T>(
        &mut self,
        operation: &'static str,
        work: impl FnOnce(&mut LogFiles) -> io::Result<T>,
    ) -> io::Result<T> {
        self.standing()?;
        work(&mut self.log).map_err(|error| {
            self.poisoned = Some((error.kind(), error.to_string()));
            note(&self.failure, operation, error)
        })
    }
}

/// Records `error` as the node's failure, and returns a copy of it.
pub(in crate::raft) fn note(failure: &FirstFailure, operation: &'static str, error: io::Error) -> io::Error {
    let again = io::Error::new(error.kind(), error.to_string());
    failure.set(NodeFailure::storage(operation, error));
    again
}

struct PanicGuard {
    failure: FirstFailure,
}

impl Drop for PanicGuard {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let source = io::Error::other("the log writer thread panicked");
            self.failure.set(NodeFailure::storage("writing the log", source));
        }
    }
}
