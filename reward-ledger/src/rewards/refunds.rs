//! Voids, partial refunds, and the retry of what they leave owed.

use std::fmt::Display;

use super::trace::{Subject, Trace};
use super::{RewardBackend, Rewards, event_subject, source_subject};
use crate::reward_error::RewardError;
use crate::types::{
    Amounts, PartialRefund, PartialRefundResult, Reason, RewardDelivery, VoidResult, VoidSubject,
};

impl<L: RewardBackend> Rewards<L> {
    /// Refunds a purchase: reverses every grant with this source key, and prevents later ones. It takes no lease.
    ///
    /// ```
    /// # use reward_ledger::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), RewardError> {
    /// # let rewards = Rewards::unfenced(Ledger::in_memory());
    /// rewards.grant(42, "purchase:pi_1", [("gems", 5)]).source_key("pi_1").await?;
    /// rewards.void_source("pi_1", "refunded").await?;
    /// assert_eq!(rewards.balance(42, "gems").await?, 0);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`RewardError`]. If a wallet function rejects a reversal, the void still succeeds; see [`VoidResult::owed`].
    pub async fn void_source(
        &self,
        source_key: impl AsRef<str>,
        reason: impl AsRef<str>,
    ) -> Result<VoidResult, RewardError> {
        let (source_key, reason) = (source_key.as_ref(), reason.as_ref());
        let trace = Trace::start("VoidSource", Subject::SourceKey(source_key));
        trace
            .run(async { self.void(source_subject(source_key)?, reason).await })
            .await
    }

    /// Takes back a share of each item of a purchase, rounded down, even if that leaves a debt. `refunded` is how much of
    /// `price` the seller has refunded so far, in all. The whole price [voids the key](Rewards::void_source). It takes no lease.
    ///
    /// ```
    /// # use reward_ledger::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), RewardError> {
    /// # let rewards = Rewards::unfenced(Ledger::in_memory());
    /// rewards.grant(42, "purchase:pi_1", [("gems", 1_000)]).source_key("pi_1").await?;
    /// for cents in [150, 250, 150] {
    ///     rewards.refund_part("pi_1", cents, 500, "refunded").await?;
    /// }
    /// assert_eq!(rewards.balance(42, "gems").await?, 500);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`RewardError::NotGranted`] before the purchase's grant, so that the seller sends the refund again.
    /// [`RewardError::NoBalances`] unless the ledger keeps balances or its wallet function takes spends.
    /// [`RewardError::Conflict`] for a [shared source key](crate::Grant::shared_source_key).
    /// If a wallet function rejects a share, the call still succeeds; see [`PartialRefundResult::owed`].
    pub async fn refund_part(
        &self,
        source_key: impl AsRef<str>,
        refunded: i64,
        price: i64,
        reason: impl AsRef<str>,
    ) -> Result<PartialRefundResult, RewardError> {
        let (source_key, reason) = (source_key.as_ref(), reason.as_ref());
        let trace = Trace::start("RefundPart", Subject::SourceKey(source_key));
        let refund = async {
            self.ledger.admit_write()?;
            let refund = PartialRefund::new(source_key, refunded, price, Reason::new(reason)?)?;
            if refund.is_whole() {
                let void = self.void(VoidSubject::SourceKey(refund.source_key), reason);
                return void.await.map(PartialRefundResult::of_void);
            }
            let part = self.ledger.refund_part(refund).await;
            part.inspect(|it| warn_if_owed(it.delivery, &it.owed, it.problem.as_deref()))
        };
        trace.run_with(refund, |result| result.outcome).await
    }

    /// Cancels a grant or a spend, before or after it happens. It takes no lease.
    ///
    /// ```
    /// # use reward_ledger::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), RewardError> {
    /// # let rewards = Rewards::unfenced(Ledger::in_memory());
    /// assert!(!rewards.void_event(42, "s34:rank-3", "cheated").await?.was_granted);
    /// let late = rewards.grant(42, "s34:rank-3", [("gold", 500)]).await?;
    /// assert_eq!(late.outcome, RewardOutcome::Voided);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`Rewards::void_source`]. A spend is reversed whole, or the call fails with [`RewardError::Rejected`].
    pub async fn void_event(
        &self,
        player: impl Display,
        event: impl AsRef<str>,
        reason: impl AsRef<str>,
    ) -> Result<VoidResult, RewardError> {
        let (player, event, reason) = (player.to_string(), event.as_ref(), reason.as_ref());
        let trace = Trace::start("VoidEvent", Subject::Event(&player, event));
        trace
            .run(async { self.void(event_subject(&player, event)?, reason).await })
            .await
    }

    /// Passes the refunds of a purchase that the wallet function has rejected to it again. [`VoidResult::owed`] is what
    /// remains. It takes no lease.
    ///
    /// # Errors
    /// [`RewardError::NoBalances`] if the ledger uses the outbox, whose dead letters an operator retries.
    pub async fn retry_owed_source(&self, source_key: impl AsRef<str>) -> Result<VoidResult, RewardError> {
        let source_key = source_key.as_ref();
        let trace = Trace::start("RetryOwed", Subject::SourceKey(source_key));
        trace
            .run(async { self.retry_owed(source_subject(source_key)?).await })
            .await
    }

    /// Like [`Rewards::retry_owed_source`], for an event.
    ///
    /// # Errors
    /// As [`Rewards::retry_owed_source`].
    pub async fn retry_owed_event(
        &self,
        player: impl Display,
        event: impl AsRef<str>,
    ) -> Result<VoidResult, RewardError> {
        let (player, event) = (player.to_string(), event.as_ref());
        let trace = Trace::start("RetryOwed", Subject::Event(&player, event));
        trace
            .run(async { self.retry_owed(event_subject(&player, event)?).await })
            .await
    }

    async fn void(&self, subject: VoidSubject, reason: &str) -> Result<VoidResult, RewardError> {
        self.ledger.admit_write()?;
        let void = self.ledger.void(subject, Reason::new(reason)?).await;
        void.inspect(|it| warn_if_owed(it.delivery, &it.owed, it.problem.as_deref()))
    }

    async fn retry_owed(&self, subject: VoidSubject) -> Result<VoidResult, RewardError> {
        self.ledger.admit_write()?;
        let retry = self.ledger.retry_owed(subject).await;
        retry.inspect(|it| warn_if_owed(it.delivery, &it.owed, it.problem.as_deref()))
    }
}

fn warn_if_owed(delivery: Option<RewardDelivery>, owed: &Amounts, cause: Option<&str>) {
    if delivery == Some(RewardDelivery::DeadLetter) {
        tracing::warn!(?owed, cause, "a refund did not take everything back");
    }
}
