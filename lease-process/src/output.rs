//! Standard output and standard error that cannot block or fail the process.
//!
//! After [`start`], log lines go through a bounded queue to a writer thread. A line is dropped and counted if the
//! queue is full or the write fails.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use nix::sys::signal::{SigSet, Signal};

/// Several thousand lines.
const QUEUE_BYTES_MAX: usize = 1 << 20;
/// How long a blocked standard error may delay the ready line or the exit.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

static STARTED: AtomicBool = AtomicBool::new(false);
static DROPPED: AtomicU64 = AtomicU64::new(0);
static CHANGED: Condvar = Condvar::new();
static QUEUE: Mutex<Queue> = Mutex::new(Queue {
    lines: VecDeque::new(),
    bytes: 0,
});

struct Queue {
    lines: VecDeque<Vec<u8>>,
    /// Includes the line being written.
    bytes: usize,
}

/// A writer to standard error that never fails. Each call to `write` must be a whole log line.
#[derive(Debug, Clone, Copy)]
pub enum Log {
    /// Queues the line after [`start`], and writes it directly before.
    Queued,
    /// Writes the line on the calling thread, which may block.
    Direct,
}

impl Write for Log {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        match self {
            Self::Queued if STARTED.load(Ordering::Relaxed) => enqueue(line),
            Self::Queued | Self::Direct => write_line(line),
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns the number of log lines lost since the process started.
#[must_use]
pub fn dropped_lines() -> u64 {
    DROPPED.load(Ordering::Relaxed)
}

/// Prints a line to standard output. A server, which prints only its ready line, does so in the background.
///
/// # Errors
/// The write failed in a command that is not a server, or no thread could be started.
pub fn print(line: String) -> io::Result<()> {
    if !STARTED.load(Ordering::Relaxed) {
        return writeln!(io::stdout(), "{line}");
    }
    spawn_writer("stdout", move || {
        // Startup warnings come before the ready line.
        flush();
        // A whole line bypasses the buffer, so a failed write is not retried at exit.
        if let Err(error) = io::stdout().write_all(format!("{line}\n").as_bytes()) {
            tracing::warn!(%error, line, "cannot write to standard output");
        }
    })
}

/// Flushes the log when dropped. Keep it until `main` returns.
#[derive(Debug)]
#[must_use]
pub struct Writer(());

impl Drop for Writer {
    fn drop(&mut self) {
        flush();
    }
}

/// Starts the writer thread. This changes process-wide state, so only a binary should call it, and only once.
pub fn start() -> Writer {
    STARTED.store(spawn_writer("log", drain).is_ok(), Ordering::Relaxed);
    Writer(())
}

/// Waits briefly for the queued lines to be written.
pub(crate) fn flush() {
    drop(CHANGED.wait_timeout_while(lock(), FLUSH_TIMEOUT, |queue| queue.bytes > 0));
}

fn spawn_writer(name: &str, write: impl FnOnce() + Send + 'static) -> io::Result<()> {
    let thread = std::thread::Builder::new().name(name.to_owned()).spawn(|| {
        // A write past the file size limit would kill the process; one from a background job could stop it.
        let _ = SigSet::from_iter([Signal::SIGXFSZ, Signal::SIGTTOU]).thread_block();
        write();
    });
    thread.map(drop)
}

fn enqueue(line: &[u8]) {
    let mut queue = lock();
    if queue.bytes >= QUEUE_BYTES_MAX {
        DROPPED.fetch_add(1, Ordering::Relaxed);
        return;
    }
    queue.bytes += line.len();
    queue.lines.push_back(line.to_vec());
    CHANGED.notify_all();
}

fn drain() {
    let mut queue = lock();
    loop {
        while let Some(line) = queue.lines.pop_front() {
            drop(queue);
            write_line(&line);
            queue = lock();
            queue.bytes -= line.len();
        }
        CHANGED.notify_all();
        queue = CHANGED.wait(queue).unwrap_or_else(PoisonError::into_inner);
    }
}

fn write_line(line: &[u8]) {
    if io::stderr().write_all(line).is_err() {
        DROPPED.fetch_add(1, Ordering::Relaxed);
    }
}

fn lock() -> MutexGuard<'static, Queue> {
    QUEUE.lock().unwrap_or_else(PoisonError::into_inner)
}
