//! What clients saw, and what must be true of it.
//!
//! A run is recorded as one [`Record`] for each attempt, on one clock. Afterwards [`check`] looks at the whole of it, and
//! so does [`check_times`], which is also told when the cluster was disturbed; [`check_order`] looks for one order in
//! which all answers are right. None of them asks how the store works: only what was asked, what was answered, and when.
//! An attempt without an answer may have been applied or not, and stays open for ever.
//!
//! `tests/properties.md` lists the code of each [`Rule`].

mod certain;
mod check;
mod ends;
mod grants;
mod linear;
mod over;
mod record;
pub(crate) mod reused_owner;
#[cfg(test)]
mod tests;
mod times;

pub use check::{REQUESTS_REMEMBERED, Rule, Violation, check};
pub use ends::{AttemptId, Outage, Promise};
pub use linear::{Counterexample, Orders, check_order};
pub use record::{History, Micros, Op, Outcome, Record};
pub use times::{Judged, Times, check_times};
