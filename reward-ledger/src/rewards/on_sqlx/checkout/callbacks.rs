//! What the application supplies to a checkout.

use std::pin::Pin;
use std::time::Duration;

use sqlx::PgTransaction;

use super::results::CheckoutAttempt;
use crate::error::Cause;

/// Your calls to a payment gateway. They run outside any transaction.
///
/// An error, such as your own timeout, is logged and counts as [`GatewayReply::Unknown`].
pub trait Gateway: Send + Sync + 'static {
    /// A short lower-case name. It is stored with each attempt, so it must not change.
    fn name(&self) -> &str;

    /// How long the gateway remembers an idempotency key. With zero, a charge is never resent.
    fn key_lifetime(&self) -> Duration;

    /// The longest time until [`Gateway::status`] finds a charge. Without it, an attempt that is never found needs an
    /// operator.
    fn lookup_lag(&self) -> Option<Duration> {
        None
    }

    /// The age until which [`finish_abandoned`](super::Checkout::finish_abandoned) can resend a charge. `None` means
    /// 15 minutes.
    fn resend_window(&self) -> Option<Duration> {
        None
    }

    /// The age from which [`finish_abandoned`](super::Checkout::finish_abandoned) cancels a pending attempt.
    fn pending_lifetime(&self) -> Option<Duration> {
        None
    }

    /// How long a call can take, 90 s by default. The checkout then releases the order's lease, and fails with
    /// [`PaymentUnfinished`](crate::RewardError::PaymentUnfinished). It still stores a reply within the next 15 minutes.
    fn reply_timeout(&self) -> Duration {
        Duration::from_secs(90)
    }

    /// Charges, with the attempt's id as the idempotency key. It can be called more than once for an attempt.
    fn charge(&self, attempt: &CheckoutAttempt) -> impl Future<Output = Result<GatewayReply, Cause>> + Send;

    /// Looks an attempt up. Returns `None` if the gateway cannot find it.
    fn status(
        &self,
        attempt: &CheckoutAttempt,
    ) -> impl Future<Output = Result<Option<GatewayReply>, Cause>> + Send;

    /// Cancels a pending attempt, and returns [`GatewayReply::Failed`] once it can no longer succeed. Without this
    /// method, the attempt stays pending.
    fn cancel(&self, attempt: &CheckoutAttempt) -> impl Future<Output = Result<GatewayReply, Cause>> + Send {
        let problem = format!("attempt {} stays pending; implement Gateway::cancel", attempt.id);
        std::future::ready(Err(problem.into()))
    }
}

/// What a gateway says about an attempt. A `reference` is the gateway's own id of the charge.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GatewayReply {
    /// The buyer was charged.
    Approved {
        /// The id that a refund will carry.
        reference: String,
        /// The amount that was charged.
        amount: i64,
    },
    /// The attempt can never succeed, so the order may be charged again. A timeout is not such a result.
    Failed {
        /// Without it, a webhook cannot fail an attempt that has a reference.
        reference: Option<String>,
        /// For example, a decline code.
        reason: String,
    },
    /// The gateway did not process the one request of this [`Gateway::charge`] call, as after a 429 response.
    Refused {
        /// For example, an error code.
        reason: String,
    },
    /// The gateway waits for the buyer or a bank.
    Pending {
        /// The id by which the attempt is looked up and cancelled.
        reference: Option<String>,
        /// What the buyer needs to continue, such as a client secret or a URL. It is not stored.
        action: Option<String>,
    },
    /// Anything else happened, such as a 5xx response.
    Unknown {
        /// An attempt with a reference is not resent.
        reference: Option<String>,
    },
}

