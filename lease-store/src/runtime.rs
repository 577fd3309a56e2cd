//! The runtime abstraction, which is the only source of tasks, timers, time, randomness and blocking work.
//!
//! [`Rt`] extends openraft's runtime trait with what the store's actors need. It is implemented for Tokio and
//! for a simulated runtime, on which the same actors and Raft run in virtual time from a seed. It does not
//! cover sockets and files, which the simulation replaces separately.
//!
//! In the simulation, Tokio's mpsc, oneshot and `Notify` are deterministic. `watch` is deterministic only
//! with one waiter, and `select!` only with `biased`. Tokio's own timers and `spawn` do not work there.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::Poll;
use std::time::{Duration, SystemTime};

pub use openraft_rt::{AsyncRuntime, Instant, Select2};
use openraft_rt_tokio::TokioRuntime;
use rand::Rng as _;

/// A runtime that Raft and our actors run on.
pub trait Rt: AsyncRuntime + Send + Sync + Sized {
    /// Starts a task that belongs to `node`: the simulation drops all tasks of a node when it crashes the node.
    fn spawn_on<F>(node: u64, task: F) -> Self::JoinHandle<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static;

    /// Runs `work`, which may block on a disk or take a long time, without blocking any task.
    ///
    /// # Errors
    /// The thread could not be started, or `work` panicked.
    fn run_blocking<T, F>(work: F) -> impl Future<Output = io::Result<T>> + Send
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static;

    /// Returns the monotonic time, which does not advance while the host is suspended.
    #[must_use]
    fn now() -> Self::Instant {
        <Self::Instant as Instant>::now()
    }

    /// Returns the wall-clock time. It is used only for the token floor, and to report timestamps.
    #[must_use]
    fn wall_clock() -> SystemTime;

    /// A random number, unpredictable in production and from the seed in a simulation.
    #[must_use]
    fn random_u64() -> u64 {
        Self::thread_rng().next_u64()
    }
}

/// The time since 1970 by the wall clock; zero before that.
pub(crate) fn unix_time<R: Rt>() -> Duration {
    R::wall_clock()
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default()
}

/// [`unix_time`] in milliseconds.
pub(crate) fn unix_millis<R: Rt>() -> i64 {
    i64::try_from(unix_time::<R>().as_millis()).unwrap_or(i64::MAX)
}

/// Lets other tasks run if the caller has used up Tokio's budget, as when it loops over a call that never waits.
pub(crate) async fn yield_sometimes() {
    tokio::task::coop::consume_budget().await;
}

/// Whether the caller has used up Tokio's budget, so that sockets are pending even if they have input.
pub(crate) fn must_yield() -> bool {
    !tokio::task::coop::has_budget_remaining()
}

/// A task's time on its thread, for loops whose cost a client decides.
pub(crate) struct TimeSlice<R: Rt>(R::Instant);

impl<R: Rt> TimeSlice<R> {
    /// Far below a heartbeat.
    const LENGTH: Duration = Duration::from_millis(2);

    pub(crate) fn begin() -> Self {
        Self(R::now())
    }

    /// Lets other tasks run if the slice is used up, and begins the next. Cancel safe.
    pub(crate) async fn yield_if_over(&mut self) {
        if R::now() >= self.0 + Self::LENGTH {
            tokio::task::yield_now().await;
            self.0 = R::now();
        }
    }
}

/// The tokio runtime: what the server and the embedded store run on.
pub type Tokio = TokioRuntime;

impl Rt for TokioRuntime {
    fn spawn_on<F>(_node: u64, task: F) -> Self::JoinHandle<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        Self::spawn(task)
    }

    fn run_blocking<T, F>(work: F) -> impl Future<Output = io::Result<T>> + Send
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        let task = tokio::task::spawn_blocking(work);
        async { task.await.map_err(io::Error::other) }
    }

    #[expect(clippy::disallowed_methods, reason = "this is the seam")]
    fn wall_clock() -> SystemTime {
        SystemTime::now()
    }
}

