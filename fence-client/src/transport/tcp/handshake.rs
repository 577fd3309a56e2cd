//! The first requests on a connection. They authenticate, select the database and read the cluster id.

use std::io;

use bytes::BytesMut;
use lease_core::wire::{ErrorReply, ErrorWord, Reply, ReplyDecodeError, ReplyDecoder, encode_request};
use lease_core::{Database, SharedBytes};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use crate::transport::tcp::cluster_id::Identity;
use crate::transport::tcp::password::Password;

/// The user for a password that is given without a user name, as in Redis.
const DEFAULT_USER: &str = "default";
const NO_CLUSTER_ID: &str = "the server reports no cluster id; check that it is a lease-store node, and upgrade the store before its clients";

/// The settings that each new connection sends.
#[derive(Debug, Clone, Default)]
pub(crate) struct Handshake {
    pub(crate) user: Option<String>,
    pub(crate) password: Option<Password>,
    /// Whether the password may leave this host without TLS.
    pub(crate) allows_plain_text: bool,
    pub(crate) database: Option<Database>,
    /// A subscribe command and its argument. It is sent last, because messages may follow its reply
    /// immediately.
    pub(crate) subscription: Option<(&'static str, SharedBytes)>,
}

/// The reason that a handshake failed.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub(crate) enum HandshakeFailed {
    #[error("the password needs TLS")]
    PlainTextPassword,
    Refused(ErrorReply),
    Garbled(#[from] ReplyDecodeError),
    Io(#[from] io::Error),
}

impl Handshake {
    /// Whether the handshake may leave this host only over TLS.
    pub(crate) fn is_confidential(&self) -> bool {
        self.password.as_ref().is_some_and(Password::is_secret) && !self.allows_plain_text
    }

    /// Sends the handshake and reads the replies. Returns the decoder, which is at the start of the next
    /// reply, and the node's cluster.
    pub(crate) async fn exchange<S>(
        &self,
        stream: &mut S,
    ) -> Result<(ReplyDecoder, Identity), HandshakeFailed>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let mut decoder = ReplyDecoder::new();
        let mut out = BytesMut::new();
        let mut candidates = self
            .password
            .as_ref()
            .map(Password::candidates)
            .unwrap_or_default();
        // The last candidate, usually the only one, is pipelined with the other requests.
        let mut password = candidates.pop();
        for candidate in candidates {
            self.encode_auth(&candidate, &mut out);
            match round_trip(stream, &mut decoder, &out.split(), 1).await {
                Err(HandshakeFailed::Refused(reply)) if reply.word() == Some(ErrorWord::WrongPass) => {}
                result => {
                    result?;
                    password = None;
                    break;
                }
            }
        }
        let requests = self.encode(password.as_deref(), &mut out);
        encode_request(&["INFO", "cluster"], &mut out);
        round_trip(stream, &mut decoder, &out, requests).await?;
        let identity = Identity::from_info(&read_reply(stream, &mut decoder).await?);
        let identity = identity
            .ok_or_else(|| HandshakeFailed::Refused(ErrorReply::new(ErrorWord::Err, NO_CLUSTER_ID)))?;
        if let Some((command, argument)) = &self.subscription {
            out.clear();
            // RESP3 allows `LEASE.LEADER` on a subscribed connection.
            encode_request(&["HELLO", "3"], &mut out);
            encode_request(&[command.as_bytes(), argument.as_slice()], &mut out);
            round_trip(stream, &mut decoder, &out, 2).await?;
        }
        Ok((decoder, identity))
    }

    fn encode_auth(&self, password: &[u8], out: &mut BytesMut) {
        let user = self.user.as_deref().unwrap_or(DEFAULT_USER);
        encode_request(&[b"AUTH", user.as_bytes(), password], out);
    }

    /// Appends the requests to `out`, and returns their number.
    fn encode(&self, password: Option<&[u8]>, out: &mut BytesMut) -> usize {
        let mut requests: usize = 1;
        if let Some(password) = password {
            self.encode_auth(password, out);
            requests = requests.saturating_add(1);
        }
        if let Some(database) = self.database.filter(|database| *database != Database::ZERO) {
            encode_request(&["SELECT", &database.to_string()], out);
            requests = requests.saturating_add(1);
        }
        // `PING` makes a missing password fail the handshake instead of the first acquire.
        encode_request(&["PING"], out);
        requests
    }
}

/// Sends `requests` and reads `missing` replies, up to the first error.
async fn round_trip<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut S,
    decoder: &mut ReplyDecoder,
    requests: &[u8],
    missing: usize,
) -> Result<(), HandshakeFailed> {
    stream.write_all(requests).await?;
    stream.flush().await?;
    for _ in 0..missing {
        if let Reply::Error(reply) = read_reply(stream, decoder).await? {
            return Err(HandshakeFailed::Refused(reply));
        }
    }
    Ok(())
}

