//! Protocols between nodes, other than Raft: cluster formation, membership changes and request forwarding.

pub(crate) mod formation;
pub(crate) mod forward;
pub(crate) mod members;
