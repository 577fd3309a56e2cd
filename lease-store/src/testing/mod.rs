//! The store in a deterministic simulation: the very same actors, Raft and machine, in virtual time, from a seed.
//!
//! What is simulated here: the runtime ([`NodeRt`]) with processes that crash, pause and have clocks of their own
//! ([`begin`], [`crash`], [`pause`]). The disk of a node is [`crate::raft::testing`], the network
//! [`crate::peers::testing`]. What this leaves to others: clients, faults and the judge, which are in the package of the
//! tests of the whole system.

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
