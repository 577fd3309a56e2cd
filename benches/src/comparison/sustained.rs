//! The open-loop run: requests arrive at a fixed rate for minutes, through snapshots and expiry.

use std::fmt::Write as _;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use lease_core::wire::Reply;

use super::disk_use::{DiskUse, LOG_FILE_MIB, Reading};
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
/// The [`growth`] of memory, or of the files other than the log. More indicates a leak, at any rate.
pub(crate) const GROWTH_LIMIT: Limit = AtMost(10.0);
/// The growth of a node's log between troughs, in MiB. Up to one file of purged entries can remain at a trough.
pub(crate) const LOG_GROWTH_LIMIT: Limit = AtMost(LOG_FILE_MIB);
/// A node keeps two snapshots, so its disk use settles only after as many.
const SNAPSHOTS_LIMIT: Limit = AtLeast(2.0);

const CLIENTS: usize = 256;
/// The run is divided into this many equal periods.
const PERIODS: u32 = 10;
/// The periods that are compared, counted from 0. The first two are warm-up.
const EARLY: Range<usize> = 2..6;
const LATE: Range<usize> = 6..10;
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

/// A request's latency, and when it was due.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Timing {
    latency: Duration,
    due: Duration,
}

impl Timing {
    fn show(self) -> String {
        format!(
            "{} at {:.1} s",
            time(micros(self.latency)),
            self.due.as_secs_f64()
        )
    }
}

/// The requests that were answered in some time.
#[derive(Default)]
struct Latencies {
    histogram: Histogram,
    longest: Timing,
}

impl Latencies {
    fn add(&mut self, timing: Timing) {
        self.histogram.add(timing.latency);
        self.longest = self.longest.max(timing);
    }
}

#[derive(Default)]
struct Replies {
    run: Latencies,
    period: Latencies,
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
                replies.run.add(Timing { latency, due });
                replies.period.add(Timing { latency, due });
                if reply != Reply::OK {
                    replies.errors += 1;
                    replies.first_error.get_or_insert_with(|| format!("{reply:?}"));
                }
            }
        }
        Ok(())
    }
}

/// What was observed in each period.
#[derive(Default)]
struct Usage {
    /// The peaks, summed over the nodes.
    memory: Vec<u64>,
    disk: Vec<u64>,
    nodes: Vec<DiskUse>,
    p999: Vec<f64>,
    longest: Vec<Timing>,
}

impl Usage {
    /// Each period's trough of the files other than the log, summed over the nodes.
    fn other_files(&self) -> Vec<u64> {
        let sum = |period: usize| {
            let troughs = self.nodes.iter().filter_map(|node| node.periods.get(period));
            troughs.map(|trough| trough.other).sum()
        };
        (0..PERIODS as usize).map(sum).collect()
    }

    /// The largest growth of any node's log, from its early to its late trough.
    fn log_growth(&self) -> f64 {
        let growth = |node: &DiskUse| node.log_trough(LATE) - node.log_trough(EARLY);
        self.nodes.iter().map(growth).fold(f64::MIN, f64::max)
    }

    /// The fewest snapshots of any node in the early or the late periods.
    fn snapshots(&self) -> usize {
        let fewest = |node: &DiskUse| node.snapshots(EARLY).min(node.snapshots(LATE));
        self.nodes.iter().map(fewest).min().unwrap_or(0)
    }

    /// A Markdown table with a column for each period.
    fn table(&self) -> Result<String, Error> {
        let sizes = |bytes: &[u64]| Vec::from_iter(bytes.iter().copied().map(mebibytes));
        let mut rows = vec![
            ("Period", (1..=PERIODS).map(|period| period.to_string()).collect()),
            ("---", vec!["---".to_owned(); PERIODS as usize]),
            ("p99.9", self.p999.iter().copied().map(time).collect()),
            (
                "Longest",
                self.longest.iter().copied().map(Timing::show).collect(),
            ),
            ("Peak memory", sizes(&self.memory)),
            ("Peak disk", sizes(&self.disk)),
            ("Trough of other files", sizes(&self.other_files())),
        ];
        for node in &self.nodes {
            let troughs = node.periods.iter().map(|trough| mebibytes(trough.log));
            rows.push(("Trough of a node's log", troughs.collect()));
        }
        let mut table = String::new();
        for (title, cells) in rows {
            writeln!(table, "| {title} | {} |", cells.join(" | "))?;
        }
        Ok(table)
    }
}

/// Samples the servers twice a second until the schedule ends.
async fn observe(running: &mut Running, schedule: &Schedule) -> Result<Usage, Error> {
    let directories = running.files.child("").read_dir()?.map(|entry| Ok(entry?.path()));
    let directories: Vec<_> = directories.collect::<Result<_, Error>>()?;
    let mut usage = Usage::default();
    usage.nodes.resize_with(directories.len(), DiskUse::default);
    for period in 1..=PERIODS {
        let (mut memory, mut disk) = (0, 0);
        usage.nodes.iter_mut().for_each(DiskUse::begin_period);
        while schedule.start.elapsed() < schedule.length * period / PERIODS {
            tokio::time::sleep(Duration::from_millis(500)).await;
            running.check()?;
            memory = memory.max(host::resident_bytes_of(&running.process_ids()));
            let readings = Vec::from_iter(directories.iter().map(|directory| Reading::of(directory)));
            disk = disk.max(readings.iter().map(Reading::bytes).sum());
            for (node, reading) in usage.nodes.iter_mut().zip(readings) {
                node.note(reading);
            }
        }
        let Latencies { histogram, longest } = std::mem::take(&mut schedule.replies().period);
        let p999 = histogram.exceeded_by_one_in(1_000);
        say(format_args!(
            "period {period} of {PERIODS}: p99.9 {}, longest {}, memory {}, disk {}",
            time(p999),
            longest.show(),
            mebibytes(memory),
            mebibytes(disk)
        ));
        usage.memory.push(memory);
        usage.disk.push(disk);
        usage.p999.push(p999);
        usage.longest.push(longest);
    }
    Ok(usage)
}

