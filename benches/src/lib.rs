//! The [`comparison`] with Redis and etcd, and the loads of the criterion benchmarks.
//!
//! Everything here measures real time on a real disk. `docs/reference/performance.md` has the figures.
#![cfg(feature = "harness")]

pub mod claims;
pub mod comparison;
mod database;
pub mod embedded;
pub mod host;
mod limit;
pub mod period_report;
pub mod population;
mod programs;
pub mod progress;
#[cfg(test)]
mod published_tests;
mod rewards;
pub mod samples;
pub mod scratch;
mod stalls;
pub mod stopwatch;

/// Any error that prevents a measurement. It ends the run.
pub type Error = Box<dyn std::error::Error + Send + Sync>;
