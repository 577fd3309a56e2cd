//! Reads the directives in the file that `FAULTS_ORDER` names.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

/// A group of calls that fail together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operation {
    /// Calls that make written data durable.
    Sync,
    /// Calls that write data.
    Write,
    /// Writes to standard error.
    Log,
}

/// This process's fault settings, from its environment.
struct Source {
    under: PathBuf,
    order: PathBuf,
    /// Whether unsynced writes are tracked, so that a power cut can undo them.
    unsynced: bool,
}

/// The fault to inject into a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    /// The call fails with this error.
    Error(libc::c_int),
    /// The call blocks while the directive is active, and then proceeds normally.
    Hang,
}

/// How often a blocked call rereads the directives, in microseconds.
const LOOK_EVERY_MICROS: libc::useconds_t = 2_000;

/// Returns the error that `operation` on this descriptor must fail with, if any. Blocks while a directive says to hang.
pub(crate) fn fault(operation: Operation, descriptor: libc::c_int) -> Option<libc::c_int> {
    let (source, device) = match operation {
        Operation::Log => (source()?, "log"),
        Operation::Sync | Operation::Write => (source_of(descriptor)?, "disk"),
    };
    let mut confirmed = None;
    loop {
        // A missing file means that no fault is active.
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
            // SAFETY: the argument is a plain integer.
            Fault::Hang => unsafe { libc::usleep(LOOK_EVERY_MICROS) },
        };
    }
}

/// Whether this call is among the first N that `spare N` exempts from a fault.
fn is_spared(orders: &str) -> bool {
    static MET: AtomicU64 = AtomicU64::new(0);
    let spared = |line: &str| line.trim().strip_prefix("spare ")?.parse::<u64>().ok();
    let spared = orders.lines().find_map(spared);
    spared.is_some_and(|spared| MET.fetch_add(1, Ordering::Relaxed) < spared)
}

/// Whether unsynced writes to this descriptor are tracked.
pub(crate) fn takes_unsynced(descriptor: libc::c_int) -> bool {
    // Do the cheap check first. Most processes do not track writes, and they write often.
    source().is_some_and(|source| source.unsynced) && source_of(descriptor).is_some()
}

/// Whether a sync of this descriptor must succeed without reaching the disk.
pub(crate) fn skips_sync(descriptor: libc::c_int) -> bool {
    stands("sync lies") && source_of(descriptor).is_some()
}

/// Whether exactly this directive is active.
pub(crate) fn stands(order: &str) -> bool {
    in_force().lines().any(|line| line.trim() == order)
}

/// Returns how far the wall clock is set ahead.
pub(crate) fn clock_offset_seconds() -> i64 {
    let offset = |line: &str| line.trim().strip_prefix("clock ")?.parse().ok();
    in_force().lines().find_map(offset).unwrap_or(0)
}

/// Logs that a fault has taken effect, if `FAULTS_CONFIRM` is set.
pub(crate) fn confirm(what: &str) {
    if std::env::var_os("FAULTS_CONFIRM").is_some() {
        let line = format!("faults: {what}\n");
        crate::calls::write_through(libc::STDERR_FILENO, line.as_ptr().cast(), line.len());
    }
}

/// Under the directive `report writes`, logs a positioned write to a log file.
pub(crate) fn report_write(descriptor: libc::c_int, offset: i64, len: usize) {
    if !stands("report writes") {
        return;
    }
    let path = std::fs::read_link(format!("/proc/self/fd/{descriptor}"));
    if path.is_ok_and(|path| path.extension().is_some_and(|suffix| suffix == "wal")) {
        confirm(&format!("the log is written at {offset} for {len}"));
    }
}

/// Returns the active directives, one per line.
pub(crate) fn in_force() -> String {
    let orders = source().and_then(|source| std::fs::read_to_string(&source.order).ok());
    orders.unwrap_or_default()
}

/// Returns the fault settings, if this descriptor is a file under `FAULTS_UNDER`.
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
    // The kernel reports real paths, so resolve any symbolic links in the directory's path.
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
