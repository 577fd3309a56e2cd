//! The checkpointer: the one thread that uses sled while the ledger is open.
//!
//! A checkpoint stores the commits of one journal file in sled, and then writes the index's table for them as a run. The
//! writer continues meanwhile. It waits only if the other journal file fills up first.

use std::io;
use std::mem::ManuallyDrop;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread;

use tokio::sync::{mpsc, oneshot, watch};

use super::database::{Database, Verification};
use super::directory::panic_text;
use super::failed;
use super::index::Layers;
use super::journal::Commit;
use super::progress::Progress;
use super::watchdog::set_health;
use crate::error::StorageFailure;
use crate::store::Health;

/// The writer has one task at a time, and so has each audit.
const TASKS_MAX: usize = 8;

enum Task {
    Checkpoint(Vec<Commit>),
    Verify(Verification, oneshot::Sender<Option<Verification>>),
    Close,
}

/// The writer's handle.
pub(super) struct Checkpointer {
    tasks: mpsc::Sender<Task>,
    finished: mpsc::Receiver<()>,
    is_busy: bool,
}

/// Reads the database for an audit. Requests read the index, so they would not notice damage to sled.
#[derive(Debug)]
pub(super) struct Verifier(mpsc::Sender<Task>);

impl Verifier {
    /// Reads every row, between checkpoints. Damage stops the ledger.
    pub(super) async fn read_all(&self) {
        let mut unfinished = Some(Verification::default());
        while let Some(verification) = unfinished {
            let (reply, next) = oneshot::channel();
            drop(self.0.send(Task::Verify(verification, reply)).await);
            unfinished = next.await.ok().flatten();
        }
    }
}

struct Worker {
    /// After a storage error or a panic sled must not be dropped: it would flush and sync again.
    database: ManuallyDrop<Database>,
    layers: Arc<Layers>,
    progress: Arc<Progress>,
    health: watch::Sender<Health>,
}

impl Checkpointer {
    pub(super) fn spawn(
        database: Database,
        layers: Arc<Layers>,
        progress: Arc<Progress>,
        health: watch::Sender<Health>,
    ) -> io::Result<Self> {
        let (tasks, inbox) = mpsc::channel(TASKS_MAX);
        let (report, finished) = mpsc::channel(1);
        let worker = Worker {
            database: ManuallyDrop::new(database),
            layers,
            progress,
            health,
        };
        let thread = thread::Builder::new().name("ledger-checkpoint".to_owned());
        thread.spawn(move || worker.run(inbox, &report))?;
        Ok(Self {
            tasks,
            finished,
            is_busy: false,
        })
    }

    pub(super) fn verifier(&self) -> Verifier {
        Verifier(self.tasks.clone())
    }

    /// Starts a checkpoint. The previous one must have been awaited.
    pub(super) fn start(&mut self, commits: Vec<Commit>) {
        self.send(Task::Checkpoint(commits));
    }

    /// Waits for the checkpoint in progress, if there is one.
    pub(super) fn wait(&mut self) -> Result<(), StorageFailure> {
        if std::mem::take(&mut self.is_busy) && self.finished.blocking_recv().is_none() {
            return Err(failed("finish a checkpoint")("the database has stopped"));
        }
        Ok(())
    }

    /// Marks the database as complete, and closes it.
    pub(super) fn close(&mut self) -> Result<(), StorageFailure> {
        self.wait()?;
        self.send(Task::Close);
        self.wait()
    }

    fn send(&mut self, task: Task) {
        self.is_busy = true;
        let _reported_by_wait = self.tasks.blocking_send(task);
    }
}

impl Worker {
    /// Returns `None` if it ends without closing the database.
    fn run(mut self, mut inbox: mpsc::Receiver<Task>, report: &mpsc::Sender<()>) -> Option<()> {
        let health = self.health.clone();
        loop {
            match inbox.blocking_recv()? {
                Task::Checkpoint(commits) => {
                    or_stop(&health, || self.checkpoint(&commits))?;
                    report.blocking_send(()).ok()?;
                }
                Task::Verify(verification, reply) => {
                    let _gone = reply.send(or_stop(&health, || self.database.verify(verification))?);
                }
                Task::Close => {
                    or_stop(&health, || self.close())?;
                    return report.blocking_send(()).ok();
                }
            }
        }
    }

    fn checkpoint(&mut self, mut commits: &[Commit]) -> Result<(), StorageFailure> {
        while !commits.is_empty() {
            commits = self.database.store(commits)?;
            self.progress.checkpoint_advanced();
        }
        let digest = self.database.checkpoint.position.digest;
        self.layers
            .write_frozen(digest)
            .map_err(failed("write the index"))
    }

    fn close(mut self) -> Result<(), StorageFailure> {
        self.database.set_journal(None)?;
        drop(ManuallyDrop::into_inner(self.database));
        Ok(())
    }
}

/// Runs `work`, and stops the ledger if it fails. sled panics over some damage, and if its last sync fails.
fn or_stop<T>(health: &watch::Sender<Health>, work: impl FnOnce() -> Result<T, StorageFailure>) -> Option<T> {
    let failure = match catch_unwind(AssertUnwindSafe(work)) {
        Ok(Ok(result)) => return Some(result),
        Ok(Err(failure)) => failure,
        Err(panic) => failed("use the database, which may be corrupt")(panic_text(&*panic)),
    };
    tracing::error!(error = ?failure, "the ledger stopped after a storage error; restart this process");
    set_health(health, Health::Stopped(Arc::new(failure)));
    None
}
