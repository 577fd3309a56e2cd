//! The compiler and interpreter of a subset of Lua 5.1. [`crate::script`] describes it.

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
