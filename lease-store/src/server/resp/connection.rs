//! Serves one client socket: reads the available requests, executes them, and writes their replies in one call.
//!
//! The task ends when the client disconnects, violates the protocol or does not read its replies, and when the server
//! stops or loses its quorum.
//!
//! It reads no input while replies are waiting to be written, so a client that never reads costs only one batch of
//! replies.

use std::future::pending;
use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use bytes::BytesMut;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use lease_core::limits::BUFFER_KEEP_BYTES;
use lease_core::wire::{ErrorWord, Protocol, Reply, RequestDecoder};
use lease_tls::Stream;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::watch;

use super::answer::{Answer, Unclaimed};
use super::arrival;
use super::buffers::{NoRoom, Share};
use super::listener::Flushing;
use super::plan::AnswerFuture;
use super::pubsub::{Message, Pubsub, Subscriber};
use super::rates::Rates;
use super::registry::{Registration, State};
use super::requests::Queue;
use super::rights::dismissed;
use super::scripts::Streaks;
use super::sentinel::{Mode, Sentinel};
use super::session::{Permissions, Session};
use crate::api::store::LeaseStore;
use crate::disk::crash_point::CrashPoint;
use crate::runtime::{AsyncRuntime, Rt as _, Tokio};
use crate::server::access::User;
use crate::server::access::audit::Denials;

/// Replies are written once they reach this size, even if more requests are buffered.
pub(super) const WRITE_BYTES: usize = 64 * 1_024;
/// How long a client may take to read a batch of replies before it is disconnected.
const WRITE_WITHIN: Duration = Duration::from_secs(30);
/// How much further input is read from a client while it waits in a queue.
pub(super) const READ_AHEAD_BYTES_MAX: usize = 64 * 1_024;
/// After a protocol error, input is discarded until the client pauses for this long, or until [`DRAIN_WITHIN`] has
/// passed.
const DRAIN_IDLE: Duration = Duration::from_secs(1);
/// Redis's own tests allow a server 30 s to close such a connection.
const DRAIN_WITHIN: Duration = Duration::from_secs(10);

/// One client's connection.
pub(super) struct Connection {
    pub(super) store: LeaseStore,
    pub(super) session: Session,
    pub(super) registration: Registration,
    pub(super) max_value: usize,
    pub(super) socket: Stream<TcpStream>,
    pub(super) decoder: RequestDecoder,
    pub(super) facts: Facts,
    pub(super) queue: Queue,
    pub(super) script_streaks: Streaks,
    /// Unix time in milliseconds, read once for the requests that are planned without waiting.
    pub(super) wall_ms: i64,
    pub(super) out: BytesMut,
    pub(super) share: Share,
    /// The grants to release if their replies are not written, each with the offset in `out` at which its reply ends.
    pub(super) unclaimed: Vec<(usize, Unclaimed)>,
    /// The number of replies in `out`. `failed` counts the errors among them.
    pub(super) served: u64,
    pub(super) failed: u64,
}

/// The server's settings and shared state, as its connections see them.
#[derive(Debug, Clone)]
pub(super) struct Facts {
    pub(super) port: u16,
    pub(super) mode: Mode,
    pub(super) started_at: <Tokio as AsyncRuntime>::Instant,
    pub(super) connections: Arc<AtomicUsize>,
    pub(super) connections_max: usize,
    pub(super) pubsub: Arc<Pubsub>,
    pub(super) sentinel: Sentinel,
    pub(super) flushing: Flushing,
    pub(super) denials: Arc<Denials>,
    pub(super) rates: Arc<Rates>,
}

/// Why a connection ends.
#[derive(Debug)]
pub(super) enum End {
    /// The client has disconnected, or is dropped without further replies.
    Gone,
    /// The server closes the connection after writing `out`.
    Closing,
    /// Like `Closing`, after a protocol error. The client may still be sending.
    Broken,
}

/// An external event that a connection must handle.
#[derive(Debug)]
enum Signal {
    /// The server is stopping or has lost its quorum.
    Stop,
    Killed,
    UsersChanged,
}

