//! The writer: the one thread that touches the database.
//!
//! Owns the database, its barrier, witness and lock. Asks nobody. Asked by [`WriterHandle`]s. It drains its mailbox
//! into one group, decides the requests one after another, each on top of those before it, writes the group as one batch,
//! passes one barrier, and only then answers, replays and reads too. It stops when the last handle is gone, when it is told to
//! close, and at the first storage error, after which nothing is answered any more.
//!
//! A row that does not make sense is no storage error: the files gave back what they were given. It is refused to whoever needs
//! it, except that a corrupt packed grant prevents opening. Where the files themselves do not read back, also where only one page of the database is damaged, the ledger stops: the
//! database moves and merges pages while it writes others, so that no group could be sure to pass the damage by.

use std::mem::ManuallyDrop;
use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread;

use tokio::sync::{mpsc, watch};

use super::directory::{Opened, files, panic_text};
use super::hold::LogHold;
use super::mailbox::{Group, Job, MAILBOX_DEPTH, Message, Reply, WriterHandle};
use super::past::Exports;
use super::progress::Progress;
use super::watchdog::{Leash, set_health};
use super::{SledConfig, Stage, failed, watchdog};
use crate::core::{Protection, Protections};
use crate::error::{Certainty, OpenError, StorageFailure, StoreError};
use crate::limits::GROUP_REQUESTS_MAX;
use crate::store::Health;
use crate::store::embedded::transaction::Transaction;
use crate::store::hook::Hook;

struct Writer {
    /// After a storage error or a panic sled must not be dropped: it would flush and sync again.
    opened: ManuallyDrop<Opened>,
    exports: Exports,
    protections: Protections,
    progress: Arc<Progress>,
    hook: Hook<Stage>,
    health: LastWord,
    _watchdog: Leash,
}

/// Tells everybody when the writer ends in another way than it meant to.
struct LastWord(watch::Sender<Health>);

impl Drop for LastWord {
    fn drop(&mut self) {
        self.stop(StorageFailure::WriterDied);
    }
}

impl LastWord {
    /// Stops the ledger, and returns the error for the requests that it has not looked at.
    fn stop(&self, failure: StorageFailure) -> StoreError {
        let (certainty, failure) = (Certainty::NotApplied, Arc::new(failure));
        set_health(&self.0, Health::Stopped(Arc::clone(&failure)));
        StoreError::Stopped { certainty, failure }
    }
}

pub(super) fn spawn(opened: Opened, config: &SledConfig) -> Result<WriterHandle, OpenError> {
    let no_thread = || files(&config.dir, "start a thread for the ledger");
    let (mailbox, inbox) = mpsc::channel(MAILBOX_DEPTH);
    let (sender, health) = watch::channel(Health::Serving);
    let progress = Arc::new(Progress::new());
    let watchdog = watchdog::spawn(
        Arc::clone(&progress),
        sender.clone(),
        opened.rows.db(),
        config.stuck_after,
    )
    .map_err(no_thread())?;
    let writer = Writer {
        exports: Exports::of(&config.dir).map_err(files(&config.dir, "remove temporary export data"))?,
        opened: ManuallyDrop::new(opened),
        protections: config.protections,
        progress,
        hook: config.hook.clone(),
        health: LastWord(sender),
        _watchdog: watchdog,
    };
    thread::Builder::new()
        .name("ledger-writer".to_owned())
        .spawn(move || writer.run(inbox))
        .map_err(no_thread())?;
    Ok(WriterHandle { mailbox, health })
}

impl Writer {
    fn run(mut self, mut inbox: mpsc::Receiver<Message>) {
        let refusal = match self.serve(&mut inbox) {
            Ok(reply) => return self.close(reply, inbox),
            // Nothing is answered any more, and no file is touched again.
            Err(failure) => {
                tracing::error!(error = ?failure, "the ledger stopped after a storage error; restart this process");
                self.health.stop(failure)
            }
        };
        refuse_all(inbox, &refusal);
    }

    /// Serves until the store is closed or dropped, and returns who waits for the close.
    fn serve(&mut self, inbox: &mut mpsc::Receiver<Message>) -> Result<Option<Reply<()>>, StorageFailure> {
        let db = self.opened.rows.db().clone();
        let mut hold = LogHold::new(&db, self.protections);
        loop {
            let (jobs, next) = collect(inbox);
            if !jobs.is_empty() {
                self.commit(jobs, &mut hold)?;
            }
            if let ControlFlow::Break(reply) = next {
                hold.let_go_of_peg();
                return Ok(reply);
            }
        }
    }

    /// Decides, writes, syncs and answers a group. After an error the answers are dropped, so their outcome is unknown.
    fn commit(&mut self, jobs: Vec<Job>, hold: &mut LogHold<'_>) -> Result<(), StorageFailure> {
        let enter = |stage| {
            self.progress.enter(stage);
            self.hook.at(stage).map_err(failed("pass a stage"))
        };
        let Opened {
            rows,
            barrier,
            witness,
            ..
        } = &mut *self.opened;
        enter(Stage::Deciding)?;
        hold.begin()?;
        let mut group = Group {
            transaction: Transaction::begin(&*rows, self.protections)?,
            rows: &*rows,
            exports: &mut self.exports,
        };
        let answers = jobs.into_iter().map(|job| job(Ok(&mut group)));
        let answers = answers.collect::<Result<Vec<_>, _>>()?;
        let (writes, commit) = group.transaction.finish().unzip();
        if let Some(writes) = writes {
            self.exports.keep(rows, &writes)?;
            enter(Stage::Applying)?;
            rows.apply(writes)?;
        }
        if commit.is_some() || hold.has_new_segment() {
            hold.let_go_of_peg();
            if self.protections.are_with(Protection::DurabilityBarrier) {
                barrier.wait(rows.db(), &enter)?;
            }
            hold.passed();
        }
        if let Some(commit) = commit {
            enter(Stage::Answering)?;
            witness.note(commit).map_err(failed("write the witness"))?;
        }
        answers.into_iter().for_each(|answer| answer());
        hold.leave();
        self.progress.enter(Stage::Idle);
        Ok(())
    }

    /// Closes the files, then reports it.
    fn close(self, reply: Option<Reply<()>>, mut inbox: mpsc::Receiver<Message>) {
        self.progress.enter(Stage::Closing);
        inbox.close();
        let released = release(ManuallyDrop::into_inner(self.opened));
        self.progress.enter(Stage::Idle);
        let answer = released.map_err(|failure| {
            tracing::error!(error = ?failure, "the ledger did not close cleanly");
            self.health.stop(failure)
        });
        set_health(&self.health.0, Health::Closed);
        refuse_all(inbox, &StoreError::Closed);
        let _gone = reply.map(|reply| reply.send(answer));
    }
}

fn refuse_all(mut inbox: mpsc::Receiver<Message>, error: &StoreError) {
    inbox.close();
    while let Ok(message) = inbox.try_recv() {
        match message {
            Message::Job(job, _) => job(Err(error.clone())).into_iter().for_each(|answer| answer()),
            Message::Close(reply) => drop(reply.send(Err(error.clone()))),
        }
    }
}

/// Closes the database; all of it was made durable before it was answered for. sled panics where its last sync fails.
fn release(opened: Opened) -> Result<(), StorageFailure> {
    let synced = opened.witness.sync();
    let dropped = catch_unwind(AssertUnwindSafe(|| drop(opened.rows.into_db())));
    drop(opened.barrier);
    drop(opened.lock);
    dropped.map_err(|panic| failed("close the database")(panic_text(&*panic)))?;
    synced.map_err(failed("sync the witness"))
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
