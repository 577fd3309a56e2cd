//! The terminal belongs to one process group at a time, so `fence` passes it between its own group and the command's.
//!
//! The command has it from the start, unless `fence` is part of a pipeline. A pager there is in `fence`'s group, so each
//! group then gets the terminal when it uses it. The system reports such a use by SIGTTIN or SIGTTOU to the whole group.

use std::fs::File;
use std::io;
use std::os::fd::{AsFd as _, BorrowedFd};

use lease_process::signals::is_ignored;
use nix::sys::signal::{SigSet, SigmaskHow, Signal, raise};
use rustix::fs::{FileType, fstat};
use rustix::process::{Pid, kill_current_process_group};
use rustix::termios::{tcgetpgrp, tcsetpgrp};
use tokio::sync::mpsc;

use super::processes::own_group;

/// By default, each of these would stop `fence` and its renewals, and leave the job running.
const STOP_SIGNALS: [Signal; 3] = [Signal::SIGTSTP, Signal::SIGTTIN, Signal::SIGTTOU];

/// Calls `start` with the stop signals blocked, so that the threads which it starts never receive them.
pub(crate) fn without_stop_signals<T>(start: impl FnOnce() -> T) -> T {
    let before = SigSet::from_iter(STOP_SIGNALS).thread_swap_mask(SigmaskHow::SIG_BLOCK);
    let started = start();
    if let Ok(before) = before {
        let _ = before.thread_set_mask();
    }
    started
}

/// Blocks the stop signals in the calling thread.
pub(crate) fn block_stop_signals() {
    // This fails only for an invalid signal.
    let _ = SigSet::from_iter(STOP_SIGNALS).thread_block();
}

/// The terminal of this process.
#[derive(Debug)]
pub(super) struct Terminal {
    device: File,
    stop_signals: mpsc::Receiver<Signal>,
}

impl Terminal {
    /// `None` where there is none, as under cron. From now on, the stop signals are received instead of stopping `fence`.
    ///
    /// They are blocked and awaited, because a handler could not be removed for [`Terminal::suspend`]. A new process would
    /// inherit that, so the job must have started.
    pub(super) fn open() -> io::Result<Option<Self>> {
        let Ok(device) = File::options().read(true).write(true).open("/dev/tty") else {
            return Ok(None);
        };
        block_stop_signals();
        let (sender, stop_signals) = mpsc::channel(STOP_SIGNALS.len());
        std::thread::Builder::new().spawn(move || {
            while let Ok(signal) = SigSet::from_iter(STOP_SIGNALS).wait() {
                let _ = sender.try_send(signal);
            }
        })?;
        Ok(Some(Self { device, stop_signals }))
    }

    /// Waits for a stop signal to this process.
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub(super) async fn stop_signal(&mut self) -> Option<Signal> {
        self.stop_signals.recv().await
    }

    /// Stops this process's group by one of the stop signals, and returns when it is continued.
    pub(super) fn suspend_group(&mut self, signal: rustix::process::Signal) {
        let unblocked = SigSet::from_iter(STOP_SIGNALS).thread_unblock();
        self.resume(
            unblocked
                .map_err(io::Error::from)
                .and_then(|()| Ok(kill_current_process_group(signal)?)),
        );
    }

    /// Stops only this process, after a Ctrl-Z that the rest of its group has received too.
    pub(super) fn suspend(&mut self) {
        let stopped = raise(Signal::SIGTSTP).and_then(|()| SigSet::from_iter(STOP_SIGNALS).thread_unblock());
        self.resume(stopped.map_err(io::Error::from));
    }

    fn resume(&mut self, suspended: io::Result<()>) {
        if let Err(error) = suspended {
            tracing::error!(%error, "cannot suspend fence along with the command");
        }
        block_stop_signals();
        while self.stop_signals.try_recv().is_ok() {}
    }

    pub(super) fn is_ours(&self) -> bool {
        own_group().is_some_and(|own| self.belongs_to(own))
    }

    pub(super) fn belongs_to(&self, group: Pid) -> bool {
        tcgetpgrp(&self.device) == Ok(group)
    }

    /// Gives it to another group if it is ours; whether that group has it now.
    pub(super) fn hand_to(&self, group: Pid) -> bool {
        own_group().is_some_and(|own| self.pass(own, group))
    }

    /// Takes it from a group that has it, and returns whether this process's group has it now.
    pub(super) fn take_back(&self, group: Pid) -> bool {
        own_group().is_some_and(|own| self.pass(group, own))
    }

    /// A process in the background may do this only because it blocks SIGTTOU.
    fn pass(&self, from: Pid, to: Pid) -> bool {
        if self.belongs_to(from)
            && let Err(error) = tcsetpgrp(&self.device, to)
        {
            tracing::debug!(%error, "cannot change the foreground process group");
        }
        self.belongs_to(to)
    }
}

/// Whether the job gets the terminal only when it uses it. A job that inherits SIGTTIN as ignored, as in `$(fence lock ..)`
/// at a prompt, could never ask.
pub(super) fn is_shared() -> bool {
    is_in_a_pipeline() && !is_ignored(Signal::SIGTTIN as i32)
}

/// Whether a standard stream of this process is a pipe. Some shells make their pipes from sockets.
fn is_in_a_pipeline() -> bool {
    let is_pipe = |stream: BorrowedFd<'_>| {
        let kind = fstat(stream).map(|stat| FileType::from_raw_mode(stat.st_mode));
        matches!(kind, Ok(FileType::Fifo | FileType::Socket))
    };
    is_pipe(io::stdin().as_fd()) || is_pipe(io::stdout().as_fd()) || is_pipe(io::stderr().as_fd())
}
