//! The handshake of a connection, before its first request.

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

/// How long a client may take to make its handshake. It holds one place among the connections meanwhile.
const HANDSHAKE_WITHIN: Duration = Duration::from_secs(5);
/// How every handshake begins. No request does: one is `*` or a word.
const HANDSHAKE_BYTE: u8 = 0x16;

/// How long whoever speaks plain text is listened to, so that it reads why it is refused.
const LISTEN_TO_PLAIN: Duration = Duration::from_secs(1);
/// Bytes that are heard of it at the most.
const PLAIN_BYTES_MAX: u64 = 64 * 1_024;

impl Connection {
    /// Encrypts the connection, if this server does; `None` if the client does not come to it.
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
            // Whoever looks whether the port is open says nothing.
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
        // Beyond it there is nothing that could be answered.
        let _ = Tokio::timeout(LISTEN_TO_PLAIN, refuse_plain(&mut socket)).await;
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            "the client sent plain text",
        ));
    }
    tls.accept(socket).await
}

/// Says why in the client's own protocol. What it has sent is read: a socket that is closed on unread bytes takes the answer
/// back.
async fn refuse_plain(socket: &mut TcpStream) -> io::Result<()> {
    let mut out = BytesMut::new();
    let text = "this port requires TLS; enable it in the client (redis-cli: --tls)";
    Reply::error(ErrorWord::Err, text).encode(Protocol::Resp2, &mut out);
    socket.write_all(&out).await?;
    socket.shutdown().await?;
    tokio::io::copy(&mut socket.take(PLAIN_BYTES_MAX), &mut tokio::io::sink()).await?;
    Ok(())
}
