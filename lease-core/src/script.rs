//! Scripting: a subset of Lua 5.1, compiled into a validated program and run against the lease state machine.
//!
//! The node that receives a script compiles it ([`Program::parse`]). The log and snapshots store only the program, so
//! parser changes cannot make replicas diverge. [`run`] is pure and total, with deterministic limits on steps, memory,
//! depth and reply size. The [`Host`] executes commands, and the state machine commits or discards the script's writes.
//!
//! The semantics of [`run`] are part of the state machine version; changing them requires a new version.

pub use crate::lua::{
    Called, Ended, Host, Invocation, LoadError, NotAProgram, PROGRAM_FORMAT, Program, ScriptBound,
    ScriptDigest, ScriptReply, StepsLeft, Verb, run,
};
