//! A single-threaded executor in virtual time.
//!
//! Tasks run in the order in which they were woken. When none is ready, the clock jumps to the earliest timer. Tokio's
//! paused runtime cannot replace this, because its timers have a resolution of one millisecond.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use futures_util::future::BoxFuture;

thread_local! {
    static CURRENT: RefCell<Option<Arc<Shared>>> = const { RefCell::new(None) };
}

/// A timer's deadline in nanoseconds, and an id that orders timers with the same deadline.
type TimerKey = (u64, u64);

/// Owns the tasks and the clock of one simulation.
#[derive(Default, derive_more::Debug)]
pub(super) struct Executor(#[debug(skip)] Arc<Shared>);

#[derive(Default)]
struct Shared(Mutex<State>);

#[derive(Default)]
struct State {
    now_nanos: u64,
    last_id: u64,
    ready: VecDeque<Arc<Task>>,
    unfinished: BTreeMap<u64, Arc<Task>>,
    timers: BTreeMap<TimerKey, Waker>,
    trace: Option<Vec<String>>,
}

struct Task {
    id: u64,
    /// `None` during a poll, after the end, and for the future of `block_on`.
    future: Mutex<Option<BoxFuture<'static, ()>>>,
    is_queued: AtomicBool,
    executor: Weak<Shared>,
}

impl Executor {
    pub(super) fn record_trace(&self) {
        self.0.lock().trace.get_or_insert_default();
    }

    /// Returns a line for each poll since the last call.
    pub(super) fn take_trace(&self) -> Vec<String> {
        self.0
            .lock()
            .trace
            .as_mut()
            .map(std::mem::take)
            .unwrap_or_default()
    }

    /// Runs all tasks until `future` completes. Panics on a deadlock.
    pub(super) fn block_on<F: Future>(&self, future: F) -> F::Output {
        let _entered = Entered::new(&self.0);
        let mut future = pin!(future);
        let main = self.0.schedule(None);
        loop {
            let task = self.0.next_task();
            task.is_queued.store(false, Ordering::Relaxed);
            let waker = Waker::from(Arc::clone(&task));
            let context = &mut Context::from_waker(&waker);
            if task.id != main.id {
                self.0.poll(&task, context);
            } else if let Poll::Ready(output) = future.as_mut().poll(context) {
                return output;
            }
        }
    }
}

impl Drop for Executor {
    /// A future and its waker can refer to each other, so the futures are dropped explicitly.
    fn drop(&mut self) {
        let _entered = Entered::new(&self.0);
        for (_, task) in std::iter::from_fn(|| self.0.lock().unfinished.pop_first()) {
            drop(task.replace_future(None));
        }
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn schedule(self: &Arc<Self>, future: Option<BoxFuture<'static, ()>>) -> Arc<Task> {
        let mut state = self.lock();
        let task = Arc::new(Task {
            id: state.next_id(),
            future: Mutex::new(future),
            is_queued: AtomicBool::new(true),
            executor: Arc::downgrade(self),
        });
        state.ready.push_back(Arc::clone(&task));
        task
    }

    /// Fires timers until a task is ready.
    fn next_task(&self) -> Arc<Task> {
        loop {
            let mut state = self.lock();
            if let Some(task) = state.ready.pop_front() {
                let now = state.now_nanos;
                if let Some(trace) = &mut state.trace {
                    trace.push(format!("{now} ns: task {}", task.id));
                }
                return task;
            }
            let Some(((deadline, _), waker)) = state.timers.pop_first() else {
                panic!("deadlock: every task is waiting, and no timer is set");
            };
            state.now_nanos = deadline;
            drop(state);
            waker.wake();
        }
    }

    fn poll(&self, task: &Task, context: &mut Context<'_>) {
        let Some(mut future) = task.replace_future(None) else {
            return;
        };
        if future.as_mut().poll(context).is_pending() {
            task.replace_future(Some(future));
        } else {
            self.lock().unfinished.remove(&task.id);
        }
    }
}

impl State {
    const fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }
}

impl Task {
    fn replace_future(&self, future: Option<BoxFuture<'static, ()>>) -> Option<BoxFuture<'static, ()>> {
        let mut slot = self.future.lock().unwrap_or_else(PoisonError::into_inner);
        std::mem::replace(&mut slot, future)
    }
}

impl Wake for Task {
    fn wake(self: Arc<Self>) {
        if !self.is_queued.swap(true, Ordering::Relaxed)
            && let Some(executor) = self.executor.upgrade()
        {
            executor.lock().ready.push_back(self);
        }
    }
}

/// Makes an executor the current one, and restores the previous one when it is dropped.
struct Entered(Option<Arc<Shared>>);

impl Entered {
    fn new(executor: &Arc<Shared>) -> Self {
        Self(CURRENT.replace(Some(Arc::clone(executor))))
    }
}

impl Drop for Entered {
    fn drop(&mut self) {
        CURRENT.set(self.0.take());
    }
}

fn current() -> Arc<Shared> {
    let executor = CURRENT.with_borrow(Clone::clone);
    executor.unwrap_or_else(|| panic!("no simulation is running on this thread"))
}

/// The virtual time in nanoseconds; zero outside a simulation.
pub(super) fn now_nanos() -> u64 {
    CURRENT.with_borrow(|executor| executor.as_ref().map_or(0, |executor| executor.lock().now_nanos))
}

pub(super) fn spawn(future: BoxFuture<'static, ()>) {
    let executor = current();
    let task = executor.schedule(Some(future));
    executor.lock().unfinished.insert(task.id, task);
}

/// Completes at a point in virtual time.
#[derive(derive_more::Debug)]
pub struct Sleep {
    key: TimerKey,
    #[debug(skip)]
    executor: Arc<Shared>,
}

impl Sleep {
    pub(super) fn new(duration: Duration) -> Self {
        let nanos = u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
        let executor = current();
        let mut state = executor.lock();
        let key = (state.now_nanos.saturating_add(nanos), state.next_id());
        drop(state);
        Self { key, executor }
    }
}

impl Future for Sleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let mut state = self.executor.lock();
        if state.now_nanos >= self.key.0 {
            return Poll::Ready(());
        }
        state.timers.insert(self.key, context.waker().clone());
        Poll::Pending
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        self.executor.lock().timers.remove(&self.key);
    }
}
