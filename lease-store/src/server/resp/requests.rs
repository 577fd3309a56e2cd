//! Serves the requests of one socket read, and keeps their replies in order.
//!
//! One loop plans the requests and submits their writes synchronously, in pipeline order. Each write gets a receipt for
//! its outcome. A request that must wait ends the loop with a [`Pause`], whose future is boxed so that the usual path
//! stays small.

use std::collections::VecDeque;
use std::ops::ControlFlow::{self, Break, Continue};

use lease_core::script::ScriptReply;
use lease_core::wire::{ErrorWord, Protocol, ProtocolError, Reply};
use tokio::sync::watch;

use super::answer::Answer;
use super::connection::{Connection, End, WRITE_BYTES};
use super::keys::Pipeline;
use super::plan::{Finish, Plan};
use crate::api::service::{Attempt, CallError};
use crate::api::store::LeaseStore;
use crate::node::proposer::{self, Request};
use crate::runtime::{AsyncRuntime, Tokio, unix_millis};

type Receipt = proposer::Receipt<<Tokio as AsyncRuntime>::Instant>;

/// The maximum number of pending replies on one connection.
const PIPELINE_MAX: usize = 256;
/// Once its pending requests exceed this size, a connection waits for their replies.
const PIPELINE_BYTES_MAX: usize = 32 * 1_024 * 1_024;
/// Capacity that an empty queue keeps.
const QUEUE_KEPT: usize = 4;

/// The replies that follow a write in flight, each with the protocol that applied to its request.
#[derive(Default)]
pub(super) struct Queue {
    replies: VecDeque<(Protocol, Queued)>,
    request_bytes: usize,
}

enum Queued {
    Ready(Answer),
    Write(Receipt, Finish),
    /// Only the last write can be a script without a receipt: its form depends on whether another write follows.
    Script(Box<Attempt>, Option<Receipt>),
}

/// What follows a script in its pipeline.
#[derive(Clone, Copy)]
enum Position {
    /// No write follows, so the script can be sent by its digest, and proposed again if it is not cached.
    Last,
    /// A write follows, which would overtake a second proposal of the script.
    BeforeWrite,
}

/// Why planning stops for now.
enum Pause {
    /// The plan waits for the writes before it.
    Serve(Plan),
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
        self.store.begin_turn();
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
                    tracing::debug!(client, command = %request.command().escape_ascii(), "request");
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

    pub(super) fn has_writes_in_flight(&self) -> bool {
        !self.queue.replies.is_empty()
    }

    /// Answers a request or submits its write, if that needs no waiting. Writes are applied in the order of submission.
    #[expect(clippy::wildcard_enum_match_arm, reason = "`pause` serves every other plan")]
    fn start(&mut self, plan: Plan, pipeline: &mut Pipeline) -> ControlFlow<Pause> {
        if matches!(plan, Plan::Write(..) | Plan::Script(_)) {
            pipeline.forget_read_index();
            if !self.submit_script(Position::BeforeWrite) {
                return Break(Pause::Serve(plan));
            }
        }
        match plan {
            Plan::Now(reply) if self.has_writes_in_flight() => self.enqueue(Queued::Ready(reply.into())),
            Plan::Now(reply) => self.answer(reply.into()),
            Plan::Script(attempt) => self.enqueue(Queued::Script(attempt, None)),
            Plan::Write(request, finish) => match self.store.try_submit(request) {
                Ok(receipt) => self.enqueue(Queued::Write(receipt, finish)),
                Err(request) => return Break(Pause::Serve(Plan::Write(request, finish))),
            },
            plan => return Break(Pause::Serve(plan)),
        }
        Continue(())
    }

    fn enqueue(&mut self, queued: Queued) {
        self.queue.replies.push_back((self.session.protocol, queued));
    }

