//! Claims, on the command line and over HTTP.

mod rules;
pub(crate) mod spellings;
