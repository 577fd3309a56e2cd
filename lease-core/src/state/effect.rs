use crate::format::{EndReason, Outcome};
use crate::types::{Attachment, FenceToken, LeaseKey, OwnerId, SharedBytes, Timestamp};

/// A notification to deliver after an entry is applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// A waiter's result is ready. Every queued attachment is notified exactly once, even if its caller has
    /// disconnected.
    Woken {
        /// The waiter.
        attachment: Attachment,
        /// The result.
        outcome: Outcome,
    },
    /// A lease was granted.
    Granted {
        /// The lease.
        key: LeaseKey,
        /// The new holder.
        owner: OwnerId,
        /// The fencing token.
        token: FenceToken,
        /// The time of the event.
        at: Timestamp,
    },
    /// A lease ended.
    Ended {
        /// The lease.
        key: LeaseKey,
        /// The holder's owner id.
        owner: OwnerId,
        /// The fencing token.
        token: FenceToken,
        /// The time of the event.
        at: Timestamp,
        /// The cause.
        reason: EndReason,
    },
    /// A message was published to a channel.
    Published {
        /// The channel.
        channel: SharedBytes,
        /// The message.
        message: SharedBytes,
    },
}
