//! One call under an order's lease. `ledger_payment_step` decides each step, and this performs it.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use fence_client::Lease;
use lease_core::Fence;
use sqlx::{Connection as _, PgConnection, PgTransaction};
use tokio::sync::oneshot;
use tokio::task;
use tokio::time::timeout;

use super::Checkout;
use super::callbacks::GatewayReply;
use super::request::{Decision, Finding, Intent, Outcome, Request, Step};
use super::results::{CheckoutAttempt, CheckoutOutcome, CheckoutResult};
use crate::error::{Cause, Certainty};
use crate::reward_error::RewardError;
use crate::rewards::on_sqlx::connections::bounded;
use crate::rewards::on_sqlx::leaks::{only_leaks, unless_leaked};
use crate::rewards::on_sqlx::replication::BEFORE_COMMIT;
use crate::rewards::on_sqlx::statements::{classify, fetch, raised};
use crate::rewards::on_sqlx::time_limits::{begin_within, checkout_timeout};
use crate::rewards::on_sqlx::{running_work, transaction};
use crate::store::sql_calls::{decode, failure, resource_text};

/// A stale token gives null, which is not a row.
const TAKE_OVER: &str =
    "ledger_take_over($1, $2::bigint, allow_stale => $3::boolean) highest, LATERAL (SELECT highest)";
const STEP: &str = "ledger_payment_step($1, $2::bigint, $3::jsonb)";
/// How long a gateway call continues after its timeout. This is the shortest grace period.
const LATE_REPLY_MAX: Duration = Duration::from_mins(15);

pub(super) struct Run {
    checkout: Checkout,
    /// `None` once it is released.
    lease: Option<Lease>,
    fence: Fence,
    /// Makes the caller drop the call.
    on_timeout: Option<oneshot::Sender<Cause>>,
    /// Whether the caller has dropped the call.
    pub(super) is_detached: Arc<AtomicBool>,
    price: Option<(String, i64)>,
    /// The task that read the price.
    priced_by: Option<task::Id>,
    /// The last gateway call, or the recording of an approval.
    performed: Option<Step>,
    /// Of the last gateway call.
    action: Option<String>,
    gateway_error: Option<Cause>,
}

impl Run {
    pub(super) fn new(checkout: Checkout, lease: Lease, on_timeout: oneshot::Sender<Cause>) -> Self {
        Self {
            checkout,
            fence: lease.fence(),
            lease: Some(lease),
            on_timeout: Some(on_timeout),
            is_detached: Arc::default(),
            price: None,
            priced_by: None,
            performed: None,
            action: None,
            gateway_error: None,
        }
    }

    pub(super) async fn finish(mut self, first: Request) -> Result<CheckoutResult, RewardError> {
        let result = Box::pin(self.perform_steps(&first)).await;
        self.release().await;
        result.map_err(|error| match self.performed {
            Some(_) => RewardError::PaymentUnfinished(error),
            None => error
                .downcast::<RewardError>()
                .map_or_else(RewardError::PaymentUnfinished, |error| *error),
        })
    }

    async fn release(&mut self) {
        if let Some(lease) = self.lease.take() {
            // The database decides, and a lease that is not released expires.
            let _unreleased = Box::pin(lease.release()).await;
        }
    }

    async fn perform_steps(&mut self, first: &Request) -> Result<CheckoutResult, Cause> {
        let mut request = first.clone();
        loop {
            let Decision {
                step,
                outcome,
                payment,
            } = self.commit(&request).await?;
            let Outcome::Current(outcome) = outcome else {
                let problem = "the order's lease has had a newer holder; repeat the call to learn the result";
                return Err(RewardError::StaleToken {
                    problem: problem.to_owned(),
                }
                .into());
            };
            if outcome == CheckoutOutcome::Missing {
                let (order, attempt) = (first.order_id.as_str(), request.attempt_id.as_deref());
                tracing::warn!(
                    order,
                    attempt,
                    "this ledger does not have a payment attempt that may have been charged"
                );
            }
            request = match (step, payment) {
                (Step::Charge | Step::LookUp | Step::Cancel, Some(attempt)) => Request {
                    finding: self.ask(step, &attempt).await?,
                    attempt_id: Some(attempt.id),
                    after: Some(step),
                    ..first.clone()
                },
                (Step::Replace, _) => first.clone(),
                (_, attempt) => return self.result(first.intent, step, outcome, attempt),
            };
        }
    }

