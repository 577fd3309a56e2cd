//! Protocols between nodes, other than Raft: cluster formation, membership changes, request forwarding and the
//! exchange of client addresses.

pub(crate) mod directory;
pub(crate) mod formation;
pub(crate) mod forward;
pub(crate) mod members;
