//! Commands on a sled ledger whose files are damaged or lost.

mod lost_journal;
pub(crate) mod repair;
