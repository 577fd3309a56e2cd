//! What [`Rewards`](super::Rewards) runs on.

use std::fmt::Debug;
use std::pin::Pin;

use lease_core::Fence;

use crate::ledger::Ledger;
use crate::reward_error::RewardError;
use crate::store::{PartialRefundRequest, only};
use crate::types::{
    Amounts, AttemptId, Authority, Bundle, ClaimId, HistoryPage, InvalidClaim, Item, PartialRefund,
    PartialRefundResult, PlayerId, Reason, RewardRecord, RewardResult, VoidResult, VoidSubject,
};

pub(super) type Call<'a, T> = Pin<Box<dyn Future<Output = Result<T, RewardError>> + Send + 'a>>;

/// What [`Rewards`](super::Rewards) can run on: a [`Ledger`], a `RemoteLedger`, or an sqlx pool or transaction.
///
/// A function with this bound works on any ledger, and also in a transaction that the rewards have joined. If the
/// function must move the ledger into a task, use the bound [`RewardReader`].
///
/// ```
/// # use reward_ledger::{RewardBackend, RewardError, RewardResult, Rewards};
/// async fn welcome(rewards: &Rewards<impl RewardBackend>, player: u64) -> Result<RewardResult, RewardError> {
///     rewards.grant(player, "welcome", [("gold", 500)]).await
/// }
/// ```
pub trait RewardBackend: Backend + Clone {}

impl<L: Backend + Clone> RewardBackend for L {}

/// A [`RewardBackend`] that borrows no transaction: a [`Ledger`], a `RemoteLedger` or a `SqlxLedger`.
pub trait RewardReader: RewardBackend + 'static {}

impl<L: RewardBackend + 'static> RewardReader for L {}

/// The refunds and reads, which are the calls of `ledger_call`.
pub trait Calls: Debug + Send + Sync {
    fn void(&self, subject: VoidSubject, reason: Reason) -> Call<'_, VoidResult>;

    /// The refund is of less than the whole price.
    fn refund_part(&self, refund: PartialRefund) -> Call<'_, PartialRefundResult>;

    fn retry_owed(&self, subject: VoidSubject) -> Call<'_, VoidResult>;

    fn reward(&self, subject: VoidSubject) -> Call<'_, Option<RewardRecord>>;

    fn balance(&self, player: PlayerId, item: Item) -> Call<'_, i64>;

    fn balances(&self, player: PlayerId) -> Call<'_, Amounts>;

    fn history(&self, player: PlayerId, before: Option<ClaimId>, limit: usize) -> Call<'_, HistoryPage>;
}

/// The calls behind [`RewardBackend`]. Arguments are valid, except that a player id may have the wrong type.
pub trait Backend: Calls {
    fn apply<'a>(&'a self, bundle: &'a Bundle, authority: Authority) -> Call<'a, RewardResult>;

    fn raise(&self, fence: Fence) -> Call<'_, ()>;

    /// Refuses a write that would commit beside the caller's transaction. It precedes the wait for a lease.
    fn admit_write(&self) -> Result<(), RewardError> {
        Ok(())
    }

    /// The ledger, if this process has opened it.
    fn opened(&self) -> Option<&Ledger> {
        None
    }
}

impl Backend for Ledger {
    fn apply<'a>(&'a self, bundle: &'a Bundle, authority: Authority) -> Call<'a, RewardResult> {
        Box::pin(self.apply_reward(bundle, authority))
    }

    fn raise(&self, fence: Fence) -> Call<'_, ()> {
        Box::pin(async { self.store().raise_fence(fence).await? })
    }

    fn opened(&self) -> Option<&Ledger> {
        Some(self)
    }
}

impl Calls for Ledger {
    fn void(&self, subject: VoidSubject, reason: Reason) -> Call<'_, VoidResult> {
        Box::pin(async move {
            let result = match subject {
                VoidSubject::Event(player, event) => {
                    let void = self.new_void(player, &event, reason).await?;
                    self.store().refund_event(void)
                }
                VoidSubject::SourceKey(key) => {
                    let void = self.new_source_void(&key, reason).await?;
                    self.store().refund_source(void)
                }
            };
            result.await?
        })
    }

    fn refund_part(&self, refund: PartialRefund) -> Call<'_, PartialRefundResult> {
        Box::pin(async move {
            let attempt =
                AttemptId::fresh().ok_or_else(|| RewardError::invalid(InvalidClaim::NoRandomness))?;
            let request = PartialRefundRequest {
                refund,
                attempt,
                at: self.now(),
            };
            self.store().refund_part(request).await?
        })
    }

    fn retry_owed(&self, subject: VoidSubject) -> Call<'_, VoidResult> {
        Box::pin(async move { self.store().retry_owed(resolve(self, subject).await?).await? })
    }

    fn reward(&self, subject: VoidSubject) -> Call<'_, Option<RewardRecord>> {
        Box::pin(async move { self.store().reward(resolve(self, subject).await?).await? })
    }

    fn balance(&self, player: PlayerId, item: Item) -> Call<'_, i64> {
        Box::pin(async move {
            let wanted = vec![(self.resolve(player).await?, item)];
            Ok(only(self.store().item_balances(wanted).await??)?)
        })
    }

    fn balances(&self, player: PlayerId) -> Call<'_, Amounts> {
        Box::pin(async move { self.store().balances(self.resolve(player).await?).await? })
    }

    fn history(&self, player: PlayerId, before: Option<ClaimId>, limit: usize) -> Call<'_, HistoryPage> {
        Box::pin(async move { Ok(self.history_page(player, before, limit).await?) })
    }
}

/// Gives the subject's player the ledger's type of id.
async fn resolve(ledger: &Ledger, subject: VoidSubject) -> Result<VoidSubject, RewardError> {
    let VoidSubject::Event(player, event) = subject else {
        return Ok(subject);
    };
    let player = ledger.resolve(player).await?;
    Ok(VoidSubject::Event(player, event.of(player)))
}