    fn result(
        &mut self,
        intent: Intent,
        step: Step,
        outcome: CheckoutOutcome,
        attempt: Option<CheckoutAttempt>,
    ) -> Result<CheckoutResult, Cause> {
        // The gateway must send its webhook again.
        if let Some(error) = self.gateway_error.take_if(|_| intent == Intent::Notify) {
            return Err(error);
        }
        let is_callers = attempt.as_ref().is_some_and(|attempt| !attempt.is_blocking);
        Ok(CheckoutResult {
            outcome,
            attempt,
            action: self
                .action
                .take_if(|_| outcome == CheckoutOutcome::Pending && is_callers),
            recorded: matches!(step, Step::Record | Step::Decline),
            cause: self.gateway_error.take(),
        })
    }

    async fn ask(&mut self, step: Step, attempt: &CheckoutAttempt) -> Result<Finding, Cause> {
        let lease = self
            .lease
            .as_ref()
            .ok_or("the gateway's late reply did not finish the payment")?;
        if step != Step::LookUp {
            // A worker can still pause after this check. Its late charge then has the same key as its successor's.
            lease.check()?;
        }
        (self.performed, self.action, self.gateway_error) = (Some(step), None, None);
        let (callbacks, order) = (Arc::clone(&self.checkout.callbacks), attempt.order.as_str());
        let call = async {
            match step {
                Step::Charge => callbacks.charge(attempt).await.map(Some),
                Step::Cancel => callbacks.cancel(attempt).await.map(Some),
                Step::LookUp | Step::Record | Step::Decline | Step::Replace | Step::Done => {
                    callbacks.status(attempt).await
                }
            }
        };
        let error = match self.await_reply(order, call).await? {
            Ok(None) => return Ok(Finding::new(Some("absent"), None, None)),
            Ok(Some(GatewayReply::Refused { .. })) if step != Step::Charge => {
                "only a charge can be refused".into()
            }
            Ok(Some(reply)) => {
                if let GatewayReply::Pending { action, .. } = &reply {
                    self.action.clone_from(action);
                } else if let GatewayReply::Refused { reason } = &reply {
                    // A wrong API key would otherwise look like a run of declines.
                    tracing::warn!(order, reason, "the gateway refused a charge");
                }
                return Ok(Finding::of(&reply));
            }
            Err(error) => error,
        };
        // The error's text stays out of the ledger, because it may contain card data or credentials.
        let cause = lease_core::error_chain(&*error);
        tracing::warn!(order, cause, ?step, "the gateway gave no result");
        self.gateway_error = Some(error);
        Ok(Finding::new(Some("unknown"), None, None))
    }

    /// At the timeout, this becomes a paused worker: it gives up the lease and reports nothing. Reporting `unknown` would
    /// tell the ledger that the call has ended, and skip the grace period in which it may still charge.
    async fn await_reply<F: Future>(&mut self, order: &str, call: F) -> Result<F::Output, Cause> {
        let (mut call, limit) = (pin!(call), self.checkout.terms.reply_timeout);
        if let Ok(reply) = timeout(limit, &mut call).await {
            return Ok(reply);
        }
        let problem =
            format!("the gateway has not replied within {limit:?}; Gateway::reply_timeout sets this limit");
        tracing::warn!(order, "{problem}");
        self.release().await;
        if let Some(caller) = self.on_timeout.take() {
            let _has_left = caller.send(problem.into());
        }
        let reply = timeout(LATE_REPLY_MAX, call).await;
        reply.map_err(|_| "the gateway never replied".into())
    }

    /// An approval is evidence of a charge, so it is stored even if the application cannot record it.
    async fn commit(&mut self, request: &Request) -> Result<Decision, Cause> {
        let mut result = self.transact(request).await;
        if request.finding.result.is_some() && result.as_ref().is_err_and(is_interruption) {
            result = self.transact(request).await;
        }
        let is_approved = self.performed == Some(Step::Record) || request.finding.charged_amount.is_some();
        if result.is_err() && is_approved {
            let request = Request {
                record_failed: true,
                ..request.clone()
            };
            // If this fails too, the attempt stays listed as unresolved.
            let _unresolved = self.transact(&request).await;
        }
        result
    }

