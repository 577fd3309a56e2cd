//! Divides the open file limit so that connections cannot use the descriptors that storage needs.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Fallback for macOS, which reports an unlimited hard limit but may reject a soft limit above `OPEN_MAX`.
const OPEN_MAX: u64 = 10_240;

/// Descriptors that the kernel's table has room for from the start. This covers the default connection limits.
const TABLE_SIZE: usize = 16_384;

/// Raises the soft limit to the hard limit.
pub(crate) fn raise_limit() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let set = |current| setrlimit(Resource::Nofile, Rlimit { current, maximum });
    if set(maximum).is_err() && current.is_some_and(|current| current < OPEN_MAX) {
        // `for_clients` reports a limit that stays too low.
        let _ = set(Some(OPEN_MAX));
    }
}

/// Grows the descriptor table in advance.
///
/// Whenever Linux doubles the table of a process with several threads, it blocks `accept` for 10 ms or more.
pub(crate) fn grow_table() {
    if let Ok(highest) = limit().min(TABLE_SIZE).saturating_sub(1).try_into() {
        // The table keeps its size when the copy is closed. After a failure, it grows on demand.
        drop(rustix::io::fcntl_dupfd_cloexec(std::io::stderr(), highest));
    }
}

fn limit() -> usize {
    let limit = getrlimit(Resource::Nofile).current;
    limit
        .and_then(|limit| limit.try_into().ok())
        .unwrap_or(usize::MAX)
}

/// Returns how many of the `wanted` client connections fit while `reserved` descriptors stay free, and logs a warning if
/// not all do. Under a very low limit, clients still get a quarter of the free descriptors.
#[must_use]
pub fn for_clients(wanted: usize, reserved: usize) -> usize {
    let open = std::fs::read_dir("/dev/fd").map_or(0, Iterator::count);
    let limit = limit();
    let free = limit.saturating_sub(open);
    let allowed = free.saturating_sub(reserved).max(free / 4).max(1).min(wanted);
    if allowed < wanted {
        let needed = wanted.saturating_add(reserved).saturating_add(open);
        tracing::warn!(
            "client connections are limited to {allowed} instead of {wanted} because the open file limit is {limit}; \
             raise it to at least {needed} (ulimit -n, or LimitNOFILE in systemd)"
        );
    }
    allowed
}

/// Returns how many of the `wanted` connections an admin or peer listener may hold: at most an eighth of the limit.
#[must_use]
pub fn for_internal_listener(wanted: usize) -> usize {
    wanted.min(limit() / 8)
}
