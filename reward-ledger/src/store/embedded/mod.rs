//! The stores inside one process: memory and sled. They run the same transactions over ordered rows.

mod balance_audit;
#[cfg(feature = "sled")]
mod creation;
mod known;
pub(super) mod memory;
mod open_payments;
mod pages;
mod queries;
mod read_ahead;
mod report;
mod row_store;
mod rows;
#[cfg(feature = "sled")]
pub(super) mod sled;
#[cfg(all(feature = "sled", any(test, feature = "test-util")))]
pub(super) mod testing;
#[cfg(test)]
mod tests;
mod transaction;
#[cfg(test)]
mod void_tests;
