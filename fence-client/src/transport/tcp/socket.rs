//! What a connection goes over: TCP, or TLS on it where the feature `tls` is on and an authority is named.

use std::io;

use tokio::net::TcpStream;

#[cfg(feature = "tls")]
pub use lease_tls::{Roots, TlsError};

/// An open connection.
#[cfg(feature = "tls")]
pub(crate) type Socket = lease_tls::Stream<TcpStream>;
/// An open connection.
#[cfg(not(feature = "tls"))]
pub(crate) type Socket = TcpStream;

/// How connections are encrypted.
#[cfg(feature = "tls")]
#[derive(Debug, Default, Clone)]
pub(crate) struct Encryption(Option<lease_tls::Client>);
/// How connections are encrypted: not at all.
#[cfg(not(feature = "tls"))]
#[derive(Debug, Default, Clone)]
pub(crate) struct Encryption;

#[cfg(feature = "tls")]
impl Encryption {
    /// Believes whom `authority` vouches for; plain without one.
    pub(crate) fn by(authority: Option<&Roots>) -> Result<Self, TlsError> {
        authority.map(lease_tls::Client::open).transpose().map(Self)
    }

    /// Makes the handshake, if there is one to be made.
    pub(crate) async fn of(&self, stream: TcpStream, host: &str) -> io::Result<Socket> {
        match &self.0 {
            Some(client) => client.connect(host, stream).await,
            None => Ok(Socket::Plain(stream)),
        }
    }
}

#[cfg(not(feature = "tls"))]
impl Encryption {
    /// There is no handshake to be made.
    pub(crate) async fn of(&self, stream: TcpStream, _host: &str) -> io::Result<Socket> {
        Ok(stream)
    }
}
