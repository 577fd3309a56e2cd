//! The writer: the thread that decides all requests.
//!
//! It drains its mailbox into one group, and decides each request on top of those before it. It then appends the group to
//! the journal, syncs once, and only then replies, to replays and reads too. It stops when the last handle is gone, when it
//! is closed, and at the first storage error.
//!
//! Before it replies to a write, it checks that the journal's path still names the open file. If not, the ledger becomes
//! read-only. It does not stop, because its open files may be the only copy, from which an export can still be made.
//!
//! A row that cannot be decoded is not a storage error: it fails only the requests that need it.

use std::mem::ManuallyDrop;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread;

use tokio::sync::{mpsc, watch};

use super::checkpointer::{Checkpointer, Worker};
use super::directory::{Landmarks, Lock, files};
use super::journal::Journal;
use super::mailbox::{Group, Job, MAILBOX_DEPTH, Message, Reply, WriterHandle};
use super::progress::Progress;
use super::recovery::Recovery;
use super::rows::SledRows;
use super::watchdog::{Leash, set_health, set_read_only};
use super::witness::Witness;
use super::{SledConfig, SledStore, Stage, failed, permissions, watchdog};
use crate::core::{Protection, Protections};
use crate::error::{Certainty, OpenError, StorageFailure, StoreError};
use crate::limits::GROUP_REQUESTS_MAX;
use crate::store::Health;
use crate::store::embedded::transaction::Transaction;
use crate::store::hook::Hook;

struct Writer {
    dir: PathBuf,
    rows: SledRows,
    journal: Journal,
    witness: Witness,
    checkpointer: Checkpointer,
    /// After a storage error sled stays open, so the directory stays locked.
    lock: ManuallyDrop<Lock>,
    checkpoint_bytes: u64,
    protections: Protections,
    progress: Arc<Progress>,
    hook: Hook<Stage>,
    health: HealthGuard,
    _watchdog: Leash,
}

/// Marks the ledger as stopped if the writer ends unexpectedly.
struct HealthGuard(watch::Sender<Health>);

impl Drop for HealthGuard {
    fn drop(&mut self) {
        self.stop(StorageFailure::WriterDied);
    }
}

impl HealthGuard {
    /// Stops the ledger, and returns the error for the requests that it has not looked at.
    fn stop(&self, failure: StorageFailure) -> StoreError {
        let (certainty, failure) = (Certainty::NotApplied, Arc::new(failure));
        set_health(&self.0, Health::Stopped(Arc::clone(&failure)));
        // The checkpointer may have reported the cause already.
        let failure = match &*self.0.borrow() {
            Health::Stopped(first) => Arc::clone(first),
            Health::Serving | Health::ReadOnly | Health::Stalled | Health::Closed => failure,
        };
        StoreError::Stopped { certainty, failure }
    }

    fn is_read_only(&self) -> bool {
        matches!(*self.0.borrow(), Health::ReadOnly)
    }
}

pub(super) fn spawn(opened: Recovery, lock: Lock, config: &SledConfig) -> Result<SledStore, OpenError> {
    let no_thread = || files(&config.dir, "start a thread for the ledger");
    let (mailbox, inbox) = mpsc::channel(MAILBOX_DEPTH);
    let (sender, health) = watch::channel(Health::Serving);
    let progress = Arc::new(Progress::new(&opened.database.tree.0, opened.repairs));
    let watchdog =
        watchdog::spawn(Arc::clone(&progress), sender.clone(), config.stuck_after).map_err(no_thread())?;
    let layers = Arc::clone(opened.rows.layers());
    let landmarks = Landmarks::open(&config.dir).map_err(files(&config.dir, "read the directory"))?;
    let checkpointer = Checkpointer::spawn(Worker {
        config: config.clone(),
        landmarks,
        database: opened.database,
        layers,
        progress: Arc::clone(&progress),
        health: sender.clone(),
    });
    let checkpointer = checkpointer.map_err(no_thread())?;
    let verifier = checkpointer.verifier();
    let writer = Writer {
        dir: config.dir.clone(),
        rows: opened.rows,
        journal: opened.journal,
        witness: opened.witness,
        checkpointer,
        lock: ManuallyDrop::new(lock),
        checkpoint_bytes: config.checkpoint_bytes,
        protections: config.protections,
        progress: Arc::clone(&progress),
        hook: config.hook.clone(),
        health: HealthGuard(sender),
        _watchdog: watchdog,
    };
    thread::Builder::new()
        .name("ledger-writer".to_owned())
        .spawn(move || writer.run(inbox))
        .map_err(no_thread())?;
    let writer = WriterHandle { mailbox, health };
    Ok(SledStore {
        writer,
        verifier,
        progress,
    })
}

impl Writer {
    fn run(mut self, mut inbox: mpsc::Receiver<Message>) {
        let refusal = match self.serve(&mut inbox) {
            Ok(reply) => return self.close(reply, inbox),
            // Nothing is answered any more.
            Err(failure) => {
                tracing::error!(error = ?failure, "the ledger stopped after a storage error; restart this process");
                self.health.stop(failure)
            }
        };
        refuse_all(inbox, &refusal);
    }

