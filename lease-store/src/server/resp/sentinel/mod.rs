//! The Redis Sentinel protocol. Every node acts as a sentinel and names the Raft leader as the master.
//!
//! Nodes exchange their client addresses outside the log ([`crate::cluster::directory`]). Each node derives the master
//! and its events from its own role and readiness. Messages that clients publish on Sentinel's channels are dropped at
//! delivery.
//!
//! `tracker` decides which node to name and what to announce, `monitor` runs it, `commands` answers from its view, and
//! `channels` lists the channels that only the server publishes on. None of this affects safety, because any node
//! serves any command.

mod channels;
mod commands;
mod monitor;
mod tracker;

pub(super) use channels::{is_reserved, matches_only_reserved, refuse_publish};
pub(crate) use monitor::Monitor;
pub(super) use monitor::Sentinel;

/// Which listener accepted a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    /// The client port, which serves all commands.
    Standalone,
    /// `--sentinel-listen`, which serves no data and delivers only Sentinel events.
    Sentinel,
}

impl Mode {
    /// The name in `INFO` and `HELLO`.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Standalone => "standalone",
            Self::Sentinel => "sentinel",
        }
    }
}
