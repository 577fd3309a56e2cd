//! Ends the process after a panic, so that a supervisor restarts it.
//!
//! Tokio discards a panicked task and keeps running. Every task and thread, including those of dependencies, is therefore
//! treated as essential unless it runs inside [`contained`].

use std::backtrace::{Backtrace, BacktraceStatus};
use std::io::Write as _;
use std::sync::mpsc;
use std::time::Duration;

use crate::output::{self, Log};

/// Time for code that catches the panic to report a more specific error.
const GRACE: Duration = Duration::from_secs(2);

tokio::task_local! {
    static CONTAINED: ();
}

/// Runs the task of one connection. A panic in it ends only that task, so a request cannot take the server down.
pub fn contained<F: Future>(task: F) -> impl Future<Output = F::Output> {
    CONTAINED.scope((), task)
}

/// Exits with status 1 after `grace`, even if the runtime is stuck. Returns immediately.
pub fn exit_within(grace: Duration) {
    let timer = std::thread::Builder::new().spawn(move || {
        // Nothing is ever sent.
        let (_sender, timer) = mpsc::sync_channel::<()>(0);
        let _ = timer.recv_timeout(grace);
        exit();
    });
    if timer.is_err() {
        exit();
    }
}

fn exit() {
    output::flush();
    std::process::exit(1);
}

/// Replaces the default hook, which would block on a full standard error.
pub(crate) fn install_hook() {
    std::panic::set_hook(Box::new(|panic| {
        let mut report = if CONTAINED.try_with(|()| ()).is_ok() {
            format!("closing a connection: its task {panic}\n")
        } else {
            exit_within(GRACE);
            format!("exiting: an essential task {panic}\n")
        };
        let backtrace = Backtrace::capture();
        if backtrace.status() == BacktraceStatus::Captured {
            report.push_str(&backtrace.to_string());
        }
        // Bypasses `tracing`: the panic may have come from it, and no filter should hide the report.
        let _ = Log::Queued.write(report.as_bytes());
    }));
}
