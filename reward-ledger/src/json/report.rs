//! The output of an audit.

use super::objects::{all, objects};
use super::scalars::Count;
use super::support::unless_zero;
use crate::audit;

objects! {
    struct AuditReport from report: &audit::AuditReport {
        clean: bool = report.is_clean(),
        claims: Count = Count(report.claims),
        unfenced: Count = Count(report.unfenced),
        players: Count = Count(report.players),
        /// The sum of the grants that are not reversed, which may exceed 64 bits
        granted: String = report.granted.to_string(),
        /// The costs of spends that are not voided; omitted if zero
        spent?: String = unless_zero(report.spent),
        /// The sum of the reversals that are dead letters, which warnings lists by item; omitted if zero
        owed?: String = unless_zero(report.owed),
        /// Whether balances were compared with the ledger. That needs kept balances, or the command `audit --wallet`
        wallet_checked: bool = report.wallet_checked,
        reversals: Count = Count(report.reversals),
        outbox_rows: Count = Count(report.outbox_rows),
        outbox_open: Count = Count(report.outbox_open),
        delivered: Count = Count(report.delivered),
        outbox_dead: Count = Count(report.outbox_dead),
        discarded: Count = Count(report.discarded),
        payments: Count = Count(report.payments),
        attempts: Count = Count(report.attempts),
        receipts: Count = Count(report.receipts),
        /// What the audit did not compare or cannot decide. Warnings do not affect clean
        warnings: Vec<String> = report.warnings.clone(),
        violations_found: Count = Count(report.violations_found),
        /// The first 1,000; `violations_left_out` counts the rest
        #[schema(required)]
        violations?: Vec<Violation> = Some(all(&report.violations)),
        #[schema(required)]
        violations_left_out?: Count =
            Some(Count(report.violations_found.saturating_sub(report.violations.len() as u64))),
    }

    struct Violation from violation: &audit::Violation {
        check: &'static str = violation.check(),
        detail: String = violation.to_string(),
    }
}

impl AuditReport {
    /// The report without its violations, for output that has streamed them.
    pub(crate) fn counts(report: &audit::AuditReport) -> Self {
        Self {
            violations: None,
            violations_left_out: None,
            ..report.into()
        }
    }
}