    async fn transact(&mut self, request: &Request) -> Result<Decision, Cause> {
        let connections = Arc::clone(&self.checkout.rewards.ledger.connections);
        let limit = checkout_timeout(self.checkout.rewards.ledger.transaction_timeout);
        for _ in 0..connections.tries() {
            let mut held = bounded(Box::pin(connections.connect_outside_transaction())).await?;
            // The pool's hooks may have selected another tenant, whose order of the same id must not be charged.
            if self.is_detached.load(Ordering::Relaxed)
                && request.finding.result.is_none()
                && !request.record_failed
            {
                return Err("nothing was started, because the call was dropped".into());
            }
            let transaction = Box::pin(self.transact_on(&mut held.connection, request));
            let result = timeout(limit, transaction).await;
            let result = result.unwrap_or_else(|elapsed| Err(failure(Certainty::Unknown, elapsed).into()));
            held.is_reusable = result
                .as_ref()
                .map_or_else(|error| !is_interruption(error), Option::is_some);
            if let Some(decision) = result? {
                return Ok(decision);
            }
        }
        Err(only_leaks().into())
    }

    /// `None` means that the connection is leaked, and that nothing ran.
    async fn transact_on(
        &mut self,
        connection: &mut PgConnection,
        request: &Request,
    ) -> Result<Option<Decision>, Cause> {
        let Checkout {
            rewards,
            callbacks,
            terms,
        } = self.checkout.clone();
        let (fence, connections) = (self.fence.clone(), &rewards.ledger.connections);
        let (name, token) = (resource_text(&fence.resource)?, fence.token.get().to_string());
        let limit = rewards.ledger.transaction_timeout;
        let begin = connection.begin_with(begin_within(limit, checkout_timeout(limit)));
        let Some(mut tx) = unless_leaked(begin.await)? else {
            return Ok(None);
        };
        let schema = bounded(connections.schemas.find_current(&mut tx)).await?;
        // A reply is stored under a stale token too.
        let allow_stale = request.finding.result.is_some().to_string();
        call(&mut tx, &schema, TAKE_OVER, [name, &token, &allow_stale]).await?;

        if !request.record_failed && (request.after.is_none() || !self.is_price_current()) {
            let price = callbacks.price(&mut tx, &request.order_id);
            self.price = running_work::run(Arc::clone(connections), price).await?;
            self.priced_by = task::try_id();
        }
        let json = request.json(&terms, self.price.as_ref())?;
        let step = format!("{STEP} decided, LATERAL (SELECT decided.*, {})", *BEFORE_COMMIT);
        let rows = call(&mut tx, &schema, &step, [name, &token, &json]).await?;
        let decision: Decision = decode(rows.first())?;
        let mut before_commit = None;
        match (decision.step, &decision.payment) {
            (Step::Record, Some(attempt)) => {
                self.performed = Some(Step::Record);
                running_work::run(Arc::clone(connections), callbacks.record(&mut tx, attempt)).await?;
            }
            (Step::Decline | Step::Replace, Some(attempt)) => {
                let record = callbacks.record_decline(&mut tx, attempt);
                running_work::run(Arc::clone(connections), record).await?;
            }
            // No callback follows the step, so none can have aborted the transaction.
            _ => before_commit = Some(decode(rows.first())?),
        }
        bounded(Box::pin(transaction::commit(tx, connections, before_commit))).await?;
        Ok(Some(decision))
    }

    /// Without the lease, the order can have changed. In the task that continues a dropped call, the pool's hooks may
    /// select another tenant.
    fn is_price_current(&self) -> bool {
        self.lease.as_ref().is_some_and(Lease::is_valid) && self.priced_by == task::try_id()
    }
}

async fn call(
    tx: &mut PgTransaction<'_>,
    schema: &str,
    function: &str,
    arguments: [&str; 3],
) -> Result<Vec<String>, RewardError> {
    bounded(async {
        let rows = fetch(tx, schema, function, &arguments.map(Some)).await;
        rows.map_err(classify)
    })
    .await
}

/// Whether the database failed, in a statement of the ledger or of the application.
fn is_interruption(error: &Cause) -> bool {
    match error.downcast_ref::<sqlx::Error>() {
        Some(error @ (sqlx::Error::Io(_) | sqlx::Error::Database(_))) => raised(error).is_none(),
        Some(_) | None => matches!(error.downcast_ref(), Some(RewardError::Store(_))),
    }
}
