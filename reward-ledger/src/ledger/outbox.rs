//! The public methods that choose the outbox, list it and resolve dead letters.

use std::time::Duration;

use super::Ledger;
use super::settings::setting_error;
use crate::error::{SettingError, StoreError};
use crate::limits::QUERY_ROWS_MAX;
use crate::store::{AmendRequest, Amended, Amendment, Deliveries, OutboxQuery, PruneRequest, Pruned};
use crate::types::{ClaimId, Reason};

impl Ledger {
    /// Makes the ledger write its entries to the outbox, from which a [publisher](crate::Publisher) delivers them. A new
    /// ledger refuses entries until it has the outbox, [kept balances](Ledger::keep_balances) or a wallet function.
    ///
    /// Every process can call it at each start. On PostgreSQL, the first call needs the ledger's owner.
    ///
    /// # Errors
    /// [`SettingError::Refused`] if the ledger keeps balances or has a wallet function, or if the role does not own it.
    ///
    /// # Cancel safety
    /// A dropped call may or may not have changed the setting.
    pub async fn use_outbox(&self) -> Result<(), SettingError> {
        self.store().use_outbox().await.map_err(setting_error)
    }

    /// Returns a page of outbox rows: at most `rows_max`, capped at 500.
    ///
    /// # Errors
    /// [`StoreError`]. Nothing is changed.
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub async fn deliveries(
        &self,
        mut query: OutboxQuery,
        after: Option<ClaimId>,
        rows_max: usize,
    ) -> Result<Deliveries, StoreError> {
        if let OutboxQuery::OpenOf(player) = &mut query {
            *player = self.resolve(*player).await?;
        }
        self.store()
            .deliveries(query, after, rows_max.clamp(1, QUERY_ROWS_MAX))
            .await
    }

    /// Requeues a dead letter ahead of the player's pending rows and resets its tries. It waits for the player's rows in
    /// flight, for at most one row lease. A reversal that was held for this grant is requeued too.
    ///
    /// A row with an unknown outcome is queried first, and is sent only until its original give-up time. After that, use
    /// [`Ledger::resend_delivery`].
    ///
    /// Rejects a grant whose reversal is closed or may have been applied ([`Amended::TakenBack`]), a discarded row
    /// ([`Amended::Unexplained`]), and a reversal whose grant was not delivered ([`Amended::Held`]).
    ///
    /// # Errors
    /// [`StoreError::may_have_applied`] says whether the row may have been requeued.
    ///
    /// # Cancel safety
    /// A dropped call may have taken effect; read the row to find out.
    pub async fn retry_delivery(&self, id: ClaimId) -> Result<Amended, StoreError> {
        self.amend(id, Amendment::Retry).await
    }

    /// Like [`Ledger::retry_delivery`], but also sends a discarded row, or one that may have been applied and whose key may
    /// have expired. It is not sent if a status query confirms that it was applied. The reason is stored.
    ///
    /// It also resends a delivered row that the target did not really apply, without a status query. That needs a reason
    /// other than the stored one, so repeating a call does not resend the row again.
    ///
    /// # Errors
    /// As for [`Ledger::retry_delivery`].
    ///
    /// # Cancel safety
    /// As for [`Ledger::retry_delivery`].
    pub async fn resend_delivery(&self, id: ClaimId, reason: Reason) -> Result<Amended, StoreError> {
        self.amend(id, Amendment::Resend(reason)).await
    }

    /// Closes a dead letter or a pending row without delivering it. A row in flight is [refused](Amended::Refused).
    /// The row and the reason are kept.
    ///
    /// # Errors
    /// As for [`Ledger::retry_delivery`].
    ///
    /// # Cancel safety
    /// As for [`Ledger::retry_delivery`].
    pub async fn discard_delivery(&self, id: ClaimId, reason: Reason) -> Result<Amended, StoreError> {
        self.amend(id, Amendment::Discard(reason)).await
    }

    /// Prunes the grants that were delivered more than `age` ago, among the next 500 outbox rows. Call it
    /// with [`Pruned::next`] until that is `None`.
    ///
    /// A pruned row still reads as delivered, with the note `pruned`, no tries, and a time no earlier than its delivery.
    /// Reversals, undelivered rows and rows that were resent with a reason are kept.
    ///
    /// # Errors
    /// [`StoreError`]. It is safe to repeat the call.
    ///
    /// # Cancel safety
    /// Safe.
    pub(crate) async fn prune_outbox(
        &self,
        age: Duration,
        after: Option<ClaimId>,
    ) -> Result<Pruned, StoreError> {
        let before = self.now().before(age);
        self.store().prune_outbox(PruneRequest { before, after }).await
    }