    /// Serves until the store is closed or dropped, and returns who waits for the close.
    fn serve(&mut self, inbox: &mut mpsc::Receiver<Message>) -> Result<Option<Reply<()>>, StorageFailure> {
        loop {
            let (jobs, next) = collect(inbox);
            if !jobs.is_empty() {
                self.commit(jobs)?;
            }
            if let ControlFlow::Break(reply) = next {
                return Ok(reply);
            }
            if self.journal.size() >= self.checkpoint_bytes && !self.health.is_read_only() {
                let started = self.start_checkpoint();
                // The checkpoint that was awaited may have found the directory gone.
                if !self.health.is_read_only() {
                    started?;
                }
            }
            self.progress.enter(Stage::Idle);
        }
    }

    fn enter(&self, stage: Stage) -> Result<(), StorageFailure> {
        self.progress.enter(stage);
        self.hook.at(stage).map_err(failed("pass a stage"))
    }

    /// Decides, writes, syncs and answers a group. After an error the answers are dropped, so their outcome is unknown.
    fn commit(&mut self, jobs: Vec<Job>) -> Result<(), StorageFailure> {
        self.enter(Stage::Deciding)?;
        let find_lost_file = || self.journal.find_lost_file().map_err(failed("read the journal"));
        let mut group = Group {
            transaction: Transaction::begin(&self.rows, self.protections)?,
            rows: &self.rows,
            find_lost_file: &find_lost_file,
            refusal: self
                .health
                .is_read_only()
                .then(|| journal_lost(Certainty::NotApplied)),
            has_writes: false,
        };
        let answers = jobs.into_iter().map(|job| job(Ok(&mut group)));
        let answers = answers.collect::<Result<Vec<_>, _>>()?;
        let has_writes = group.has_writes;
        let mut underived = None;
        if let Some((writes, commit)) = group.transaction.finish() {
            self.enter(Stage::Applying)?;
            let (body, grants) = self.rows.apply(writes)?;
            underived = Some(grants);
            self.enter(Stage::Flushing)?;
            self.journal
                .append(commit, body)
                .map_err(failed("write the journal"))?;
            if self.protections.are_with(Protection::DurabilityBarrier) {
                self.enter(Stage::Syncing)?;
                self.journal.sync().map_err(failed("sync the journal"))?;
            }
            self.enter(Stage::Answering)?;
            self.witness.note(commit).map_err(failed("write the witness"))?;
        }
        let is_lost = has_writes && !self.journal.is_in_place();
        let loss = is_lost.then(|| {
            set_read_only(&self.health.0, &self.dir);
            journal_lost(Certainty::Unknown)
        });
        answers.into_iter().for_each(|answer| answer(loss.as_ref()));
        // The callers wake up meanwhile.
        if let Some(grants) = underived {
            self.rows.derive(grants);
        }
        Ok(())
    }

    fn start_checkpoint(&mut self) -> Result<(), StorageFailure> {
        self.progress.enter(Stage::Checkpointing);
        self.checkpointer.wait()?;
        if self.journal.size() > 0 {
            let commits = self.journal.switch();
            self.rows.freeze()?;
            self.checkpointer.start(commits);
        }
        Ok(())
    }

    /// Stores all commits in sled, closes the files, and then reports it.
    fn close(mut self, reply: Option<Reply<()>>, mut inbox: mpsc::Receiver<Message>) {
        inbox.close();
        let closed = self.start_checkpoint().and_then(|()| self.checkpointer.close());
        self.progress.enter(Stage::Closing);
        drop(self.rows);
        permissions::restrict(&self.dir);
        let synced = self.witness.sync().map_err(failed("sync the witness"));
        if closed.is_ok() {
            ManuallyDrop::into_inner(self.lock).release_closed();
        }
        self.progress.enter(Stage::Idle);
        let answer = closed.and(synced).map_err(|failure| {
            let failure = match self.health.is_read_only() {
                true => StorageFailure::JournalLost,
                false => failure,
            };
            tracing::error!(error = ?failure, "the ledger did not close cleanly");
            self.health.stop(failure)
        });
        set_health(&self.health.0, Health::Closed);
        refuse_all(inbox, &StoreError::Closed);
        let _gone = reply.map(|reply| reply.send(answer));
    }
}

fn journal_lost(certainty: Certainty) -> StoreError {
    let failure = Arc::new(StorageFailure::JournalLost);
    StoreError::Unavailable { certainty, failure }
}

fn refuse_all(mut inbox: mpsc::Receiver<Message>, error: &StoreError) {
    inbox.close();
    while let Ok(message) = inbox.try_recv() {
        match message {
            Message::Job(job, _) => job(Err(error.clone()))
                .into_iter()
                .for_each(|answer| answer(None)),
            Message::Close(reply) => drop(reply.send(Err(error.clone()))),
        }
    }
}

/// Waits for a job, and takes those behind it. Breaks if the store is closed, or if its last handle is gone.
fn collect(inbox: &mut mpsc::Receiver<Message>) -> (Vec<Job>, ControlFlow<Option<Reply<()>>>) {
    let (mut jobs, mut requests) = (Vec::new(), 0);
    let mut next = inbox.blocking_recv();
    if next.is_none() {
        return (jobs, ControlFlow::Break(None));
    }
    while let Some(message) = next {
        match message {
            Message::Close(reply) => return (jobs, ControlFlow::Break(Some(reply))),
            Message::Job(job, weight) => {
                jobs.push(job);
                requests += weight;
            }
        }
        next = (requests < GROUP_REQUESTS_MAX)
            .then(|| inbox.try_recv().ok())
            .flatten();
    }
    (jobs, ControlFlow::Continue(()))
}
