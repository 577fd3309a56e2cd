//! Test support: switches that disable individual protections, the store conformance suite and simulation components.
//!
//! The switches provide negative controls: a test of a protection should fail when that protection is disabled.

pub use crate::core::{Protection, Protections};
pub use crate::outbox::{Runtime, SteppedPublisher};
pub use crate::store::conformance;
#[cfg(feature = "postgres")]
pub use crate::store::{PostgresStage, server};
#[cfg(feature = "sled")]
pub use crate::store::{SimulatedStore, Stage};
