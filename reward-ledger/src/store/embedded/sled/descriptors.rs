//! Waits for a free file descriptor. The ledger shares the process's limit with the application's connections.

use std::io;
use std::thread;
use std::time::Duration;

const PAUSE: Duration = Duration::from_millis(20);

/// Repeats `open` while no descriptor is free. Unlike a failed write, this failure leaves every file as it was.
pub(super) fn when_free<T>(mut open: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let mut has_warned = false;
    loop {
        match open() {
            Err(error) if are_exhausted(&error) => {
                if !std::mem::replace(&mut has_warned, true) {
                    tracing::warn!(%error, "the ledger waits for a file descriptor; raise the limit on open files");
                }
                thread::park_timeout(PAUSE);
            }
            result => return result,
        }
    }
}

#[cfg(unix)]
pub(super) fn are_exhausted(error: &io::Error) -> bool {
    use rustix::io::Errno;
    matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE))
}

#[cfg(not(unix))]
pub(super) fn are_exhausted(_error: &io::Error) -> bool {
    false
}
