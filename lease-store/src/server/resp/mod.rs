//! The Redis protocol server: RESP2 and RESP3, with the `LEASE.*` commands and Redis's commands on keys.
//!
//! `listener` accepts sockets, and one `connection` serves each, with its state in a `session`. `plan` decides how to
//! serve a request, and `requests` runs a pipeline of them. Most other files implement one group of commands. All
//! access to the store goes through [`crate::api`], so nothing here calls Raft.

mod answer;
mod arrival;
mod buffers;
mod client;
mod client_admin;
mod connection;
mod encryption;
mod hello;
mod info;
mod keys;
mod keyspace;
mod leases;
mod listener;
mod plan;
mod pubsub;
mod questions;
mod rates;
mod registry;
mod requests;
mod rights;
mod scripts;
mod sentinel;
mod session;
mod table;
mod transaction;
mod verb;

pub use listener::Flushing;
pub(crate) use listener::{Listener, RespConfig};
pub(crate) use rates::Rates;

/// The Redis version whose behavior the string commands follow. Some clients choose their commands by it.
pub(crate) const REDIS_VERSION: &str = "8.4.0";
