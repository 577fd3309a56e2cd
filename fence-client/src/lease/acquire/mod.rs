//! Acquiring a lease: one request id over all attempts, and nothing left behind when it is given up.

mod first_try;
mod waiting;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use lease_core::limits::WAIT_MS_MAX;
use lease_core::wire::{
    AcquireCommand, AcquireReply, AnswerError, LeaseCommand, LeaseVerb, LockCommand, LockReply, LockTokens,
};
use lease_core::{Fence, Metadata, RequestId};
use tokio::time::Instant;

use crate::error::{AcquireError, Holder};
use crate::lease::Lease;
use crate::lease::context::Core;
use crate::lease::request::LeaseRequest;
use crate::runtime::clock::{Moment, timer_now};
use crate::runtime::random::random_name;
use crate::transport::caller::{Attempts, Failure, Read, Repeat};
use crate::transport::error::CallError;
use crate::transport::{Command, Lane, Request};
use crate::watchdog::hold::Hold;
use crate::watchdog::validity::{Feeding, Terms};
use crate::watchdog::{Caution, Window};

/// A wait without an answer for this long asks again over a new connection, in the same place of the queue: the
/// connection may be dead without a word. Below the time that most middle boxes keep a silent connection.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(30);

/// A wait logs failures that have lasted this long, so that a failover stays quiet.
const WARN_AFTER: Duration = Duration::from_secs(2);
const WARN_EVERY: Duration = Duration::from_secs(30);

type Acquired = Result<Vec<Lease>, AcquireError>;

/// What a wait does when its attempts have failed for the operation timeout.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OnOutage {
    Wait,
    GiveUp,
}

/// One acquire in flight. Dropping it before the reply abandons it.
pub(crate) struct Acquiring {
    core: Arc<Core>,
    /// The request, without its wait.
    lock: LockCommand,
    caution: Caution,
    called_at: Instant,
    /// How long the granted request was in the store's queue.
    waited: Duration,
    /// `None` is a wait beyond any clock.
    wait_until: Option<Instant>,
    on_outage: OnOutage,
    minimum_hold: Duration,
    maximum_hold: Option<Duration>,
    fed: Option<Duration>,
    owed: Owed,
    /// Whether an unanswered attempt may still reach the store, after its retry.
    may_arrive_late: bool,
    id_source: IdSource,
}

/// Who chose the request id. A caller may use its own id again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum IdSource {
    Caller,
    Client,
}

/// Whether something of this request may stand in the store that nobody would end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Owed {
    Nothing,
    Cancel,
}

impl Acquiring {
    /// Checks what is asked for, before anything is sent.
    pub(crate) fn of<T>(asked: LeaseRequest<T>) -> Result<Self, AcquireError> {
        let invalid = |invalid| AcquireError::Invalid { invalid };
        let names = asked.names.map_err(invalid)?;
        let sharing = asked.sharing.transpose().map_err(invalid)?;
        let metadata = asked.metadata.map(Metadata::new).transpose().map_err(invalid)?;
        let (ttl, caution) = asked.core.settings.caution(asked.ttl)?;
        if let Some(maximum) = asked.maximum_hold.filter(|maximum| *maximum < asked.minimum_hold) {
            let minimum = asked.minimum_hold;
            return Err(AcquireError::MinimumHoldTooLong { minimum, maximum });
        }
        // A co-holder can join the caller's lease, and a repeated request id returns it.
        let waits_for_holders = !asked.wait.is_zero() && sharing.is_none() && asked.request.is_none();
        if waits_for_holders && let Some(name) = super::running::find(&asked.core, &names) {
            return Err(AcquireError::WaitsForItself { name });
        }
        let (request, id_source) = match asked.request {
            Some(request) => (request, IdSource::Caller),
            None => (random_request()?, IdSource::Client),
        };
        let mut lock = LockCommand::new(names, asked.owner, ttl, request);
        (lock.sharing, lock.metadata) = (sharing, metadata);
        Ok(Self {
            core: asked.core,
            lock,
            caution,
            called_at: timer_now(),
            waited: Duration::ZERO,
            wait_until: timer_now().checked_add(asked.wait),
            on_outage: asked.on_outage,
            minimum_hold: asked.minimum_hold,
            maximum_hold: asked.maximum_hold,
            fed: asked.fed,
            owed: Owed::Nothing,
            may_arrive_late: false,
            id_source,
        })
    }

