//! Compares lease-store with Redis and etcd.
//!
//! [`rows`] defines what is measured and the limits. One generator drives every system from one thread and checks every
//! reply. `benches/README.md` describes the method.
#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "whatever is not the answer that the work needs ends the run"
)]
#![expect(clippy::cast_precision_loss, reason = "counts stay far below 2^53")]

mod chart;
mod client;
mod disk_use;
mod embedded;
mod etcd;
mod etcd_messages;
mod failover;
mod generator;
mod grant_ledgers;
mod granter;
mod grants;
mod grants_by_hand;
mod grpc;
mod lease;
mod memory;
pub mod options;
mod pipelines;
mod redis;
mod report;
mod resp;
mod results;
pub(crate) mod rows;
pub mod run;
mod servers;
mod slow;
pub(crate) mod sustained;
mod systems;
mod trial;
mod work;
