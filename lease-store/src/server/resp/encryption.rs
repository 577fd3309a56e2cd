//! The TLS handshake of a client connection.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::BytesMut;
use lease_core::wire::{ErrorWord, Protocol, Reply};
use lease_tls::{Server, Stream};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::connection::Connection;
use crate::runtime::{AsyncRuntime as _, Tokio};

/// The timeout of the handshake, during which the client counts toward the connection limit.
const HANDSHAKE_WITHIN: Duration = Duration::from_secs(5);
/// The first byte of every TLS handshake. A RESP request begins with `*` or a word instead.
const HANDSHAKE_BYTE: u8 = 0x16;

/// How long a plaintext client's input is drained, so that the client can read the error.
const LISTEN_TO_PLAIN: Duration = Duration::from_secs(1);
/// The maximum amount of input that is drained from a plaintext client.
const PLAIN_BYTES_MAX: u64 = 64 * 1_024;

impl Connection {
    /// Performs the TLS handshake, if the server uses TLS. Returns `None` if it fails or times out.
    pub(super) async fn encrypted(mut self, tls: Option<Server>, peer: SocketAddr) -> Option<Self> {
        let Some(tls) = tls else {
            return Some(self);
        };
        let (client, begun) = (self.session.id, begin(&tls, self.socket));
        match Tokio::timeout(HANDSHAKE_WITHIN, begun).await {
            Ok(Ok(socket)) => {
                self.socket = socket;
                Some(self)
            }
            // Port checks connect and send nothing, so this is not logged.
            Ok(Err(error)) if error.kind() == io::ErrorKind::UnexpectedEof => None,
            Ok(Err(error)) => {
                tracing::warn!(client, %peer, %error, "client connection rejected: TLS handshake failed");
                None
            }
            Err(_) => {
                tracing::debug!(client, %peer, "client TLS handshake timed out");
                None
            }
        }
    }
}

async fn begin(tls: &Server, socket: Stream<TcpStream>) -> io::Result<Stream<TcpStream>> {
    let Stream::Plain(mut socket) = socket else {
        return Ok(socket);
    };
    let mut first = [0];
    if socket.peek(&mut first).await? == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    if first != [HANDSHAKE_BYTE] {
        // The connection is closed whether or not the error can be sent.
        let _ = Tokio::timeout(LISTEN_TO_PLAIN, refuse_plain(&mut socket)).await;
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            "the client sent plain text",
        ));
    }
    tls.accept(socket).await
}

/// Sends an error in plaintext RESP, and drains the input. Closing a socket with unread input resets the connection,
/// which can discard the error.
async fn refuse_plain(socket: &mut TcpStream) -> io::Result<()> {
    let mut out = BytesMut::new();
    let text = "this port requires TLS; enable it in the client (redis-cli: --tls)";
    Reply::error(ErrorWord::Err, text).encode(Protocol::Resp2, &mut out);
    socket.write_all(&out).await?;
    socket.shutdown().await?;
    tokio::io::copy(&mut socket.take(PLAIN_BYTES_MAX), &mut tokio::io::sink()).await?;
    Ok(())
}
