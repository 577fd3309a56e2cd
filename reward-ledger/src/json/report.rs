//! The output of an audit.

use serde::Serialize;
use utoipa::ToSchema;

use super::scalars::Count;
use crate::audit;

#[derive(Serialize, ToSchema)]
pub(crate) struct AuditReport {
    clean: bool,
    claims: Count,
    unfenced: Count,
    players: Count,
    /// The sum of all amounts, which may exceed 64 bits
    granted: String,
    reversals: Count,
    outbox_rows: Count,
    outbox_open: Count,
    delivered: Count,
    outbox_dead: Count,
    discarded: Count,
    payments: Count,
    attempts: Count,
    receipts: Count,
    /// What the audit did not compare or cannot decide. Warnings do not affect clean
    warnings: Vec<String>,
    violations_found: Count,
    /// The first 1,000; `violations_left_out` counts the rest
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(required, nullable = false)]
    violations: Option<Vec<Violation>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(required, nullable = false)]
    violations_left_out: Option<Count>,
}

impl AuditReport {
    /// The report without its violations, for output that has streamed them.
    pub(crate) fn counts(report: &audit::AuditReport) -> Self {
        Self {
            clean: report.is_clean(),
            claims: Count(report.claims),
            unfenced: Count(report.unfenced),
            players: Count(report.players),
            granted: report.granted.to_string(),
            reversals: Count(report.reversals),
            outbox_rows: Count(report.outbox_rows),
            outbox_open: Count(report.outbox_open),
            delivered: Count(report.delivered),
            outbox_dead: Count(report.outbox_dead),
            discarded: Count(report.discarded),
            payments: Count(report.payments),
            attempts: Count(report.attempts),
            receipts: Count(report.receipts),
            warnings: report.warnings.clone(),
            violations_found: Count(report.violations_found),
            violations: None,
            violations_left_out: None,
        }
    }
}

impl From<&audit::AuditReport> for AuditReport {
    fn from(report: &audit::AuditReport) -> Self {
        let left_out = report
            .violations_found
            .saturating_sub(report.violations.len() as u64);
        Self {
            violations: Some(report.violations.iter().map(Into::into).collect()),
            violations_left_out: Some(Count(left_out)),
            ..Self::counts(report)
        }
    }
}

#[derive(Serialize, ToSchema)]
pub(crate) struct Violation {
    check: &'static str,
    detail: String,
}

impl From<&audit::Violation> for Violation {
    fn from(violation: &audit::Violation) -> Self {
        Self {
            check: violation.check(),
            detail: violation.to_string(),
        }
    }
}
