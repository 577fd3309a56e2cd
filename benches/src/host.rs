//! Describes and measures the host of a run.

use std::fs;
use std::process::Command;
use std::time::Duration;

/// The processor, its number of cores, the kernel, and the load of the last minute.
#[must_use]
pub fn describe() -> String {
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let kernel = read("/proc/sys/kernel/osrelease");
    format!(
        "{cores} x {}, Linux {}, load {}",
        processor(),
        kernel.trim(),
        load()
    )
}

/// The load of the last minute, as `uptime` shows it first.
#[must_use]
pub fn load() -> String {
    let load = read("/proc/loadavg");
    load.split(' ').next().unwrap_or_default().to_owned()
}

/// Waits until other programs' files are on disk. Linux would write those of the preceding build up to 30 s later, and
/// every sync on that disk would wait for them.
///
/// # Errors
/// The `sync` program is missing or fails.
pub fn finish_writes() -> std::io::Result<()> {
    let status = Command::new("sync").status();
    match status.map_err(|error| std::io::Error::other(format!("cannot run sync: {error}")))? {
        status if status.success() => Ok(()),
        status => Err(std::io::Error::other(format!("sync failed with {status}"))),
    }
}

/// The total resident memory of these processes, in bytes.
#[must_use]
pub fn resident_bytes_of(processes: &[u32]) -> u64 {
    let resident = |id: &u32| status_bytes(&id.to_string(), "VmRSS:");
    processes.iter().map(resident).sum()
}

/// The total user and system time of these processes and their finished children, in steps of 10 ms.
///
/// # Errors
/// A process does not exist.
pub fn cpu_time(processes: &[u32]) -> std::io::Result<Duration> {
    let mut hundredths = 0;
    for id in processes {
        let stat = fs::read_to_string(format!("/proc/{id}/stat"))?;
        // Fields 14 to 17. Field 2, the name, is in parentheses and may contain spaces.
        let fields = stat.rsplit(") ").next().unwrap_or_default().split(' ');
        hundredths += fields.skip(11).take(4).flat_map(str::parse::<u64>).sum::<u64>();
    }
    Ok(Duration::from_millis(hundredths * 10))
}

fn status_bytes(process: &str, field: &str) -> u64 {
    let status = read(&format!("/proc/{process}/status"));
    let line = status.lines().find_map(|line| line.strip_prefix(field));
    let kibibytes = line.and_then(|text| text.trim().strip_suffix(" kB")?.parse::<u64>().ok());
    kibibytes.unwrap_or(0).saturating_mul(1_024)
}

/// Returns the total time for which this process's threads were runnable but had no core, plus the whole host's steal
/// time. Contention between its own threads counts too. Returns zero if the kernel does not report these.
#[must_use]
pub fn kept_from_running() -> Duration {
    waited_for_a_core() + stolen()
}

fn waited_for_a_core() -> Duration {
    let Ok(threads) = fs::read_dir("/proc/self/task") else {
        return Duration::ZERO;
    };
    let waited = threads.filter_map(|thread| {
        let times = fs::read_to_string(thread.ok()?.path().join("schedstat")).ok()?;
        times.split(' ').nth(1)?.parse::<u64>().ok()
    });
    Duration::from_nanos(waited.sum())
}

/// Returns the steal time: the eighth number of the first line, in hundredths of a second.
fn stolen() -> Duration {
    let stat = read("/proc/stat");
    let hundredths = stat
        .split_whitespace()
        .nth(8)
        .and_then(|text| text.parse::<u64>().ok());
    Duration::from_millis(hundredths.unwrap_or(0).saturating_mul(10))
}

fn processor() -> String {
    let table = read("/proc/cpuinfo");
    let model = table.lines().find(|line| line.starts_with("model name"));
    let name = model.and_then(|line| line.split_once(": "));
    name.map_or_else(|| "processor".to_owned(), |(_, name)| name.to_owned())
}

/// What cannot be read is left out of the description.
fn read(path: &str) -> String {
    fs::read_to_string(path).unwrap_or_default()
}
