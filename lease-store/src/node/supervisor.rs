//! Keeps a running store together, and takes it apart in order.
//!
//! Owns: the tasks. Asks: Raft. Asked by: whoever shuts the store down. Stops: after a shutdown, or when the last
//! handle of the store is dropped.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot, watch};

use crate::node::orphans::Orphans;
use crate::node::replica::Node;
use crate::node::waiters::Waiters;
use crate::raft::failure::NodeFailure;
use crate::runtime::{Rt, TaskEnd, Tasks};

/// Each shutdown is one message; a second one finds the store stopped.
const MAILBOX_DEPTH: usize = 4;
/// How long the actors may take to end once Raft has stopped. They only have to notice it.
const ACTORS_END_WITHIN: Duration = Duration::from_secs(10);

/// How long a shutdown waits until what nobody can use any more is undone: longer than a commit takes, and no longer, since
/// there may be no quorum.
const UNDONE_WITHIN: Duration = Duration::from_secs(1);
/// How often it is looked whether it is.
const LOOK_EVERY: Duration = Duration::from_millis(5);
/// How long to wait for the underlying cause after a task ends.
const CAUSE_WITHIN: Duration = Duration::from_millis(100);

type Reply = oneshot::Sender<Result<(), Arc<NodeFailure>>>;

/// The way to the supervisor. The store stops when the last one is dropped.
#[derive(Debug, Clone)]
pub(crate) struct SupervisorHandle {
    mailbox: mpsc::Sender<Reply>,
}

/// The serving of peers, which ends before Raft does: Raft's own shutdown does not hold off their calls.
pub(crate) struct PeerServing<R: Rt> {
    stop: watch::Sender<()>,
    tasks: Tasks<R>,
    hang_up: Box<dyn FnOnce() + Send>,
}

impl<R: Rt> PeerServing<R> {
    /// `stop` ends the tasks, and `hang_up` this node's own calls.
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

    /// Stops it, and returns when it has stopped.
    pub(crate) async fn stop(mut self) {
        self.stop.send_replace(());
        let late = self.tasks.join_all(ACTORS_END_WITHIN).await;
        if !late.is_empty() {
            tracing::error!(?late, "peer listener did not stop in time");
        }
        (self.hang_up)();
    }
}

/// What the supervisor works with.
pub(crate) struct Supervisor<R: Rt> {
    pub(crate) peers: Option<PeerServing<R>>,
    pub(crate) node: Node<R>,
    pub(crate) waiters: Arc<Waiters>,
    pub(crate) orphans: Arc<Orphans>,
    pub(crate) tasks: Tasks<R>,
}

impl SupervisorHandle {
    /// Stops the store: nothing is answered any more, and the data directory is free when this returns.
    ///
    /// # Errors
    /// The storage failed before or at the last sync. Nothing that was acknowledged is lost.
    pub(crate) async fn stop(&self) -> Result<(), Arc<NodeFailure>> {
        let (reply, stopped) = oneshot::channel();
        if self.mailbox.send(reply).await.is_err() {
            // It has stopped already.
            return Ok(());
        }
        stopped.await.unwrap_or(Ok(()))
    }
}

impl<R: Rt> Supervisor<R> {
    /// The handle, and the task to run.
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
                    // Tasks also end when Raft fails or the last handle is dropped. Let those causes show first.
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
            // Whoever asked may have left.
            let _ = reply.send(stopped.clone());
        }
    }
}

async fn next_end<R: Rt>(actors: &mut Tasks<R>, peers: Option<&mut PeerServing<R>>) -> Option<TaskEnd> {
    tokio::select! {
        biased;
        end = actors.next_end() => end,
        Some(end) = async { peers?.tasks.next_end().await } => Some(end),
    }
}

/// Grants that nobody can learn of any more are released while there is still a log to write to.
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
