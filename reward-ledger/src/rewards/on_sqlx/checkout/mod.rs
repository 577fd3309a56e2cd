//! Charges orders through a gateway. The rules are those of `ledger_payment_step`, which the other clients also call.

mod callbacks;
mod detaching;
mod order_types;
mod request;
mod results;
mod run;
#[cfg(test)]
#[cfg(all(feature = "postgres", feature = "test-store"))]
mod tests;

use std::any::Any as _;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use fence_client::AcquireError;
use serde::Deserialize;
use tokio::sync::oneshot;
use tracing::Instrument as _;

use self::callbacks::Callbacks;
pub use self::callbacks::{Gateway, GatewayReply, Orders};
use self::detaching::Detaching;
pub(super) use self::order_types::OrderTypes;
use self::request::{Finding, Intent, Request, Terms, millis};
pub use self::results::{CheckoutAttempt, CheckoutOutcome, CheckoutResult, PaymentGroup};
use self::run::Run;
use super::SqlxLedger;
use super::connections::bounded;
use crate::reward_error::RewardError;
use crate::rewards::Rewards;
use crate::rewards::backend::Backend as _;
use crate::rewards::leases::PlayerLeases;
use crate::rewards::on_sqlx::statements::{Access, Arguments, Driver as _};
use crate::rewards::trace::{Subject, Trace};
use crate::store::sql_calls::{DEFAULT_SCHEMA, decode};
use crate::types::OrderId;
use crate::types::missing_value::check_complete;
use crate::types::payment_details::check_name;

const DUE_PAYMENTS: &str = "ledger_due_payments($1::interval)";
const ORDER_PAYMENTS: &str = "ledger_order_payments($1, $2)";
const CLOSE: &str = "ledger_payment_close($1::text, $2)";
const LEAVE_THE_LEASE: &str =
    "a checkout takes the order's lease itself, so call it before you acquire that lease";

/// Charges each order once, and fulfils it once. See [`Rewards::checkout`]. Clones are cheap.
///
/// Every call is safe to repeat after any error. After [`RewardError::PaymentUnfinished`], the buyer may have been charged.
///
/// # Cancel safety
/// A call that is dropped continues its attempt in a task of its own, and starts no other. That task keeps your
/// `tracing` span, but has none of your task-local values. If your pool's hooks select the tenant from such a value, the
/// task may get another tenant's connection. It therefore records a charge only if [`Orders::price`] still finds the order.
/// Otherwise, or if the process ends first, [`Checkout::finish_abandoned`] completes the call.
#[derive(Clone, derive_more::Debug)]
pub struct Checkout {
    #[debug(skip)]
    rewards: Rewards<SqlxLedger>,
    #[debug(skip)]
    callbacks: Arc<dyn Callbacks>,
    terms: Arc<Terms>,
}

#[derive(Deserialize)]
struct Listed {
    payment: CheckoutAttempt,
}

impl Rewards<SqlxLedger> {
    /// Creates a checkout, which charges your orders through a gateway.
    ///
    /// # Errors
    /// [`RewardError::Invalid`] if these rewards take no leases, or if the gateway's name, its timeout or the kind of order is
    /// invalid.
    pub fn checkout(&self, gateway: impl Gateway, orders: impl Orders) -> Result<Checkout, RewardError> {
        let terms = Terms::of(&gateway, &orders);
        check_name("gateway", &terms.gateway)?;
        if let Some(kind) = &terms.kind {
            check_name("kind", kind)?;
        }
        if terms.reply_timeout.is_zero() {
            let problem = "the gateway's reply_timeout must not be zero".to_owned();
            return Err(RewardError::Invalid { problem });
        }
        self.ledger.connections.order_types.add(&terms, orders.type_id());
        let checkout = Checkout {
            rewards: self.clone(),
            callbacks: Arc::new((gateway, orders)),
            terms: Arc::new(terms),
        };
        checkout.leases()?;
        Ok(checkout)
    }
}

