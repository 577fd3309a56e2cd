//! Times that something took, counted by how long.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use lease_process::metrics::Exposition;
use serde::Serialize;

/// Upper bounds in microseconds: from a store in memory to the time after which an outcome is given up.
const BOUNDS: [u64; 14] = [
    50, 100, 200, 500, 1_000, 2_000, 5_000, 10_000, 20_000, 50_000, 100_000, 500_000, 1_000_000, 2_000_000,
];

/// Counts of times by their length. What is read of it while it is written may be one or two ahead of itself.
#[derive(Debug, Default)]
pub(crate) struct Histogram {
    bounded: [AtomicU64; BOUNDS.len()],
    longer: AtomicU64,
    micros: AtomicU64,
}

/// How many took no longer than a bound.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub(crate) struct Within {
    /// `None` for all of them.
    pub(crate) within_ms: Option<f64>,
    pub(crate) count: u64,
}

impl Histogram {
    pub(crate) fn note(&self, took: Duration) {
        let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        let place = BOUNDS.partition_point(|&bound| bound < micros);
        let count = self.bounded.get(place).unwrap_or(&self.longer);
        count.fetch_add(1, Ordering::Relaxed);
        self.micros.fetch_add(micros, Ordering::Relaxed);
    }

    /// Each count holds those before it.
    pub(crate) fn read(&self) -> Vec<Within> {
        let millis = |&micros| Duration::from_micros(micros).as_secs_f64() * 1_000.0;
        let buckets = self.bounded.iter().chain([&self.longer]).enumerate();
        let mut count = 0_u64;
        let within = buckets.map(|(index, bucket)| {
            count = count.saturating_add(bucket.load(Ordering::Relaxed));
            let within_ms = BOUNDS.get(index).map(millis);
            Within { within_ms, count }
        });
        within.collect()
    }

    pub(crate) fn expose(&self, out: &mut Exposition, name: &str, help: &str) {
        let bucket = |it: Within| (it.within_ms.unwrap_or(f64::INFINITY) / 1_000.0, it.count);
        let buckets: Vec<_> = self.read().into_iter().map(bucket).collect();
        let sum = Duration::from_micros(self.micros.load(Ordering::Relaxed));
        out.histogram(name, help, &buckets, sum.as_secs_f64());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_counts_up_to_its_bound_and_for_all_above() {
        let histogram = Histogram::default();
        for micros in [0, 50, 51, 2_000_000, 2_000_001] {
            histogram.note(Duration::from_micros(micros));
        }
        let counts: Vec<u64> = histogram.read().iter().map(|within| within.count).collect();
        assert_eq!(counts, [2, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 4, 5]);
        let mut out = Exposition::default();
        histogram.expose(&mut out, "took_seconds", "How long it took.");
        let text = out.into_text();
        assert!(text.starts_with("# HELP took_seconds How long it took.\n# TYPE took_seconds histogram\n"));
        assert!(text.contains("took_seconds_bucket{le=\"0.0001\"} 3\n"), "{text}");
        assert!(
            text.ends_with(
                "took_seconds_bucket{le=\"+Inf\"} 5\ntook_seconds_sum 4.000102\ntook_seconds_count 5\n"
            ),
            "{text}"
        );
    }
}