    /// Returns a lease for each name. A wait that ends early goes on, as a new request.
    pub(crate) async fn run(mut self) -> Result<Vec<Lease>, AcquireError> {
        if left_until(self.wait_until).is_zero() {
            return self.ask_without_wait().await;
        }
        // Only the store knows whether the caller's own request id is already granted, or gets cancelled.
        if self.id_source == IdSource::Caller {
            return self.wait_under_callers_id().await;
        }
        let core = Arc::clone(&self.core);
        let place = core.queues.join(self.lock.names.clone(), self.lock.sharing);
        loop {
            match self.wait_in_turn(&place).await {
                Err(error) if self.has_ended_early(&error) => {
                    tracing::warn!(lease = %self.lock.names.first(), %error, "waiting for the lease again");
                    self.give_up();
                    (self.lock.request, self.may_arrive_late) = (random_request()?, false);
                }
                result => return result.inspect(|_| place.granted(self.waited)),
            }
        }
    }

    /// The request can overtake the release of a lease that this client has just dropped. A denial then does not count.
    async fn ask_without_wait(&mut self) -> Acquired {
        let mut dropped = self.core.caller.pending.unfinished(&self.lock.names);
        loop {
            let result = self.ask(Lane::Control, self.attempts()).await;
            if dropped.is_empty() || !matches!(result, Err(AcquireError::Held { .. })) {
                return result;
            }
            let caller = &self.core.caller;
            let mut releases = Vec::new();
            for fence in &dropped {
                releases.push(caller.release(fence, caller.operation_timeout));
            }
            // If a release fails, the next attempt reports the holder or the outage.
            join_all(releases).await;
            dropped.clear();
        }
    }

    /// Joins the store's queue again if a late attempt may have removed the request from it.
    async fn wait_under_callers_id(&mut self) -> Acquired {
        loop {
            let result = self.wait_at_store().await;
            if !self.may_arrive_late || self.ends_wait(&result) {
                return result;
            }
        }
    }

    /// Whether the wait has time left, and ended only because a reply or an earlier attempt was late.
    fn has_ended_early(&self, error: &AcquireError) -> bool {
        let is_grant_over = matches!(
            error,
            AcquireError::Ended { token: Some(_), .. } | AcquireError::AnsweredTooLate { .. }
        );
        // An attempt without a wait removes its request from the store's queue.
        let may_be_dequeued = matches!(error, AcquireError::Held { .. }) && self.may_arrive_late;
        (is_grant_over || may_be_dequeued) && !left_until(self.wait_until).is_zero()
    }

    fn attempts(&self) -> Attempts {
        Attempts::new(self.core.settings.operation_timeout, self.core.settings.backoff)
    }

    /// Asks under one request id until there is an answer, or the time for it is over. Only [`Lane::Wait`] joins the
    /// store's queue.
    async fn ask(&mut self, lane: Lane, mut attempts: Attempts) -> Acquired {
        let read = self.reader();
        let settings = &self.core.settings;
        let was_in_doubt = self.owed == Owed::Cancel;
        let mut warn_at = None;
        loop {
            let wait = left_until(self.wait_until);
            let lane = if wait.is_zero() { Lane::Control } else { lane };
            let asked_at = timer_now();
            let answered = if lane == Lane::Wait {
                self.owed = Owed::Cancel;
                let request = self.request(wait, attempts.left());
                self.core.caller.once(lane, request, read).await
            } else if let Err(error) = attempts.admit(&self.core.acquires).await {
                Err(error)
            } else {
                self.owed = Owed::Cancel;
                let request = self.request(Duration::ZERO, attempts.left());
                let answered = self.core.caller.once(lane, request, read).await;
                self.core.acquires.record(&answered);
                answered
            };
            let error = match answered {
                Ok((reply, sent)) => return self.on_reply(reply, sent).await,
                Err(error) => error,
            };
            self.may_arrive_late |= error.may_have_applied();
            if lane == Lane::Wait && asked_at.elapsed() >= settings.request_timeout {
                // It stood in the queue, so far as anybody knows. An outage counts from here.
                attempts.restart();
            }
            if !wait.is_zero() && error.refusal().is_none() {
                self.core.wait_failed.notify_waiters();
            }
            if !wait.is_zero() && self.on_outage == OnOutage::Wait {
                // With room for the last pause, so that it does not give up early.
                attempts.extend(left_until(self.wait_until).saturating_add(settings.backoff.cap));
                self.warn(&error, asked_at, &mut warn_at);
            }
            if let Err(mut failure) = attempts.failed(error, Repeat::Safely).await {
                failure.may_have_applied |= was_in_doubt;
                return Err(self.on_failure(failure));
            }
        }
    }

