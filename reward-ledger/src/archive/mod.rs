//! Export and import: the whole ledger as JSON lines, from any store into any other.
//!
//! An export is a snapshot. Its first line has the time and the settings, and its last line counts the others. A row's line has
//! everything that is stored about the row, including a receipt's exact bytes.
//!
//! An import needs an empty ledger, which serves nothing until the last line is imported, because a missing claim
//! could be granted again. [`checksum`] finds changed and missing lines, and [`order`] finds repeated and moved ones.

mod checksum;
mod export;
mod import;
mod moving;
mod order;
mod reader;
#[cfg(test)]
mod tests;
mod verify;

pub(crate) use export::Exporter;
#[cfg(test)]
pub(crate) use import::import;
pub(crate) use import::{ImportError, import_from};
pub(crate) use moving::{check_move_target, move_ledger};
pub(crate) use reader::Reader;
pub(crate) use verify::verify;

/// The format of every new export. Each format since 3 only allows more kinds of rows and settings, so one reader serves all.
const FORMAT: u64 = 8;
/// The first format whose settings say whether the ledger uses the outbox.
const FORMAT_WITH_OUTBOX: u64 = 8;
/// The format of 0.1.0, which has no checksums.
const FORMAT_WITHOUT_CHECKSUMS: u64 = 2;