/// How far the largest size of the late periods exceeds that of the early ones, in percent.
fn growth(sizes: &[u64]) -> f64 {
    let largest = |periods: Range<usize>| {
        let sizes: &[u64] = sizes.get(periods).unwrap_or_default();
        sizes.iter().max().map_or(0.0, |size| *size as f64)
    };
    100.0 * (largest(LATE) / largest(EARLY) - 1.0)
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
    report.verdicts = judge_replies(&replies, held)
        .into_iter()
        .chain(judge_usage(&usage))
        .collect();
    report.appendix = format!(
        "\nLoad: {} `SET NX PX` per second for {} min on {}. Server CPU: {} per request.\n\n{}",
        thousands(rate),
        options.minutes,
        system.key().replace('-', " "),
        time(micros(cpu) / replies.run.histogram.len() as f64),
        usage.table()?,
    );
    Ok(())
}

const fn verdict(
    what: &'static str,
    details: String,
    measured: f64,
    unit: &'static str,
    limit: Limit,
) -> Verdict {
    Verdict {
        group: Group::Sustained,
        what,
        details,
        measured,
        unit: Unit::Suffix(unit),
        limit,
        baseline: None,
    }
}

fn judge_replies(replies: &Replies, held: i64) -> [Verdict; 3] {
    let Latencies { histogram, longest } = &replies.run;
    let [median, p99, p999] = [2, 100, 1_000].map(|n| histogram.exceeded_by_one_in(n));
    let latencies = format!(
        "Median {}, p99 {}, p99.9 {}, longest {}",
        time(median),
        time(p99),
        time(p999),
        longest.show()
    );
    let requests = format!("{} requests", thousands(histogram.len() as f64));
    let errors = replies.first_error.clone().unwrap_or(requests);
    let expired = (histogram.len() - replies.errors) as f64 - held as f64;
    let held = format!("{} held at the end", thousands(held as f64));
    [
        verdict("p99.9 latency / p99", latencies, p999 / p99, "", TAIL_LIMIT),
        verdict("Errors", errors, replies.errors as f64, "", AtMost(0.0)),
        verdict("Expired leases", held, expired, "", AtLeast(1.0)),
    ]
}

fn judge_usage(usage: &Usage) -> [Verdict; 4] {
    let periods = || "Periods 7 to 10 against 3 to 6".to_owned();
    let (memory, other_files) = (growth(&usage.memory), growth(&usage.other_files()));
    let fewest =
        "The fewest of a node in either set of periods; a low --rate needs more --minutes".to_owned();
    [
        verdict("Growth of peak memory", periods(), memory, "%", GROWTH_LIMIT),
        verdict(
            "Growth of a node's log",
            periods(),
            usage.log_growth(),
            " MiB",
            LOG_GROWTH_LIMIT,
        ),
        verdict("Growth of other files", periods(), other_files, "%", GROWTH_LIMIT),
        verdict("Snapshots", fewest, usage.snapshots() as f64, "", SNAPSHOTS_LIMIT),
    ]
}

#[cfg(test)]
mod tests {
    use super::super::disk_use::model::{self, Fault};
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

    #[test]
    fn the_longest_request_is_reported_with_its_time() {
        let mut latencies = Latencies::default();
        for (latency, due) in [(2, 100), (190, 31_500), (3, 40_000)] {
            let [latency, due] = [latency, due].map(Duration::from_millis);
            latencies.add(Timing { latency, due });
        }
        assert_eq!(latencies.longest.show(), "190.0 ms at 31.5 s");
    }

    /// The checks that fail for three modelled nodes with this fault.
    fn failures(run: u64, fault: Fault) -> Vec<&'static str> {
        let usage = Usage {
            memory: vec![1; PERIODS as usize],
            nodes: (0..3).map(|node| model::node(3 * run + node, fault)).collect(),
            ..Usage::default()
        };
        let failed = judge_usage(&usage).into_iter().filter(|verdict| !verdict.holds());
        failed.map(|verdict| verdict.what).collect()
    }

    #[test]
    fn only_a_lasting_growth_of_disk_use_fails() {
        for run in 0..20 {
            assert_eq!(failures(run, Fault::None), [""; 0]);
            assert_eq!(failures(run, Fault::KeepsTheLog), ["Growth of a node's log"]);
            assert_eq!(failures(run, Fault::SnapshotsGrow), ["Growth of other files"]);
            assert!(failures(run, Fault::StopsSnapshots).contains(&"Snapshots"));
        }
    }
}
