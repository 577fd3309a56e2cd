//! The command `audit`.

mod inputs;
mod outside_records;
mod wallet;
