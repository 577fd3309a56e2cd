//! The payment attempts that the metrics count.

use std::collections::BTreeSet;

use super::rows::Rows;
use super::transaction::listed_payment;
use crate::error::StorageFailure;
use crate::store::schema::Range;
use crate::store::split_failure;
use crate::types::{AttemptId, PaymentAttempt, UnixMillis};

/// The attempts that are unresolved or unrecorded, oldest first.
#[derive(Debug, Default)]
pub(crate) struct OpenPayments {
    /// Unresolved, and not pending.
    in_doubt: BTreeSet<(UnixMillis, AttemptId)>,
    pending: BTreeSet<(UnixMillis, AttemptId)>,
    unrecorded: BTreeSet<(UnixMillis, AttemptId)>,
}

/// See the fields of [`Standing`](crate::Standing).
#[derive(Debug, Clone, Copy)]
pub(crate) struct PaymentCounts {
    pub(crate) unresolved: u64,
    pub(crate) oldest: Option<UnixMillis>,
    pub(crate) oldest_pending: Option<UnixMillis>,
    pub(crate) unrecorded: u64,
}

impl OpenPayments {
    /// Reads every open attempt. A corrupt one is left to the audit.
    pub(crate) fn read(rows: &dyn Rows) -> Result<Self, StorageFailure> {
        let mut open = Self::default();
        for row in rows.scan(&Range::Unresolved, None, usize::MAX)? {
            if let Ok(payment) = split_failure(listed_payment(rows, &row))? {
                open.update(&payment);
            }
        }
        Ok(open)
    }

    /// Records a new attempt, or a new state of one. An attempt's start time never changes.
    pub(crate) fn update(&mut self, payment: &PaymentAttempt) {
        let key = (payment.started_at, payment.attempt.clone());
        let (is_unresolved, is_pending) = (payment.is_unresolved(), payment.details.pending);
        for (set, is_member) in [
            (&mut self.in_doubt, is_unresolved && !is_pending),
            (&mut self.pending, is_unresolved && is_pending),
            (&mut self.unrecorded, payment.is_unrecorded()),
        ] {
            match is_member {
                true => set.insert(key.clone()),
                false => set.remove(&key),
            };
        }
    }

    pub(crate) fn counts(&self) -> PaymentCounts {
        PaymentCounts {
            unresolved: (self.in_doubt.len() + self.pending.len()) as u64,
            oldest: self.in_doubt.first().map(|(at, _)| *at),
            oldest_pending: self.pending.first().map(|(at, _)| *at),
            unrecorded: self.unrecorded.len() as u64,
        }
    }
}
