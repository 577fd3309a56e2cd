//! Starts clusters of real processes on loopback.

mod ports;
mod trio;
mod wires;

use std::fmt::Display;
use std::net::SocketAddr;

pub use ports::{free_address, free_ports};
pub use trio::{NODES, STEADY, Trio, others};
pub use wires::Wires;

/// The arguments that give a node its id and the address on which it listens for peers.
#[must_use]
pub fn member_arguments(id: u64, peer: SocketAddr) -> [String; 4] {
    ["--node-id", &id.to_string(), "--peer-listen", &peer.to_string()].map(str::to_owned)
}

/// The value of `--cluster`, from each member's id and the address that its peers dial.
pub fn member_list(members: impl IntoIterator<Item = (impl Display, impl Display)>) -> String {
    let members = members.into_iter().map(|(id, address)| format!("{id}={address}"));
    members.collect::<Vec<_>>().join(",")
}
