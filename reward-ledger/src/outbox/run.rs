//! The rows of one player, delivered one after another within their lease.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use tokio::sync::Mutex;

use super::decide::{
    Answer, Moment, Plan, Reply, Status, judge_question, judge_reply, judge_status, lease_lasts, plan,
};
use super::policy::PublishPolicy;
use super::target::Target;
use crate::error::StoreError;
use crate::ledger::Ledger;
use crate::store::OutboxQuery;
use crate::types::{ClaimId, Delivery, DeliveryState, Settlement, UnixMillis, Verdict};

/// How often the ledger is searched for delivered rows while the target is being queried.
const RECALL_EVERY: Duration = Duration::from_secs(5);
/// Rows in each of the two pages that are searched.
const RECALL_ROWS: u16 = 256;
/// A row that a rate-limited target has refused this often is not merely unlucky.
const PACED_TRIES_MAX: u32 = 20;
const TIMED_OUT: &str = "the request timed out";

/// The timeouts and randomness that a publisher uses. A simulation supplies its own.
pub trait Runtime: Clone + Send + Sync {
    /// Returns the output of `work`, or `None` if it times out.
    fn timeout<F: Future + Send>(
        &self,
        within: Duration,
        work: F,
    ) -> impl Future<Output = Option<F::Output>> + Send;

    /// Returns a random number for jitter.
    fn random(&self) -> u64;
}

/// The runtime of every real publisher.
#[derive(Debug, Clone, Copy)]
pub(super) struct Tokio;

impl Runtime for Tokio {
    async fn timeout<F: Future + Send>(&self, within: Duration, work: F) -> Option<F::Output> {
        tokio::time::timeout(within, work).await.ok()
    }

    fn random(&self) -> u64 {
        random()
    }
}

/// What delivering needs.
#[derive(Debug, Clone)]
pub(super) struct Courier<R = Tokio> {
    runtime: R,
    pub(super) ledger: Ledger,
    target: Arc<dyn Target>,
    pub(super) policy: PublishPolicy,
    /// The publisher's pace protects a busy target, so a growing backoff would only delay the last rows of a backlog.
    pub(super) is_paced: bool,
    /// When delivered rows were last searched for. Held during the search, so that other queries wait for its result.
    recalled: Arc<Mutex<Option<UnixMillis>>>,
}

impl<R: Runtime> Courier<R> {
    pub(super) fn new(runtime: R, ledger: Ledger, target: impl Target, policy: PublishPolicy) -> Self {
        Self {
            runtime,
            ledger,
            target: Arc::new(target),
            policy,
            is_paced: false,
            recalled: Arc::default(),
        }
    }

    /// Delivers a player's rows in their order. Behind a row that is not delivered nothing is sent, behind a dead one neither:
    /// until that verdict is written it can be lost, and the row would be sent again after those that follow it.
    pub(super) async fn deliver_all(self, deliveries: Vec<Delivery>) -> Vec<Settlement> {
        let mut settlements = Vec::with_capacity(deliveries.len());
        let mut held_up = false;
        for delivery in &deliveries {
            let settlement = if held_up || !lease_lasts(&delivery.progress, self.now(), &self.policy) {
                Settlement::new(delivery, Verdict::Released)
            } else {
                self.deliver(delivery).await
            };
            held_up = settlement.verdict != Verdict::Delivered;
            settlements.push(settlement);
        }
        settlements
    }

    async fn deliver(&self, delivery: &Delivery) -> Settlement {
        let row = &delivery.progress;
        let settle = |verdict| Settlement::new(delivery, verdict);
        // Nothing is waited for between a read of the clock and the request that it allows.
        match plan(row, self.now(), &self.policy) {
            Plan::Send => {}
            Plan::GiveUp(note) => {
                let doubt = row.doubt();
                return settle(Verdict::Dead { doubt, note });
            }
            Plan::AskOnly => {
                let status = self.ask(delivery).await;
                return settle(judge_status(row, status, self.moment(), &self.policy));
            }
            Plan::AskThenSend => {
                let status = self.ask(delivery).await;
                if let Some(verdict) = judge_question(row, status, self.moment(), &self.policy) {
                    return settle(verdict);
                }
            }
        }
        let reply = self.send(delivery).await;
        let mut policy = self.policy;
        if self.is_paced && matches!(reply.answer, Answer::Busy(_)) && row.tries() < PACED_TRIES_MAX {
            policy.backoff_cap = policy.backoff_base;
        }
        Settlement {
            unauthorized: reply.unauthorized && matches!(reply.answer, Answer::Unreachable(_)),
            ..settle(judge_reply(row, reply, self.moment(), &policy))
        }
    }

    /// Sends it, and lets go of it at the first step after its time: a process that was stopped while it made a connection
    /// does not go on to use it.
    async fn send(&self, delivery: &Delivery) -> Reply {
        let late = || Answer::Unknown(TIMED_OUT.into()).into();
        let end = self.now().after(self.policy.request_timeout);
        let mut sent = self.target.deliver_with_hints(delivery);
        let in_time = poll_fn(|context| match self.now() > end {
            true => Poll::Ready(late()),
            false => sent.as_mut().poll(context),
        });
        let answer = self.runtime.timeout(self.policy.request_timeout, in_time).await;
        answer.unwrap_or_else(late)
    }

    async fn ask(&self, delivery: &Delivery) -> Status {
        if self.target.verifies_status() {
            // If this fails, the target may lack a delivered key, and then reports that the status is unknown.
            let _recalled = self
                .runtime
                .timeout(self.policy.request_timeout, self.recall(delivery.id))
                .await;
        }
        let asked = self.target.status(delivery);
        let status = self.runtime.timeout(self.policy.request_timeout, asked).await;
        status.unwrap_or_else(|| Status::Unknown(TIMED_OUT.into()))
    }

    /// Shows the target rows that were delivered before a restart or by other publishers: those around the row in doubt,
    /// which are the newest if a backlog has built up behind it, and those at the end of the outbox.
    async fn recall(&self, id: ClaimId) -> Result<(), StoreError> {
        let mut recalled = self.recalled.lock().await;
        if is_within(*recalled, RECALL_EVERY, self.now()) {
            return Ok(());
        }
        *recalled = Some(self.now());
        let rows = u64::from(RECALL_ROWS);
        let last = self.ledger.standing().await?.last;
        for after in [id.get().saturating_sub(rows / 2), last.get().saturating_sub(rows)] {
            let page =
                self.ledger
                    .deliveries(OutboxQuery::All, Some(ClaimId::new(after)), RECALL_ROWS.into());
            for row in &page.await?.deliveries {
                if matches!(row.progress.state(), DeliveryState::Delivered { .. })
                    && !row.progress.is_credited()
                {
                    self.target.remember_delivered(row);
                }
            }
        }
        Ok(())
    }

    fn moment(&self) -> Moment {
        Moment {
            now: self.now(),
            random: self.runtime.random(),
        }
    }

    fn now(&self) -> UnixMillis {
        self.ledger.now()
    }
}

/// Whether less than `span` has passed since `start`. A clock that was set back ends the span.
pub(super) fn is_within(start: Option<UnixMillis>, span: Duration, now: UnixMillis) -> bool {
    start.is_some_and(|start| (start..start.after(span)).contains(&now))
}

/// For jitter; without random numbers there is none, which harms nothing but load.
pub(super) fn random() -> u64 {
    getrandom::u64().unwrap_or(0)
}
