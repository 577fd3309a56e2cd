//! Partial refunds: writes the parts of a purchase, and returns them when it is reversed.

use super::Transaction;
use super::balances::out_of_range;
use super::read::{is_applied, read_parts, read_reversal, read_source_void};
use crate::core::{ConflictSubject, delivery, refund};
use crate::error::StorageFailure;
use crate::reward_error::RewardError;
use crate::store::records::AttemptRow;
use crate::store::schema::Key;
use crate::store::{Decided, PartialRefundRequest};
use crate::types::missing_value::check_complete;
use crate::types::{
    AttemptId, InvalidField, PartialRefundResult, Reason, Receipt, Reversal, RewardDelivery, RewardOutcome,
    UnixMillis,
};

type Answer = Result<Decided<PartialRefundResult>, StorageFailure>;

impl Transaction<'_> {
    pub(crate) fn refund_part(&mut self, request: &PartialRefundRequest) -> Answer {
        let key = &request.refund.source_key;
        let first = self.first_grant(key)?;
        if let Err(invalid) = check_complete("the source key", key)
            && first.is_none()
        {
            return Ok(Err(invalid.into()));
        }
        if !self.keeps_balances {
            let problem = "a partial refund needs balances, and this ledger keeps none; void the whole purchase, or use a \
                 ledger that keeps balances (Ledger::keep_balances or serve --keep-balances)"
                .to_owned();
            return Ok(Err(RewardError::NoBalances { problem }));
        }
        if read_source_void(&self.rows, key)?.is_some() {
            return Ok(Ok(PartialRefundResult::new(
                RewardOutcome::Voided,
                first.as_ref(),
            )));
        }
        let Some(first) = first else {
            let problem = format!(
                "no purchase with the source key {key} has been granted; send the refund again after its grant"
            );
            return Ok(Err(RewardError::NotGranted { problem }));
        };
        if !first.source_once() {
            return Ok(Err(RewardError::Conflict {
                subject: ConflictSubject::SourceKey,
                problem: format!(
                    "the source key {key} may pay for several events, so it has no one price; void the key or one of its events"
                ),
            }));
        }
        self.savepoint(Result::is_ok, |this| this.take_parts(&first, request))
    }

    fn take_parts(&mut self, first: &Receipt, request: &PartialRefundRequest) -> Answer {
        let mut result = PartialRefundResult::new(RewardOutcome::Voided, Some(first));
        for purchase in self.bundle(first)? {
            if read_reversal(&self.rows, &purchase)?.is_some() {
                continue;
            }
            if !is_applied(&self.rows, &purchase, purchase.claim_id())? {
                let problem = format!(
                    "the purchase with the source key {} has not reached the wallet; retry its dead letter, and send the \
                     refund again",
                    request.refund.source_key
                );
                return Ok(Err(RewardError::NotGranted { problem }));
            }
            result.outcome = RewardOutcome::Replayed;
            let parts = read_parts(&self.rows, &purchase)?;
            let Some(due) = refund::due(&request.refund, &purchase, &parts) else {
                continue;
            };
            let item = purchase.item();
            let Some(balance) = self.balance_of(purchase.player(), item)?.checked_sub(due.get()) else {
                return Ok(Err(RewardError::Rejected {
                    problem: out_of_range(item),
                }));
            };
            let id = self.last_number().next();
            let claim = AttemptId::new(format!("{}#{id}", request.attempt))
                .and_then(|attempt| request.refund.part(&purchase, parts.len() + 1, due, attempt))
                .map_err(corrupt(&purchase))?;
            let part = Receipt::issue(&claim, id, request.at);
            self.put_claim(&part, &delivery::credited(request.at))?;
            self.put_attempt(part.attempt(), None, AttemptRow::of_grant(&part));
            result.balances.insert(item.to_string(), balance);
        }
        if !result.balances.is_empty() {
            result.outcome = RewardOutcome::Applied;
            result.delivery = Some(RewardDelivery::Wallet);
        }
        Ok(Ok(result))
    }

    /// Returns the parts of a claim that is about to be reversed. The balance may wrap around until then.
    pub(super) fn return_parts(
        &mut self,
        claim: &Receipt,
        reason: &Reason,
        at: UnixMillis,
    ) -> Result<(), StorageFailure> {
        for part in read_parts(&self.rows, claim)? {
            // An imported purchase. The outbox cannot apply the returns and the reversal together.
            if !self.keeps_balances {
                let problem = format!(
                    "the event {} was refunded in part, and this ledger has no wallet to take the rest from; void it on \
                     PostgreSQL, with the wallet function",
                    claim.event()
                );
                return Err(StorageFailure::SpendNotVoided { problem });
            }
            let reversal = Reversal::new(&part, self.last_number().next(), at, reason.clone());
            self.put_reversal(&part, &reversal, &delivery::credited(at))?;
        }
        Ok(())
    }
}

fn corrupt(claim: &Receipt) -> impl FnOnce(InvalidField) -> StorageFailure {
    |source| Key::claim(claim.player(), claim.event()).corrupt(source)
}
