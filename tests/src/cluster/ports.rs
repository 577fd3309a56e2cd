//! Free loopback ports for servers that restart on the same address.

use std::net::{SocketAddr, TcpListener};
use std::sync::atomic::{AtomicU16, Ordering};

/// Below the ephemeral range, so that no outgoing connection takes a node's port while the node is down.
const PORT_MIN: u16 = 10_000;
const PORTS: u16 = 22_000;

/// An address of loopback that is free, and was given to nobody else in this process.
#[must_use]
pub fn free_address() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], free_ports(1)))
}

/// The first of so many ports of loopback in a row that are free, and were given to nobody else in this process.
pub fn free_ports(count: u16) -> u16 {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    // Another run at the same time begins elsewhere.
    let start = u16::try_from(u64::from(std::process::id()) * 97 % u64::from(PORTS)).unwrap_or_default();
    for _ in 0..PORTS {
        // One modulus for all counts, or rows would overlap after the wrap. A row may reach a little past the end.
        let offset = start.wrapping_add(NEXT.fetch_add(count, Ordering::Relaxed)) % PORTS;
        let first = PORT_MIN + offset;
        let is_free = |port: u16| TcpListener::bind(("127.0.0.1", port)).is_ok();
        if (first..first + count).all(is_free) {
            return first;
        }
    }
    panic!("harness: no {count} ports in a row are free");
}
