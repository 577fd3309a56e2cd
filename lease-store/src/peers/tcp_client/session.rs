//! Multiplexes calls on one connection. Answers arrive in any order, and are matched to their calls by id.
//!
//! A late answer is discarded, so a slow peer keeps its connection. The connection is closed only if the peer
//! sends nothing at all while a call is overdue, because its host may have failed without closing the socket.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use lease_tls::Stream;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::{Notify, mpsc, oneshot, watch};

use super::keepalive::is_keepalive;
use super::slow_link::SlowLink;
use super::ticket::{Answer, Call};
use crate::peers::callers::{Callers, Remote};
use crate::peers::frame::{ANSWERED, Frame, FrameError, FrameReader, FrameWriter};
use crate::peers::transport::{Lane, PeerError, Refusal};
use crate::runtime::{AsyncRuntime, Rt, Tokio};

/// How long a peer may be silent while a call is unanswered. After that, an overdue call closes the
/// connection.
const SILENCE_MAX: Duration = Duration::from_millis(500);
/// An unused connection is closed after this time. The server's limit is longer, so that no call races with
/// its close.
const IDLE_MAX: Duration = Duration::from_secs(30);
/// The timeout of one write. Exceeding it means that the peer has stopped reading, and closes the connection.
const WRITE_WITHIN: Duration = Duration::from_secs(5);
/// Extends that timeout for a large frame, assuming 256 kbit/s. The frame's caller detects a dead connection
/// sooner.
const WRITE_BYTES_PER_MS_MIN: u64 = 32;
/// Queued calls are added to one write until it has this many bytes.
const GATHER_BYTES: usize = 64 * 1_024;
/// At this many unanswered calls, the abandoned ones are removed. It is more than a lane's mailbox can
/// deliver in a second.
const UNANSWERED_MAX: usize = 4_096;

/// How a session ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ended {
    /// The mailbox has closed, so no further call can arrive.
    Stopped,
    /// The connection failed after at least one answer, was idle, or lost its admission. The next call
    /// connects at once.
    Useful,
    /// The connection failed before any answer arrived.
    Useless,
}

type SessionInstant = <Tokio as AsyncRuntime>::Instant;

/// A connection on which this node makes the calls, whichever side has opened it.
#[derive(Debug)]
pub(super) struct Connection {
    pub(super) stream: Stream<TcpStream>,
    pub(super) process: Remote,
}

/// The calls of one connection.
pub(super) struct Session {
    to: u64,
    lane: Lane,
    overdue: Arc<Notify>,
    callers: watch::Receiver<Callers>,
    calls: Mutex<Calls>,
}

#[derive(Debug, Default)]
struct Calls {
    next_id: u64,
    unanswered: BTreeMap<u64, (SessionInstant, oneshot::Sender<Answer>)>,
    /// Since when the peer has sent nothing while a call was unanswered.
    silent_since: Option<SessionInstant>,
    answers: u64,
}

impl Session {
    pub(super) fn new(to: u64, lane: Lane, overdue: Arc<Notify>, callers: watch::Receiver<Callers>) -> Self {
        let calls = Mutex::default();
        Self {
            to,
            lane,
            overdue,
            callers,
            calls,
        }
    }

    /// Sends `first` and the calls from `inbox` until the connection ends, and then fails every unanswered
    /// call.
    pub(super) async fn run(
        self,
        Connection { stream, process }: Connection,
        first: Option<Call>,
        inbox: &mut mpsc::Receiver<Call>,
        slow_link: &mut SlowLink,
    ) -> Ended {
        let (read, write) = tokio::io::split(stream);
        let frames = FrameReader::new(read, self.lane.answer_bytes_max());
        let closed = tokio::select! {
            biased;
            // This branch comes first, so that no answer is read after the process has lost its admission.
            () = self.watch_admission(process) => Some(Ended::Useful),
            () = self.watch_silence() => None,
            read = self.read_answers(frames, slow_link) => {
                match read {
                    Ok(()) => tracing::debug!(peer = self.to, lane = %self.lane, "peer closed the connection"),
                    Err(error) => tracing::warn!(peer = self.to, lane = %self.lane, %error, "peer connection failed"),
                }
                None
            }
            closed = self.write_calls(FrameWriter::new(write), first, inbox) => closed,
        };
        let calls = std::mem::take(&mut *self.lock());
        for (_, reply) in calls.unanswered.into_values() {
            let _ = reply.send(Err(PeerError::Broken { to: self.to }));
        }
        closed.unwrap_or(match calls.answers {
            0 => Ended::Useless,
            _ => Ended::Useful,
        })
    }

