//! Starts the servers and relays of the tests and benchmarks, on loopback, and has simple clients for them.
//!
//! The launchers of PostgreSQL and PgBouncer are in `reward_ledger::testing::server`, which is a public interface. Other
//! languages use the programs `with-servers`, `node-control` and `postgres-pair`.
//!
//! A failure of the harness panics with a message that begins with `harness:`. Every wait has a deadline.
#![cfg(feature = "harness")]
#![expect(
    clippy::missing_panics_doc,
    reason = "the harness panics whenever it cannot go on"
)]

pub mod artifact;
pub mod clock;
pub mod cluster;
pub mod http;
pub mod launch;
pub mod node;
pub mod output;
pub mod proxy;
pub mod random;
pub mod redis_server;
pub mod resp;
pub mod service;
pub mod show;
pub mod sweep;

pub use launch::{Launch, run_command, run_repeating};
pub use node::{Exit, Node};
pub use resp::Client;
