//! What shall fail, as the order file says it.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

/// A group of calls that fail together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operation {
    /// Whatever makes written data durable.
    Sync,
    /// Whatever writes data.
    Write,
    /// Writes to standard error.
    Log,
}

/// Where the faults of this process come from.
struct Source {
    under: PathBuf,
    order: PathBuf,
    /// Whether what is not synced is noted, to be taken.
    unsynced: bool,
}

/// What is ordered for a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    /// It fails with this error.
    Error(libc::c_int),
    /// It hangs for as long as the order stands, and is then done as always.
    Hang,
}

/// Between two looks at an order to hang, in microseconds.
const LOOK_EVERY_MICROS: libc::useconds_t = 2_000;

/// The error that `operation` on this file descriptor shall fail with, if any. Comes back once it is not ordered to hang.
pub(crate) fn fault(operation: Operation, descriptor: libc::c_int) -> Option<libc::c_int> {
    let (source, device) = match operation {
        Operation::Log => (source()?, "log"),
        Operation::Sync | Operation::Write => (source_of(descriptor)?, "disk"),
    };
    let mut confirmed = None;
    loop {
        // Not there: no fault is in force.
        let orders = std::fs::read_to_string(&source.order).ok()?;
        let fault = ordered(&orders, operation)?;
        if is_spared(&orders) {
            return None;
        }
        if confirmed.replace(fault) != Some(fault) {
            confirm(&format!("the {device} meets {operation:?} with {fault:?}"));
        }
        match fault {
            Fault::Error(error) => return Some(error),
            // SAFETY: it takes a number.
            Fault::Hang => unsafe { libc::usleep(LOOK_EVERY_MICROS) },
        };
    }
}

/// Whether a call that would meet a fault is one of the first N that `spare N` lets pass.
fn is_spared(orders: &str) -> bool {
    static MET: AtomicU64 = AtomicU64::new(0);
    let spared = |line: &str| line.trim().strip_prefix("spare ")?.parse::<u64>().ok();
    let spared = orders.lines().find_map(spared);
    spared.is_some_and(|spared| MET.fetch_add(1, Ordering::Relaxed) < spared)
}

/// Whether what is written to this file descriptor and not synced may be taken.
pub(crate) fn takes_unsynced(descriptor: libc::c_int) -> bool {
    // Most processes are not asked for this, and write a lot.
    source().is_some_and(|source| source.unsynced) && source_of(descriptor).is_some()
}

/// Whether this very order is in force.
pub(crate) fn stands(order: &str) -> bool {
    in_force().lines().any(|line| line.trim() == order)
}

/// By how much the wall clock is ahead.
pub(crate) fn clock_offset_seconds() -> i64 {
    let offset = |line: &str| line.trim().strip_prefix("clock ")?.parse().ok();
    in_force().lines().find_map(offset).unwrap_or(0)
}

/// Says that a fault has taken effect, if that is asked for.
pub(crate) fn confirm(what: &str) {
    if std::env::var_os("FAULTS_CONFIRM").is_some() {
        let line = format!("faults: {what}\n");
        crate::calls::write_through(libc::STDERR_FILENO, line.as_ptr().cast(), line.len());
    }
}

/// Under the order `report writes`, confirms a positioned write to a log file.
pub(crate) fn report_write(descriptor: libc::c_int, offset: i64, len: usize) {
    if !stands("report writes") {
        return;
    }
    let path = std::fs::read_link(format!("/proc/self/fd/{descriptor}"));
    if path.is_ok_and(|path| path.extension().is_some_and(|suffix| suffix == "wal")) {
        confirm(&format!("the log is written at {offset} for {len}"));
    }
}

/// The orders that stand now, one a line.
pub(crate) fn in_force() -> String {
    let orders = source().and_then(|source| std::fs::read_to_string(&source.order).ok());
    orders.unwrap_or_default()
}

/// The source of faults, if this file descriptor is one of those that it is for.
fn source_of(descriptor: libc::c_int) -> Option<&'static Source> {
    let source = source()?;
    let path = std::fs::read_link(format!("/proc/self/fd/{descriptor}")).ok()?;
    path.starts_with(&source.under).then_some(source)
}

fn source() -> Option<&'static Source> {
    static SOURCE: OnceLock<Option<Source>> = OnceLock::new();
    SOURCE.get_or_init(read_source).as_ref()
}

fn read_source() -> Option<Source> {
    // The kernel shows real paths, so a link on the way to the directory must be followed here.
    let under = std::fs::canonicalize(std::env::var_os("FAULTS_UNDER")?).ok()?;
    let order = Path::new(&std::env::var_os("FAULTS_ORDER")?).to_owned();
    Some(Source {
        under,
        order,
        unsynced: std::env::var_os("FAULTS_UNSYNCED").is_some(),
    })
}

fn ordered(orders: &str, operation: Operation) -> Option<Fault> {
    orders.lines().find_map(|line| {
        let (word, fault) = line.trim().split_once(' ')?;
        (parse_operation(word)? == operation).then(|| parse_fault(fault.trim()))?
    })
}

fn parse_operation(word: &str) -> Option<Operation> {
    match word {
        "sync" => Some(Operation::Sync),
        "log" => Some(Operation::Log),
        "write" => Some(Operation::Write),
        _ => None,
    }
}

fn parse_fault(name: &str) -> Option<Fault> {
    match name {
        "EIO" => Some(Fault::Error(libc::EIO)),
        "ENOSPC" => Some(Fault::Error(libc::ENOSPC)),
        "EDQUOT" => Some(Fault::Error(libc::EDQUOT)),
        "EPIPE" => Some(Fault::Error(libc::EPIPE)),
        "hangs" => Some(Fault::Hang),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_order_names_an_operation_and_its_error() {
        let sync = |orders| ordered(orders, Operation::Sync);
        assert_eq!(sync("sync EIO\n"), Some(Fault::Error(libc::EIO)));
        let second = sync("# nothing yet\n  sync   ENOSPC ");
        assert_eq!(second, Some(Fault::Error(libc::ENOSPC)));
        assert_eq!(sync("sync hangs\n"), Some(Fault::Hang));
        for nothing in ["", "sync", "sync EWHATEVER", "write EIO"] {
            assert_eq!(sync(nothing), None, "{nothing}");
        }
    }
}
