//! The open-loop run: requests arrive at a fixed rate for minutes, through snapshots and expiry.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fmt::Write as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use lease_core::wire::Reply;

use super::generator::all;
use super::options::Options;
use super::report::{Report, Verdict, mebibytes, thousands, time};
use super::resp::{Connection, unexpected};
use super::results::Cell;
use super::rows::{Group, Unit};
use super::servers::{Build, Running, Starter};
use super::slow::Speed;
use super::systems::System;
use super::trial;
use super::work::{TTL_MS, Work};
use crate::limit::Limit::{self, AtLeast, AtMost};
use crate::progress::say;
use crate::samples::micros;
use crate::stopwatch::Stopwatch;
use crate::{Error, host};

/// The p99.9 latency divided by the p99. A higher ratio indicates stalls, at any rate.
pub(crate) const TAIL_LIMIT: Limit = AtMost(4.0);
/// The [`growth`] of memory or disk use. More indicates a leak, at any rate.
pub(crate) const GROWTH_LIMIT: Limit = AtMost(10.0);

const CLIENTS: usize = 256;
/// The run is divided into this many equal periods.
const PERIODS: u32 = 10;
/// The most overdue requests that a client sends in one write.
const CATCH_UP_MAX: usize = 1_024;
/// The histogram's resolution, and its number of buckets. The last one also holds everything longer.
const BUCKET_US: usize = 100;
const BUCKETS: usize = 100_000;

/// Latencies, rounded up to a bucket.
#[derive(Clone)]
struct Histogram(Vec<u32>);

impl Default for Histogram {
    fn default() -> Self {
        Self(vec![0; BUCKETS])
    }
}

impl Histogram {
    fn add(&mut self, latency: Duration) {
        let bucket = usize::try_from(latency.as_micros()).unwrap_or(usize::MAX) / BUCKET_US;
        if let Some(count) = self.0.get_mut(bucket.min(BUCKETS - 1)) {
            *count += 1;
        }
    }

    fn len(&self) -> u64 {
        self.0.iter().copied().map(u64::from).sum()
    }

    /// The latency in microseconds that at most one in `n` exceeds.
    fn exceeded_by_one_in(&self, n: u64) -> f64 {
        let (allowed, mut above) = (self.len() / n, 0);
        let bucket = self.0.iter().rposition(|count| {
            above += u64::from(*count);
            above > allowed
        });
        bucket.map_or(0.0, |bucket| ((bucket + 1) * BUCKET_US) as f64)
    }
}

#[derive(Default)]
struct Replies {
    run: Histogram,
    period: Histogram,
    errors: u64,
    first_error: Option<String>,
}

/// The arrival schedule, shared by all clients.
struct Schedule {
    start: Stopwatch,
    rate: f64,
    length: Duration,
    replies: Mutex<Replies>,
}

impl Schedule {
    /// When the request with this number is to be sent.
    fn due(&self, number: u64) -> Duration {
        Duration::from_secs_f64(number as f64 / self.rate)
    }

    fn replies(&self) -> MutexGuard<'_, Replies> {
        self.replies.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sends every `CLIENTS`th request, starting at `first`. A client that is late sends all overdue requests at once.
    async fn send(self: Arc<Self>, mut connection: Connection, first: u64) -> Result<(), Error> {
        let ttl_ms = TTL_MS.to_string();
        let numbers = (first..)
            .step_by(CLIENTS)
            .take_while(|number| self.due(*number) < self.length);
        let (mut numbers, mut batch) = (numbers.peekable(), Vec::new());
        while let Some(&next) = numbers.peek() {
            if let Some(early) = self.due(next).checked_sub(self.start.elapsed()) {
                tokio::time::sleep(early).await;
            }
            let now = self.start.elapsed().max(self.due(next));
            while batch.len() < CATCH_UP_MAX
                && let Some(number) = numbers.next_if(|number| self.due(*number) <= now)
            {
                connection.add_set(number, ttl_ms.as_bytes());
                batch.push(self.due(number));
            }
            connection.send().await?;
            for due in batch.drain(..) {
                let reply = connection.receive_any().await?;
                let (latency, mut replies) = (self.start.elapsed().saturating_sub(due), self.replies());
                replies.run.add(latency);
                replies.period.add(latency);
                if reply != Reply::OK {
                    replies.errors += 1;
                    replies.first_error.get_or_insert_with(|| format!("{reply:?}"));
                }
            }
        }
        Ok(())
    }
}