    /// Logs why a wait is not in the queue. `warn_at` is the time of the next warning, while attempts keep failing.
    fn warn(&self, error: &CallError, asked_at: Instant, warn_at: &mut Option<Instant>) {
        let now = timer_now();
        if error.may_have_applied() && now.duration_since(asked_at) >= WARN_EVERY {
            *warn_at = None;
        } else if error.is_retryable() && now >= *warn_at.get_or_insert(now + WARN_AFTER) {
            let cause = lease_core::error_chain(error);
            tracing::warn!(lease = %self.lock.names.first(), %cause, "cannot queue for the lease; retrying until the wait ends");
            *warn_at = Some(now + WARN_EVERY);
        }
    }

    /// Whether `LEASE.ACQUIRE`, which every server knows, can express the request.
    fn is_plain(&self) -> bool {
        self.lock.sharing.is_none() && self.lock.names.others().is_empty()
    }

    fn reader(&self) -> Read<LockReply> {
        match self.is_plain() {
            true => |reply| AcquireReply::from_reply(reply).map(LockReply::from),
            false => LockReply::from_reply,
        }
    }

    /// The next request: what is left of the wait, with the patience for it.
    fn request(&self, wait: Duration, left: Duration) -> Request {
        let timeout = self.core.settings.request_timeout;
        let patience = if wait.is_zero() {
            timeout.min(left)
        } else if wait > ASK_AGAIN_AFTER {
            ASK_AGAIN_AFTER
        } else {
            wait.saturating_add(timeout)
        };
        let wait_ms = wait.as_nanos().div_ceil(1_000_000);
        let wait_ms = u64::try_from(wait_ms).unwrap_or(WAIT_MS_MAX).min(WAIT_MS_MAX);
        let mut lock = self.lock.clone();
        let command = if self.is_plain() {
            Command::Lease(LeaseCommand::Acquire(AcquireCommand {
                name: lock.names.first().clone(),
                owner: lock.owner,
                ttl: lock.ttl,
                wait_ms,
                request: Some(lock.request),
                metadata: lock.metadata,
            }))
        } else {
            lock.wait_ms = wait_ms;
            Command::Lock(lock)
        };
        Request::new(command, patience)
    }

    async fn on_reply(&mut self, reply: LockReply, sent: Moment) -> Result<Vec<Lease>, AcquireError> {
        match reply.result {
            AcquireReply::Granted { .. } if reply.tokens.len() != self.lock.names.iter().count() => {
                let source = AnswerError::Unexpected {
                    verb: LeaseVerb::Acquire,
                }
                .into();
                Err(AcquireError::Unknown { source })
            }
            AcquireReply::Granted {
                remaining_ms,
                waited_ms,
                ..
            } => {
                // Without a deadline in the store the lease is renewed as it was asked for.
                let remaining = remaining_ms.map_or(self.lock.ttl.as_duration(), Duration::from_millis);
                self.waited = Duration::from_millis(waited_ms);
                if waited_ms > 0 {
                    self.record_contention();
                }
                let window = self.caution.granted(sent, self.waited, remaining);
                self.on_grant(&reply.tokens, window).await
            }
            AcquireReply::Held {
                token,
                remaining_ms,
                owner,
                held_for_ms,
                waiters,
            } => {
                // A late attempt could find the name free. The caller's own id stays usable.
                let must_cancel = self.may_arrive_late && self.id_source == IdSource::Client;
                self.owed = if must_cancel { Owed::Cancel } else { Owed::Nothing };
                self.record_contention();
                let holder = Holder {
                    owner,
                    token,
                    remaining: remaining_ms.map(Duration::from_millis),
                    held_for: Duration::from_millis(held_for_ms),
                    waiters,
                };
                Err(AcquireError::Held { holder })
            }
            AcquireReply::Ended { token, reason } => {
                // The request may still hold its other names.
                if self.lock.names.others().is_empty() {
                    self.owed = Owed::Nothing;
                }
                Err(AcquireError::Ended { token, reason })
            }
        }
    }

