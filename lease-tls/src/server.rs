use std::io;
use std::sync::Arc;
use std::time::SystemTime;

use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsAcceptor;

use crate::error::TlsError;
use crate::explain::readable;
use crate::identity::Identity;
use crate::provider;
use crate::reloading::Reloading;
use crate::stream::Stream;
use crate::validity::Validity;

/// A TLS server. Clones share the configuration.
#[derive(Debug, Clone)]
pub struct Server {
    config: Arc<Reloading<(Arc<ServerConfig>, Option<Validity>)>>,
}

impl Server {
    /// Creates a server that presents `identity`. An expired certificate is accepted with a warning.
    ///
    /// # Errors
    /// The certificate or key cannot be loaded.
    pub fn open(identity: &Identity) -> Result<Self, TlsError> {
        let files = identity.files();
        let identity = identity.clone();
        let read = move |previous: Option<&_>| {
            let (chain, key) = identity.read()?;
            let validity = identity.check_validity(&chain, previous)?;
            let config = ServerConfig::builder_with_provider(provider())
                .with_safe_default_protocol_versions()
                .map_err(|error| TlsError::setup(&error))?
                .with_no_client_auth()
                .with_single_cert(chain, key)
                .map_err(|error| identity.unfit(&error))?;
            Ok((Arc::new(config), validity))
        };
        let config = Arc::new(Reloading::open(files, read)?);
        Ok(Self { config })
    }

    /// When the certificate in use expires, or `None` if its dates cannot be parsed. Reloads changed files first.
    #[must_use]
    pub fn expires_at(&self) -> Option<SystemTime> {
        self.config.current().1.map(Validity::expires_at)
    }

    /// Performs the handshake with a client.
    ///
    /// # Errors
    /// The handshake failed.
    ///
    /// # Cancel safety
    /// Cancel safe: the connection is closed.
    pub async fn accept<S: AsyncRead + AsyncWrite + Unpin>(&self, stream: S) -> io::Result<Stream<S>> {
        let acceptor = TlsAcceptor::from(self.config.current().0);
        Ok(Stream::encrypted(
            acceptor.accept(stream).await.map_err(readable)?,
        ))
    }
}
