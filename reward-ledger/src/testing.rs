//! For tests only: protections switched off one at a time, the suite that every store passes, and the parts of a simulation.
//!
//! A test that holds with all protections on proves little until the same test is seen to fail with one of them off.

pub use crate::core::{Protection, Protections};
pub use crate::outbox::{Runtime, SteppedPublisher};
pub use crate::store::conformance;
#[cfg(feature = "postgres")]
pub use crate::store::{PostgresStage, server};
#[cfg(feature = "sled")]
pub use crate::store::{SimulatedStore, Stage};