async fn read_reply<S: AsyncRead + Unpin>(
    stream: &mut S,
    decoder: &mut ReplyDecoder,
) -> Result<Reply, HandshakeFailed> {
    loop {
        if let Some(reply) = decoder.next_reply()? {
            return Ok(reply);
        }
        if stream.read_buf(&mut decoder.space()).await? == 0 {
            return Err(HandshakeFailed::Io(io::ErrorKind::UnexpectedEof.into()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn greet(handshake: Handshake, answers: &'static [u8]) -> (Result<(), HandshakeFailed>, Vec<u8>) {
        let (mut ours, mut theirs) = tokio::io::duplex(1_024);
        theirs.write_all(answers).await.unwrap();
        theirs.shutdown().await.unwrap();
        let answer = handshake.exchange(&mut ours).await.map(drop);
        drop(ours);
        let mut said = Vec::new();
        theirs.read_to_end(&mut said).await.unwrap();
        (answer, said)
    }

    #[tokio::test]
    async fn password_and_database_come_first() {
        let handshake = Handshake {
            password: Some(Password::exact("secret".into())),
            database: Some(Database::new(3).unwrap()),
            ..Handshake::default()
        };
        assert!(!format!("{handshake:?}").contains("secret"));
        let (answer, said) = greet(handshake, b"+OK\r\n+OK\r\n+PONG\r\n$18\r\nlease_cluster_id:a\r\n").await;
        assert!(answer.is_ok());
        assert_eq!(
            String::from_utf8(said).unwrap(),
            "*3\r\n$4\r\nAUTH\r\n$7\r\ndefault\r\n$6\r\nsecret\r\n*2\r\n$6\r\nSELECT\r\n$1\r\n3\r\n*1\r\n$4\r\nPING\r\n\
             *2\r\n$4\r\nINFO\r\n$7\r\ncluster\r\n"
        );
    }

    #[tokio::test]
    async fn a_refusal_keeps_the_servers_error_reply() {
        let (answer, _) = greet(Handshake::default(), b"-NOAUTH Authentication required.\r\n").await;
        assert!(
            matches!(answer, Err(HandshakeFailed::Refused(reply)) if reply.as_bytes().starts_with(b"NOAUTH"))
        );
    }

    #[tokio::test]
    async fn a_server_without_a_cluster_id_is_refused() {
        let (answer, _) = greet(Handshake::default(), b"+PONG\r\n$17\r\ncluster_enabled:0\r\n").await;
        assert!(
            matches!(answer, Err(HandshakeFailed::Refused(reply)) if reply.to_string().ends_with(NO_CLUSTER_ID))
        );
    }

    #[tokio::test]
    async fn a_peer_that_hangs_up_or_speaks_otherwise_is_an_error() {
        let (answer, _) = greet(Handshake::default(), b"").await;
        assert!(matches!(answer, Err(HandshakeFailed::Io(_))));
        let (answer, _) = greet(Handshake::default(), b"HTTP/1.1 400 Bad Request\r\n").await;
        assert!(matches!(answer, Err(HandshakeFailed::Garbled(_))));
    }
}
