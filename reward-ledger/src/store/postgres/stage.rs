//! The points in a transaction at which a test can inject a fault.

/// A point in a batch's transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, derive_more::Display)]
#[display(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum PostgresStage {
    /// Nothing has been sent.
    BeforeTransaction,
    /// The transaction has begun, and nothing is written.
    BeforeWrites,
    /// All rows are written, and `COMMIT` has not been sent.
    BeforeCommit,
    /// `COMMIT` has been sent. If the hook fails, the response is discarded.
    AfterCommit,
    /// The response to a commit was lost, and its outcome is about to be queried, or its claims to be resent.
    BeforeLookUp,
}
