//! Prometheus exposition of values that the caller samples at scrape time.
//!
//! Servers count in their own atomics, so serving a request involves no registry, lock or label lookup.

use std::time::Duration;

use prometheus::core::Metric as _;
use prometheus::proto::{Counter, Gauge, LabelPair, Metric, MetricFamily, MetricType};
use prometheus::{HistogramOpts, TextEncoder};

/// The media type of an [`Exposition`].
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The type of a metric whose samples are single numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A value that only increases.
    Counter,
    /// A value that may also decrease.
    Gauge,
}

/// A histogram of durations. Recording one takes no lock.
#[derive(Debug)]
pub struct Durations(prometheus::Histogram);

impl Durations {
    /// Creates a histogram whose buckets have these upper bounds, in seconds.
    ///
    /// # Panics
    /// If the bounds do not ascend.
    #[must_use]
    #[expect(clippy::expect_used, reason = "the bounds are constants")]
    pub fn new(bounds: &'static [f64]) -> Self {
        // The library requires a name and a description. `Exposition::durations` supplies the exported ones.
        let options = HistogramOpts::new("seconds", "Durations.").buckets(bounds.to_vec());
        Self(prometheus::Histogram::with_opts(options).expect("the bounds must ascend"))
    }

    /// Records a duration.
    pub fn observe(&self, duration: Duration) {
        self.0.observe(duration.as_secs_f64());
    }

    /// Returns each upper bound with its cumulative count. The last bound is infinite.
    #[must_use]
    pub fn buckets(&self) -> Vec<(f64, u64)> {
        let metric = self.0.metric();
        let histogram = metric.get_histogram();
        let finite = histogram.get_bucket().iter();
        let finite = finite.map(|bucket| (bucket.upper_bound(), bucket.cumulative_count()));
        finite
            .chain([(f64::INFINITY, histogram.get_sample_count())])
            .collect()
    }
}

/// A scrape response in the Prometheus text format. Like Prometheus, it rounds integers above 2^53.
#[derive(Debug, Default)]
pub struct Exposition(String);

impl Exposition {
    /// Adds a counter without labels.
    pub fn counter(&mut self, name: &str, help: &str, value: u64) {
        self.labeled(Kind::Counter, name, help, [([], value)]);
    }

    /// Adds a gauge without labels.
    pub fn gauge(&mut self, name: &str, help: &str, value: u64) {
        self.float_gauge(name, help, value as f64);
    }

    /// Adds a gauge without labels whose value may be fractional.
    pub fn float_gauge(&mut self, name: &str, help: &str, value: f64) {
        self.family(MetricType::GAUGE, name, help, vec![sample(Kind::Gauge, value)]);
    }

    /// Adds a metric with one sample for each set of label names and values.
    pub fn labeled<const N: usize>(
        &mut self,
        kind: Kind,
        name: &str,
        help: &str,
        samples: impl IntoIterator<Item = ([(&'static str, String); N], u64)>,
    ) {
        let samples = samples.into_iter().map(|(labels, value)| (labels, value as f64));
        self.float_labeled(kind, name, help, samples);
    }

    /// Like [`Exposition::labeled`], for fractional values.
    pub fn float_labeled<const N: usize>(
        &mut self,
        kind: Kind,
        name: &str,
        help: &str,
        samples: impl IntoIterator<Item = ([(&'static str, String); N], f64)>,
    ) {
        let samples = samples.into_iter().map(|(labels, value)| {
            let mut metric = sample(kind, value);
            metric.set_label(labels.into_iter().map(label).collect());
            metric
        });
        let kind = match kind {
            Kind::Counter => MetricType::COUNTER,
            Kind::Gauge => MetricType::GAUGE,
        };
        self.family(kind, name, help, samples.collect());
    }

    /// Adds a histogram of durations, in seconds.
    pub fn durations(&mut self, name: &str, help: &str, durations: &Durations) {
        self.family(MetricType::HISTOGRAM, name, help, vec![durations.0.metric()]);
    }

    /// Adds the program's version as the label of the gauge `build_info`, and on Linux the standard `process_*` metrics.
    pub fn process(&mut self, build_info: &str, version: &str) {
        let labels = [("version", version.to_owned())];
        self.labeled(Kind::Gauge, build_info, "The program's version.", [(labels, 1)]);
        #[cfg(target_os = "linux")]
        {
            use prometheus::core::Collector as _;
            use prometheus::process_collector::ProcessCollector;

            // The encoder refuses only a metric without a name or samples, and the collector returns none.
            let _ = TextEncoder.encode_utf8(&ProcessCollector::for_self().collect(), &mut self.0);
        }
    }

    /// Returns the response body.
    #[must_use]
    pub fn into_text(self) -> String {
        self.0
    }

    fn family(&mut self, kind: MetricType, name: &str, help: &str, samples: Vec<Metric>) {
        let mut family = MetricFamily::default();
        family.set_field_type(kind);
        family.set_name(name.to_owned());
        family.set_help(help.to_owned());
        family.set_metric(samples);
        if TextEncoder.encode_utf8(&[family], &mut self.0).is_err() {
            // The encoder refuses a metric without samples. Declare it anyway, so that it can be discovered.
            let kind = format!("{kind:?}").to_lowercase();
            self.0 += &format!("# HELP {name} {help}\n# TYPE {name} {kind}\n");
        }
    }
}

fn sample(kind: Kind, value: f64) -> Metric {
    let mut metric = Metric::default();
    match kind {
        Kind::Counter => {
            let mut counter = Counter::default();
            counter.set_value(value);
            metric.set_counter(counter);
        }
        Kind::Gauge => {
            let mut gauge = Gauge::default();
            gauge.set_value(value);
            metric.set_gauge(gauge);
        }
    }
    metric
}

fn label((name, value): (&str, String)) -> LabelPair {
    let mut label = LabelPair::default();
    label.set_name(name.to_owned());
    label.set_value(value);
    label
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_are_escaped_and_a_metric_without_samples_is_declared() {
        let mut out = Exposition::default();
        let sample = ([("prefix", "a\"\\\nb".to_owned())], 7);
        out.labeled(Kind::Counter, "some_total", "Some.", [sample]);
        out.labeled::<1>(Kind::Gauge, "none", "None.", []);
        assert_eq!(
            out.into_text(),
            "# HELP some_total Some.\n# TYPE some_total counter\nsome_total{prefix=\"a\\\"\\\\\\nb\"} 7\n\
             # HELP none None.\n# TYPE none gauge\n"
        );
    }
}
