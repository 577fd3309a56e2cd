//! Scripting: a subset of Lua 5.1, compiled into a validated program and run against the lease state machine.
//!
//! The node that receives a script compiles it ([`Program::parse`]). The log and snapshots store only the program, so
//! parser changes cannot make replicas diverge. [`run`] is pure and total, with deterministic limits on steps, memory,
//! depth and reply size. The [`Host`] executes commands, and the state machine commits or discards the script's writes.
//!
//! The semantics of [`run`] are part of the state machine version; changing them requires a new version.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "most arms take one kind of word or value, and refuse all others alike"
)]

mod codec;
mod digest;
mod number;
mod parse;
mod program;
mod reply;
mod run;
#[cfg(test)]
mod tests;
mod verb;

pub use codec::{NotAProgram, PROGRAM_FORMAT};
pub use digest::ScriptDigest;
pub use parse::LoadError;
pub use program::Program;
pub use reply::ScriptReply;
pub use run::{Called, Ended, Host, Invocation, ScriptBound, StepsLeft, run};
pub use verb::Verb;
