//! Implements the clients' commands, by converting explicitly between the protocol's types and the state machine's.
//!
//! The embedded API and the RESP listener both use this module, so they behave identically.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "each command is answered a few outcomes; all others are bugs of ours, and handled as such"
)]

mod call_error;
mod calls;
mod keys;
mod keyspace;
mod leases;
mod locks;
pub(crate) mod operations;
pub(crate) mod outcomes;
mod scripts;
mod watch;

pub use call_error::CallError;
pub(crate) use call_error::unexpected;
pub(crate) use outcomes::loss_reason;
pub(crate) use scripts::Attempt;
pub use scripts::{NamedScript, ScriptCall};
pub use watch::Changes;