/// Your orders. The methods with a transaction run under the order's lease, and the transaction is fenced. Inside them, a
/// write on the checkout's ledger that does not [join](crate::Rewards::join) it is refused, and fails the transaction.
pub trait Orders: Send + Sync + 'static {
    /// Returns the order's currency, and its price in the smallest unit. Returns `None` unless the order awaits payment.
    fn price(
        &self,
        tx: &mut PgTransaction<'_>,
        order: &str,
    ) -> impl Future<Output = Result<Option<(String, i64)>, Cause>> + Send;

    /// Fulfils the order. Its writes commit once for each approved attempt. Grant with
    /// [`Rewards::join`](crate::Rewards::join), with the attempt's id in the event id, and with its reference as the source key.
    fn record(
        &self,
        tx: &mut PgTransaction<'_>,
        attempt: &CheckoutAttempt,
    ) -> impl Future<Output = Result<(), Cause>> + Send;

    /// Like [`Orders::record`], for each attempt that is declined or cancelled.
    fn record_decline(
        &self,
        _tx: &mut PgTransaction<'_>,
        _attempt: &CheckoutAttempt,
    ) -> impl Future<Output = Result<(), Cause>> + Send {
        std::future::ready(Ok(()))
    }

    /// Separates these orders from others with the same ids, such as `topup`.
    fn kind(&self) -> Option<&str> {
        None
    }

    /// Replaces the name of an order's lease. It gets the canonical order id, after `KIND:` if there is a kind.
    fn lease_name(&self, _order: &str) -> Option<String> {
        None
    }
}

type Callback<'a, T> = Pin<Box<dyn Future<Output = Result<T, Cause>> + Send + 'a>>;

/// A [`Gateway`] and its [`Orders`], without their types.
pub(super) trait Callbacks: Send + Sync {
    fn charge<'a>(&'a self, attempt: &'a CheckoutAttempt) -> Callback<'a, GatewayReply>;

    fn status<'a>(&'a self, attempt: &'a CheckoutAttempt) -> Callback<'a, Option<GatewayReply>>;

    fn cancel<'a>(&'a self, attempt: &'a CheckoutAttempt) -> Callback<'a, GatewayReply>;

    fn price<'a>(
        &'a self,
        tx: &'a mut PgTransaction<'_>,
        order: &'a str,
    ) -> Callback<'a, Option<(String, i64)>>;

    fn record<'a>(&'a self, tx: &'a mut PgTransaction<'_>, attempt: &'a CheckoutAttempt) -> Callback<'a, ()>;

    fn record_decline<'a>(
        &'a self,
        tx: &'a mut PgTransaction<'_>,
        attempt: &'a CheckoutAttempt,
    ) -> Callback<'a, ()>;

    fn lease_name(&self, order: &str) -> Option<String>;
}

impl<G: Gateway, O: Orders> Callbacks for (G, O) {
    fn charge<'a>(&'a self, attempt: &'a CheckoutAttempt) -> Callback<'a, GatewayReply> {
        Box::pin(self.0.charge(attempt))
    }

    fn status<'a>(&'a self, attempt: &'a CheckoutAttempt) -> Callback<'a, Option<GatewayReply>> {
        Box::pin(self.0.status(attempt))
    }

    fn cancel<'a>(&'a self, attempt: &'a CheckoutAttempt) -> Callback<'a, GatewayReply> {
        Box::pin(self.0.cancel(attempt))
    }

    fn price<'a>(
        &'a self,
        tx: &'a mut PgTransaction<'_>,
        order: &'a str,
    ) -> Callback<'a, Option<(String, i64)>> {
        Box::pin(self.1.price(tx, order))
    }

    fn record<'a>(&'a self, tx: &'a mut PgTransaction<'_>, attempt: &'a CheckoutAttempt) -> Callback<'a, ()> {
        Box::pin(self.1.record(tx, attempt))
    }

    fn record_decline<'a>(
        &'a self,
        tx: &'a mut PgTransaction<'_>,
        attempt: &'a CheckoutAttempt,
    ) -> Callback<'a, ()> {
        Box::pin(self.1.record_decline(tx, attempt))
    }

    fn lease_name(&self, order: &str) -> Option<String> {
        self.1.lease_name(order)
    }
}
