//! Reads the view for a payment attempt, decides the change, and writes its rows.

use lease_core::{Fence, FenceToken, LeaseName};

use super::Transaction;
use super::read::read_fence_state;
use crate::core::payment::{self, PaymentDecision, PaymentView};
use crate::core::{PaymentOutcome, PaymentReport, PaymentWitness, ReportOutcome};
use crate::error::StorageFailure;
use crate::store::embedded::rows::Rows;
use crate::store::payment_records::PaymentRow;
use crate::store::schema::{Index, Key, Range, Row, Tables as _};
use crate::types::{AttemptId, OrderId, PaymentAttempt, PaymentStart, UnixMillis};

impl Transaction<'_> {
    /// Starts an attempt, if its order has no other active one.
    pub(crate) fn start_payment(
        &mut self,
        start: &PaymentStart,
        at: UnixMillis,
    ) -> Result<PaymentOutcome, StorageFailure> {
        let attempts = read_payments(&self.rows, &start.order)?;
        let known = start
            .attempt
            .clone()
            .or_else(|| payment::adopted(&attempts, start));
        let id = known
            .or_else(AttemptId::fresh)
            .ok_or_else(|| StorageFailure::Files {
                action: "make an attempt id",
                source: "the system has no random bytes".into(),
            })?;
        let view = PaymentView {
            same: read_payment(&self.rows, &id)?,
            id,
            seen: self.highest(&start.fence.resource)?,
            attempts: attempts.len(),
            contradicted: attempts.iter().find(|it| it.is_contradicted()).cloned(),
            active: attempts.into_iter().find(PaymentAttempt::is_active),
        };
        self.write_payment(&start.fence.resource, payment::start(&view, start, at))
    }

    /// Notes what became of an attempt.
    pub(crate) fn report_payment(
        &mut self,
        report: &PaymentReport,
        at: UnixMillis,
    ) -> Result<ReportOutcome, StorageFailure> {
        let Some(same) = read_payment(&self.rows, &report.attempt)? else {
            return Ok(ReportOutcome::NotFound);
        };
        let seen = match report.witness {
            PaymentWitness::Worker(_) => self.highest(&same.fence.resource)?,
            PaymentWitness::Person(_) => None,
        };
        let attempts = match same.is_contradicted() {
            true => read_payments(&self.rows, &same.order)?,
            false => Vec::new(),
        };
        let active = attempts.iter().find(|attempt| attempt.is_active());
        let decision = payment::report(Some(&same), active, seen, report, at);
        self.write_payment(&same.fence.resource, decision)
    }

    pub(super) fn highest(&self, resource: &LeaseName) -> Result<Option<FenceToken>, StorageFailure> {
        Ok(read_fence_state(&self.rows, resource)?.and_then(|fence| fence.seen))
    }

    fn write_payment<O>(
        &mut self,
        resource: &LeaseName,
        decision: PaymentDecision<O>,
    ) -> Result<O, StorageFailure> {
        if let Some(token) = decision.raise {
            self.raise_fence(&Fence::new(resource.clone(), token))?;
        }
        if let Some(attempt) = &decision.write {
            self.put_payment(attempt);
        }
        Ok(decision.outcome)
    }

    pub(super) fn put_payment(&mut self, payment: &PaymentAttempt) {
        let id = || payment.attempt.clone();
        self.rows
            .index(Index::ByOrder(payment.order.canonical(), id()), true);
        if payment.contradiction.is_some() {
            self.rows
                .index(Index::Contradicted(id()), payment.is_contradicted());
        }
        self.rows.index(
            Index::Unresolved(id()),
            payment.is_unresolved() || payment.is_unrecorded(),
        );
        self.rows.put(Row::Payment(id(), PaymentRow::of(payment).into()));
    }
}

/// A payment attempt by its id.
pub(crate) fn read_payment(
    rows: &dyn Rows,
    attempt: &AttemptId,
) -> Result<Option<PaymentAttempt>, StorageFailure> {
    let row = rows.payment(attempt.clone())?;
    let payment = row.map(|row| row.attempt(attempt.clone())).transpose();
    payment.map_err(|source| Key::Payment(attempt.clone()).corrupt(source))
}

/// The payment attempt that a row is, or lists.
pub(crate) fn listed_payment(rows: &dyn Rows, row: &Row) -> Result<PaymentAttempt, StorageFailure> {
    let key = row.key();
    read_payment(rows, key.payment()?)?.ok_or_else(|| key.corrupt("its attempt is missing"))
}

/// All attempts of an order, oldest first. Spellings that were once separate orders can together exceed the limit.
pub(crate) fn read_payments(rows: &dyn Rows, order: &OrderId) -> Result<Vec<PaymentAttempt>, StorageFailure> {
    let mut attempts = Vec::new();
    for row in rows.scan(&Range::ByOrder(order.canonical()), None, usize::MAX)? {
        attempts.push(listed_payment(rows, &row)?);
    }
    attempts.sort_by_key(|attempt| attempt.started_at);
    Ok(attempts)
}
