//! Pipelines requests on one socket, and matches the replies to them in order.
//!
//! A task owns the socket and the queue of unanswered requests, and serves [`crate::transport::tcp::link`]
//! and [`crate::transport::tcp`]. It stops when the socket fails, a reply is overdue, or the last handle is
//! dropped. It then closes the socket, and fails each pending request with an error that says whether the
//! request was sent.

use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use bytes::BytesMut;
use futures_util::future::OptionFuture;
use lease_core::wire::{ErrorWord, Reply, ReplyDecodeError, ReplyDecoder};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadHalf, WriteHalf};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};
use tracing::info_span;

use crate::runtime::clock::{Clock, Moment, timer_now};
use crate::runtime::tasks;
use crate::transport::error::CallError;
use crate::transport::{Answered, Request};

/// The most requests that may be queued for the socket's task. Further callers wait.
const MAILBOX_DEPTH: usize = 64;
/// The most unanswered requests. Beyond this the server is behind, and further requests would only queue
/// there.
const PIPELINE_MAX: usize = 1_024;
/// No further request is accepted while this many bytes are waiting to be written.
const UNSENT_BYTES_MAX: usize = 1_024 * 1_024;

struct Envelope {
    request: Request,
    expires: Instant,
    reply: oneshot::Sender<Result<Answered, CallError>>,
}

/// A handle to the task of one socket.
#[derive(Debug, Clone)]
pub(crate) struct Connection {
    mailbox: mpsc::Sender<Envelope>,
}

impl Connection {
    /// Takes over a socket that has completed its handshake. `decoder` must be at the start of the next
    /// reply.
    pub(crate) fn open<S>(stream: S, decoder: ReplyDecoder, clock: Clock) -> Self
    where
        S: AsyncRead + AsyncWrite + Send + 'static,
    {
        let (mailbox, inbox) = mpsc::channel(MAILBOX_DEPTH);
        let (reader, writer) = tokio::io::split(stream);
        let socket = Socket {
            reader,
            writer,
            decoder,
            clock,
            unsent: BytesMut::new(),
            written: 0,
            needs_flush: false,
            waiting: VecDeque::new(),
        };
        tasks::spawn(info_span!("connection"), socket.run(inbox));
        Self { mailbox }
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.mailbox.is_closed()
    }

    /// Sends a request and waits for its reply until `expires`.
    pub(crate) async fn call(&self, request: Request, expires: Instant) -> Result<Answered, CallError> {
        let patience = request.patience;
        if expires <= timer_now() {
            return Err(CallError::NotSent { patience });
        }
        let (reply, answer) = oneshot::channel();
        let envelope = Envelope {
            request,
            expires,
            reply,
        };
        match tokio::time::timeout_at(expires, self.mailbox.send(envelope)).await {
            Ok(Ok(())) => {}
            Ok(Err(_)) | Err(_) => return Err(CallError::NotSent { patience }),
        }
        match tokio::time::timeout_at(expires, answer).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(_)) => Err(CallError::Stopped),
            Err(_) => Err(CallError::NoAnswer { patience }),
        }
    }
}

/// A request that is waiting for its reply.
struct Waiting {
    /// The stream offset of the request's first byte.
    starts_at: u64,
    sent: Moment,
    expires: Instant,
    patience: Duration,
    reply: oneshot::Sender<Result<Answered, CallError>>,
}

struct Socket<S> {
    reader: ReadHalf<S>,
    writer: WriteHalf<S>,
    decoder: ReplyDecoder,
    clock: Clock,
    unsent: BytesMut,
    /// The total number of bytes written to the socket.
    written: u64,
    /// Whether written bytes may still be in the TLS layer's buffer.
    needs_flush: bool,
    waiting: VecDeque<Waiting>,
}

/// The reason for closing a socket.
enum End {
    NotWanted,
    Overdue,
    Broken(io::ErrorKind),
    Garbled(ReplyDecodeError),
}

impl From<io::Error> for End {
    fn from(error: io::Error) -> Self {
        Self::Broken(error.kind())
    }
}

