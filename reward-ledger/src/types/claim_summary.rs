use super::{ClaimId, UnixMillis};

/// The metadata entry with which `ledger_record_paid` marks what was paid before the application had the ledger.
pub(crate) const ADOPTED: (&str, &str) = ("ledger.adopted", "true");

/// What a report needs of a receipt. It is read without allocations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ClaimSummary<'a> {
    pub(crate) id: ClaimId,
    pub(crate) recorded_at: UnixMillis,
    pub(crate) item: &'a str,
    /// Positive, even for a cost.
    pub(crate) amount: i64,
    pub(crate) kind: ClaimKind,
    pub(crate) is_adopted: bool,
    pub(crate) source_key: Option<&'a str>,
    /// Whether it is the first claim with its source key; `None` for a shared key, whose receipts do not tell.
    pub(crate) is_first_grant: Option<bool>,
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
