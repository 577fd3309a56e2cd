//! The command `create`, and what a new ledger needs before it pays.

pub(crate) mod destinations;
mod opening;
