//! Work that continues when its caller drops it.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use tokio::runtime::Handle;
use tokio::sync::watch;
use tracing::{Instrument as _, Span};

use crate::reward_error::RewardError;
use crate::rewards::backend::Call;

/// Runs in its caller's task, so that the pool's hooks see that task. If it is dropped early, it moves to a new task.
pub(super) struct Detaching<T: Send + 'static> {
    work: Option<Call<'static, T>>,
    order: String,
    runtime: Handle,
    caller: Span,
    is_detached: Arc<AtomicBool>,
    /// Has a receiver while the new task runs.
    tasks: watch::Sender<()>,
}

impl<T: Send + 'static> Detaching<T> {
    pub(super) fn new(
        work: Call<'static, T>,
        order: String,
        is_detached: Arc<AtomicBool>,
        tasks: watch::Sender<()>,
    ) -> Self {
        Self {
            work: Some(work),
            order,
            runtime: Handle::current(),
            caller: Span::current(),
            is_detached,
            tasks,
        }
    }
}

impl<T: Send + 'static> Future for Detaching<T> {
    type Output = Result<T, RewardError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        // Work that panics is not put back.
        let Some(mut work) = self.work.take() else {
            return Poll::Pending;
        };
        let polled = work.as_mut().poll(context);
        if polled.is_pending() {
            self.work = Some(work);
        }
        polled
    }
}

impl<T: Send + 'static> Drop for Detaching<T> {
    fn drop(&mut self) {
        let Some(work) = self.work.take() else {
            return;
        };
        self.is_detached.store(true, Ordering::Relaxed);
        let (running, order) = (self.tasks.subscribe(), std::mem::take(&mut self.order));
        let task = async move {
            let _running = running;
            if let Err(error) = work.await {
                let cause = lease_core::error_chain(&error);
                tracing::warn!(order, cause, "a payment failed after its caller had left");
            }
        };
        self.runtime.spawn(task.instrument(self.caller.clone()));
    }
}
