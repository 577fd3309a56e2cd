//! Runs the store's real actors, Raft and state machine in a seeded, deterministic simulation in virtual
//! time.
//!
//! This module simulates the runtime ([`NodeRt`]), with processes that crash, pause and have their own clocks
//! ([`begin`], [`crash`], [`pause`]). The simulated disk is in [`crate::raft::testing`], and the network in
//! [`crate::peers::testing`]. The clients, faults and checkers are in the package `tests`.

mod chaos;
mod clock;
mod executor;
mod group;
mod probe;
mod runtime;
#[cfg(test)]
mod tests;
mod watch;

pub(crate) use chaos::seeded_random;
pub use chaos::{Chaos, panics, set_chaos};
pub use clock::{ClockRate, NodeInstant, true_time};
pub use group::{Steps, begin, begin_copy, crash, lives, offset_wall_clock, pause, renumber, resume};
pub(crate) use probe::witness;
pub use probe::{Fingerprint, set_witness};
pub use runtime::{NodeJoinError, NodeJoinHandle, NodeRt};
