//! The simulation's replacement for the log's writer thread.
//!
//! A task receives the same messages from the log store as the thread does. It stops on request, when its
//! last handle is dropped, or with its node.
//!
//! It gives the same guarantees: records are synced in order, a write is acknowledged only after its sync,
//! and no operation is attempted after the first error.

use std::collections::VecDeque;
use std::future::pending;
use std::io;
use std::time::Duration;

use openraft::entry::RaftEntry as _;
use tokio::sync::mpsc;

use super::super::failure::FirstFailure;
use super::super::log_store::twin::{Answer, Done, Ends, MAILBOX_DEPTH, MarkMember, Message, note};
use super::super::types::{Entry, LogId, size_of_payload};
use super::{LogState, Record, SimulatedDisk, Syncs};
use crate::runtime::Rt;

/// The operation that a disk failure is reported under.
const OPERATION: &str = "syncing the simulated log";

struct Writer<R: Rt> {
    disk: SimulatedDisk,
    /// The log including its unsynced records.
    written: LogState,
    failure: FirstFailure,
    poisoned: Option<(io::ErrorKind, String)>,
    mark_member: MarkMember,
    /// The writes that are waiting for a sync, in order.
    waiting: VecDeque<Waiting>,
    /// When the sync in progress ends, and how many of the waiting writes it covers.
    sync_in_progress: Option<(R::Instant, usize)>,
}

/// The number of records in one write, and its callback.
struct Waiting {
    records: usize,
    reply: Done,
}

/// Opens the log of a disk, and starts its writer as a task of the node.
pub(in crate::raft) fn spawn<R: Rt>(
    node: u64,
    disk: &SimulatedDisk,
    mark_member: MarkMember,
    failure: FirstFailure,
) -> (mpsc::Sender<Message>, Ends) {
    let written = disk.lock().synced.clone();
    let ends = Ends {
        last: written.last(),
        purged: written.purged,
        vote: written.vote,
        committed: written.committed,
    };
    let (mailbox, inbox) = mpsc::channel(MAILBOX_DEPTH);
    let writer = Writer::<R> {
        disk: disk.clone(),
        written,
        failure,
        poisoned: None,
        mark_member,
        waiting: VecDeque::new(),
        sync_in_progress: None,
    };
    // The task is detached, like the thread. It ends when its mailbox closes.
    drop(R::spawn_on(node, writer.run(inbox)));
    (mailbox, ends)
}

impl<R: Rt> Writer<R> {
    async fn run(mut self, mut inbox: mpsc::Receiver<Message>) {
        loop {
            let synced_at = self.sync_in_progress.map(|(at, _)| at);
            tokio::select! {
                biased;
                () = sleep_until::<R>(synced_at) => self.on_synced(),
                message = inbox.recv() => match message {
                    Some(Message::Stop { committed, reply }) => return self.on_stop(committed, reply).await,
                    Some(message) => self.on_message(message),
                    None => return,
                },
            }
        }
    }

    fn on_message(&mut self, message: Message) {
        match message {
            Message::Append {
                entries,
                committed,
                reply,
            } => {
                let mut records: Vec<Record> = self.commit(committed).into_iter().collect();
                records.extend(entries.into_iter().map(Record::Entry));
                self.write(records, reply.watched(OPERATION, self.failure.clone()));
            }
            Message::SaveVote { vote, reply } => {
                let mark_member = self.mark_member.clone();
                let marked = Done::new(move |synced: io::Result<()>| {
                    // The caller may have stopped waiting.
                    let _ = reply.send(synced.and_then(|()| mark_member()));
                });
                self.write(
                    vec![Record::Vote(vote)],
                    marked.watched(OPERATION, self.failure.clone()),
                );
            }
            Message::TruncateAfter { keep, reply } => {
                let told = answer(reply).watched(OPERATION, self.failure.clone());
                self.write(vec![Record::TruncateAfter(keep)], told);
            }
            Message::Purge { upto } => {
                let told = Done::new(drop).watched(OPERATION, self.failure.clone());
                self.write(vec![Record::Purge(upto)], told);
            }
            Message::Read {
                start,
                end,
                bytes_max,
                reply,
            } => {
                // The caller may have stopped waiting.
                let _ = reply.send(self.read(start, end, bytes_max));
            }
            Message::Stop { reply, .. } => {
                let _ = reply.send(Ok(()));
            }
        }
    }

