//! Free loopback ports for servers that restart on the same address.

use std::fs::File;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::os::unix::fs::FileExt as _;

/// Below the ephemeral range, so that no outgoing connection takes a node's port while the node is down.
const PORT_MIN: u16 = 10_000;
const PORTS: u16 = 22_000;

/// A free loopback address that no other test was given.
#[must_use]
pub fn free_address() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], free_ports(1)))
}

/// The first of `count` consecutive free loopback ports that no other test was given.
#[must_use]
pub fn free_ports(count: u16) -> u16 {
    for _ in 0..PORTS {
        let offset = advance(count).unwrap_or_else(|error| panic!("harness: the port counter: {error}"));
        let first = PORT_MIN + offset;
        let is_free = |port: u16| TcpListener::bind(("127.0.0.1", port)).is_ok();
        if (first..first + count).all(is_free) {
            return first;
        }
    }
    panic!("harness: no {count} ports in a row are free");
}

/// Advances the counter that all of this user's test processes share, and returns its previous value.
fn advance(count: u16) -> io::Result<u16> {
    let name = format!("lease-store-ports-{}", rustix::process::getuid().as_raw());
    let mut options = File::options();
    options.read(true).write(true).create(true).truncate(false);
    let file = options.open(std::env::temp_dir().join(name))?;
    file.lock()?;
    // A new file is empty, which counts as zero.
    let mut bytes = [0; 2];
    file.read_at(&mut bytes, 0)?;
    let offset = u16::from_le_bytes(bytes) % PORTS;
    file.write_all_at(&(offset + count).to_le_bytes(), 0)?;
    Ok(offset)
}