    fn record_contention(&self) {
        for name in self.lock.names.iter() {
            self.core.traffic().record_contention(name, timer_now());
        }
    }

    async fn on_grant(&mut self, tokens: &[LockTokens], window: Window) -> Result<Vec<Lease>, AcquireError> {
        let fences = self.lock.names.iter().zip(tokens);
        let fences = fences.map(|(name, tokens)| (Fence::new(name.clone(), tokens.token), tokens.fence));
        let now = self.core.clock.now();
        if let Some(LockTokens { token, .. }) = tokens.first().copied().filter(|_| window.deadline <= now) {
            fences.for_each(|(own, _)| self.core.cleanup.release(own));
            self.owed = Owed::Nothing;
            return Err(AcquireError::AnsweredTooLate { token });
        }
        let maximum_until = self.maximum_hold.map_or(Moment::NEVER, |hold| now.after(hold));
        let mut leases = Vec::with_capacity(tokens.len());
        for (own, fencing_token) in Vec::from_iter(fences) {
            let terms = Terms {
                deadline: window.deadline,
                minimum_until: now.after(self.minimum_hold),
                maximum_until,
                feeding: self.fed.map(|interval| Feeding { interval, last: now }),
            };
            let standing = (self.core.clock.clone(), terms);
            let hold = Hold::new(
                self.core.next_hold(),
                own,
                self.lock.owner.clone(),
                self.lock.ttl,
                standing,
            );
            let hold = Arc::new(hold);
            let watched = self.core.watchdog.watch(Arc::clone(&hold), self.caution, window);
            watched.await.map_err(|source| AcquireError::Unknown { source })?;
            tracing::debug!(lease = %hold.fence, owner = %hold.owner, "lease acquired");
            leases.push(Lease::new(Arc::clone(&self.core), hold, fencing_token));
        }
        self.owed = Owed::Nothing;
        Ok(leases)
    }

    fn on_failure(&mut self, failure: Failure) -> AcquireError {
        let error = failure.error;
        if failure.may_have_applied {
            return AcquireError::Unknown { source: error };
        }
        self.owed = Owed::Nothing;
        match error.refusal() {
            Some(reply) => AcquireError::Refused { reply: reply.clone() },
            None => AcquireError::Unavailable { source: error },
        }
    }

    fn give_up(&mut self) {
        if std::mem::replace(&mut self.owed, Owed::Nothing) == Owed::Cancel {
            let (cleanup, lock) = (&self.core.cleanup, &self.lock);
            for name in lock.names.iter() {
                cleanup.cancel(name.clone(), lock.owner.clone(), lock.request.clone());
            }
        }
    }
}

impl Drop for Acquiring {
    fn drop(&mut self) {
        self.give_up();
    }
}

fn random_request() -> Result<RequestId, AcquireError> {
    let name = random_name().map_err(|_| AcquireError::NoRandomness)?;
    RequestId::new(name).map_err(|invalid| AcquireError::Invalid { invalid })
}

/// `None` is a wait beyond any clock.
fn left_until(until: Option<Instant>) -> Duration {
    until.map_or(Duration::MAX, |until| {
        until.saturating_duration_since(timer_now())
    })
}