    /// Returns once the answers of `process` no longer count, or the transport has dropped the peer.
    async fn watch_admission(&self, process: Remote) {
        let mut callers = self.callers.clone();
        let _ = callers
            .wait_for(|callers| !callers.may_answer(process, self.lane))
            .await;
    }

    /// Returns once a call is overdue and the peer has been silent for [`SILENCE_MAX`].
    async fn watch_silence(&self) {
        loop {
            self.overdue.notified().await;
            let since = self.lock().silent_since;
            if since.is_some_and(|since| since + SILENCE_MAX <= Tokio::now()) {
                tracing::warn!(peer = self.to, lane = %self.lane, "peer is not responding; reconnecting");
                return;
            }
        }
    }

    async fn read_answers(
        &self,
        mut frames: FrameReader<impl AsyncRead + Unpin + Send>,
        slow_link: &mut SlowLink,
    ) -> Result<(), FrameError> {
        while let Some(frame) = frames.next().await? {
            let mut calls = self.lock();
            if frame.id >= calls.next_id {
                // No call had this id, so the two ends are out of step.
                return Err(FrameError::Damaged);
            }
            let reply = calls.unanswered.remove(&frame.id);
            calls.answers = calls.answers.saturating_add(1);
            calls.silent_since = (!calls.unanswered.is_empty()).then(Tokio::now);
            drop(calls);
            // An abandoned call may have been removed already. If not, its receiver is closed.
            if let Some((sent_at, reply)) = reply {
                slow_link.record(Tokio::now() - sent_at);
                let _ = reply.send(self.answer(frame));
            }
        }
        Ok(())
    }

    fn answer(&self, frame: Frame) -> Answer {
        match frame.tag {
            ANSWERED => Ok(frame.body),
            code => Err(PeerError::Refused {
                to: self.to,
                refusal: Refusal::from_code(code),
            }),
        }
    }

    /// Returns why this side closes the connection, or `None` if a write failed.
    async fn write_calls(
        &self,
        mut frames: FrameWriter<impl AsyncWrite + Unpin + Send>,
        first: Option<Call>,
        inbox: &mut mpsc::Receiver<Call>,
    ) -> Option<Ended> {
        let mut next = first;
        loop {
            let call = match next.take() {
                Some(call) => call,
                None => match Tokio::timeout(IDLE_MAX, inbox.recv()).await {
                    Ok(Some(call)) => call,
                    Ok(None) => return Some(Ended::Stopped),
                    Err(_) if self.lock().unanswered.is_empty() => return Some(Ended::Useful),
                    Err(_) => continue,
                },
            };
            let Some(frame) = self.register(call) else {
                continue;
            };
            let within =
                WRITE_WITHIN + Duration::from_millis(frame.body.len() as u64 / WRITE_BYTES_PER_MS_MIN);
            let written = Tokio::timeout(within, self.write(&mut frames, &frame, inbox));
            written.await.ok()?.ok()?;
        }
    }

    /// Writes `first` and the calls queued behind it, with one flush.
    async fn write(
        &self,
        frames: &mut FrameWriter<impl AsyncWrite + Unpin + Send>,
        first: &Frame,
        inbox: &mut mpsc::Receiver<Call>,
    ) -> io::Result<()> {
        frames.put(first).await?;
        while frames.gathered_bytes() < GATHER_BYTES
            && let Ok(call) = inbox.try_recv()
        {
            if let Some(frame) = self.register(call) {
                frames.put(&frame).await?;
            }
        }
        frames.flush().await
    }

    /// Records a call as sent, and returns its frame. Returns `None` for an abandoned call or a needless
    /// keepalive.
    fn register(&self, call: Call) -> Option<Frame> {
        let mut calls = self.lock();
        if calls.unanswered.len() >= UNANSWERED_MAX {
            // Remove abandoned calls. Any late answers to them are discarded.
            calls.unanswered.retain(|_, (_, reply)| !reply.is_closed());
        }
        // A call in flight tests the connection already. Behind a large one, a keepalive would time out and close it.
        let is_busy = || calls.unanswered.values().any(|(_, reply)| !reply.is_closed());
        if (is_keepalive(self.lane, call.kind) && is_busy()) || !call.sends() {
            return None;
        }
        let id = calls.next_id;
        calls.next_id = id.saturating_add(1);
        let now = Tokio::now();
        calls.unanswered.insert(id, (now, call.reply));
        calls.silent_since.get_or_insert(now);
        drop(calls);
        Some(Frame {
            id,
            tag: call.kind.code(),
            body: call.body,
        })
    }

    fn lock(&self) -> MutexGuard<'_, Calls> {
        // No code under this lock can panic half-way through a change.
        self.calls.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
