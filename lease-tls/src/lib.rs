//! TLS with automatic certificate reloading, for lease-store, its clients and reward-ledger.
//!
//! [`Server`] accepts connections, [`Client`] opens them, and [`Node`] does both with mutual authentication.
//! Each handshake checks whether the files have changed, so renewal needs no restart or signal. If the new files are
//! unreadable, invalid or expired, the error is logged, the previous certificate stays in use, and the next handshake
//! tries again. Established connections are not affected.
//!
//! Callers are responsible for handshake timeouts.

mod client;
mod error;
mod explain;
mod identity;
#[cfg(any(test, feature = "issue"))]
pub mod issue;
mod node;
mod pem;
mod reloading;
mod server;
mod stream;
#[cfg(test)]
mod tests;
mod trust;
mod validity;

pub use client::Client;
pub use error::TlsError;
pub use explain::explain;
pub use identity::Identity;
pub use node::{Node, Shown, node_name};
pub use pem::{parse_certificates, read_certificates};
pub use server::Server;
pub use stream::Stream;
pub use trust::{Roots, trusted};
pub use validity::expiry_metric;

use std::sync::Arc;

use rustls::crypto::{CryptoProvider, ring};

/// The cryptography, named in every configuration, so that no other crate of a process decides it.
#[must_use]
#[expect(
    deprecated,
    reason = "ring has no post-quantum key exchange, but a second provider would make rustls panic in applications that use ring"
)]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}
