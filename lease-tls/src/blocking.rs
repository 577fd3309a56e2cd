use std::io::{self, Read, Write};
use std::net::TcpStream;

use rustls::pki_types::ServerName;
use rustls::{ClientConnection, StreamOwned};

use crate::client::Client;
use crate::explain::readable;

/// A blocking TLS connection.
#[derive(Debug)]
pub struct Blocking(Box<StreamOwned<ClientConnection, TcpStream>>);

impl Client {
    /// The blocking form of [`Client::connect`].
    ///
    /// # Errors
    /// The handshake failed.
    pub fn connect_blocking(&self, host: &str, mut socket: TcpStream) -> io::Result<Blocking> {
        let name = ServerName::try_from(host.to_owned())
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
        let mut connection = ClientConnection::new(self.current(), name).map_err(io::Error::other)?;
        // Now, so that what is wrong with it is not taken for the end of an answer.
        while connection.is_handshaking() {
            connection.complete_io(&mut socket).map_err(readable)?;
        }
        Ok(Blocking(Box::new(StreamOwned::new(connection, socket))))
    }
}

impl Read for Blocking {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.0.read(into).map_err(readable)
    }
}

impl Write for Blocking {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}