    /// Tries to submit the last write, if it is a script. Returns whether all writes so far have been submitted.
    fn submit_script(&mut self, position: Position) -> bool {
        let mut queued = self.queue.replies.iter_mut().map(|(_, queued)| queued);
        let Some(Queued::Script(attempt, receipt @ None)) =
            queued.rfind(|queued| !matches!(queued, Queued::Ready(_)))
        else {
            return true;
        };
        let operation = match position {
            Position::Last => Some(attempt.operation(None)),
            Position::BeforeWrite => attempt.final_operation(self.store.version()),
        };
        let request = operation.and_then(|operation| Request::new(&operation).ok());
        *receipt = request.and_then(|request| self.store.try_submit(request).ok());
        receipt.is_some()
    }

    async fn pause(
        &mut self,
        pause: Pause,
        pipeline: &mut Pipeline,
        stop: &mut watch::Receiver<()>,
    ) -> Result<(), End> {
        self.finish().await?;
        self.store.begin_turn();
        // More requests may arrive during a wait, and absolute times are computed from the time of the ReadIndex.
        pipeline.forget_read_index();
        match pause {
            Pause::Serve(plan) => self.serve(plan, pipeline, stop).await,
            Pause::Flush => self.flush().await,
            Pause::Broken(error) => {
                self.answer(error.to_reply().into());
                Err(End::Broken)
            }
        }
    }

    /// Serves a request that has no write in flight before it.
    async fn serve(
        &mut self,
        mut plan: Plan,
        pipeline: &mut Pipeline,
        stop: &mut watch::Receiver<()>,
    ) -> Result<(), End> {
        let answer = loop {
            match plan {
                Plan::AfterReadIndex(command) => {
                    pipeline.set_read_index(self.store.proven_time().await);
                    self.wall_ms = unix_millis::<Tokio>();
                    plan = pipeline.plan(self, *command);
                    if !matches!(plan, Plan::Now(_)) {
                        pipeline.forget_read_index();
                    }
                }
                Plan::Now(reply) => break reply.into(),
                Plan::Last(reply) => {
                    self.answer(reply.into());
                    return Err(End::Closing);
                }
                Plan::Write(request, finish) => match self.store.submit(request).await {
                    // Later writes may still join it.
                    Ok(receipt) => {
                        self.enqueue(Queued::Write(receipt, finish));
                        return Ok(());
                    }
                    Err(error) => break finish(self, Err(error.into())).into(),
                },
                Plan::Script(attempt) => {
                    self.enqueue(Queued::Script(attempt, None));
                    return Ok(());
                }
                Plan::Read(call) => break call.await,
                Plan::Replies(replies) => {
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

    /// Waits for the writes in flight, and appends the queued replies to the output.
    async fn finish(&mut self) -> Result<(), End> {
        self.submit_script(Position::Last);
        while let Some((protocol, queued)) = self.queue.replies.pop_front() {
            let answer = match queued {
                Queued::Ready(answer) => answer,
                Queued::Write(mut receipt, finish) => {
                    let outcome = self.store.outcome(&mut receipt).await.map_err(CallError::from);
                    let unclaimed = outcome
                        .as_ref()
                        .ok()
                        .and_then(|outcome| receipt.if_undelivered.orphan(outcome));
                    let answer = finish(self, outcome).into();
                    Answer { unclaimed, ..answer }
                }
                Queued::Script(attempt, receipt) => {
                    // The script may be submitted only now, after the writes before it.
                    self.store.begin_turn();
                    let reply = Box::pin(complete_script(&self.store, *attempt, receipt)).await;
                    reply.map(Reply::from).into()
                }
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

async fn complete_script(
    store: &LeaseStore,
    attempt: Attempt,
    receipt: Option<Receipt>,
) -> Result<ScriptReply, CallError> {
    let Some(mut receipt) = receipt else {
        return store.propose_script(attempt).await;
    };
    store
        .finish_script(attempt, store.outcome(&mut receipt).await?)
        .await
}