/// The peaks of each period, summed over the nodes, and the snapshot files seen at any node.
#[derive(Default)]
struct Usage {
    memory: Vec<u64>,
    disk: Vec<u64>,
    p999: Vec<f64>,
    snapshots: BTreeSet<OsString>,
}

/// Samples the servers twice a second until the schedule ends.
async fn observe(running: &mut Running, schedule: &Schedule) -> Result<Usage, Error> {
    let mut usage = Usage::default();
    for period in 1..=PERIODS {
        let (mut memory, mut disk) = (0, 0);
        while schedule.start.elapsed() < schedule.length * period / PERIODS {
            tokio::time::sleep(Duration::from_millis(500)).await;
            running.check()?;
            memory = memory.max(host::resident_bytes_of(&running.process_ids()));
            disk = disk.max(disk_bytes(&running.files.child(""), &mut usage.snapshots));
        }
        let p999 = std::mem::take(&mut schedule.replies().period).exceeded_by_one_in(1_000);
        say(format_args!(
            "period {period} of {PERIODS}: p99.9 {}, memory {}, disk {}",
            time(p999),
            mebibytes(memory),
            mebibytes(disk)
        ));
        usage.memory.push(memory);
        usage.disk.push(disk);
        usage.p999.push(p999);
    }
    Ok(usage)
}

/// The space allocated below `path`. Files that disappear meanwhile are skipped.
fn disk_bytes(path: &Path, snapshots: &mut BTreeSet<OsString>) -> u64 {
    if path.extension().is_some_and(|extension| extension == "snapshot") {
        snapshots.insert(path.into());
    }
    let entries = path.read_dir().into_iter().flatten().flatten();
    let below: u64 = entries.map(|entry| disk_bytes(&entry.path(), snapshots)).sum();
    below + path.metadata().map_or(0, |metadata| metadata.blocks() * 512)
}

/// How far the peak of periods 7 to 10 exceeds that of periods 3 to 6, in percent. Periods 1 and 2 are warm-up.
fn growth(peaks: &[u64]) -> f64 {
    let peak = |skipped| {
        peaks
            .iter()
            .skip(skipped)
            .take(4)
            .max()
            .map_or(0.0, |peak| *peak as f64)
    };
    100.0 * (peak(6) / peak(2) - 1.0)
}

/// Measures the maximum rate of `SET`.
async fn maximum(starter: &Starter, options: &Options, system: System) -> Result<f64, Error> {
    let cell = Cell::new(Work::Set, CLIENTS, system);
    let trial = trial::run(starter, options, vec![(cell, Build::Current)], Speed::Native).await?;
    Ok(trial.results.rate(cell).ok_or("no maximum was measured")?)
}