    async fn on_stop(mut self, committed: Option<LogId>, reply: Answer<()>) {
        if let Some(commit) = self.commit(committed) {
            self.write(
                vec![commit],
                Done::new(drop).watched(OPERATION, self.failure.clone()),
            );
        }
        while let Some((at, _)) = self.sync_in_progress {
            R::sleep_until(at).await;
            self.on_synced();
        }
        let _ = reply.send(self.standing());
    }

    /// Returns a record for a new commit index. An index beyond the end of the log comes from a snapshot, and
    /// is written only once the log reaches it.
    fn commit(&self, committed: Option<LogId>) -> Option<Record> {
        let committed = committed?;
        let news = Some(committed) > self.written.committed && Some(committed) <= self.written.last();
        news.then_some(Record::Commit(committed))
    }

    /// Adds records to the unsynced part of the disk, and queues them for the next sync.
    fn write(&mut self, records: Vec<Record>, reply: Done) {
        if let Err(error) = self.standing() {
            return reply.send(Err(error));
        }
        let waiting = Waiting {
            records: records.len(),
            reply,
        };
        for record in &records {
            self.written.apply(record);
        }
        self.disk.lock().unsynced.extend(records);
        self.waiting.push_back(waiting);
        self.begin_sync();
    }

    fn begin_sync(&mut self) {
        if self.sync_in_progress.is_some() || self.waiting.is_empty() {
            return;
        }
        let behaviour = self.disk.lock().behaviour;
        let span = behaviour.sync_max.saturating_sub(behaviour.sync_min);
        let span_us = u64::try_from(span.as_micros()).unwrap_or(u64::MAX).max(1);
        let takes = behaviour.sync_min + Duration::from_micros(R::random_u64() % span_us);
        self.sync_in_progress = Some((R::now() + takes, self.waiting.len()));
    }

    fn on_synced(&mut self) {
        let Some((_, count)) = self.sync_in_progress.take() else {
            return;
        };
        let done: Vec<Waiting> = self.waiting.drain(..count).collect();
        let mut disk = self.disk.lock();
        if disk.behaviour.syncs == Syncs::Fail {
            disk.counts.failed = disk.counts.failed.saturating_add(1);
            drop(disk);
            let error = io::Error::other("the simulated disk failed");
            self.poisoned = Some((error.kind(), error.to_string()));
            drop(note(&self.failure, OPERATION, error));
        } else {
            disk.sync(done.iter().map(|waiting| waiting.records).sum());
            drop(disk);
        }
        let rest = match self.poisoned {
            Some(_) => std::mem::take(&mut self.waiting),
            None => VecDeque::new(),
        };
        for Waiting { reply, .. } in done.into_iter().chain(rest) {
            reply.send(self.standing());
        }
        self.begin_sync();
    }

    /// Returns the first error, if one has occurred.
    fn standing(&self) -> io::Result<()> {
        match &self.poisoned {
            Some((kind, text)) => Err(io::Error::new(*kind, text.clone())),
            None => Ok(()),
        }
    }

    fn read(&self, start: u64, end: u64, bytes_max: usize) -> io::Result<Vec<Entry>> {
        self.standing()?;
        let mut entries: Vec<Entry> = Vec::new();
        let mut bytes = 0_usize;
        for (index, entry) in self.written.entries.range(start..end.max(start)) {
            let follows = entries
                .last()
                .is_none_or(|last| last.index().saturating_add(1) == *index);
            bytes = bytes.saturating_add(size_of_payload(&entry.payload));
            if !follows || (bytes > bytes_max && !entries.is_empty()) {
                break;
            }
            entries.push(entry.clone());
        }
        Ok(entries)
    }
}

/// Never completes if `at` is `None`. `select!` evaluates the expression of a disabled branch too.
async fn sleep_until<R: Rt>(at: Option<R::Instant>) {
    match at {
        Some(at) => R::sleep_until(at).await,
        None => pending().await,
    }
}

fn answer(reply: Answer<()>) -> Done {
    Done::new(move |result| {
        let _ = reply.send(result);
    })
}

impl Done {
    /// Records an error as the node's failure before passing it on.
    fn watched(self, operation: &'static str, failure: FirstFailure) -> Self {
        Self::new(move |result| {
            let result = result.map_err(|error| note(&failure, operation, error));
            self.send(result);
        })
    }
}
