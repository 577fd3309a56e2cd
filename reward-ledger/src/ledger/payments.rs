//! The public methods for payment attempts.

use super::Ledger;
use super::search::EMPTY_PAGES_MAX;
use crate::core::{PaymentOutcome, PaymentReport, ReportOutcome};
use crate::error::StoreError;
use crate::limits::QUERY_ROWS_MAX;
use crate::store::{PaymentQuery, Payments};
use crate::types::{AttemptId, OrderId, PaymentAttempt, PaymentStart};

impl Ledger {
    /// Starts a payment attempt, unless another attempt of the order is active or contradicted. Call the gateway
    /// only afterwards, with the attempt id as the idempotency key, and start the attempt again before each resend. The
    /// example `card_payment` has all the steps.
    ///
    /// # Errors
    /// [`StoreError`]. The attempt may have been started; start it again to find out.
    ///
    /// # Cancel safety
    /// A dropped call may or may not have started the attempt; start the same one again.
    pub async fn start_payment(&self, start: PaymentStart) -> Result<PaymentOutcome, StoreError> {
        let at = self.now();
        self.store().start_payment(start, at).await
    }

    /// Records the result of a payment attempt. A report that disagrees with a final status is recorded as a
    /// [`Contradiction`](crate::Contradiction), which an operator's judgement settles.
    ///
    /// # Errors
    /// [`StoreError`]. The report may have been recorded; resending it is safe.
    ///
    /// # Cancel safety
    /// A dropped call may or may not have recorded the report; resend it.
    pub async fn report_payment(&self, report: PaymentReport) -> Result<ReportOutcome, StoreError> {
        let at = self.now();
        let outcome = self.store().report_payment(report, at).await?;
        if let ReportOutcome::Recorded(attempt)
        | ReportOutcome::Final(attempt)
        | ReportOutcome::Stale { attempt, .. } = &outcome
            && attempt.is_contradicted()
        {
            tracing::warn!(
                order = attempt.order.as_str(),
                attempt = attempt.attempt.as_str(),
                status = attempt.status.name(),
                "a payment was reported as both approved and failed, or charged twice; \
                 check the gateway and settle it with a judgement"
            );
        }
        Ok(outcome)
    }

    /// Like [`Ledger::report_payment`], but does not find the attempt of another order.
    #[cfg(feature = "service")]
    pub(crate) async fn report_for_order(
        &self,
        order: &OrderId,
        report: PaymentReport,
    ) -> Result<ReportOutcome, StoreError> {
        let attempts = self.payments(order).await?;
        match attempts.iter().any(|attempt| attempt.attempt == report.attempt) {
            true => self.report_payment(report).await,
            false => Ok(ReportOutcome::NotFound),
        }
    }

    /// Returns a page of at most `rows_max` attempts with a status, capped at 500. Pass the page's `next`
    /// as `after` until it is `None`; a short or empty page need not be the last.
    ///
    /// # Errors
    /// [`StoreError`]. Nothing is modified.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn find_payments(
        &self,
        query: PaymentQuery,
        after: Option<AttemptId>,
        rows_max: usize,
    ) -> Result<Payments, StoreError> {
        let mut page = Payments {
            attempts: Vec::new(),
            next: after,
        };
        for _ in 0..EMPTY_PAGES_MAX {
            page = self
                .store()
                .find_payments(query, page.next, QUERY_ROWS_MAX)
                .await?;
            if !page.attempts.is_empty() || page.next.is_none() {
                break;
            }
        }
        if page.attempts.len() > rows_max.max(1) {
            page.attempts.truncate(rows_max.max(1));
            page.next = page.attempts.last().map(|last| last.attempt.clone());
        }
        Ok(page)
    }

    /// Returns all attempts of an order in any spelling, oldest first.
    ///
    /// # Errors
    /// [`StoreError`]. Nothing is modified.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn payments(&self, order: &OrderId) -> Result<Vec<PaymentAttempt>, StoreError> {
        self.store().payments(order.clone()).await
    }
}
