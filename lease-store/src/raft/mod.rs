//! Consensus and durable storage. Only this module and the async runtimes depend on openraft.
//!
//! Its public interface uses the store's own types instead of openraft's. It knows nothing of leases, and
//! drives any [`applier::Applier`]. Read [`node`] first, and then `state_machine`, `log_store` and
//! `snapshot`.

mod applied;
pub mod applier;
mod clock_drift;
mod codec;
mod commit_notices;
pub mod data_dir;
pub mod error;
pub mod failure;
pub mod leadership;
mod log_store;
mod network;
pub mod node;
pub(crate) mod offline;
mod peer_network;
mod peer_rpc;
pub mod peer_service;
mod peer_snapshots;
mod records;
mod retention;
mod snapshot;
mod state_machine;
mod term;
#[cfg(any(test, feature = "test-util"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod throughput;
pub mod types;
mod work_gate;