impl Connection {
    /// Serves the client until it leaves or `stop` is closed or set.
    pub(super) async fn run(mut self, mut stop: watch::Receiver<()>) {
        // `FuturesUnordered` keeps the signal future registered between iterations, and polls it only when it is woken.
        let mut signals = FuturesUnordered::from_iter([self.next_signal(&stop)]);
        let mut waiting_since = Some(Tokio::now());
        let end = loop {
            let input = read(&mut self.socket, &mut self.decoder);
            tokio::select! {
                biased;
                Some(signal) = signals.next() => match signal {
                    Signal::Stop => break End::Closing,
                    Signal::Killed => break End::Gone,
                    // A subscriber may have lost its permission.
                    Signal::UsersChanged if self.session.must_leave() => break End::Closing,
                    Signal::UsersChanged => {
                        self.registration.update_user(&self.session);
                        signals.push(self.next_signal(&stop));
                        continue;
                    }
                },
                () = self.registration.auth_timed_out() => break End::Gone,
                read = arrival::timed(&mut self.store, waiting_since, input) => if let Ok(0) | Err(_) = read {
                    break End::Gone;
                },
                message = next_message(self.session.subscriber.as_mut()) => match Box::pin(self.pass_on(message)).await {
                    Ok(()) => continue,
                    Err(end) => break end,
                },
            }
            let next_arrival = arrival::catch_up(&self.store, &mut self.socket, &mut self.decoder);
            if let Err(end) = self.serve_all(&mut stop).await {
                break end;
            }
            waiting_since = (!self.decoder.is_idle()).then(Tokio::now);
            if waiting_since.is_none() {
                self.store.received_at = self.store.received_at.max(next_arrival);
            }
        };
        Box::pin(self.close(end, stop)).await;
    }

    fn next_signal(&self, stop: &watch::Receiver<()>) -> impl Future<Output = Signal> + use<> {
        let (mut stop, mut accounts) = (stop.clone(), self.session.accounts.clone());
        let client = Arc::clone(&self.registration.client);
        async move {
            tokio::select! {
                biased;
                _ = stop.changed() => Signal::Stop,
                () = client.killed() => Signal::Killed,
                () = accounts.changed() => Signal::UsersChanged,
            }
        }
    }

    async fn close(&mut self, end: End, mut stop: watch::Receiver<()>) {
        if !matches!(end, End::Gone) {
            let _ = self.flush().await;
            let _ = self.socket.shutdown().await;
        }
        for (_, (key, token)) in self.unclaimed.drain(..) {
            self.store.parts().orphans.release(key, token);
        }
        if matches!(end, End::Broken) {
            tokio::select! {
                biased;
                _ = stop.changed() => {}
                () = self.registration.evicted() => {}
                _ = Tokio::timeout(DRAIN_WITHIN, drain(&mut self.socket, &mut self.decoder)) => {}
            }
        }
    }

    /// Waits for a blocking call. If the client disconnects, the call is dropped, which gives up its place in the
    /// queue.
    pub(super) async fn wait(
        &mut self,
        mut call: AnswerFuture,
        stop: &mut watch::Receiver<()>,
    ) -> Result<Answer, End> {
        self.registration.client.details().state = State::Waiting;
        let mut ahead = 0_usize;
        loop {
            let is_first = self.decoder.is_idle();
            let input = async {
                let input = read(&mut self.socket, &mut self.decoder);
                match is_first {
                    true => arrival::timed(&mut self.store, None, input).await,
                    false => input.await,
                }
            };
            tokio::select! {
                biased;
                answer = &mut call => return Ok(answer),
                () = self.registration.evicted() => return Err(End::Gone),
                _ = stop.changed() => {
                    let text = "the server is stopping or has lost its quorum: try again with the same request id";
                    self.answer(Reply::error(ErrorWord::Unknown, text).into());
                    return Err(End::Closing);
                }
                read = input, if ahead < READ_AHEAD_BYTES_MAX => {
                    match read {
                        Ok(0) | Err(_) => return Err(End::Gone),
                        Ok(bytes) => ahead = ahead.saturating_add(bytes),
                    }
                }
                () = self.session.accounts.changed() => {
                    if self.session.renew() == Permissions::Changed {
                        self.answer(dismissed().into());
                        return Err(End::Closing);
                    }
                }
                message = next_message(self.session.subscriber.as_mut()) => self.pass_on(message).await?,
            }
        }
    }

    /// Writes `message` and any further queued messages. `None` means that the subscriber fell behind, and ends the
    /// connection.
    async fn pass_on(&mut self, message: Option<Message>) -> Result<(), End> {
        let mut next = Some(message.ok_or(End::Gone)?);
        while let Some(message) = next {
            message.to_reply().encode(self.session.protocol, &mut self.out);
            next = if self.out.len() < WRITE_BYTES {
                self.session.subscriber.as_mut().and_then(Subscriber::waiting)
            } else {
                None
            };
        }
        self.flush().await
    }

    pub(super) fn answer(&mut self, answer: Answer) {
        self.answer_in(self.session.protocol, answer);
    }

