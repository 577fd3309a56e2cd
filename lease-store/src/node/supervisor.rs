//! Owns a store's tasks, fails the node if one of them ends early, and shuts them down in order.
//!
//! A shutdown begins on request, or when the last handle of the store is dropped. Before it requests one, the store
//! transfers leadership and the server closes its client connections. The supervisor then releases orphans, stops the
//! peer transport, stops Raft and its log, and joins the remaining tasks.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot, watch};

use crate::node::orphans::Orphans;
use crate::node::replica::Node;
use crate::node::waiters::Waiters;
use crate::raft::failure::NodeFailure;
use crate::runtime::{Rt, TaskEnd, Tasks};

/// Each shutdown request is one message. A later request finds the store stopped.
const MAILBOX_DEPTH: usize = 4;
/// How long the tasks may take to end after Raft has stopped. They have no work left to finish.
const ACTORS_END_WITHIN: Duration = Duration::from_secs(10);

/// How long a shutdown waits for cleanup commands to commit. It is enough for a commit, and short because there may be
/// no quorum.
const UNDONE_WITHIN: Duration = Duration::from_secs(1);
/// How often a shutdown checks whether the cleanup commands have committed.
const LOOK_EVERY: Duration = Duration::from_millis(5);
/// How long to wait for the underlying cause after a task ends.
const CAUSE_WITHIN: Duration = Duration::from_millis(100);

type Reply = oneshot::Sender<Result<(), Arc<NodeFailure>>>;

/// The sending side of the supervisor's mailbox. The store stops when the last handle is dropped.
#[derive(Debug, Clone)]
pub(crate) struct SupervisorHandle {
    mailbox: mpsc::Sender<Reply>,
}

/// The tasks that serve peers. They must stop before Raft does, because Raft's shutdown does not block incoming calls.
pub(crate) struct PeerServing<R: Rt> {
    stop: watch::Sender<()>,
    tasks: Tasks<R>,
    hang_up: Box<dyn FnOnce() + Send>,
}

impl<R: Rt> PeerServing<R> {
    /// `stop` ends the tasks, and `hang_up` closes this node's outgoing connections.
    pub(crate) fn new(
        stop: watch::Sender<()>,
        tasks: Tasks<R>,
        hang_up: impl FnOnce() + Send + 'static,
    ) -> Self {
        Self {
            stop,
            tasks,
            hang_up: Box::new(hang_up),
        }
    }

    /// Stops the tasks, waits for them, and closes the outgoing connections.
    pub(crate) async fn stop(mut self) {
        self.stop.send_replace(());
        let late = self.tasks.join_all(ACTORS_END_WITHIN).await;
        if !late.is_empty() {
            tracing::error!(?late, "peer listener did not stop in time");
        }
        (self.hang_up)();
    }
}

/// The supervisor task and the parts that it stops.
pub(crate) struct Supervisor<R: Rt> {
    pub(crate) peers: Option<PeerServing<R>>,
    pub(crate) node: Node<R>,
    pub(crate) waiters: Arc<Waiters>,
    pub(crate) orphans: Arc<Orphans>,
    pub(crate) tasks: Tasks<R>,
}

impl SupervisorHandle {
    /// Whether the task has returned, or its runtime has dropped it.
    pub(crate) fn has_ended(&self) -> bool {
        self.mailbox.is_closed()
    }

    /// Stops the store. When this returns, the store serves no requests and its data directory is unlocked.
    ///
    /// # Errors
    /// The storage failed before or during the last sync. No acknowledged write is lost.
    pub(crate) async fn stop(&self) -> Result<(), Arc<NodeFailure>> {
        let (reply, stopped) = oneshot::channel();
        if self.mailbox.send(reply).await.is_err() {
            // The store has already stopped.
            return Ok(());
        }
        stopped.await.unwrap_or(Ok(()))
    }
}

impl<R: Rt> Supervisor<R> {
    /// Returns the handle and the task to spawn.
    pub(crate) fn with_mailbox(self) -> (SupervisorHandle, impl Future<Output = ()> + Send) {
        let (mailbox, inbox) = mpsc::channel(MAILBOX_DEPTH);
        (SupervisorHandle { mailbox }, self.run(inbox))
    }

    async fn run(mut self, mut inbox: mpsc::Receiver<Reply>) {
        let reply = loop {
            tokio::select! {
                biased;
                reply = inbox.recv() => break reply,
                failure = self.node.failed(), if self.waiters.is_open() => {
                    tracing::error!(error = &failure as &dyn std::error::Error, "the node has stopped");
                    self.waiters.close();
                }
                Some(end) = next_end(&mut self.tasks, self.peers.as_mut()), if self.waiters.is_open() => {
                    // Tasks also end when Raft fails or the last handle is dropped. Wait briefly, so that the real
                    // cause is reported.
                    if R::timeout(CAUSE_WITHIN, self.node.failed()).await.is_err() && !inbox.is_closed() {
                        self.node.task_ended(end.name);
                    }
                }
            }
        };
        undo_what_is_left(&self.node, &self.orphans).await;
        if let Some(peers) = self.peers.take() {
            peers.stop().await;
        }
        let stopped = self.node.shutdown().await.map_err(Arc::new);
        self.waiters.close();
        let late = self.tasks.join_all(ACTORS_END_WITHIN).await;
        if !late.is_empty() {
            tracing::error!(?late, "tasks did not stop in time");
        }
        inbox.close();
        for reply in reply
            .into_iter()
            .chain(std::iter::from_fn(|| inbox.try_recv().ok()))
        {
            // The caller may have gone.
            let _ = reply.send(stopped.clone());
        }
    }
}

impl<R: Rt> Drop for Supervisor<R> {
    /// A runtime that ends drops the task without a shutdown. Callers on other runtimes must not go on waiting.
    fn drop(&mut self) {
        self.waiters.close();
    }
}

async fn next_end<R: Rt>(actors: &mut Tasks<R>, peers: Option<&mut PeerServing<R>>) -> Option<TaskEnd> {
    tokio::select! {
        biased;
        end = actors.next_end() => end,
        Some(end) = async { peers?.tasks.next_end().await } => Some(end),
    }
}

/// Waits for the pending cleanup commands to commit, while the log is still open.
async fn undo_what_is_left<R: Rt>(node: &Node<R>, orphans: &Orphans) {
    let deadline = R::now() + UNDONE_WITHIN;
    while orphans.open() > 0 && node.failure().is_none() {
        if R::now() >= deadline {
            let left = orphans.open();
            tracing::warn!(
                left,
                "could not release undelivered grants; they expire with their TTL"
            );
            return;
        }
        R::sleep(LOOK_EVERY).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::Tokio;

    #[tokio::test]
    async fn a_task_that_returns_or_panics_fails_the_node() {
        for panics in [false, true] {
            let store = crate::tests::in_memory().await;
            let mut tasks = Tasks::<Tokio>::new(1);
            tasks.spawn("timers", async move { assert!(!panics, "injected") });
            let supervisor = Supervisor {
                peers: None,
                node: store.parts().node.clone(),
                waiters: Arc::clone(&store.parts().waiters),
                orphans: Arc::default(),
                tasks,
            };
            let (_handle, run) = supervisor.with_mailbox();
            drop(Tokio::spawn_on(1, run));
            let failure = tokio::time::timeout(Duration::from_secs(30), store.failed()).await;
            assert!(matches!(failure, Ok(NodeFailure::Task { name: "timers" })));
        }
    }
}
