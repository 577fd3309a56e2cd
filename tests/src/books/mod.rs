//! What workers were answered, what the ledger holds at the end, what the outside server did, and what must be true of
//! the three together.
//!
//! Everything in [`Books`] can be seen from outside, over HTTP; `json` reads it from the service's answers. [`check`] is
//! pure, and asks nothing about how the ledger works. An attempt without an answer may have been applied or not.
//!
//! The books hold a whole run: the ledger and the outside server were empty before it, every claim is fenced, nobody
//! reset a fence, and the end was read when the publishers had had time to finish.

mod claims;
mod deliveries;
mod fences;
mod json;
mod record;
mod rule;
#[cfg(test)]
mod tests;

pub use record::{Answer, Attempt, Audit, Books, Claim, OutboxRow, Receipt, Reversal, RowState, issued};
pub use rule::{Rule, Violation};

/// Everything that is wrong with the books of a run, in O(n log n).
#[must_use]
pub fn check(books: &Books) -> Vec<Violation> {
    let mut found = Vec::new();
    fences::check(books, &mut found);
    claims::check(books, &mut found);
    deliveries::check(books, &mut found);
    found
}