    pub(super) fn answer_in(&mut self, protocol: Protocol, answer: Answer) {
        self.served = self.served.saturating_add(1);
        if let Reply::Error(error) = &answer.reply {
            self.failed = self.failed.saturating_add(1);
            if error.word() == Some(ErrorWord::Limit) {
                self.store.metrics().request_over_limit();
            }
            let denied = [ErrorWord::NoPerm, ErrorWord::NoAuth, ErrorWord::WrongPass];
            if error.word().is_some_and(|word| denied.contains(&word)) {
                let user = self.session.user().map(User::name);
                self.facts
                    .denials
                    .denied(self.session.id, user, &error.to_string());
            }
        }
        answer.reply.encode(protocol, &mut self.out);
        let end = self.out.len();
        self.unclaimed.extend(answer.unclaimed.map(|grant| (end, grant)));
    }

    /// Charges this connection's buffers to the shared budget. Called before any wait for the client.
    fn weigh(&mut self) -> Result<(), End> {
        let held = [
            self.decoder.capacity_bytes(),
            self.out.len(),
            self.transaction_bytes(),
        ];
        let bytes = held.into_iter().fold(0, usize::saturating_add);
        self.share.resize(bytes).map_err(|NoRoom| {
            tracing::warn!(
                client = self.session.id,
                bytes,
                "closing client connection: total client buffer limit reached"
            );
            End::Gone
        })
    }

    /// Writes the replies. A grant belongs to the client once its reply is written, even if the client then
    /// disconnects.
    pub(super) async fn flush(&mut self) -> Result<(), End> {
        self.registration.update(&self.session);
        self.weigh()?;
        if self.out.is_empty() {
            return Ok(());
        }
        let (served, failed) = (std::mem::take(&mut self.served), std::mem::take(&mut self.failed));
        self.store.metrics().requests_served(served, failed);
        CrashPoint::BeforeReply.pass();
        let mut written = 0_usize;
        let at_once = write_all(&mut self.socket, &self.out, &mut written).now_or_never();
        let ended = match at_once {
            Some(ended) => ended.map_err(|_| End::Gone),
            None => Box::pin(self.write_rest(&mut written)).await,
        };
        // Grants whose replies were written are delivered, even if the rest of the write failed.
        self.unclaimed.retain(|(end, _)| *end > written);
        ended?;
        CrashPoint::AfterReply.pass();
        self.out.clear();
        // Free a large buffer, because the connection may now stay idle.
        if self.out.capacity() > BUFFER_KEEP_BYTES {
            self.out = BytesMut::new();
        }
        self.weigh()
    }

    /// Waits for a client whose socket buffer is full.
    async fn write_rest(&mut self, written: &mut usize) -> Result<(), End> {
        tokio::select! {
            biased;
            () = cut_off(self.session.subscriber.as_ref()) => Err(End::Gone),
            ended = write_all(&mut self.socket, &self.out, written) => ended.map_err(|_| End::Gone),
            () = self.registration.evicted() => Err(End::Gone),
            () = too_slow(self.session.id) => Err(End::Gone),
        }
    }
}

/// Returns the next message, or `None` if the subscriber fell behind. Never completes without a subscriber. Cancel
/// safe.
async fn next_message(subscriber: Option<&mut Subscriber>) -> Option<Message> {
    match subscriber {
        Some(subscriber) => subscriber.next().await,
        None => pending().await,
    }
}

async fn cut_off(subscriber: Option<&Subscriber>) {
    match subscriber {
        Some(subscriber) => subscriber.cut_off().await,
        None => pending().await,
    }
}

/// Completes when the client's time to read its replies has run out.
async fn too_slow(client: u64) {
    Tokio::sleep(WRITE_WITHIN).await;
    tracing::info!(
        client,
        "closing client connection: the client is not reading its replies"
    );
}

/// Writes all of `out`. `written` is always current, even if the future is dropped.
async fn write_all(socket: &mut Stream<TcpStream>, out: &[u8], written: &mut usize) -> io::Result<()> {
    while let Some(rest) = out.get(*written..).filter(|rest| !rest.is_empty()) {
        match socket.write(rest).await? {
            0 => return Err(io::ErrorKind::WriteZero.into()),
            more => *written = written.saturating_add(more),
        }
    }
    // TLS may still be buffering the last bytes.
    socket.flush().await
}

/// Reads into a failed decoder, which keeps nothing. Closing a socket with unread input resets the connection, and the
/// client would get a broken pipe instead of the error.
async fn drain(socket: &mut Stream<TcpStream>, decoder: &mut RequestDecoder) {
    while let Ok(Ok(1..)) = Tokio::timeout(DRAIN_IDLE, read(socket, decoder)).await {}
}

/// Reads from the socket into the decoder. Cancel safe.
pub(super) async fn read(socket: &mut Stream<TcpStream>, decoder: &mut RequestDecoder) -> io::Result<usize> {
    let mut space = decoder.space();
    socket.read_buf(&mut space).await
}
