//! What is recorded in `tests/data`: scripts with the state machine's outcomes, and the bytes of its formats.
//!
//! `UPDATE=1 cargo test -p lease-core --test recorded` regenerates the files. Review the change as a diff.
#![expect(clippy::unwrap_used, reason = "a test that misses something shall panic")]

mod bent;
mod formats;
mod parse;
mod record;
mod replay;
mod replay_versions;
mod say;
mod scripts;
