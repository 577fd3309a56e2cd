//! The command `serve`.

mod bulk;
mod callers;
mod environment;
pub(crate) mod monitoring;
mod outage;
mod roles;
mod secrets;
