//! The tasks of one simulated process. They share its clock, stop at once when it crashes, and do not run
//! while it is paused.
//!
//! A task belongs to the process that spawned it, so Raft's own tasks belong to their node too.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use super::chaos::{self, Step};
use super::clock::{ClockRate, NodeClock};
use super::executor::Sleep;

thread_local! {
    /// The process whose task is being polled.
    static CURRENT: RefCell<Option<Arc<Group>>> = const { RefCell::new(None) };
    /// The live processes, by number.
    static LIVING: RefCell<BTreeMap<u64, Arc<Group>>> = const { RefCell::new(BTreeMap::new()) };
    /// The errors of wall clocks in seconds, by process.
    static WALL_OFFSETS: RefCell<BTreeMap<u64, i64>> = const { RefCell::new(BTreeMap::new()) };
}

/// Whether a process's steps are perturbed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Steps {
    /// Each task runs as soon as it is its turn.
    Prompt,
    /// Some tasks are delayed at random.
    Disturbed,
}

/// One incarnation of a process.
pub(super) struct Group {
    process: AtomicU64,
    /// The node whose code it runs. It differs from `process` in a copy.
    node: u64,
    clock: NodeClock,
    steps: Steps,
    state: Mutex<State>,
}

struct State {
    run_state: RunState,
    tasks: BTreeMap<u64, Task>,
    next: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RunState {
    Running,
    Paused,
    Dead,
}

struct Task {
    slot: Arc<dyn Clearing>,
    waker: Option<Waker>,
}

/// The future of a task, until it ends or its process does.
struct Slot<F>(Mutex<Option<Pin<Box<F>>>>);

trait Clearing: Send + Sync {
    fn clear(&self);
}

impl<F: Send> Clearing for Slot<F> {
    fn clear(&self) {
        let future = self.lock().take();
        drop(future);
    }
}

impl<F> Slot<F> {
    fn lock(&self) -> MutexGuard<'_, Option<Pin<Box<F>>>> {
        // A future that panicked is not polled again.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A task as the executor sees it: `None` once its process is gone.
pub(super) struct Shell<F: Future> {
    group: Arc<Group>,
    number: u64,
    slot: Arc<Slot<F>>,
    /// The delay before the next step.
    late: Option<Sleep>,
}

impl Group {
    fn new(process: u64, node: u64, rate: ClockRate, steps: Steps) -> Arc<Self> {
        Arc::new(Self {
            process: process.into(),
            node,
            clock: NodeClock::start(rate),
            steps,
            state: Mutex::new(State {
                run_state: RunState::Running,
                tasks: BTreeMap::new(),
                next: 0,
            }),
        })
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // No code under this lock can panic half-way through a change.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn process(&self) -> u64 {
        self.process.load(Ordering::Relaxed)
    }

    fn is_dead(&self) -> bool {
        self.lock().run_state == RunState::Dead
    }

    /// Adds a future to the process. Returns `None` if the process has ended.
    pub(super) fn adopt<F>(self: &Arc<Self>, future: F) -> Option<Shell<F>>
    where
        F: Future + Send + 'static,
    {
        let slot = Arc::new(Slot(Mutex::new(Some(Box::pin(future)))));
        let mut state = self.lock();
        if state.run_state == RunState::Dead {
            drop(state);
            return None;
        }
        let number = state.next;
        state.next = number.saturating_add(1);
        let task = Task {
            slot: Arc::clone(&slot) as Arc<dyn Clearing>,
            waker: None,
        };
        state.tasks.insert(number, task);
        drop(state);
        Some(Shell {
            group: Arc::clone(self),
            number,
            slot,
            late: None,
        })
    }

    /// Returns whether a task may take a step now, and stores its waker.
    fn admit(&self, number: u64, waker: &Waker) -> RunState {
        let mut state = self.lock();
        let run_state = state.run_state;
        if let Some(task) = state.tasks.get_mut(&number)
            && task.waker.is_none()
        {
            // One task has one waker in this executor.
            task.waker = Some(waker.clone());
        }
        run_state
    }

    fn kill(self: &Arc<Self>) {
        let tasks = {
            let mut state = self.lock();
            state.run_state = RunState::Dead;
            std::mem::take(&mut state.tasks)
        };
        let entered = Entered::new(self);
        for task in tasks.values() {
            task.slot.clear();
        }
        drop(entered);
        for waker in tasks.into_values().filter_map(|task| task.waker) {
            waker.wake();
        }
    }

