//! Serves the requests that one read brought, and keeps their replies in order.
//!
//! Requests are planned and their changes proposed in a loop that never waits. Whatever must wait is a [`Pause`], whose
//! future is boxed so that the usual path stays small.

use std::collections::VecDeque;
use std::ops::ControlFlow::{self, Break, Continue};
use std::task::{Context, Poll};

use futures_util::FutureExt as _;
use lease_core::wire::{ErrorWord, Protocol, ProtocolError, Reply};
use tokio::sync::watch;

use super::answer::Answer;
use super::connection::{Connection, End, WRITE_BYTES};
use super::keys::Pipeline;
use super::plan::{Call, Plan};
use super::scripts::{self, Position};
use crate::api::service::Attempt;
use crate::node::proposer::PIPELINE_WAKER;
use crate::runtime::{Tokio, unix_millis};

/// Replies that one connection may be waiting for.
const PIPELINE_MAX: usize = 256;
/// Bytes of requests after which a connection waits for their replies.
const PIPELINE_BYTES_MAX: usize = 32 * 1_024 * 1_024;
/// Capacity that an empty queue keeps.
const QUEUE_KEPT: usize = 4;

/// The replies that follow a change in flight, each with the protocol that applied to its request.
#[derive(Default)]
pub(super) struct Queue {
    replies: VecDeque<(Protocol, Queued)>,
    request_bytes: usize,
}

enum Queued {
    Ready(Answer),
    InFlight(Call),
    /// The last change so far. It is proposed once its [`Position`] is known.
    Script(Box<Attempt>),
}

/// Why planning stops for now.
enum Pause {
    /// The plan waits for the changes before it.
    Serve(Plan),
    /// The changes in flight must complete before the next one is proposed.
    Finish,
    /// The pipeline or the output buffer is full.
    Flush,
    /// The stream is invalid.
    Broken(ProtocolError),
}

impl Connection {
    /// Serves all complete requests that have been read.
    pub(super) async fn serve_all(&mut self, stop: &mut watch::Receiver<()>) -> Result<(), End> {
        let mut pipeline = Pipeline::default();
        while let Break(pause) = self.plan_all(&mut pipeline) {
            Box::pin(self.pause(pause, &mut pipeline, stop)).await?;
        }
        self.finish().await?;
        self.flush().await
    }

    fn plan_all(&mut self, pipeline: &mut Pipeline) -> ControlFlow<Pause> {
        self.wall_ms = unix_millis::<Tokio>();
        loop {
            if self.queue.replies.len() >= PIPELINE_MAX
                || self.queue.request_bytes > PIPELINE_BYTES_MAX
                || self.out.len() >= WRITE_BYTES
            {
                return Break(Pause::Flush);
            }
            self.decoder.set_access(self.session.access);
            let plan = match self.decoder.next_request() {
                Ok(Some(request)) => {
                    let (client, bytes) = (self.session.id, request.arg_bytes());
                    tracing::debug!(client, command = %request.command().escape_ascii(), "asked");
                    pipeline.note_request(bytes);
                    self.queue.request_bytes = self.queue.request_bytes.saturating_add(bytes);
                    self.plan(&request, pipeline)
                }
                Ok(None) => return Continue(()),
                Err(ProtocolError::Skipped { longest }) => Plan::Now(self.refuse_oversized(longest)),
                Err(error) => return Break(Pause::Broken(error)),
            };
            if let Plan::Script(_) = plan {
                // Its dry run may have taken a while.
                self.wall_ms = unix_millis::<Tokio>();
            }
            self.start(plan, pipeline)?;
        }
    }

    pub(super) fn has_changes_in_flight(&self) -> bool {
        !self.queue.replies.is_empty()
    }

    /// Answers a request or proposes its change, if that needs no waiting.
    #[expect(clippy::wildcard_enum_match_arm, reason = "`pause` serves every other plan")]
    fn start(&mut self, plan: Plan, pipeline: &mut Pipeline) -> ControlFlow<Pause> {
        match plan {
            Plan::Now(reply) if self.has_changes_in_flight() => self.enqueue(Queued::Ready(reply.into())),
            Plan::Now(reply) => self.answer(reply.into()),
            Plan::Change(_) | Plan::Script(_) => {
                pipeline.forget_read_index();
                // A change that has to wait for a place with the proposer could be overtaken there.
                let delayed = self.store.proposer().delayed();
                self.propose_script(Position::BeforeChange);
                match plan {
                    Plan::Script(attempt) if self.store.proposer().delayed() == delayed => {
                        self.enqueue(Queued::Script(attempt));
                    }
                    // It is the only one, so `finish` may start it.
                    Plan::Change(call) if !self.has_changes_in_flight() && self.decoder.is_idle() => {
                        self.enqueue(Queued::InFlight(call));
                    }
                    Plan::Change(call) if self.store.proposer().delayed() == delayed => {
                        self.enqueue(propose(call));
                        if self.store.proposer().delayed() != delayed {
                            return Break(Pause::Finish);
                        }
                    }
                    plan => return Break(Pause::Serve(plan)),
                }
            }
            plan => return Break(Pause::Serve(plan)),
        }
        Continue(())
    }