/// Runs at the requested rate, or at half of the maximum, on fresh servers.
pub(super) async fn run(
    starter: &Starter,
    options: &Options,
    system: System,
    report: &mut Report,
) -> Result<(), Error> {
    let rate = match options.rate {
        Some(rate) => rate as f64,
        None => maximum(starter, options, system).await? / 2.0,
    };
    say(format_args!("{} requests per second", thousands(rate)));
    let mut running = starter.start(system, Build::Current, Speed::Native).await?;
    let (leader, servers) = (running.leader()?, running.process_ids());
    let connections = all((0..CLIENTS).map(|_| Connection::open(leader))).await?;
    let cpu_before = host::cpu_time(&servers)?;
    let schedule = Arc::new(Schedule {
        start: Stopwatch::start(),
        rate,
        length: Duration::from_secs(60) * options.minutes.into(),
        replies: Mutex::default(),
    });
    let send = |(connection, first)| Arc::clone(&schedule).send(connection, first);
    let clients = all(connections.into_iter().zip(0..).map(send));
    let (_, usage) = tokio::try_join!(clients, observe(&mut running, &schedule))?;
    let cpu = host::cpu_time(&servers)?.saturating_sub(cpu_before);
    let held = match Connection::open(leader).await?.call(&["DBSIZE"]).await? {
        Reply::Integer(held) => held,
        other => return Err(unexpected("DBSIZE", &other)),
    };
    let replies = schedule.replies();
    report.verdicts = judge(&replies, &usage, held, system);
    report.appendix = format!(
        "\nLoad: {} `SET NX PX` per second for {} min on {}. Server CPU: {} per request.\n\n\
         | Period |{}\n|---|{}\n",
        thousands(rate),
        options.minutes,
        system.key().replace('-', " "),
        time(micros(cpu) / replies.run.len() as f64),
        String::from_iter((1..=PERIODS).flat_map(|period| [
            " ".to_owned(),
            period.to_string(),
            " |".to_owned()
        ])),
        "---|".repeat(usage.p999.len()),
    );
    let sizes = |peaks: &[u64]| Vec::from_iter(peaks.iter().copied().map(mebibytes));
    let latencies = usage.p999.iter().copied().map(time).collect();
    for (title, cells) in [
        ("p99.9", latencies),
        ("Peak memory", sizes(&usage.memory)),
        ("Peak disk", sizes(&usage.disk)),
    ] {
        writeln!(report.appendix, "| {title} | {} |", cells.join(" | "))?;
    }
    Ok(())
}

fn judge(replies: &Replies, usage: &Usage, held: i64, system: System) -> Vec<Verdict> {
    let verdict = |what, details, measured, unit, limit| Verdict {
        group: Group::Sustained,
        what,
        details,
        measured,
        unit: Unit::Suffix(unit),
        limit,
        baseline: None,
    };
    let [median, p99, p999, longest] = [2, 100, 1_000, u64::MAX].map(|n| replies.run.exceeded_by_one_in(n));
    let latencies = format!(
        "Median {}, p99 {}, p99.9 {}, longest {}",
        time(median),
        time(p99),
        time(p999),
        time(longest)
    );
    let requests = format!("{} requests", thousands(replies.run.len() as f64));
    let errors = replies.first_error.clone().unwrap_or(requests);
    let periods = || "Periods 7 to 10 against 3 to 6".to_owned();
    let snapshots = (usage.snapshots.len() / system.nodes()) as f64;
    let expired = (replies.run.len() - replies.errors) as f64 - held as f64;
    let held = format!("{} held at the end", thousands(held as f64));
    vec![
        verdict("p99.9 latency / p99", latencies, p999 / p99, "", TAIL_LIMIT),
        verdict("Errors", errors, replies.errors as f64, "", AtMost(0.0)),
        verdict(
            "Growth of peak memory",
            periods(),
            growth(&usage.memory),
            "%",
            GROWTH_LIMIT,
        ),
        verdict(
            "Growth of peak disk use",
            periods(),
            growth(&usage.disk),
            "%",
            GROWTH_LIMIT,
        ),
        verdict("Snapshots", "Per node".to_owned(), snapshots, "", AtLeast(1.0)),
        verdict("Expired leases", held, expired, "", AtLeast(1.0)),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_rounded_up() {
        let mut latencies = Histogram::default();
        (0..1_000).for_each(|millis| latencies.add(Duration::from_millis(millis)));
        let read = [2, 1_000, u64::MAX].map(|n| latencies.exceeded_by_one_in(n));
        assert_eq!(read, [499_100.0, 998_100.0, 999_100.0]);
    }

    #[test]
    fn growth_ignores_the_warm_up_and_a_sawtooth() {
        assert_eq!(growth(&[1, 900, 50, 80, 50, 80, 50, 80, 50, 60]), 0.0);
        assert_eq!(growth(&[3, 4, 5, 6, 7, 8, 9, 10, 11, 12]), 50.0);
    }
}