    fn set_run_state(&self, run_state: RunState) {
        let mut state = self.lock();
        if state.run_state == RunState::Dead {
            return;
        }
        state.run_state = run_state;
        let wakers: Vec<Waker> = state
            .tasks
            .values()
            .filter_map(|task| task.waker.clone())
            .collect();
        drop(state);
        if run_state == RunState::Running {
            wakers.into_iter().for_each(Waker::wake);
        }
    }
}

impl<F: Future> Future for Shell<F> {
    type Output = Option<F::Output>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        match this.group.admit(this.number, cx.waker()) {
            RunState::Dead => return Poll::Ready(None),
            RunState::Paused => return Poll::Pending,
            RunState::Running => {}
        }
        if this.late.is_none() && this.group.steps == Steps::Disturbed {
            match chaos::next_step() {
                Step::Now => {}
                Step::Again => {
                    cx.waker().wake_by_ref();
                    return Poll::Pending;
                }
                Step::Late(sleep) => this.late = Some(sleep),
            }
        }
        if let Some(late) = &mut this.late {
            if Pin::new(late).poll(cx).is_pending() {
                return Poll::Pending;
            }
            this.late = None;
        }
        let entered = Entered::new(&this.group);
        let mut held = this.slot.lock();
        let Some(future) = held.as_mut() else {
            return Poll::Ready(None);
        };
        let counted = chaos::CountPanic;
        let polled = future.as_mut().poll(cx);
        drop(counted);
        if polled.is_pending() {
            return Poll::Pending;
        }
        let future = held.take();
        drop(held);
        drop(future);
        drop(entered);
        polled.map(Some)
    }
}

impl<F: Future> Drop for Shell<F> {
    fn drop(&mut self) {
        let task = self.group.lock().tasks.remove(&self.number);
        let _entered = Entered::new(&self.group);
        let future = self.slot.lock().take();
        drop((task, future));
    }
}

/// Makes a process the current one until it is dropped.
struct Entered {
    before: Option<Arc<Group>>,
}

impl Entered {
    fn new(group: &Arc<Group>) -> Self {
        let group = Some(Arc::clone(group));
        let before = CURRENT.with(|current| std::mem::replace(&mut *current.borrow_mut(), group));
        Self { before }
    }
}

impl Drop for Entered {
    fn drop(&mut self) {
        let before = self.before.take();
        // At the end of the thread there is nothing left to restore.
        let _ = CURRENT.try_with(|current| std::mem::replace(&mut *current.borrow_mut(), before));
    }
}

/// The process whose task is being polled.
pub(super) fn current() -> Option<Arc<Group>> {
    CURRENT.with(|current| current.borrow().clone())
}

/// Returns the process if it is alive.
fn living(process: u64) -> Option<Arc<Group>> {
    LIVING.with(|living| living.borrow().get(&process).cloned())
}

/// The process in which the caller's tasks for `node` run. A copy keeps its own tasks.
pub(super) fn of_node(node: u64) -> Option<Arc<Group>> {
    let own = current().filter(|group| group.node == node);
    living(own.map_or(node, |group| group.process()))
}

/// Sets the wall clock of a process ahead of the true time, or behind it. The offset survives a crash.
pub fn offset_wall_clock(process: u64, seconds: i64) {
    WALL_OFFSETS.with_borrow_mut(|offsets| offsets.insert(process, seconds));
}

/// The offset of the current process's wall clock, in seconds.
pub(super) fn wall_offset() -> i64 {
    let offset = WALL_OFFSETS.with_borrow(|offsets| offsets.get(&current()?.process()).copied());
    offset.unwrap_or(0)
}

/// The clock of the current process, or the true one.
pub(super) fn clock() -> NodeClock {
    current().map_or_else(NodeClock::exact, |group| group.clock)
}

/// Starts an incarnation of a process. Use `spawn_on` to add its tasks.
pub fn begin(process: u64, rate: ClockRate, steps: Steps) {
    register(Group::new(process, process, rate, steps));
}

/// Starts a second process that runs as `node`.
pub fn begin_copy(process: u64, node: u64) {
    register(Group::new(process, node, ClockRate::default(), Steps::Disturbed));
}

/// Gives a living process another number, so that a second one can start under its former number.
pub fn renumber(process: u64, to: u64) {
    if let Some(group) = LIVING.with_borrow_mut(|living| living.remove(&process)) {
        group.process.store(to, Ordering::Relaxed);
        register(group);
    }
}

fn register(group: Arc<Group>) {
    let before = LIVING.with(|living| living.borrow_mut().insert(group.process(), group));
    if let Some(before) = before {
        before.kill();
    }
}

/// Ends an incarnation as `kill -9` does: all of its tasks are dropped at once, and no more can start.
pub fn crash(process: u64) {
    let group = LIVING.with(|living| living.borrow_mut().remove(&process));
    if let Some(group) = group {
        group.kill();
    }
}

/// Pauses a process as SIGSTOP does: its clock advances, but its tasks do not run.
pub fn pause(process: u64) {
    if let Some(group) = living(process) {
        group.set_run_state(RunState::Paused);
    }
}

/// Resumes a paused process.
pub fn resume(process: u64) {
    if let Some(group) = living(process) {
        group.set_run_state(RunState::Running);
    }
}

/// Whether a process is alive.
#[must_use]
pub fn lives(process: u64) -> bool {
    living(process).is_some_and(|group| !group.is_dead())
}

/// Ends every process.
pub(super) fn end_all() {
    WALL_OFFSETS.with_borrow_mut(BTreeMap::clear);
    let all = LIVING.with(|living| std::mem::take(&mut *living.borrow_mut()));
    all.into_values().for_each(|group| group.kill());
}
