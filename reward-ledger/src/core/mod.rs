//! The ledger's rules, as pure functions of the rows that one transaction has read.
//!
//! This module does not wait, read a clock or access a store. A store reads a [`View`], calls [`decide`], and writes
//! the [`Effects`], all in one transaction, which it may repeat. PostgreSQL has most of these rules in SQL instead; the
//! header of `store/postgres/mod.rs` lists them.

mod decide;
pub(crate) mod delivery;
#[cfg(test)]
mod delivery_tests;
#[cfg(test)]
mod model_tests;
mod outcome;
pub(crate) mod payment;
mod payment_reply;
#[cfg(test)]
mod payment_tests;
pub(crate) mod refund;
pub(crate) mod reversal;
mod rules;
pub(crate) mod spend;
#[cfg(test)]
pub(crate) mod spend_tests;
#[cfg(test)]
mod tests;
mod view;

pub(crate) use decide::{decide, superseded_by};
pub(crate) use outcome::{BatchOutcome, RefusedClaim};
pub use outcome::{ClaimOutcome, ConflictSubject};
pub(crate) use payment::PaymentWitness;
pub use payment::{Judgement, PaymentField, PaymentOutcome, PaymentReport, ReportOutcome};
pub use reversal::{ReversalOutcome, SourceVoidOutcome, VoidOutcome, VoidRefusal};
pub use rules::{Protection, Protections};
pub(crate) use view::{Attempt, Decision, Effects, NextClaim, View};
