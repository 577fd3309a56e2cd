//! Why a server did not start, or has stopped.

use std::io;
use std::net::SocketAddr;

use lease_core::limits::{DATABASES_MAX, VALUE_BYTES_MAX};
use lease_tls::TlsError;
use thiserror::Error;

use crate::api::start::StartError;
use crate::node::error::StoreError;
use crate::raft::failure::NodeFailure;
use crate::server::access::{PasswordError, UsersError};
use crate::server::quotas::QuotasError;

/// An error that prevented a server from starting or made it stop.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ServerError {
    /// Passwords and tokens would cross the network unencrypted.
    #[error(
        "refusing to serve {address} in plain text; set --tls-cert and --tls-key, listen on 127.0.0.1, or \
         use --insecure if the network is trusted"
    )]
    PlainText {
        /// The address.
        address: SocketAddr,
    },
    /// Any client that can reach the address would have full access.
    #[error(
        "refusing to serve {address} without a password; set --password-file or --users-file, listen on \
         127.0.0.1, or use --insecure if all clients are trusted"
    )]
    Unprotected {
        /// The address.
        address: SocketAddr,
    },
    /// Any host could impersonate a peer.
    #[error(
        "refusing to listen for peers on {address} without authentication; set --tls-cert, --tls-key and \
         --tls-ca, listen on 127.0.0.1, or use --insecure if the network between the nodes is trusted"
    )]
    PlainPeers {
        /// The address.
        address: SocketAddr,
    },
    /// `--max-value` is out of range.
    #[error("--max-value must be 1 to {VALUE_BYTES_MAX} bytes, not {asked}")]
    MaxValue {
        /// The configured value.
        asked: usize,
    },
    /// `--databases` is out of range.
    #[error("--databases must be 1 to {DATABASES_MAX}, not {asked}")]
    Databases {
        /// The configured value.
        asked: u8,
    },
    /// The password file cannot be used.
    #[error(transparent)]
    Password(#[from] PasswordError),
    /// The quotas file cannot be used.
    #[error(transparent)]
    Quotas(#[from] QuotasError),
    /// The users file cannot be used.
    #[error(transparent)]
    Users(#[from] UsersError),
    /// The certificate or its key cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The store failed to start.
    #[error(transparent)]
    Start(#[from] StartError),
    /// A listen address cannot be bound.
    #[error("cannot listen on {address}; check whether another process is using it")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The I/O error.
        #[source]
        source: io::Error,
    },
    /// The node had a fatal error. All acknowledged writes are on disk; fix the cause and restart it.
    #[error("the node has failed")]
    Failed(#[source] NodeFailure),
    /// The last sync failed. Everything acknowledged is on disk.
    #[error("the store did not stop cleanly")]
    Shutdown(#[source] StoreError),
}
