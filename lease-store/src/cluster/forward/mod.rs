//! Request forwarding over the peer transport: the client, the handler on the leader, and the wire format.

mod handler;
mod peer;
mod wire;
#[cfg(test)]
mod wire_bent_tests;
#[cfg(test)]
mod wire_golden_tests;
mod wire_members;

pub(crate) use handler::RequestHandler;
pub(crate) use peer::OverPeers;
pub(crate) use wire::PING;
