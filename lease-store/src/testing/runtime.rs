//! The simulated runtime: spawning, sleeping, time and randomness for the nodes of a simulation.

use std::any::Any;
use std::fmt;
use std::future::{Future, poll_fn};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, SystemTime};

use openraft_rt::OptionalSend;
use openraft_rt_tokio::{TokioMpsc, TokioMutex, TokioOneshot};
use rand::Rng as _;
use rand::rngs::SmallRng;
use tokio::sync::oneshot;

use super::chaos::{self, Chaos};
use super::clock::{NodeInstant, true_time};
use super::executor::{self, Executor, Sleep};
use super::group;
use super::watch::OrderedWatch;
use crate::runtime::{AsyncRuntime, Instant as _, Rt};

/// The date at which a simulation starts: 2026-12-01T00:00:00Z, in seconds since 1970.
const WALL_CLOCK_STARTS_AT: u64 = 1_796_083_200;
/// The longest simulated duration of blocking work.
const BLOCKING_WORK_MAX: Duration = Duration::from_millis(3);

/// The runtime of a simulation. All of it happens on one thread, in virtual time, and the same seed gives the same run.
#[derive(Debug)]
pub struct NodeRt {
    executor: Executor,
}

impl NodeRt {
    /// Creates a simulation with this seed. A thread can run only one at a time.
    #[must_use]
    pub fn with_seed(seed: u64, chaos: Chaos) -> Self {
        chaos::begin(seed, chaos);
        Self {
            executor: Executor::default(),
        }
    }

    /// Records every step of the executor, for [`NodeRt::take_trace`].
    pub fn record_trace(&mut self) {
        self.executor.record_trace();
    }

    /// What the executor did since the last call.
    #[must_use]
    pub fn take_trace(&self) -> Vec<String> {
        self.executor.take_trace()
    }
}

impl Drop for NodeRt {
    fn drop(&mut self) {
        // Within the runtime: what is dropped may have timers.
        self.executor.block_on(async { group::end_all() });
        chaos::end();
    }
}

/// Why a task has no result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeJoinError {
    /// It panicked.
    Panicked(String),
    /// Its process is gone.
    Cancelled,
}

impl fmt::Display for NodeJoinError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Panicked(message) => write!(f, "the task panicked: {message}"),
            Self::Cancelled => f.write_str("the process of the task is gone"),
        }
    }
}

/// The result of a task, once there is one.
pub struct NodeJoinHandle<T>(oneshot::Receiver<Result<T, NodeJoinError>>);

impl<T> fmt::Debug for NodeJoinHandle<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeJoinHandle").finish_non_exhaustive()
    }
}

impl<T> Future for NodeJoinHandle<T> {
    type Output = Result<T, NodeJoinError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0)
            .poll(cx)
            .map(|end| end.unwrap_or(Err(NodeJoinError::Cancelled)))
    }
}

/// A future with a deadline in virtual time.
#[derive(Debug)]
pub struct Timeout<F> {
    future: Pin<Box<F>>,
    deadline: Sleep,
}

/// The deadline of a [`Timeout`] has passed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the deadline has passed")]
pub struct Elapsed;

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, Elapsed>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        match self.future.as_mut().poll(cx) {
            Poll::Ready(output) => Poll::Ready(Ok(output)),
            Poll::Pending => Pin::new(&mut self.deadline).poll(cx).map(|()| Err(Elapsed)),
        }
    }
}

/// Starts a task, which returns `None` if its process crashes.
fn start<T: Send + 'static>(task: impl Future<Output = Option<T>> + Send + 'static) -> NodeJoinHandle<T> {
    let (sender, receiver) = oneshot::channel();
    let mut task = Box::pin(task);
    let result = poll_fn(
        move |cx| match catch_unwind(AssertUnwindSafe(|| task.as_mut().poll(cx))) {
            Ok(poll) => poll.map(|output| output.ok_or(NodeJoinError::Cancelled)),
            Err(panic) => Poll::Ready(Err(NodeJoinError::Panicked(panic_text(&*panic)))),
        },
    );
    executor::spawn(Box::pin(async { drop(sender.send(result.await)) }));
    NodeJoinHandle(receiver)
}

fn panic_text(panic: &dyn Any) -> String {
    let formatted = panic.downcast_ref::<String>().map(String::as_str);
    let literal = panic.downcast_ref::<&str>().copied();
    formatted.or(literal).unwrap_or_default().to_owned()
}

fn spawn_in<F>(group: Option<std::sync::Arc<group::Group>>, future: F) -> NodeJoinHandle<F::Output>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    let shell = group.and_then(|group| group.adopt(future));
    start(async { shell?.await })
}

impl AsyncRuntime for NodeRt {
    type JoinError = NodeJoinError;
    type JoinHandle<T: OptionalSend + 'static> = NodeJoinHandle<T>;
    type Sleep = Sleep;
    type Instant = NodeInstant;
    type TimeoutError = Elapsed;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = Timeout<T>;
    type ThreadLocalRng = SmallRng;
    type Mpsc = TokioMpsc;
    type Watch = OrderedWatch;
    type Oneshot = TokioOneshot;
    type Mutex<T: OptionalSend + 'static> = TokioMutex<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        match group::current() {
            Some(group) => spawn_in(Some(group), future),
            // The harness itself.
            None => start(async { Some(future.await) }),
        }
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        Sleep::new(group::clock().true_span(duration))
    }

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        Self::sleep(deadline.saturating_duration_since(NodeInstant::now()))
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(
        duration: Duration,
        future: F,
    ) -> Self::Timeout<R, F> {
        Timeout {
            future: Box::pin(future),
            deadline: Self::sleep(duration),
        }
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(
        deadline: Self::Instant,
        future: F,
    ) -> Self::Timeout<R, F> {
        Self::timeout(deadline.saturating_duration_since(NodeInstant::now()), future)
    }

    fn is_panic(error: &Self::JoinError) -> bool {
        matches!(error, NodeJoinError::Panicked(_))
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        chaos::generator()
    }

    fn new(_threads: usize) -> Self {
        Self::with_seed(0, Chaos::NONE)
    }

    fn block_on<F, T>(&mut self, future: F) -> T
    where
        F: Future<Output = T>,
    {
        self.executor.block_on(future)
    }
}

impl Rt for NodeRt {
    fn spawn_on<F>(node: u64, task: F) -> Self::JoinHandle<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        spawn_in(group::of_node(node), task)
    }

    /// Runs the work in one step after a delay, unless the process crashes first.
    fn run_blocking<T, F>(work: F) -> impl Future<Output = io::Result<T>> + Send
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        let span = u64::try_from(BLOCKING_WORK_MAX.as_micros()).unwrap_or(1);
        let takes = Duration::from_micros(Self::thread_rng().next_u64() % span);
        // A separate task runs the work, so that it completes even if the caller is cancelled.
        let done = Self::spawn(async move {
            Self::sleep(takes).await;
            work()
        });
        async { done.await.map_err(|error| io::Error::other(error.to_string())) }
    }

    fn wall_clock() -> SystemTime {
        let start = WALL_CLOCK_STARTS_AT.saturating_add_signed(group::wall_offset());
        SystemTime::UNIX_EPOCH + Duration::from_secs(start) + true_time()
    }
}