    async fn amend(&self, id: ClaimId, amendment: Amendment) -> Result<Amended, StoreError> {
        let at = self.now();
        let request = AmendRequest { id, amendment, at };
        let amended = self.store().amend_outbox(request).await?;
        if let Amended::Done(delivery) = &amended {
            tracing::warn!(%id, state = delivery.progress.state().name(), "outbox row changed by an operator");
        }
        Ok(amended)
    }
}

#[cfg(feature = "service")]
impl Ledger {
    /// What a retry of a dead letter depends on, by the names of the HTTP API. It reads the row's grant or reversal.
    pub(crate) async fn retry_condition(&self, row: &crate::Delivery) -> Result<&'static str, StoreError> {
        use crate::core::delivery::may_be_done;
        use crate::core::reversal::{Gate, gate};

        let receipt = &row.receipt;
        let has_parts = receipt.is_partial_refund() || !self.parts(vec![receipt]).await?.is_empty();
        if has_parts {
            let settings = self.settings().await?;
            if settings.uses_outbox() || !(settings.keeps_balances() || self.store().can_call_wallet()) {
                return Ok("needs_wallet");
            }
        }
        let claim = self.record(receipt.player(), receipt.event()).await?;
        let Some((grant, reversal)) = claim
            .filter(|_| !receipt.is_partial_refund())
            .and_then(|it| Some((it.progress, it.reversal?)))
        else {
            return Ok("allowed");
        };
        if row.reversal.is_some() {
            return Ok(match gate(Some(&grant), &row.progress, self.now()) {
                Gate::Send | Gate::Wait => "allowed",
                Gate::Close(_) if grant.is_dead() => "grant_first",
                Gate::Close(_) => "needs_reason",
            });
        }
        let before = ClaimId::new(reversal.id.get() - 1);
        let found = self.deliveries(OutboxQuery::All, Some(before), 1).await?;
        let is_closed = found.deliveries.iter().any(|it| may_be_done(&it.progress));
        Ok(if is_closed { "taken_back" } else { "with_reversal" })
    }
}

#[cfg(feature = "service")]
impl Amended {
    /// Why an existing row was left unchanged: the problem type, the message and the row.
    pub(crate) fn rejection(&self) -> Option<(&'static str, String, &crate::types::Delivery)> {
        let (kind, why, row) = match self {
            Self::Done(_) | Self::NotFound => return None,
            Self::Refused(row) => {
                use crate::types::DeliveryState;
                let state = row.progress.state();
                let remedy = match (state, row.progress.resend_reason()) {
                    (DeliveryState::Pending { .. }, _) => "wait for the publisher to finish it",
                    (DeliveryState::Leased { .. }, _) => {
                        "it is in flight, so try again when its request has ended"
                    }
                    (DeliveryState::Delivered { .. }, _) if row.progress.is_credited() => {
                        "the application credited it, so a resend would apply it twice"
                    }
                    (DeliveryState::Delivered { .. }, None) => {
                        "if the target did not apply it, give a reason to resend it; with a wallet function, grant a new event"
                    }
                    (DeliveryState::Delivered { .. }, Some(_)) => {
                        "it was already resent; another resend needs a new reason"
                    }
                    (DeliveryState::Dead { .. } | DeliveryState::Discarded { .. }, _) => "it needs no action",
                };
                let why = format!("the delivery is {}, not a dead letter; {remedy}", state.name());
                return Some(("delivery-state", why, row));
            }
            Self::TakenBack(row) => (
                "delivery-taken-back",
                "this grant was reversed, and its reversal would not follow it; discard the grant if it is a dead letter",
                row,
            ),
            Self::Unexplained(row) => (
                "delivery-discarded",
                "this discarded delivery may have been fulfilled manually; give a reason to resend it",
                row,
            ),
            Self::Held(row) => (
                "delivery-held",
                "the grant of this reversal was not delivered; retry the grant, or discard it and give a reason to \
                 send the reversal",
                row,
            ),
        };
        Some((kind, why.to_owned(), row))
    }
}