impl<S: AsyncRead + AsyncWrite + Send + 'static> Socket<S> {
    async fn run(mut self, mut inbox: mpsc::Receiver<Envelope>) {
        let end = loop {
            if let Err(end) = self.step(&mut inbox).await {
                break end;
            }
        };
        inbox.close();
        self.fail_unanswered(&end);
        // Requests that are still in the mailbox were never sent.
        while let Some(envelope) = inbox.recv().await {
            let patience = envelope.request.patience;
            let _ = envelope.reply.send(Err(CallError::NotSent { patience }));
        }
    }

    /// Waits for the next request, write, read or timeout, and handles it.
    async fn step(&mut self, inbox: &mut mpsc::Receiver<Envelope>) -> Result<(), End> {
        let overdue = self.waiting.iter().map(|waiting| waiting.expires).min();
        let has_room = self.waiting.len() < PIPELINE_MAX && self.unsent.len() < UNSENT_BYTES_MAX;
        let has_output = !self.unsent.is_empty() || self.needs_flush;
        let read = async { self.reader.read_buf(&mut self.decoder.space()).await };
        tokio::select! {
            biased;
            Some(()) = OptionFuture::from(overdue.map(sleep_until)) => return Err(End::Overdue),
            envelope = inbox.recv(), if has_room => self.on_asked(envelope.ok_or(End::NotWanted)?),
            wrote = push(&mut self.writer, &mut self.unsent), if has_output => {
                let wrote = wrote?;
                self.written = self.written.saturating_add(wrote as u64);
                self.needs_flush = wrote > 0;
            }
            read = read => self.on_read(read?)?,
        }
        Ok(())
    }

    fn on_asked(&mut self, envelope: Envelope) {
        let (request, reply) = (envelope.request, envelope.reply);
        let patience = request.patience;
        if reply.is_closed() || envelope.expires <= timer_now() {
            let _ = reply.send(Err(CallError::NotSent { patience }));
            return;
        }
        let sent = self.clock.now();
        let Some(command) = request.into_command() else {
            let _ = reply.send(Err(CallError::Withdrawn));
            return;
        };
        self.waiting.push_back(Waiting {
            starts_at: self.written.saturating_add(self.unsent.len() as u64),
            sent,
            expires: envelope.expires,
            patience,
            reply,
        });
        command.encode(&mut self.unsent);
    }

    fn on_read(&mut self, bytes: usize) -> Result<(), End> {
        if bytes == 0 {
            return Err(End::Broken(io::ErrorKind::UnexpectedEof));
        }
        while let Some(reply) = self.decoder.next_reply().map_err(End::Garbled)? {
            if matches!(reply, Reply::Push(_)) {
                continue;
            }
            // After an unsolicited reply, replies can no longer be matched to requests.
            let Some(waiting) = self.waiting.pop_front() else {
                return Err(End::Broken(io::ErrorKind::InvalidData));
            };
            // The password was rotated or revoked, and nothing was applied. A retry authenticates on a new connection.
            if matches!(&reply, Reply::Error(error) if error.word() == Some(ErrorWord::NoAuth)) {
                let patience = waiting.patience;
                let _ = waiting.reply.send(Err(CallError::NotSent { patience }));
                return Err(End::Broken(io::ErrorKind::PermissionDenied));
            }
            let _ = waiting.reply.send(Ok(Answered {
                reply,
                sent: waiting.sent,
            }));
        }
        Ok(())
    }

    /// Fails every unanswered request. A request counts as not sent only if none of its bytes were written.
    fn fail_unanswered(&mut self, end: &End) {
        for waiting in self.waiting.drain(..) {
            let patience = waiting.patience;
            let error = match end {
                _ if waiting.starts_at >= self.written => CallError::NotSent { patience },
                End::Overdue => CallError::NoAnswer { patience },
                End::Broken(kind) => CallError::Broken { kind: *kind },
                End::Garbled(source) => CallError::Garbled { source: *source },
                End::NotWanted => CallError::Stopped,
            };
            let _ = waiting.reply.send(Err(error));
        }
    }
}

/// Writes part of `unsent` and returns its length, or flushes and returns 0 if nothing is left. Cancel safe.
async fn push<S: AsyncWrite>(writer: &mut WriteHalf<S>, unsent: &mut BytesMut) -> io::Result<usize> {
    if unsent.is_empty() {
        return writer.flush().await.map(|()| 0);
    }
    match writer.write_buf(unsent).await? {
        0 => Err(io::ErrorKind::WriteZero.into()),
        wrote => Ok(wrote),
    }
}

#[cfg(test)]
#[path = "connection_tests.rs"]
mod tests;
