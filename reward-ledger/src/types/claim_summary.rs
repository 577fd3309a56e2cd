use super::UnixMillis;

/// What a report needs of a receipt. It is read without allocations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ClaimSummary<'a> {
    pub(crate) recorded_at: UnixMillis,
    pub(crate) item: &'a str,
    /// Positive, even for a cost.
    pub(crate) amount: i64,
    pub(crate) kind: ClaimKind,
}

/// Why a claim was recorded. `report.sql` derives the same from the same bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ClaimKind {
    /// A grant without a source key.
    Grant,
    /// A grant with one.
    Purchase,
    /// What a spend took.
    Cost,
    /// What a spend gave.
    Exchange,
    PartialRefund,
}