#[expect(
    clippy::missing_errors_doc,
    reason = "the type's documentation covers every method"
)]
impl Checkout {
    /// Starts an attempt, or continues the order's active one. `data`, such as a card's token, has up to 1,024 bytes, and
    /// is stored with a new attempt. Other data cancels a pending attempt first.
    pub async fn pay(&self, order: impl Display, data: &str) -> Result<CheckoutResult, RewardError> {
        let mut request = Request::new(Intent::Pay, order.to_string());
        request.data = Some(data.to_owned());
        self.run(request).await
    }

    /// Handles a webhook by looking the attempt up. Pass the attempt's id and its reference if the webhook has them. It
    /// never charges. After an error, let the gateway send the webhook again.
    pub async fn notify(
        &self,
        order: impl Display,
        attempt_id: Option<&str>,
        reference: Option<&str>,
    ) -> Result<CheckoutResult, RewardError> {
        let mut request = Request::new(Intent::Notify, order.to_string());
        request.attempt_id = attempt_id.map(str::to_owned);
        request.finding = Finding::new(None, reference, None);
        self.run(request).await
    }

    /// Like [`Checkout::notify`], for a gateway without a look-up. Verify the webhook's signature first.
    pub async fn notify_result(
        &self,
        order: impl Display,
        attempt_id: &str,
        result: &GatewayReply,
    ) -> Result<CheckoutResult, RewardError> {
        let mut request = Request::new(Intent::Notify, order.to_string());
        request.attempt_id = Some(attempt_id.to_owned());
        request.finding = Finding::of(result);
        self.run(request).await
    }

    /// Cancels a pending attempt at the gateway, and stops the resends of an unknown one. It never charges. The order is
    /// uncharged only if the outcome is `Failed` or `Skipped`.
    pub async fn cancel(&self, order: impl Display) -> Result<CheckoutResult, RewardError> {
        self.run(Request::new(Intent::Cancel, order.to_string())).await
    }

    /// Continues the due attempts of at least this age, and starts none. Call it every few minutes. An attempt that it
    /// cannot finish has the outcome `Held`, `Foreign` or `Error`, and does not stop the others.
    pub async fn finish_abandoned(&self, older_than: Duration) -> Result<Vec<CheckoutResult>, RewardError> {
        self.rewards.ledger.admit_write()?;
        let age = format!(
            "{} seconds",
            Duration::from_millis(millis(older_than)).as_secs_f64()
        );
        let mut results = Vec::new();
        for attempt in self.list(DUE_PAYMENTS, &[Some(&age)]).await? {
            let mut result = self.finish(&attempt).await.unwrap_or_else(|error| {
                let outcome = if is_held(&error) {
                    CheckoutOutcome::Held
                } else {
                    let (order, cause) = (attempt.order.as_str(), lease_core::error_chain(&error));
                    tracing::warn!(order, cause, "cannot finish a payment");
                    CheckoutOutcome::Error
                };
                unfinished(outcome, Some(error))
            });
            result.attempt.get_or_insert(attempt);
            results.push(result);
        }
        Ok(results)
    }

    /// Returns an order's attempts, oldest first.
    pub async fn attempts(&self, order: impl Display) -> Result<Vec<CheckoutAttempt>, RewardError> {
        let order = order.to_string();
        self.list(ORDER_PAYMENTS, &[Some(&order), self.terms.kind.as_deref()])
            .await
    }

    /// Gives up recording a charge, as after its refund. Returns `false` unless the attempt was unrecorded.
    pub async fn close_unrecorded(&self, attempt_id: &str, reason: &str) -> Result<bool, RewardError> {
        self.rewards.ledger.admit_write()?;
        let mut pooled = self.rewards.ledger.connect().await?;
        let rows = pooled
            .call(Access::Write, CLOSE, &[Some(attempt_id), Some(reason)])
            .await?;
        Ok(decode::<u64>(rows.first())? == 1)
    }