    fn enqueue(&mut self, queued: Queued) {
        self.queue.replies.push_back((self.session.protocol, queued));
    }

    /// Proposes the last change, if it is a script.
    fn propose_script(&mut self, position: Position) {
        let mut queued = self.queue.replies.iter_mut().map(|(_, queued)| queued);
        if let Some(last @ Queued::Script(_)) = queued.rfind(|queued| !matches!(queued, Queued::Ready(_)))
            && let Queued::Script(attempt) = std::mem::replace(last, Queued::Ready(Reply::Nil.into()))
        {
            *last = propose(scripts::call(self.store.clone(), *attempt, position));
        }
    }

    async fn pause(
        &mut self,
        pause: Pause,
        pipeline: &mut Pipeline,
        stop: &mut watch::Receiver<()>,
    ) -> Result<(), End> {
        self.finish().await?;
        // More requests may arrive during a wait, and absolute times are computed from the time of the ReadIndex.
        pipeline.forget_read_index();
        match pause {
            Pause::Serve(plan) => self.serve(plan, pipeline, stop).await,
            Pause::Finish => Ok(()),
            Pause::Flush => self.flush().await,
            Pause::Broken(error) => {
                self.answer(error.to_reply().into());
                Err(End::Broken)
            }
        }
    }

    /// Serves a request that has no change in flight before it.
    async fn serve(
        &mut self,
        mut plan: Plan,
        pipeline: &mut Pipeline,
        stop: &mut watch::Receiver<()>,
    ) -> Result<(), End> {
        let answer = loop {
            match plan {
                Plan::AfterReadIndex(parsed) => {
                    pipeline.set_read_index(self.store.proven_time().await);
                    self.wall_ms = unix_millis::<Tokio>();
                    plan = pipeline.plan(self, *parsed);
                    if !matches!(plan, Plan::Now(_)) {
                        pipeline.forget_read_index();
                    }
                }
                Plan::Now(reply) => break reply.into(),
                Plan::Last(reply) => {
                    self.answer(reply.into());
                    return Err(End::Closing);
                }
                // Later changes may still join it.
                Plan::Change(call) => {
                    let delayed = self.store.proposer().delayed();
                    self.enqueue(propose(call));
                    if self.store.proposer().delayed() != delayed {
                        self.finish().await?;
                    }
                    return Ok(());
                }
                Plan::Script(attempt) => {
                    break scripts::call(self.store.clone(), *attempt, Position::Last).await;
                }
                Plan::Read(call) => break call.await,
                Plan::Told(replies) => {
                    for reply in replies {
                        self.answer(reply.into());
                    }
                    return Ok(());
                }
                Plan::Exec { call, before } => {
                    let answer = call.await;
                    if !matches!(answer.reply, Reply::Array(_)) {
                        self.session.restore(before);
                    }
                    break answer;
                }
                Plan::Watch(sightings) => {
                    let watched = sightings.await.map(|seen| self.session.watched.extend(seen));
                    break watched
                        .map_or_else(|error| error.to_reply(), |()| Reply::OK)
                        .into();
                }
                Plan::Wait(call) => {
                    // A long wait must not hold back earlier replies.
                    self.flush().await?;
                    break self.wait(call, stop).await?;
                }
            }
        };
        self.answer(answer);
        Ok(())
    }

    /// Waits for the changes in flight, and appends the queued replies to the output.
    async fn finish(&mut self) -> Result<(), End> {
        self.propose_script(Position::Last);
        while let Some((protocol, queued)) = self.queue.replies.pop_front() {
            let answer = match queued {
                Queued::Ready(answer) => answer,
                Queued::InFlight(call) => call.await,
                Queued::Script(attempt) => scripts::call(self.store.clone(), *attempt, Position::Last).await,
            };
            self.answer_in(protocol, answer);
            if self.out.len() >= WRITE_BYTES {
                self.flush().await?;
            }
        }
        self.queue.replies.shrink_to(QUEUE_KEPT);
        self.queue.request_bytes = 0;
        Ok(())
    }

    /// The reply to a request that the decoder discarded. A transaction that contains it is aborted.
    fn refuse_oversized(&mut self, longest: usize) -> Reply {
        if let Some(transaction) = &mut self.session.transaction {
            transaction.spoil();
        }
        let max = self.max_value;
        let text = if longest > max {
            format!("an argument is {longest} bytes, but --max-value is {max}")
        } else {
            "the request is too large; split it, or raise --max-value".to_owned()
        };
        Reply::error(ErrorWord::Limit, text)
    }
}

/// Polls a change once, which hands it to the proposer. Tokio's budget must not defer that, or the order would change.
fn propose(mut call: Call) -> Queued {
    match tokio::task::unconstrained(&mut call).poll_unpin(&mut Context::from_waker(PIPELINE_WAKER)) {
        Poll::Ready(answer) => Queued::Ready(answer),
        Poll::Pending => Queued::InFlight(call),
    }
}