/// The tasks of one node, so that its shutdown can wait for them and the early end of one is seen.
///
/// Dropping it leaves the tasks running: they stop when their mailboxes close.
pub struct Tasks<R: Rt> {
    node: u64,
    running: Vec<Running<R>>,
}

struct Running<R: Rt> {
    name: &'static str,
    handle: R::JoinHandle<()>,
}

/// How a task ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TaskEnd {
    /// The name it was started under.
    pub name: &'static str,
    /// What ended it.
    pub cause: EndCause,
}

/// What ended a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EndCause {
    /// It returned.
    Returned,
    /// It panicked: a bug of ours.
    Panicked,
    /// The runtime dropped it.
    Cancelled,
}

impl<R: Rt> Tasks<R> {
    /// Creates an empty set for this node.
    #[must_use]
    pub fn new(node: u64) -> Self {
        Self {
            node,
            running: Vec::new(),
        }
    }

    /// Starts a task and tracks it.
    pub fn spawn(&mut self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        let handle = R::spawn_on(self.node, task);
        self.running.push(Running { name, handle });
    }

    /// Waits for the next task that ends; `None` once there is none left.
    ///
    /// # Cancel safety
    /// Cancel safe: an end that was not returned is returned by the next call.
    pub async fn next_end(&mut self) -> Option<TaskEnd> {
        if self.running.is_empty() {
            return None;
        }
        std::future::poll_fn(|cx| {
            for (position, task) in self.running.iter_mut().enumerate() {
                if let Poll::Ready(end) = Pin::new(&mut task.handle).poll(cx) {
                    let cause = match end {
                        Ok(()) => EndCause::Returned,
                        Err(error) if R::is_panic(&error) => EndCause::Panicked,
                        Err(_) => EndCause::Cancelled,
                    };
                    let name = task.name;
                    drop(self.running.swap_remove(position));
                    return Poll::Ready(Some(TaskEnd { name, cause }));
                }
            }
            Poll::Pending
        })
        .await
    }

    /// Waits up to `limit` in total for all tasks to end, and returns the names of those still running.
    ///
    /// # Cancel safety
    /// Cancel safe: a later call goes on waiting for the rest.
    pub async fn join_all(&mut self, limit: Duration) -> Vec<&'static str> {
        let deadline = R::now() + limit;
        while !self.running.is_empty() {
            if R::timeout_at(deadline, self.next_end()).await.is_err() {
                break;
            }
        }
        self.running.iter().map(|task| task.name).collect()
    }
}

impl<R: Rt> std::fmt::Debug for Tasks<R> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tasks")
            .field("node", &self.node)
            .field(
                "running",
                &self.running.iter().map(|task| task.name).collect::<Vec<_>>(),
            )
            .finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_end_of_a_task_is_seen_with_its_cause() {
        let mut tasks = Tasks::<Tokio>::new(1);
        let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
        tasks.spawn("waits", async move {
            let _ = stopped.await;
        });
        tasks.spawn("panics", async { panic!("on purpose") });
        assert_eq!(
            tasks.next_end().await,
            Some(TaskEnd {
                name: "panics",
                cause: EndCause::Panicked
            })
        );
        drop(stop);
        assert_eq!(
            tasks.next_end().await,
            Some(TaskEnd {
                name: "waits",
                cause: EndCause::Returned
            })
        );
        assert_eq!(tasks.next_end().await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn joining_names_those_that_do_not_stop() {
        let mut tasks = Tasks::<Tokio>::new(1);
        tasks.spawn("stubborn", std::future::pending());
        tasks.spawn("quick", async {});
        assert_eq!(tasks.join_all(Duration::from_secs(1)).await, ["stubborn"]);
    }

    #[tokio::test]
    async fn blocking_work_that_panics_is_an_error() {
        assert_eq!(Tokio::run_blocking(|| 7).await.unwrap(), 7);
        assert!(Tokio::run_blocking(|| panic!("on purpose")).await.is_err());
    }
}
