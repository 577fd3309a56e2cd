//! The whole system as real processes, under faults that overlap; `tests/README.md` says what is done and what is checked.
//!
//! `system` starts the processes and keeps them running, `workload` is what the workers do and write down, `faults` what
//! is done to them all. [`run()`] leads through the safety phase and the liveness phase, and `judge` holds what was written
//! down against the checkers that the simulation uses. Linux only.

mod control;
mod failure;
mod faults;
mod judge;
mod liveness;
mod outages;
mod pace;
mod page;
mod report;
mod role;
mod run;
mod system;
mod workload;

pub use control::Protection;
pub use faults::Kind;
pub use pace::Pace;
pub use report::{Report, Verdict};
pub use role::Role;
pub use run::{Plan, run};
pub use system::Binaries;
pub use workload::Assignment;