    /// Returns the name of the lease that the calls take. Hold it while you close the order or change its price, but not
    /// during a call of this checkout.
    pub async fn order_lease(&self, order: impl Display) -> Result<String, RewardError> {
        let order = OrderId::new(order.to_string())?;
        check_complete("order id", order.as_str())?;
        let key = match &self.terms.kind {
            Some(kind) => order.of_kind(kind)?.to_string(),
            None => order.canonical(),
        };
        if let Some(name) = self.callbacks.lease_name(&key) {
            return Ok(name);
        }
        let connections = &self.rewards.ledger.connections;
        let schema = bounded(Box::pin(async {
            if let Some(schema) = connections.schemas.known() {
                return Ok(schema);
            }
            let mut held = connections.connect_for_transaction().await?;
            connections.schemas.find(&mut held.connection).await
        }));
        Ok(match &*schema.await? {
            DEFAULT_SCHEMA => format!("lock:order-{key}"),
            schema => format!("lock:{schema}:order-{key}"),
        })
    }

    fn leases(&self) -> Result<&PlayerLeases, RewardError> {
        self.rewards.leases.as_ref().ok_or_else(|| RewardError::Invalid {
            problem: "a checkout takes each order's lease; create its rewards with Rewards::new".to_owned(),
        })
    }

    async fn run(&self, request: Request) -> Result<CheckoutResult, RewardError> {
        self.rewards.ledger.admit_write()?;
        let name = self.order_lease(&request.order_id).await?;
        self.run_under(name, self.leases()?.wait, request).await
    }

    async fn finish(&self, attempt: &CheckoutAttempt) -> Result<CheckoutResult, RewardError> {
        let name = self.order_lease(&attempt.order).await?;
        if attempt.kind != self.terms.kind || attempt.lease_name.as_ref() != Some(&name) {
            return Ok(unfinished(CheckoutOutcome::Foreign, None));
        }
        let mut request = Request::new(Intent::Finish, attempt.order.clone());
        request.attempt_id = Some(attempt.id.clone());
        self.run_under(name, Duration::ZERO, request).await
    }

    async fn run_under(
        &self,
        name: String,
        wait: Duration,
        request: Request,
    ) -> Result<CheckoutResult, RewardError> {
        let (leases, order) = (self.leases()?, request.order_id.clone());
        let trace = Trace::start(request.intent.name(), Subject::Order(&order));
        let acquire = Box::pin(leases.client.lease(name).wait(wait).until_outage().acquire());
        let lease = acquire.instrument(trace.span.clone()).await;
        let lease = lease.map_err(|error| RewardError::not_acquired(error, LEAVE_THE_LEASE));
        let lease = lease.inspect_err(|error| trace.fail(error))?;

        let (on_timeout, timed_out) = oneshot::channel();
        let run = Run::new(self.clone(), lease, on_timeout);
        let is_detached = Arc::clone(&run.is_detached);
        let work = Box::pin(trace.run_with(run.finish(request), |result| result.outcome));
        tokio::select! {
            biased;
            result = Detaching::new(work, order, is_detached, leases.detached.clone()) => result,
            Ok(cause) = timed_out => Err(RewardError::PaymentUnfinished(cause)),
        }
    }

    async fn list(
        &self,
        function: &str,
        arguments: Arguments<'_>,
    ) -> Result<Vec<CheckoutAttempt>, RewardError> {
        let rows = self
            .rewards
            .ledger
            .connect()
            .await?
            .call(Access::Read, function, arguments)
            .await?;
        let listed = rows.iter().map(|row| decode::<Listed>(Some(row)));
        listed.map(|row| row.map(|row| row.payment)).collect()
    }
}

fn is_held(error: &RewardError) -> bool {
    matches!(error, RewardError::Lease(cause) if matches!(**cause, AcquireError::Held { .. }))
}

fn unfinished(outcome: CheckoutOutcome, cause: Option<RewardError>) -> CheckoutResult {
    CheckoutResult {
        outcome,
        attempt: None,
        action: None,
        recorded: false,
        cause: cause.map(Into::into),
    }
}
