//! The rows of one player, delivered one after another within their lease.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use super::decide::{
    Answer, Moment, Plan, Status, judge_answer, judge_question, judge_status, lease_lasts, plan,
};
use super::policy::PublishPolicy;
use super::target::Target;
use crate::ledger::Ledger;
use crate::types::{Delivery, Settlement, UnixMillis, Verdict};

/// Timeouts and chance: all that delivering takes from its runtime, so that a simulation can be that.
pub trait Runtime: Clone + Send + Sync {
    /// What `work` gives, or `None` if it takes longer.
    fn timeout<F: Future + Send>(
        &self,
        within: Duration,
        work: F,
    ) -> impl Future<Output = Option<F::Output>> + Send;

    /// For jitter.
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
    pub(super) runtime: R,
    pub(super) ledger: Ledger,
    pub(super) target: Arc<dyn Target>,
    pub(super) policy: PublishPolicy,
}

impl<R: Runtime> Courier<R> {
    /// Delivers a player's rows in their order. Behind a row that is not delivered nothing is sent, behind a dead one neither:
    /// until that verdict is written it can be lost, and the row would be sent again after those that follow it.
    pub(super) async fn deliver_all(self, deliveries: Vec<Delivery>) -> Vec<Settlement> {
        let mut settlements = Vec::with_capacity(deliveries.len());
        let mut held_up = false;
        for delivery in &deliveries {
            let verdict = if held_up || !lease_lasts(&delivery.progress, self.now(), &self.policy) {
                Verdict::Released
            } else {
                self.deliver(delivery).await
            };
            held_up = match verdict {
                Verdict::Again { .. }
                | Verdict::Unheard { .. }
                | Verdict::Released
                | Verdict::Dead { .. } => true,
                Verdict::Delivered => false,
            };
            settlements.push(Settlement::new(delivery, verdict));
        }
        settlements
    }

    async fn deliver(&self, delivery: &Delivery) -> Verdict {
        let row = &delivery.progress;
        // Nothing is waited for between a look at the clock and the request that it allows.
        match plan(row, self.now(), &self.policy) {
            Plan::Send => {}
            Plan::GiveUp(note) => {
                let doubt = row.doubt();
                return Verdict::Dead { doubt, note };
            }
            Plan::AskOnly => {
                let status = self.ask(delivery).await;
                return judge_status(row, status, self.moment(), &self.policy);
            }
            Plan::AskThenSend => {
                let status = self.ask(delivery).await;
                if let Some(verdict) = judge_question(row, status, self.moment(), &self.policy) {
                    return verdict;
                }
            }
        }
        let answer = self.send(delivery).await;
        judge_answer(row, answer, self.moment(), &self.policy)
    }

    /// Sends it, and lets go of it at the first step after its time: a process that was stopped while it made a connection
    /// does not go on to use it.
    async fn send(&self, delivery: &Delivery) -> Answer {
        let late = || Answer::Unknown("no answer in time".into());
        let end = self.now().after(self.policy.request_timeout);
        let mut sent = self.target.deliver(delivery);
        let in_time = poll_fn(|context| match self.now() > end {
            true => Poll::Ready(late()),
            false => sent.as_mut().poll(context),
        });
        let answer = self.runtime.timeout(self.policy.request_timeout, in_time).await;
        answer.unwrap_or_else(late)
    }

    async fn ask(&self, delivery: &Delivery) -> Status {
        let asked = self.target.status(delivery);
        let status = self.runtime.timeout(self.policy.request_timeout, asked).await;
        status.unwrap_or_else(|| Status::Unknown("no answer in time".into()))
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

/// For jitter; without random numbers there is none, which harms nothing but load.
pub(super) fn random() -> u64 {
    getrandom::u64().unwrap_or(0)
}
