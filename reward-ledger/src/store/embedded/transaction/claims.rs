//! Reads the view for a claim, decides it, and writes its rows.

use std::convert::identity;

use lease_core::FenceToken;

use super::Transaction;
use super::read::{
    find_receipt, is_applied, join_reversal, read_first_spelling, read_receipt, read_redeemer, read_reversal,
    read_void_against,
};
use crate::core::{
    Attempt, BatchOutcome, ClaimOutcome, Effects, NextClaim, ReversalOutcome, View, decide, reversal,
};
use crate::error::StorageFailure;
use crate::store::embedded::rows::Rows;
use crate::store::outbox_records::{OutboxRow, ReversalRow};
use crate::store::records::{AttemptRow, InvalidRow, LedgerRow, SourceRow};
use crate::store::schema::{Index, Key, Range, Row, Tables as _};
use crate::store::{BatchRequest, ReversalRequest};
use crate::types::{AttemptId, Claim, ClaimId, DeliveryProgress, Reason, Receipt, Reversal, UnixMillis};

/// Selects the effects of a decision that are written.
type Stored = fn(Effects) -> Effects;

impl Transaction<'_> {
    /// Answers one claim.
    pub(super) fn claim(&mut self, claim: &Claim, at: UnixMillis) -> Result<ClaimOutcome, StorageFailure> {
        self.claim_storing(claim, at, identity)
    }

    fn claim_storing(
        &mut self,
        claim: &Claim,
        at: UnixMillis,
        stored: Stored,
    ) -> Result<ClaimOutcome, StorageFailure> {
        self.check_destination()?;
        self.check_player(claim.player())?;
        let view = self.view(claim, at)?;
        let decision = decide(&view, claim, self.protections);
        for _ in 1..self.protections.decide_rounds() {
            let again = decide(&view.clone(), claim, self.protections);
            assert_eq!(
                again, decision,
                "a decision must come out the same when it is made again"
            );
        }
        if let Some(rejected) = self.overflow(decision.effects.insert.as_ref())? {
            return Ok(rejected);
        }
        self.write(claim, &stored(decision.effects), at)?;
        self.with_reversal(decision.outcome)
    }

    /// Adds its reversal to a replay.
    fn with_reversal(&self, outcome: ClaimOutcome) -> Result<ClaimOutcome, StorageFailure> {
        if let ClaimOutcome::Replayed(receipt) = &outcome {
            let reversal = read_reversal(&self.rows, receipt)?;
            return Ok(ClaimOutcome::Replayed(receipt.clone().reversed_by(reversal)));
        }
        Ok(outcome)
    }

    /// The answer that a claim would get, or `None` if it would be granted. Nothing is written.
    pub(crate) fn preview(&self, claim: &Claim) -> Result<Option<ClaimOutcome>, StorageFailure> {
        let decision = decide(&self.view(claim, UnixMillis::new(0))?, claim, self.protections);
        let outcome = decision.effects.insert.is_none().then_some(decision.outcome);
        outcome.map(|outcome| self.with_reversal(outcome)).transpose()
    }

    /// Answers claims, each on top of those before it.
    pub(crate) fn claim_each(
        &mut self,
        request: &BatchRequest,
        stored: Stored,
    ) -> Result<Vec<ClaimOutcome>, StorageFailure> {
        self.check_writable()?;
        self.forget_refusals(request.forget_before)?;
        let claims = request.claims.iter();
        claims
            .map(|claim| self.claim_storing(claim, request.at, stored))
            .collect()
    }

    /// Answers claims, all of which are granted or nothing is written.
    pub(crate) fn claim_all(
        &mut self,
        request: &BatchRequest,
        stored: Stored,
    ) -> Result<BatchOutcome, StorageFailure> {
        self.savepoint(
            |outcome| matches!(outcome, BatchOutcome::Accepted(_)),
            |this| this.claim_each(request, stored).map(BatchOutcome::of),
        )
    }

    /// Takes a grant back.
    pub(crate) fn reverse(&mut self, request: &ReversalRequest) -> Result<ReversalOutcome, StorageFailure> {
        match find_receipt(&self.rows, request.player, &request.event)? {
            Some(claim) => self.reverse_grant(&claim, &request.reason, request.at),
            None => Ok(ReversalOutcome::NotFound),
        }
    }

    pub(super) fn reverse_grant(
        &mut self,
        claim: &Receipt,
        reason: &Reason,
        at: UnixMillis,
    ) -> Result<ReversalOutcome, StorageFailure> {
        self.check_reversible(claim)?;
        let earlier = join_reversal(&self.rows, claim)?;
        if earlier.is_none() {
            self.return_parts(claim, reason, at)?;
        }
        let outcome = reversal::reverse(Some(claim), earlier, reason, self.next(at));
        if let ReversalOutcome::Reversed(reversal) = &outcome {
            // An imported spend. The outbox cannot apply its reversals together.
            if claim.is_spend() {
                let problem = format!(
                    "the event {} belongs to a spend, and this ledger has no wallet to refund; void it on PostgreSQL, \
                     with the wallet function",
                    claim.event()
                );
                return Err(StorageFailure::SpendNotVoided { problem });
            }
            self.check_destination()?;
            self.put_reversal(claim, reversal, &self.reversal_progress(claim, at)?)?;
        }
        Ok(outcome)
    }

    pub(crate) fn put_reversal(
        &mut self,
        claim: &Receipt,
        reversal: &Reversal,
        progress: &DeliveryProgress,
    ) -> Result<(), StorageFailure> {
        self.rows
            .put(Row::Reversal(claim.claim_id(), ReversalRow::of(reversal)));
        self.rows.put(Row::Index(Index::ByReversalTime(
            reversal.recorded_at,
            claim.claim_id(),
        )));
        self.rows.put(Row::Ledger(
            claim.player().key(),
            reversal.id,
            LedgerRow::of_reversal(claim),
        ));
        self.put_outbox(reversal.id, None, &OutboxRow::of_reversal(claim, progress))?;
        self.head.last_claim = self.head.last_claim.max(reversal.id.get());
        match self.keeps_balances && is_applied(&self.rows, claim, reversal.id)? {
            true => self.credit(claim, -claim.signed_amount()),
            false => Ok(()),
        }
    }

    pub(crate) fn put_claim(
        &mut self,
        receipt: &Receipt,
        progress: &DeliveryProgress,
    ) -> Result<(), StorageFailure> {
        let (player, claim_id) = (receipt.player(), receipt.claim_id());
        let event = receipt.event();
        // An import can contain several spellings of one event.
        if !event.is_canonical() && read_first_spelling(&self.rows, player, event)?.is_none() {
            self.rows.put(Row::Spelling(
                player.key(),
                event.canonical().to_owned(),
                event.clone(),
            ));
        }
        self.rows.put(Row::claim(receipt.clone()));
        if let Some(source_key) = receipt.source_key()
            && read_redeemer(&self.rows, Some(source_key))?.is_none()
        {
            let row = SourceRow {
                claim_id: claim_id.get(),
                player: player.to_string(),
            };
            self.rows.put(Row::Source(source_key.to_owned(), row));
        }
        self.rows
            .put(Row::Ledger(player.key(), claim_id, LedgerRow::of(receipt)));
        self.put_outbox(claim_id, None, &OutboxRow::of_grant(receipt, progress))?;
        for entry in Index::of_claim(receipt) {
            self.rows.index(entry, true);
        }
        self.head.last_claim = self.head.last_claim.max(claim_id.get());
        match progress.is_delivered() {
            true => self.credit(receipt, receipt.signed_amount()),
            false => Ok(()),
        }
    }

    fn next(&self, at: UnixMillis) -> NextClaim {
        NextClaim {
            claim_id: ClaimId::new(self.head.last_claim).next(),
            at,
        }
    }

    pub(super) fn view(&self, claim: &Claim, at: UnixMillis) -> Result<View, StorageFailure> {
        let applied = read_receipt(&self.rows, claim.player(), claim.event())?;
        let seen = match claim.resource() {
            Some(resource) => self.highest(resource)?,
            None => None,
        };
        let source_key = claim.extras.source_key.as_deref();
        let redeemer = read_redeemer(&self.rows, source_key)?;
        let is_redeemed_again =
            applied.is_none() && redeemer.is_some_and(|redeemer| redeemer.is(claim.player()));
        Ok(View {
            attempt: self.attempt(claim, applied.as_ref())?,
            seen,
            earlier: match applied {
                Some(_) => None,
                None => read_first_spelling(&self.rows, claim.player(), claim.event())?,
            },
            void: match applied {
                Some(_) => None,
                None => read_void_against(&self.rows, claim.player(), claim.event(), &claim.extras)?,
            },
            redeemer,
            redeemed: match source_key.filter(|_| is_redeemed_again) {
                Some(source_key) => self.first_grant(source_key)?,
                None => None,
            },
            applied,
            next: self.next(at),
        })
    }

    /// The grant that redeemed a source key.
    pub(crate) fn first_grant(&self, source_key: &str) -> Result<Option<Receipt>, StorageFailure> {
        let Some(source) = self.rows.source(source_key.to_owned())? else {
            return Ok(None);
        };
        let id = ClaimId::new(source.claim_id);
        let receipt = self
            .rows
            .outbox(id)?
            .map(|row| self.rows.claim(row.player, row.event));
        let receipt = receipt
            .transpose()?
            .flatten()
            .filter(|it| it.source_key() == Some(source_key));
        if receipt.is_none() {
            return Err(Key::Source(source_key.to_owned()).corrupt(InvalidRow::ClaimMissing));
        }
        Ok(receipt)
    }

    /// All answers to an attempt id are for one body, so that any of them tells it.
    fn attempt(&self, claim: &Claim, applied: Option<&Receipt>) -> Result<Attempt, StorageFailure> {
        let (attempt, token) = (claim.attempt(), claim.token());
        let (any_token, any) = match self
            .rows
            .scan(&Range::AttemptsOf(attempt.clone()), None, 1)?
            .pop()
        {
            None => return Ok(Attempt::Unknown),
            Some(Row::Attempt(_, token, row)) => (token, Ok(row)),
            Some(other) => (None, Err(other.unreadable())),
        };
        let invalid = |source| Key::Attempt(attempt.clone(), token).corrupt(source);
        let row = match any {
            Ok(row) if any_token == token => row,
            any => match self.rows.attempt(attempt.clone(), token)? {
                Some(row) => row,
                None => return Ok(Attempt::Bound(any?.body().map_err(invalid)?)),
            },
        };
        let body = row.body().map_err(invalid)?;
        // Of another event this claim's receipt says nothing, and the bodies differ: the answer is not asked for.
        if body.player != claim.player().keyed() || body.event != *claim.event() {
            return Ok(Attempt::Bound(body));
        }
        let first = row.outcome(claim.token(), applied).map_err(invalid)?;
        Ok(Attempt::Answered(body, first))
    }

    pub(super) fn write(
        &mut self,
        claim: &Claim,
        effects: &Effects,
        at: UnixMillis,
    ) -> Result<(), StorageFailure> {
        if let Some(fence) = &effects.raise {
            self.raise_fence(fence)?;
        }
        if let Some(receipt) = &effects.insert {
            self.put_claim(receipt, &self.first_progress(at))?;
        }
        if let Some(void) = &effects.void_source {
            self.put_source_void(void)?;
        }
        let answer = effects.remember.as_ref();
        if let Some(row) = answer.and_then(|outcome| AttemptRow::of(&claim.body(), outcome, at)) {
            self.put_attempt(claim.attempt(), claim.token(), row);
        }
        Ok(())
    }

    pub(crate) fn put_attempt(&mut self, attempt: &AttemptId, token: Option<FenceToken>, row: AttemptRow) {
        if row.is_refusal() {
            self.rows.index(
                Index::Refusal(UnixMillis::new(row.at_ms), attempt.clone(), token),
                true,
            );
        }
        self.rows.put(Row::Attempt(attempt.clone(), token, row));
    }
}
