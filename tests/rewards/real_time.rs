//! A real-time runtime beside a scenario's paused one, for work that uses sockets, files and threads.
//!
//! Paused time does not advance while a test waits for this runtime, because tokio does not auto-advance during
//! blocking work.

use std::sync::LazyLock;

use tokio::runtime::{EnterGuard, Runtime};
use tokio::task::JoinHandle;

/// A hook may block its thread, and other tasks must still run.
const WORKERS: usize = 4;

static REAL_TIME: LazyLock<Runtime> = LazyLock::new(|| {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(WORKERS)
        .enable_all()
        .build()
        .unwrap()
});

/// Runs a future in real time.
pub(crate) async fn in_real_time<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> T {
    let done = tokio::task::spawn_blocking(move || REAL_TIME.block_on(work));
    match done.await {
        Ok(done) => done,
        Err(error) => std::panic::resume_unwind(error.into_panic()),
    }
}

/// Runs blocking work on a thread that drives no tasks.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    tokio::task::spawn_blocking(work).await.unwrap()
}

/// Spawns a task in real time. The caller must stop it.
pub(crate) fn beside<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    REAL_TIME.spawn(work)
}

/// Until the guard is dropped, new tasks and timers use real time.
pub(crate) fn enter() -> EnterGuard<'static> {
    REAL_TIME.enter()
}
