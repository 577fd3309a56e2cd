//! One socket: sends requests as they come, many before the first answer, and hands each its answer in order.
//!
//! Owns: the socket, and who waits for which answer. Asks: nobody. Asked by: [`crate::transport::tcp::link`] and [`crate::transport::tcp`].
//! Stops: when the socket breaks, when an answer is overdue, or when its last handle is dropped. Then the socket is
//! closed, and all who wait are told what became of their request.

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

/// Requests on their way to the socket: callers past this wait for their turn.
const MAILBOX_DEPTH: usize = 64;
/// Requests that were sent and not answered yet: past this the server is behind, and more would only queue there.
const PIPELINE_MAX: usize = 1_024;
/// Bytes that wait for the socket: past this no further request is taken.
const UNSENT_BYTES_MAX: usize = 1_024 * 1_024;

struct Envelope {
    request: Request,
    expires: Instant,
    reply: oneshot::Sender<Result<Answered, CallError>>,
}

/// A handle on one socket.
#[derive(Debug, Clone)]
pub(crate) struct Connection {
    mailbox: mpsc::Sender<Envelope>,
}

impl Connection {
    /// Takes a socket over whose handshake is done; `decoder` stands at the start of the next answer.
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

    /// Whether the socket is closed.
    pub(crate) fn is_closed(&self) -> bool {
        self.mailbox.is_closed()
    }

    /// Sends a request and waits for its answer, at most until `expires`.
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

/// A request that waits for its answer.
struct Waiting {
    /// Where its first byte stands in the stream.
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
    /// Bytes that the socket took.
    written: u64,
    /// Whether some of them may still be in it: TLS gathers.
    needs_flush: bool,
    waiting: VecDeque<Waiting>,
}

/// Why a socket is closed.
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
        self.tell_all(&end);
        // Those who came meanwhile: nothing of theirs was sent.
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
            // An answer to nothing: the peer and we no longer agree on what answers what.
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

    /// Tells all who wait what became of their requests: those of which no byte was written were not sent.
    fn tell_all(&mut self, end: &End) {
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
