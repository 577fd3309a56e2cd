//! Payment attempts, on the command line and over HTTP.

mod checkout;
pub(crate) mod contradictions;
