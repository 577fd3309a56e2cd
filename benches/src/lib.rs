//! What the benchmarks share: loads, a bare disk to compare with, and the regression limits.
//!
//! Everything here measures real time on a real disk. The criterion benches follow one figure over time; `ratios` runs
//! what is compared side by side and checks the limits in [`findings`]. `docs/operate/performance.md` has the figures.
#![cfg(feature = "harness")]

pub mod bare_disk;
pub mod claims;
pub mod co_holders;
pub mod comparison;
pub mod database;
pub mod decoding;
pub mod deliveries;
mod distance;
pub mod embedded;
pub mod findings;
pub mod hand_written;
pub mod host;
mod limit;
pub mod machine_times;
pub mod options;
pub mod population;
mod programs;
pub mod progress;
#[cfg(test)]
mod published_tests;
mod rewards;
pub mod samples;
pub mod scale;
pub mod scratch;
pub mod stalls;
pub mod stopwatch;

/// Whatever keeps a benchmark from measuring; it ends the run.
pub type Error = Box<dyn std::error::Error + Send + Sync>;
