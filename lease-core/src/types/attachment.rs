use derive_more::Display;
use serde::{Deserialize, Serialize};

/// Associates a waiter with the process that will reply to it.
///
/// A waiter that reconnects gets a new attachment and keeps its queue position. Commands that refer to the old
/// attachment, such as a late cancel, have no effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display)]
#[display("{node}.{incarnation}.{number}")]
pub struct Attachment {
    /// The node on which the caller is blocked.
    pub node: u64,
    /// The node's incarnation, incremented on disk at every start before the node serves requests.
    pub incarnation: u64,
    /// The waiter's sequence number within that incarnation.
    pub number: u64,
}
