//! The store's latency buckets, for Prometheus and the dashboard.

use std::time::Duration;

use lease_process::metrics::{Durations, Exposition};
use serde::Serialize;

/// Upper bounds in seconds, from a commit in memory to a request's timeout.
const BOUNDS: [f64; 14] = [
    0.00005, 0.0001, 0.0002, 0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.5, 1.0, 2.0,
];

#[derive(Debug)]
pub(crate) struct Histogram(Durations);

impl Default for Histogram {
    fn default() -> Self {
        Self(Durations::new(&BOUNDS))
    }
}

/// The number of observations at or below a bound.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub(crate) struct Within {
    /// `None` is the unbounded bucket.
    pub(crate) within_ms: Option<f64>,
    pub(crate) count: u64,
}

impl Histogram {
    pub(crate) fn note(&self, took: Duration) {
        self.0.observe(took);
    }

    /// The counts are cumulative.
    pub(crate) fn read(&self) -> Vec<Within> {
        let within = |(bound, count): (f64, u64)| Within {
            within_ms: bound.is_finite().then_some(bound * 1_000.0),
            count,
        };
        self.0.buckets().into_iter().map(within).collect()
    }

    pub(crate) fn expose(&self, out: &mut Exposition, name: &str, help: &str) {
        out.durations(name, help, &self.0);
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
