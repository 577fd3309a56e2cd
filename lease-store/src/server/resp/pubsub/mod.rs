//! Publish and subscribe, for the clients of this node.
//!
//! Published messages go through the log, so every node delivers each message to its own subscribers once, in log
//! order. Delivery never waits: a subscriber that falls behind is disconnected, and missed messages are not replayed. A
//! node that catches up from a snapshot has skipped messages, so it disconnects all its subscribers.

mod announcer;
mod commands;
mod outlet;
mod redisson;
mod topics;

pub(crate) use announcer::Announcer;
pub(super) use outlet::{Message, Subscriber};
pub(super) use topics::{Pubsub, Topic};
