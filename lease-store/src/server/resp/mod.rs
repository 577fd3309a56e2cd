//! The Redis protocol on a socket: RESP2 and RESP3, the `LEASE.*` commands and Redis's keys.
//!
//! `listener` accepts, one `connection` serves each socket, `session` is what a connection remembers, `plan` says what
//! a request asks for, and the rest is one file for each group of commands. Everything goes through
//! [`crate::api::service`]; nothing here knows Raft.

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

/// The version of Redis whose behaviour the string commands have; some clients choose their commands by it.
pub(crate) const REDIS_VERSION: &str = "8.4.0";
